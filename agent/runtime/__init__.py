"""Serves the container runtime: the CNI commands, and the configuration by which it finds them."""
