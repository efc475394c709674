"""The local Open vSwitch: its database, its daemon and OpenFlow connections."""
