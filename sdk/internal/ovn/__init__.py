"""What only plugins and commands need of OVN."""
