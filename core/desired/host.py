"""The desired state of a node's kernel and switch, as values that plugins return. The agent merges, compares and applies them.

Each value has a ``key``. If two plugins return different values with one key, that is a conflict. Things that no plugin
mentions stay as they are, except those that only ovnloom can have made: addresses and routes of links that are mentioned, and
rules in its own nftables table.
"""

from __future__ import annotations

from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Literal, TypeAlias

from ovnloom.core.base.renamed import keep_older_names, moved
from ovnloom.core.desired.driver_value import DriverValue
from ovnloom.core.desired.host_uplink import Uplink as Uplink

NODE_LINK = "ovn0"  # the node's own port of the integration bridge
BRIDGE = "br-int"  # the integration bridge: pods and ``ovn0`` are its ports


@dataclass(frozen=True, slots=True)
class Link:
    """A network device of the node that another program makes. *mtu* 0: as large as the tunnels allow.

    *checksum* is the offload of transmit checksums. ``None``: off if the switch works in userspace, where it does not work, and otherwise
    as it is.
    """

    name: str
    mac: str = ""
    mtu: int = 0
    up: bool = True
    checksum: bool | None = None

    @property
    def key(self) -> str:
        return f"link {self.name}"


@dataclass(frozen=True, slots=True)
class Address:
    """An address of a device, with its prefix length: ``Address("eth1", "10.0.0.2/16")``. On a node the device's other
    addresses are removed; in a pod (``pod_network``) they stay.
    """

    link: str
    address: str

    @property
    def key(self) -> str:
        return f"address {self.link} {self.address}"


MAIN_TABLE = 254  # of routes: the one that ``ip route`` shows


@dataclass(frozen=True, slots=True)
class Route:
    """A route. Without *gateway* the destination is on the link itself. *source* is the address to send from.

    *table* is another routing table than the main one, for those whom a ``Rule`` sends there. *link* may be empty there: the kernel finds
    it by the gateway. If it finds none, the node works on without this route.

    *mtu* is the size of the largest packets that this way takes, if that is less than the MTU of ``ovn0``. The node sends larger ones in
    parts.
    """

    destination: str
    link: str
    gateway: str = ""
    source: str = ""
    table: int = MAIN_TABLE
    mtu: int = 0

    @property
    def key(self) -> str:
        return f"route {self.destination} {self.link}" if self.table == MAIN_TABLE else f"route {self.destination} table {self.table}"


@dataclass(frozen=True, slots=True)
class Rule:
    """A policy routing rule: packets from the block *source* use the routing *table*: ``Rule(1000, "10.20.0.0/24", 100)``.

    If the table has no route for a packet, the next rule counts. Rules with a lower *priority* come first. That of the main table is 32766.
    """

    priority: int
    source: str
    table: int

    @property
    def key(self) -> str:
        return f"rule {self.priority} from {self.source} table {self.table}"


@dataclass(frozen=True, slots=True)
class Sysctl:
    """A kernel setting: ``Sysctl("net/ipv4/ip_forward", "1")``."""

    path: str
    value: str

    @property
    def key(self) -> str:
        return f"sysctl {self.path}"


@dataclass(frozen=True, slots=True)
class NftSet:
    """A set of networks and addresses, which rules use as ``@name``. *family* is 4 or 6.

    If it is returned several times, by ``node_state``, for several pods, or by several plugins, it has the networks of all.

    With *fields*, such as ``"ip saddr . tcp sport"``, rules fill it from packets instead (``update @name { … }``). It then keeps up to
    65,535 elements, each for a day unless the rule names a ``timeout``. They stay when other sets or rules change.
    """

    name: str
    family: int
    networks: frozenset[str] = frozenset()
    fields: str = ""

    @property
    def key(self) -> str:
        return f"nft set {self.name}"


