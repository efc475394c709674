"""One request on one path, with what has to become of it."""

from __future__ import annotations

from enum import StrEnum
from typing import NamedTuple

from tests.e2e.paths.network import Server
from tests.e2e.paths.probes import Outcome, Request
from tests.e2e.paths.table import Mtu, WayIn

LARGE = {Mtu.USUAL: 2500, Mtu.SMALLER: 1300}  # bytes: above the Pod's MTU


class Peer(StrEnum):
    ITSELF = "the Pod itself"
    NEIGHBOUR = "Pod on the same node"
    POD = "Pod on another node"
    U2O_POD = "Pod on a VLAN with u2o"
    PEERED_POD = "Pod of the peered Vpc"
    DEFAULT_POD = "Pod of the default Vpc"
    TRANSLATED_POD = "Pod of another Vpc behind SNAT"
    GATEWAY_POD = "Pod of another Vpc behind a gateway"
    OWN_NODE = "its node"
    NODE = "another node"
    HOST = "host on the VLAN"
    U2O_HOST = "host on a VLAN with u2o"
    FAR_HOST = "host behind the router"
    ROUTED_HOST = "host with a route through a node"


PODS_OF_ITS_VPC, NODES = {Peer.NEIGHBOUR, Peer.POD, Peer.U2O_POD}, {Peer.OWN_NODE, Peer.NODE}
PODS_OF_OTHER_VPCS = {Peer.DEFAULT_POD, Peer.TRANSLATED_POD, Peer.GATEWAY_POD}
HOSTS = {Peer.HOST, Peer.U2O_HOST, Peer.FAR_HOST, Peer.ROUTED_HOST}


class Limitation(NamedTuple):
    """The row *name* of docs/limitations.md. The client gets no reply, and an object says *warning* unless the row is silent."""

    name: str
    request_arrives: bool
    warning: str = ""
    always: bool = True

    def fault(self, request: Request, outcome: Outcome) -> str:
        if not self.always:
            return ""
        if not outcome.failure:
            return f"passes in spite of the limitation {self.name}"
        arrives = self.request_arrives and request.protocol != "tcp"  # without a handshake no server hears of it
        return "" if bool(outcome.seen) == arrives else f"fails in another way than {self.name} states"


class Case(NamedTuple):
    """*receiver* gets *request* from one of *sources*, and the reply arrives. Without *sources* a policy drops it.

    With a *limitation* it has to fail as that states.
    """

    server: Server
    way: WayIn | None  # None for the Pod's own connections
    peer: Peer
    request: Request
    receiver: str
    sources: frozenset[str]
    limitation: Limitation | None = None

    @property
    def passes(self) -> bool:
        return bool(self.sources) and not self.limitation

    def violation(self, outcome: Outcome) -> str:
        """Returns what must not happen even once, and not in a known failure either."""
        if not outcome.seen:
            return ""
        if not self.sources:
            return "passes the policy"
        if set(outcome.seen) != {self.receiver}:
            return f"request reaches {', '.join(outcome.seen)}"
        source = outcome.seen[self.receiver]
        return "" if source in self.sources else f"wrong source ({source})"

    def fault(self, outcome: Outcome) -> str:
        """Returns how *outcome* differs from what is promised; empty if it does not."""
        if violation := self.violation(outcome):
            return violation
        if self.limitation:
            return self.limitation.fault(self.request, outcome)
        if self.sources and not outcome.seen:
            return f"request lost ({outcome.failure})"
        return f"reply lost ({outcome.failure})" if self.sources and outcome.failure else ""
