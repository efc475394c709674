"""The names by which the Pods of a node have looked up addresses. A name counts only for the port that received the answer. Pure."""

from __future__ import annotations

import struct
from collections import OrderedDict
from typing import NamedTuple

from ovnloom.plugins.flows.samples import DnsReply, PodPort, is_domain
from ovnloom.sdk.dns import read_answer

MAX_OF_PORT = 2_048  # addresses
MAX_OF_NODE = 20_000
IDLE = 3600.0  # seconds after which a port is the first to make room
RECORDS_A_SECOND = 250  # that are read for each group of ports
_BURST = 10.0  # seconds of that rate
_COUNTS = struct.Struct("!4x4H")  # of a DNS header: questions, answers, authorities and additional records


class Lookup(NamedTuple):
    """*asker* is the address to which the answer went. A Pod that routes also receives the answers of others."""

    domain: str
    asker: str


class Domains:
    """Keeps the latest name of each address. It outlasts the TTL, because many programs keep addresses longer."""

    def __init__(self) -> None:
        self._lookups: dict[PodPort, OrderedDict[str, Lookup]] = {}
        self._used: OrderedDict[PodPort, float] = OrderedDict()
        self._paid_until: dict[int, float] = {}  # by group of ports
        self._length = 0

    def __len__(self) -> int:
        return self._length

    def learn(self, reply: DnsReply, group: int, now: float) -> None:
        answer = read_answer(reply.message) if self._is_worth_reading(reply.message, group, now) else None
        if answer is None or not is_domain(answer.names[0]):
            return
        lookup = Lookup(answer.names[0], reply.asker)
        lookups = self._lookups.setdefault(reply.port, OrderedDict())
        self._touch(reply.port, now)
        for address in answer.addresses:
            self._length += lookups.pop(address, None) is None
            lookups[address] = lookup
        self._forget(reply.port, len(lookups) - MAX_OF_PORT)
        while self._length > MAX_OF_NODE:
            self._make_room(now)

    def find(self, port: PodPort, address: str, now: float) -> Lookup | None:
        lookups = self._lookups.get(port)
        if lookups is None or address not in lookups:
            return None
        self._touch(port, now)
        lookups.move_to_end(address)
        return lookups[address]

    def _is_worth_reading(self, message: bytes, group: int, now: float) -> bool:
        """Says whether *message* has answers, and *group* may still take the agent's time. The meters count only packets."""
        if len(message) < _COUNTS.size:
            return False
        counts = _COUNTS.unpack_from(message)
        paid_until = max(self._paid_until.get(group, float("-inf")), now - _BURST)
        if not counts[1] or paid_until > now:
            return False
        records = min(sum(counts), len(message) // 11)  # no record is shorter, whatever the header claims
        self._paid_until[group] = paid_until + records / RECORDS_A_SECOND
        return True

    def _touch(self, port: PodPort, now: float) -> None:
        self._used[port] = now
        self._used.move_to_end(port)

    def _make_room(self, now: float) -> None:
        """Forgets a port that may be gone, or else a tenth of the port with the most."""
        port, used = next(iter(self._used.items()))
        if used < now - IDLE:
            self._forget(port, len(self._lookups[port]))
            return
        port = max(self._lookups, key=lambda one: len(self._lookups[one]))
        self._forget(port, 1 + len(self._lookups[port]) // 10)

    def _forget(self, port: PodPort, count: int) -> None:
        lookups = self._lookups[port]
        for _ in range(count):
            lookups.popitem(last=False)
            self._length -= 1
        if not lookups:
            del self._lookups[port], self._used[port]