@dataclass(frozen=True, slots=True)
class NftRule:
    """A rule in ovnloom's nftables table. *text* is in the syntax of ``nft``, *chain* one of ``CHAINS``. Lower *priority* comes first.

    It sees what passes the node's kernel: traffic between pods and their own node, and out of the cluster. What pods send to each other
    stays in the switch: use rows of OVN for that. The table is ``inet ovnloom``; ``nft list table inet ovnloom`` in a pod of kube-ovn-cni
    shows it. All rules are replaced together, so a ``counter`` begins at 0 whenever any set or rule changes.

    Do not use ``map { … }`` or ``vmap { … }``: nft 1.0.6, which nodes and kube-proxy may have, crashes while such a rule exists.
    """

    chain: str
    priority: int
    text: str

    @property
    def key(self) -> str:
        return f"nft rule {self.chain} {self.priority} {self.text}"


@dataclass(frozen=True, slots=True)
class Translation:
    """Says that rules of the pod or node translate the *side* of connections from *match*, an address or block, to the address *to*:
    ``Translation("destination", "192.0.2.7", "10.0.0.5", "tcp", 80, 8080)``. It translates nothing itself.

    When it is no longer returned, the kernel forgets the connections that it translated. When it is new, the kernel forgets those that it
    would have translated and that got no answer. An empty *to* or *protocol*, and a port of 0, stand for any.
    """

    side: Literal["source", "destination"]
    match: str
    to: str = ""
    protocol: Literal["", "tcp", "udp", "sctp"] = ""
    port: int = 0
    to_port: int = 0

    @property
    def key(self) -> str:
        return f"translation of {self.side} {self.match} {self.protocol} {self.port} to {self.to} {self.to_port}"


@dataclass(frozen=True, slots=True)
class SourceTranslation:
    """Names, in any text, the *settings* from which the node's rules choose the source address for *block*. It translates nothing itself.

    When they change, the kernel forgets the block's UDP flows and pings, so that the new rules apply to them. TCP connections go on.
    """

    block: str
    settings: str

    @property
    def key(self) -> str:
        return f"source translation of {self.block}"


@dataclass(frozen=True, slots=True)
class Forwarded:
    """A device whose traffic the node forwards, even if another firewall on the node drops forwarded packets by default."""

    link: str

    @property
    def key(self) -> str:
        return f"forwarded {self.link}"


@dataclass(frozen=True, slots=True)
class ForwardedEndpoints:
    """A CIDR of Service endpoints that the node reaches through no ``Forwarded`` device.

    The node forwards the connections that it has translated to them (DNAT), as for a NodePort, even if another firewall drops by default.
    """

    block: str

    @property
    def key(self) -> str:
        return f"forwarded endpoints {self.block}"


# The base chains of our nftables table. kube-proxy masquerades between ``early`` and ``postrouting``.
CHAINS: Mapping[str, str] = {
    "prerouting": "type nat hook prerouting priority dstnat",
    "output": "type nat hook output priority -100",  # dstnat, which older versions of nft know in prerouting only
    "early": "type nat hook postrouting priority srcnat - 10",
    "postrouting": "type nat hook postrouting priority srcnat + 10",
    "input": "type filter hook input priority filter",
    "forward": "type filter hook forward priority filter",
}


@dataclass(frozen=True, slots=True)
class OvsPort:
    """A port of an OVS bridge with one interface. Without *mac* the switch chooses one. Keys of *external_ids* that are not named stay.

    *temporary*: the port is removed when no plugin returns it any more.

    The switch makes the device of an ``internal`` port, but leaves it down: return a ``Link`` of the same name to bring it up. If several
    pods need one port, return the same value from ``pod_state`` for each; a *temporary* one goes with the last of them.
    """

    bridge: str
    name: str
    type: str = "internal"
    mac: str = ""
    external_ids: Mapping[str, str] = field(default_factory=dict)
    temporary: bool = False

    @property
    def key(self) -> str:
        return f"ovs port {self.name}"


