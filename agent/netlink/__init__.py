"""Raw netlink requests and notifications, for the node, its uplinks and the network namespaces of pods."""
