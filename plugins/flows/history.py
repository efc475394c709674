"""Joins the samples of a packet from its sender's and its receiver's node, and keeps the latest flows. Pure."""

from __future__ import annotations

from collections import OrderedDict, deque
from collections.abc import Callable, Hashable, Iterator

from msgspec.structs import replace

from ovnloom.plugins.flows.model import Flow

HOLD = 0.3  # seconds that a verdict waits for the sender's sample, which knows the Service and the egress rule
PATIENCE = 2.0  # seconds that the sender's sample waits for a verdict
MAX_ADDRESSES = 32  # of a domain, in one flow


class Join:
    """A packet that has left its sender is ``sent``. That stands only if it was for a Pod, and neither arrived nor was dropped."""

    def __init__(self) -> None:
        self._waiting: dict[float, deque[Flow]] = {HOLD: deque(), PATIENCE: deque()}
        self._departures: OrderedDict[Hashable, Flow] = OrderedDict()
        self._verdicts: OrderedDict[Hashable, Flow] = OrderedDict()

    def __len__(self) -> int:
        return sum(map(len, self._waiting.values()))

    def add(self, flow: Flow) -> None:
        latest = self._departures if flow.verdict == "sent" else self._verdicts
        latest[flow.path] = flow
        latest.move_to_end(flow.path)
        self._waiting[PATIENCE if flow.verdict == "sent" and flow.destination.kind == "Pod" else HOLD].append(flow)

    def due(self, now: float) -> Iterator[Flow]:
        for seconds, flows in self._waiting.items():
            while flows and abs(now - flows[0].time) >= seconds:  # the clock may have been set back
                if joined := self._joined(flows.popleft()):
                    yield _with_audit(joined)
        for latest in (self._departures, self._verdicts):
            while latest and abs(now - next(iter(latest.values())).time) > 3 * PATIENCE:
                latest.popitem(last=False)

    def _joined(self, flow: Flow) -> Flow | None:
        other = (self._verdicts if flow.verdict == "sent" else self._departures).get(flow.path)
        if other is None or other.time < flow.time - PATIENCE:
            return replace(flow, verdict="allowed") if flow.verdict == "sent" and flow.destination.kind != "Pod" else flow
        if flow.verdict == "sent":
            return None
        if any(rule.direction == "egress" for rule in flow.rules):  # it never left
            return flow
        destination = other.destination if other.destination.domain else flow.destination
        return replace(
            flow, destination=destination, rules=other.rules + flow.rules, service=other.service, service_port=other.service_port
        )


def _with_audit(flow: Flow) -> Flow:
    """Gives *flow* the verdict ``audited`` if a rule would drop it, unless it was really dropped."""
    if not any(rule.audited for rule in flow.rules):
        return flow
    if flow.verdict == "dropped":
        return replace(flow, rules=tuple(rule for rule in flow.rules if not rule.audited))
    return replace(flow, verdict="audited", reason="policy", rules=tuple(rule for rule in flow.rules if rule.audited))


def _addresses(earlier: Flow, flow: Flow) -> tuple[str, ...]:
    """Returns the latest addresses of the domain of both flows; none if there is only one."""
    latest = flow.destination.address
    others = [address for address in earlier.addresses or (earlier.destination.address,) if address != latest]
    return (*others, latest)[-MAX_ADDRESSES:] if others else ()


class History:
    """The latest flow of each *identity*, with the sum of their counts. A verdict replaces an earlier ``sent``.

    Beyond *size*, the Namespace that has caused the most loses its oldest, so a port scan does not push out the flows of others.
    """

    def __init__(self, identity: Callable[[Flow], Hashable], size: int) -> None:
        self._identity, self._size, self._length = identity, size, 0
        self._by_namespace: dict[str, dict[int, Flow]] = {}
        self.evicted = 0

    def __iter__(self) -> Iterator[Flow]:
        return (flow for flows in self._by_namespace.values() for flow in flows.values())

    def add(self, flow: Flow) -> None:
        flows = self._by_namespace.setdefault(flow.source.namespace or flow.destination.namespace, {})
        key = hash(self._identity(flow))  # the identity would double the memory
        if flow.verdict != "sent" and (sent := hash(self._identity(replace(flow, verdict="sent", reason="")))) in flows:
            del flows[sent]
            self._length -= 1
        if earlier := flows.pop(key, None):
            addresses = _addresses(earlier, flow) if flow.destination.domain else ()
            flow = replace(flow, first=earlier.first, count=earlier.count + flow.count, addresses=addresses)
        flows[key] = flow
        self._length += earlier is None
        if self._length > self._size:
            self._evict()

    def forget(self, namespace: str) -> None:
        """Removes the flows that have an end in *namespace*."""
        self._by_namespace.pop(namespace, None)
        for flows in self._by_namespace.values():
            for key in [key for key, flow in flows.items() if flow.destination.namespace == namespace]:
                del flows[key]
        self._by_namespace = {name: flows for name, flows in self._by_namespace.items() if flows}
        self._length = sum(map(len, self._by_namespace.values()))

    def _evict(self) -> None:
        namespace, flows = max(self._by_namespace.items(), key=lambda item: len(item[1]))
        for key in list(flows)[: 1 + len(flows) // 20]:
            del flows[key]
            self._length -= 1
            self.evicted += 1
        if not flows:
            del self._by_namespace[namespace]