@dataclass(frozen=True, slots=True)
class OvsExternalId:
    """One key in ``external_ids`` of the node's Open_vSwitch table, where ovn-controller reads its settings.

    *temporary*: the key is removed when no plugin returns it any more, also when the plugin was turned off.
    """

    external_id: str
    value: str
    temporary: bool = False

    @property
    def key(self) -> str:
        return f"open_vswitch external_ids:{self.external_id}"


@dataclass(frozen=True, slots=True)
class TunnelAddress:
    """A further address for this node's tunnels, besides the one that the switch was set up with.

    It is used while a device of the node has it.
    """

    address: str

    @property
    def key(self) -> str:
        return f"tunnel address {self.address}"


@dataclass(frozen=True, slots=True)
class TunnelLink:
    """The device whose address replaces the one that the switch was set up with for its tunnels (since API 1.5).

    *name* may also be regular expressions, with commas between them. While no such device has an address, the tunnels stay where they are.
    """

    name: str

    @property
    def key(self) -> str:
        return "tunnel link"


@dataclass(frozen=True, slots=True)
class PortExternalId:
    """One key in ``external_ids`` of the interface of an existing port, such as that of a pod. There
    ovn-controller reads settings of this port.

    It is removed when no plugin returns it any more.
    """

    port: str
    external_id: str
    value: str

    @property
    def key(self) -> str:
        return f"ovs port {self.port} external_ids:{self.external_id}"


@dataclass(frozen=True, slots=True)
class OvsQos(DriverValue):
    """The QoS of what the switch sends out of *port*, that is, to the pod: see ovs-vswitchd.conf.db(5), "QoS TABLE".

    *type* is ``linux-htb`` with *queues* (number -> its ``other_config``: ``{0: {"max-rate": "10000000"}}``), ``linux-netem`` or another.
    *external_ids* are for people and scripts. To limit what the pod sends, return a row of OVN's table ``QoS`` on the controller's side:
    that works with every datapath.
    """

    port: str
    type: str
    other_config: Mapping[str, str] = field(default_factory=dict)
    queues: Mapping[int, Mapping[str, str]] = field(default_factory=dict)
    external_ids: Mapping[str, str] = field(default_factory=dict)

    @property
    def key(self) -> str:
        return f"ovs qos {self.port}"


@dataclass(frozen=True, slots=True)
class OvsMirror(DriverValue):
    """Copies to the port *output* what *ports* of the same bridge send and receive, or, if *every_port*, all of them.

    If several plugins return it, also for different pods, their ports are merged.
    """

    name: str
    output: str
    ports: frozenset[str] = frozenset()
    every_port: bool = False
    bridge: str = BRIDGE

    @property
    def key(self) -> str:
        return f"ovs mirror {self.name}"


@dataclass(frozen=True, slots=True)
class OneArmedRouter(DriverValue):
    """A next hop on the logical switch *port*: it forwards what it gets to its *gateways* on the same switch, and answers BFD.

    *addresses* have prefix lengths. It has a network namespace of its own, so its traffic never meets the node's routes or firewall. It
    ends with the agent, which stops answering BFD a moment earlier. ``NodeContext.routers`` says whether it runs.
    """

    port: str
    mac: str
    addresses: tuple[str, ...]
    gateways: tuple[str, ...]
    mtu: int

    @property
    def key(self) -> str:
        return f"router on {self.port}"


@dataclass(frozen=True, slots=True)
class Unchanged:
    """For the agent: rates and mirrors of *port* stay as they are, because a plugin has failed for it since the agent started."""

    port: str

    @property
    def key(self) -> str:
        return f"unchanged {self.port}"


HostState: TypeAlias = (
    Link
    | Address
    | Route
    | Rule
    | Sysctl
    | NftSet
    | NftRule
    | Translation
    | SourceTranslation
    | Forwarded
    | ForwardedEndpoints
    | OvsPort
    | OvsExternalId
    | TunnelAddress
    | TunnelLink
    | PortExternalId
    | DriverValue
    | Unchanged
)


keep_older_names(__name__, OpenVSwitch="OvsExternalId", **moved("sdk.internal.host_values", "Conflict blocks checked merge"))
