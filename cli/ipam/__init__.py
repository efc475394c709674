"""``ovnloom ipam``."""
