"""Sessions with OVN's databases, the replica of their rows, and transactions."""
