"""Loads the plugins of a node, and asks them for its desired state."""
