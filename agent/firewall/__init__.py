"""The node's nftables table, and the firewalls of other programs."""
