"""Connection tracking as a trace needs it: what a request leaves behind in each zone of each node, and what its reply finds there."""

from __future__ import annotations

from dataclasses import dataclass, field
from enum import Enum
from typing import NamedTuple

from ovnloom.cli.trace.network import socket
from ovnloom.core.base.net import Address


class Flow(NamedTuple):
    """The addresses and ports of a packet. Those of ``icmp`` only tell request and reply apart."""

    protocol: str
    src: Address
    source_port: int
    dst: Address
    port: int

    @property
    def reversed(self) -> Flow:
        return Flow(self.protocol, self.dst, self.port, self.src, self.source_port)

    @property
    def sender(self) -> str:
        return str(self.src) if self.protocol == "icmp" else socket(self.src, self.source_port)

    @property
    def receiver(self) -> str:
        return self.reversed.sender


class Zone(NamedTuple):
    """A table of connections: that of a port, a router, the kernel or a pod. Nodes share none."""

    node: str
    name: str


class State(Enum):
    """What a zone makes of a packet. The values are the flags of ovn-sb(5) that are set then."""

    UNTRACKED = ""
    NEW = "ct.trk ct.new"
    REPLY = "ct.trk ct.est ct.rpl"
    INVALID = "ct.trk ct.inv"


@dataclass(slots=True)
class Connections:
    """*neighbours*: by switch and address, the port that has answered for an address which OVN does not know.

    *waiting*: the zones that drop what is invalid, and have seen the request but no reply.
    """

    neighbours: dict[tuple[str, Address], str] = field(default_factory=dict)
    waiting: dict[Zone, None] = field(default_factory=dict)
    _replies: dict[tuple[Zone, Flow], Flow] = field(default_factory=dict)
    _labels: dict[tuple[Zone, Flow], int] = field(default_factory=dict)

    def commit(self, zone: Zone, received: Flow, sent: Flow, label: int = 0) -> None:
        self._replies.setdefault((zone, sent.reversed), received.reversed)
        self._labels.setdefault((zone, sent.reversed), label)

    def label(self, zone: Zone, reply: Flow) -> int:
        return self._labels.get((zone, reply), 0)

    def look_up(self, zone: Zone, flow: Flow, *, reply: bool) -> tuple[State, Flow]:
        """The state of *flow*, and *flow* without the translations of its request. Of replies only UDP can pass for a new connection."""
        if reply and (restored := self._replies.get((zone, flow))):
            self.waiting.pop(zone, None)
            return State.REPLY, restored
        return State.INVALID if reply and flow.protocol != "udp" else State.NEW, flow
