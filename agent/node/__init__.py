"""Keeps the node in its desired state, and reports on it in the Node."""
