"""What runs in the Pods of ovn-central beside OVN's own programs."""
