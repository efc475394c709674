"""What the active process does with a diverted packet: it installs the flows for the response's addresses, and then delivers it."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterable, Mapping

from prometheus_client import Counter

from ovnloom.plugins.acl.fqdn import flows
from ovnloom.plugins.acl.fqdn.cache import AddressCache
from ovnloom.plugins.acl.fqdn.journal import Journal
from ovnloom.plugins.acl.fqdn.packets import OutOfOrderError, Reassembler
from ovnloom.plugins.acl.fqdn.ports import Port
from ovnloom.plugins.acl.fqdn.shares import CpuShares
from ovnloom.sdk import dns, frames, openflow
from ovnloom.sdk.pipeline import Pipeline

RESPONSES = Counter("ovnloom_fqdn_responses_total", "DNS responses for Pods with rules by DNS name.")
_SMALL_JOURNAL = 10_000  # lines


class Enforcer:
    """Its methods return OpenFlow messages for one connection, on which the switch applies them in order.

    *throttled* is called for each packet that is dropped because its Namespace has had its share of CPU time.
    """

    def __init__(
        self, pipeline: Pipeline, cache: AddressCache, journal: Journal, ports: Iterable[Port], throttled: Callable[[Port], None]
    ) -> None:
        self._pipeline, self._cache, self._journal, self._throttled = pipeline, cache, journal, throttled
        self._shares = CpuShares()
        self._ports: Mapping[int, Port] = {}  # by zone
        self._reassemblers: dict[str, Reassembler] = {}  # by port
        self.set_ports(ports)
        for record, expires in journal.read():
            cache.put(record, expires)
        self.expire()
        journal.replace(cache.records())

    @property
    def restricted_ports(self) -> set[str]:
        """The names of the ports that have rules."""
        return {port.name for port in self._ports.values() if port.rules}

    def install(self, write: Callable[[bytes], None]) -> None:
        """Writes all flows, in place of those of an earlier process. The one that diverts responses cannot wait for the rest."""
        write(flows.set_meter(0) + openflow.add(flows.shared_flow(self._pipeline)))
        changes = [openflow.delete(flows.COOKIE, openflow.ALL_TABLES)]
        for zone, tiers in _tiers_by_zone(self._ports).items():
            write(flows.set_meter(zone))
            changes += map(openflow.add, flows.port_flows(self._pipeline, zone, tiers))
        write(openflow.bundle([*changes, *self._cache.flows.everything()]))

    def set_ports(self, ports: Iterable[Port]) -> bytes:
        """Follows a change of the node's ports or of their rules."""
        before = _tiers_by_zone(self._ports)
        by_name = {port.name: port for port in ports}
        self._ports = {port.zone: port for port in by_name.values()}
        self._reassemblers = {name: kept for name, kept in self._reassemblers.items() if name in by_name}
        self._shares.keep({port.namespace for port in by_name.values()})
        self._cache.set_ports(by_name)
        after = _tiers_by_zone(self._ports)

        changes = self._cache.flows.changes()
        for zone, tiers in before.items() - after.items():
            changes += map(openflow.delete_flow, flows.port_flows(self._pipeline, zone, tiers))
        for zone, tiers in after.items() - before.items():
            changes += map(openflow.add, flows.port_flows(self._pipeline, zone, tiers))
        if not changes:
            return b""
        new_meters = map(flows.set_meter, after.keys() - before.keys())
        old_meters = map(flows.delete_meter, before.keys() - after.keys())
        return b"".join([*new_meters, openflow.bundle(changes), *old_meters])

    def deliver(self, metadata: Mapping[str, int], frame: bytes) -> bytes:
        """Learns from a diverted *frame*, and sends it on to its Pod."""
        port = self._ports.get(flows.zone_of(metadata))
        if port is None:
            return flows.delivery(self._pipeline, metadata, frame)
        if self._shares.is_used_up(port.namespace):
            self._throttled(port)
            return b""
        with self._shares.charged_to(port.namespace):
            return self._deliver_to(port, metadata, frame)

    def _deliver_to(self, port: Port, metadata: Mapping[str, int], frame: bytes) -> bytes:
        try:
            responses = self._reassemblers.setdefault(port.name, Reassembler()).messages(frame)
        except OutOfOrderError:  # the resolver sends it again
            return b""
        for response in responses:
            RESPONSES.inc()
            if answer := dns.read_answer(response):
                self._learn(port, answer)
        messages = self._cache.flows.changes()
        for fragment in frames.fragments(frame, port.mtu):  # the kernel's connection tracking has reassembled a large datagram
            messages.append(flows.delivery(self._pipeline, metadata, fragment))
        return b"".join(messages)

    def expire(self) -> bytes:
        """Removes the addresses whose time is over."""
        self._cache.expire(time.monotonic())
        return b"".join(self._cache.flows.changes())

    def _learn(self, port: Port, answer: dns.Answer) -> None:
        if written := self._cache.learn(port, answer, time.monotonic()):
            self._journal.append(written)
            if self._journal.lines > _SMALL_JOURNAL + 2 * len(self._cache):
                self._journal.replace(self._cache.records())


def _tiers_by_zone(ports: Mapping[int, Port]) -> dict[int, frozenset[int]]:
    """Returns the tiers of the ports that have rules."""
    return {zone: frozenset(port.tiers) for zone, port in ports.items() if port.rules}
