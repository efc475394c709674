"""``ovnloom plan``."""
