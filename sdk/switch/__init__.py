"""The node's Open vSwitch, for [node drivers](#nodedriver): its database, its daemon and its flows.

``ovs`` builds operations for ``Switch.commit``, and ``vswitchd`` waits for ovs-vswitchd.
"""

from ovnloom.sdk.switch import ovs, vswitchd
from ovnloom.sdk.switch.flow_keeper import FlowKeeper, monitor_flows
from ovnloom.sdk.switch.ovs import Switch, SwitchError

__all__ = ["FlowKeeper", "Switch", "SwitchError", "monitor_flows", "ovs", "vswitchd"]
