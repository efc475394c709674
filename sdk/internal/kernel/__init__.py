"""Reconciles a network namespace: the node's or a pod's, for the agent and for workers of plugins."""
