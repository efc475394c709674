"""The addresses that each Pod on this node was told, for as long as they count. Pure."""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple

from ovnloom.plugins.acl.fqdn.flows import Mark, MarkFlows
from ovnloom.plugins.acl.fqdn.ports import Port
from ovnloom.sdk.dns import Answer

MAX_UNMATCHED = 1000  # records of a Namespace that no rule names yet
LONGEST_TTL = 86_400  # seconds
_SLACK = 1.1  # a record lasts that much longer than it must, so that most responses do not have to renew it


class Record(NamedTuple):
    """An address that the port called *port* was told for *names*."""

    port: str
    names: tuple[str, ...]
    address: str


class _Entry(NamedTuple):
    expires: float
    marks: set[Mark]


class _Queue:
    """Records of a Namespace, the one that was told longest ago first. A record counts once for each of its marks."""

    def __init__(self) -> None:
        self.entries: OrderedDict[Record, _Entry] = OrderedDict()
        self.size = 0

    def put(self, record: Record, entry: _Entry) -> None:
        self.entries[record] = entry
        self.size += len(entry.marks) or 1

    def pop(self, record: Record) -> _Entry:
        entry = self.entries.pop(record)
        self.size -= len(entry.marks) or 1
        return entry


class AddressCache:
    """Keeps an address for its TTL, and at least *min_ttl* seconds. Each Namespace has room for *limit*; beyond it the oldest go.

    Responses that no rule matches are kept too, in a room of their own: the rule may be on its way, and the Pod will not ask again soon.
    *evicted* is called for each record with a rule that has to make room.
    """

    def __init__(self, min_ttl: float, limit: int, evicted: Callable[[Port], None]) -> None:
        self.flows = MarkFlows()
        self._min_ttl, self._limit, self._evicted = min_ttl, limit, evicted
        self._ports: Mapping[str, Port] = {}
        self._queues: dict[tuple[str, bool], _Queue] = {}  # by Namespace, and whether a rule matches

    def __len__(self) -> int:
        return sum(len(queue.entries) for queue in self._queues.values())

    def records(self) -> Iterator[tuple[Record, float]]:
        """Yields each record with the time at which it expires."""
        for queue in self._queues.values():
            for record, entry in queue.entries.items():
                yield record, entry.expires

    def learn(self, port: Port, answer: Answer, now: float) -> list[tuple[Record, float]]:
        """Takes note of a response. Returns the records that are new or renewed, as ``records`` does."""
        lifetime = max(min(answer.ttl, LONGEST_TTL), self._min_ttl)
        written = []
        for address in answer.addresses:
            record = Record(port.name, answer.names, address)
            queue = self._queue_with(record, port)
            if queue and queue.entries[record].expires >= now + lifetime:
                queue.entries.move_to_end(record)
                continue
            expires = now + _SLACK * lifetime
            self.put(record, expires)
            written.append((record, expires))
        return written

    def put(self, record: Record, expires: float) -> None:
        """Adds or renews *record*, unless its port is gone."""
        port = self._ports.get(record.port)
        if port is None:
            return
        if former := self._queue_with(record, port):
            self._drop(former, record)
        marks = port.marks(record.names, record.address)
        queue = self._queues.setdefault((port.namespace, bool(marks)), _Queue())
        queue.put(record, _Entry(expires, marks))
        self.flows.add(marks)
        while queue.size > (self._limit if marks else MAX_UNMATCHED):
            oldest = next(iter(queue.entries))
            self._drop(queue, oldest)
            if marks:
                self._evicted(self._ports[oldest.port])

    def set_ports(self, ports: Mapping[str, Port]) -> None:
        """Follows a change of the ports or of their rules. *ports* are by name."""
        changed = {name for name, port in self._ports.items() if ports.get(name) != port}
        outdated = self._remove(lambda record, _: record.port in changed) if changed else []
        self._ports = ports
        for record, expires in outdated:
            self.put(record, expires)

    def expire(self, now: float) -> None:
        self._remove(lambda _, expires: expires <= now)

    def _remove(self, is_due: Callable[[Record, float], bool]) -> list[tuple[Record, float]]:
        removed = []
        for key, queue in list(self._queues.items()):
            for record, entry in list(queue.entries.items()):
                if is_due(record, entry.expires):
                    self._drop(queue, record)
                    removed.append((record, entry.expires))
            if not queue.entries:
                del self._queues[key]
        return removed

    def _drop(self, queue: _Queue, record: Record) -> None:
        self.flows.remove(queue.pop(record).marks)

    def _queue_with(self, record: Record, port: Port) -> _Queue | None:
        for is_matched in (True, False):
            queue = self._queues.get((port.namespace, is_matched))
            if queue and record in queue.entries:
                return queue
        return None
