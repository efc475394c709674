"""The desired state of a pod's own network namespace, as values that the hook ``pod_network`` returns. The agent applies them.

Besides those here, the hook may return ``Address`` and ``Sysctl`` of ``host.py``.
"""

from __future__ import annotations

from dataclasses import dataclass
from typing import Literal, TypeAlias

from ovnloom.core.base.renamed import keep_older_names, moved
from ovnloom.core.desired.host import MAIN_TABLE, Address, Sysctl
from ovnloom.core.desired.host import Translation as Translation

RATE_CHAIN = "ovnloom_rates"  # the agent's own chain, which sorts packets into the classes of ``RateLimit``
FIRST_RULE, LAST_RULE = 1, 32765  # priorities between the kernel's rules for the local and the main table
LOCAL_TABLE = 255


@dataclass(frozen=True, slots=True)
class NextHop:
    """A way of a ``PodRoute``. Without *gateway* the destination is on *link* itself. *onlink*: so is the gateway, whatever its address."""

    link: str
    gateway: str = ""
    weight: int = 1
    onlink: bool = False


@dataclass(frozen=True, slots=True)
class PodRoute:
    """A route in the pod: ``PodRoute("0.0.0.0/0", (NextHop("net1", "192.0.2.1"),))``. Several *hops* share the traffic; without any the
    destination is unreachable. *source* is the address to send from. *mtu* is the size of the largest packets that this way takes, if that
    is less than the MTU of its links. The pod fragments larger ones, or tells their sender by ICMP.

    It takes the place of a route that the pod has to *destination* in *table*, such as its default route. That one comes back when this
    one goes.
    """

    destination: str
    hops: tuple[NextHop, ...] = ()
    table: int = MAIN_TABLE
    source: str = ""
    mtu: int = 0

    @property
    def key(self) -> str:
        return f"route {self.destination} table {self.table}"


@dataclass(frozen=True, slots=True)
class PodRoutingRule:
    """A policy routing rule in the pod, for IP version *family*: ``PodRoutingRule(4, 100, table=100, incoming="eth0")``.

    Packets use *table* if they match all that is given: the blocks *source* and *destination*, the interface *incoming*, the *mark*. A
    lower *priority* comes first; it is between 1 and 32765.
    """

    family: Literal[4, 6]
    priority: int
    table: int
    source: str = ""
    destination: str = ""
    incoming: str = ""
    mark: int = 0

    @property
    def key(self) -> str:
        matches = f"from {self.source or 'all'} to {self.destination or 'all'} incoming {self.incoming or 'any'} mark {self.mark}"
        return f"IPv{self.family} rule {self.priority} {matches} table {self.table}"


@dataclass(frozen=True, slots=True)
class NftChain:
    """A chain in the pod's table ``inet ovnloom``, with its *rules* in the syntax of ``nft``. A chain that changes is written again.

    *hook* makes it a base chain, which accepts by default: ``"type nat hook prerouting priority dstnat"``.

    Rules are code. What users wrote belongs in an ``NftElement``, or must be parsed into addresses and numbers first.
    """

    name: str
    rules: tuple[str, ...] = ()
    hook: str = ""

    @property
    def key(self) -> str:
        return f"nft chain {self.name}"


@dataclass(frozen=True, slots=True)
class NftMap:
    """A map or set in the pod's table, which rules use as ``@name``. *type* is in the syntax of ``nft``: ``"ipv4_addr"`` for a set,
    ``"ipv4_addr . inet_proto . inet_service : ipv4_addr . inet_service"`` or ``"ipv4_addr : verdict"`` for a map.

    *interval*: keys may be blocks and ranges, which must not overlap. *timeout*: rules add the elements (``update @name {…}``), and each
    goes after so many seconds.
    """

    name: str
    type: str
    interval: bool = False
    timeout: int = 0

    @property
    def key(self) -> str:
        return f"nft map {self.name}"


@dataclass(frozen=True, slots=True)
class NftElement:
    """An element of the ``NftMap`` *map*: ``NftElement("ports", ("192.0.2.7", "tcp", 80), ("10.0.0.5", 8080))``. One that changes is
    the only one that is written.

    Each part of *match* and *value* is a number, an address, a block, a range or a protocol; anything else is refused. A set has no
    *value*. A verdict is ``("accept",)`` or ``("goto", "CHAIN")``.
    """

    map: str
    match: tuple[str | int, ...]
    value: tuple[str | int, ...] = ()

    @property
    def key(self) -> str:
        return f"nft element {self.map} {' . '.join(map(str, self.match))}"


@dataclass(frozen=True, slots=True)
class RateLimit:
    """Limits what the pod sends on *link* to *rate* bit/s. For what passes the pod the other way, limit its other interface.

    A packet counts for the first limit that it matches, by rising *priority*. It must match all that is given; a limit without any matches
    every packet, after others of its priority. *burst* is in bytes; 0: what passes in 10 ms.

    | parameter | matches |
    |---|---|
    | ``source``, ``destination`` | an address or block, in the packet as it leaves |
    | ``external`` | an address or block that the pod translates from or to, in both directions of the connection |
    """

    link: str
    rate: int
    burst: int = 0
    priority: int = 0
    source: str = ""
    destination: str = ""
    external: str = ""

    @property
    def key(self) -> str:
        return f"rate limit {self.link} from {self.source or 'all'} to {self.destination or 'all'} by {self.external or 'any'}"


PodNetworkState: TypeAlias = Address | Sysctl | PodRoute | PodRoutingRule | NftChain | NftMap | NftElement | Translation | RateLimit


@dataclass(frozen=True, slots=True)
class ForEntry:
    """A *value* that only the PodConfig's *entry* needs: ``ForEntry("rule/web", NftElement(…))``. Return it for each entry that does.

    If it is refused, only that entry is not applied, and ``why_refused`` of the PodConfig says why. The pod starts all the same, so do not
    use it for a filter that protects others. If nftables or the agent's own check refuses it, the entry's other values are left out too.
    """

    entry: str
    value: PodNetworkState


keep_older_names(__name__, **moved("sdk.internal.pod_values", "Answer block checked checked_answer"))
