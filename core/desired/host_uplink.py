"""NICs that connect a node to physical networks. The node driver of ``underlay`` takes them over and gives them back."""

from __future__ import annotations

from dataclasses import dataclass

from ovnloom.core.base.renamed import also_named
from ovnloom.core.desired.driver_value import DriverValue


@also_named(make_vlan="create_vlan_device", every_vlan_device="move_all_vlan_devices")
@dataclass(frozen=True, slots=True)
class Uplink(DriverValue):
    """Connects the node to the physical *network*: *nic* becomes a port of the Open vSwitch *bridge*.

    The bridge takes over the NIC's MAC, MTU, addresses and routes, so the node keeps using the NIC. The agent saves this configuration
    first. It restores it if the node then cannot reach its gateways or the API server, or when no plugin returns the value any more.

    *trunks*: the VLAN IDs that may pass the NIC, 0 for untagged; empty means all. *exchange_names*: the bridge and the NIC swap names.
    *create_vlan_device*: if *nic* is a missing VLAN interface like ``eth0.10``, create it on ``eth0``. *vlan_devices*: VLAN interfaces of
    the NIC, such as ``eth0.10``, that become ports of the bridge too. *move_all_vlan_devices*: all of them do.
    """

    network: str
    nic: str
    bridge: str
    trunks: frozenset[int] = frozenset()
    exchange_names: bool = False
    create_vlan_device: bool = False
    vlan_devices: frozenset[str] = frozenset()
    move_all_vlan_devices: bool = False

    @property
    def key(self) -> str:
        return f"uplink {self.network}"


@dataclass(frozen=True, slots=True)
class UplinkReport:
    """The state of an ``Uplink`` on this node. *error* says why the node is not in the network. *mtu* is that of the NIC.

    *vlan_devices* are the VLAN interfaces that became ports of the bridge. *warning* says what the takeover could not keep, and the fix.
    *no_carrier*: the NIC's link is dead. *lost_default_route*: it is, and a default route of the node uses it.
    """

    nic: str
    mtu: int = 0
    error: str = ""
    vlan_devices: frozenset[str] = frozenset()
    warning: str = ""
    no_carrier: bool = False
    lost_default_route: bool = False
