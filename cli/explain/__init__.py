"""``ovnloom explain``."""
