"""Whether expectations hold: packets are sent through the logical network that follows from the manifests."""

from __future__ import annotations

import re
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from functools import cached_property, partial
from itertools import chain, islice
from typing import Any

from ovnloom.cli.trace.command import hop
from ovnloom.cli.trace.domains import OF_DOMAINS
from ovnloom.cli.trace.ends import AddressEnd, End, PodEnd, TraceRequest
from ovnloom.cli.trace.journey import travel
from ovnloom.cli.trace.network import Cause
from ovnloom.cli.trace.question import Resolver
from ovnloom.cli.trace.walk import Verdict
from ovnloom.cli.verify.cluster import NODES, Cluster
from ovnloom.cli.verify.expectations import PROTOCOLS, Anybody, Domain, Expectation, Labelled, Named, Party, Target
from ovnloom.core.base import net
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.net import Address, Network
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.names import pod_port

_WORD = re.compile(r"[0-9a-fA-F.:]*[.:][0-9a-fA-F.:]*(?:/[0-9]+)?")  # what may be an address or a block in a match
_NUMBER = re.compile(r"(?<![\w.:/$@-])\d{1,5}(?![\w.:/-])")
LOCAL = ("127.0.0.0/8", "169.254.0.0/16")  # never anybody's outside of a node
MAX_PACKETS = 50_000  # packets of one expectation: some seconds
_FIRST = {4: net.address("1.0.0.1"), 6: net.address("2000::1")}  # below them nothing is anybody's address


@dataclass(frozen=True, slots=True)
class Packet:
    """The first of a connection, and what became of it."""

    question: str  # who asks whom
    verdict: Verdict
    cause: Cause | None
    note: str

    def __str__(self) -> str:
        decided = f" by {self.cause.object}" if self.cause else f": {self.note or 'no rule matches'}"
        return f"{self.question}: {self.verdict.value}{decided}"


@dataclass(frozen=True, slots=True)
class Result:
    """*packets* are those that decided: of an expectation that holds one, else those that contradict it. *tried* is how many were sent."""

    expectation: Expectation
    holds: bool
    packets: tuple[Packet, ...]
    tried: int


class Verifier:
    def __init__(self, cluster: Cluster, expectations: Iterable[Expectation]) -> None:
        self._cluster, self._expectations = cluster, tuple(expectations)
        self._network = cluster.network
        self._resolver = Resolver(cluster.network, cluster.dry_run.caches, cluster.config)
        self._hop = partial(hop, cluster.dry_run)

    def strangers(self) -> Iterator[str]:
        """A message for each pod, Service and port in the expectations that the manifests do not have. Sends no packet."""
        for expectation in self._expectations:
            for named in (self._ends(expectation.source, expectation), self._ports_by_name(expectation.target)):
                try:
                    deque(named, maxlen=0)
                except Invalid as invalid:
                    yield f"line {expectation.line}: {invalid}"

    def results(self, faults: list[str]) -> list[Result]:
        """Adds to *faults* each expectation that asks nothing, or too much."""
        results = []
        for expectation in self._expectations:
            try:
                results.append(self._result(expectation))
            except Invalid as invalid:
                faults.append(f"line {expectation.line}: {invalid}")
        return results

    def _result(self, expectation: Expectation) -> Result:
        sent = [self._sent(asked, replied=expectation.allowed) for asked in islice(self._questions(expectation), MAX_PACKETS + 1)]
        if not sent:
            raise Invalid(f"{expectation.text!r}: this is nobody, or only the target itself")
        if len(sent) > MAX_PACKETS:
            raise Invalid(f"{expectation.text!r}: asks for more than {MAX_PACKETS} packets; name fewer targets, or a port")
        against = [trial for trial in sent if trial.verdict.passes is not expectation.allowed or trial.verdict is Verdict.UNKNOWN]
        return Result(expectation, not against, tuple(against or sent[:1]), len(sent))

    def _sent(self, asked: TraceRequest, *, replied: bool) -> Packet:
        """What is allowed must be *replied* to. What is denied must not even arrive."""
        journey = travel(self._resolver, self._hop, self._resolver.question(asked), replied=replied)
        outcome, steps = journey.outcome, [step for passage in journey.request.passages for step in passage.path.steps]
        rules = (step for step in reversed(steps) if outcome.verdict.passes and step.cause and step.cause.table == "ACL")
        step = next((step for step in steps if not step.verdict.passes), None) or next(rules, None)
        port = f":{asked.port}/{asked.protocol}" if asked.port else " (ping)"
        question = f"{self._name(asked.source)} -> {asked.domain or self._name(asked.target)}{port}"
        return Packet(question, outcome.verdict, step.cause if step else None, step.note if step else outcome.reason)

    def _name(self, end: End) -> str:
        return self._cluster.describe(end.namespace, end.name) if isinstance(end, PodEnd) else str(end)

    # who and what

    def _questions(self, expectation: Expectation) -> Iterator[TraceRequest]:
        target = expectation.target
        domain = target.party.name if isinstance(target.party, Domain) else ""
        sources = list(self._ends(expectation.source, expectation))
        for end, port, named in self._targets(target):
            for source in sources:
                if source == end or (isinstance(source, AddressEnd) and isinstance(end, AddressEnd)):
                    continue
                if isinstance(source, AddressEnd) and source.address.version not in self._versions(end):
                    continue
                if isinstance(end, AddressEnd) and end.address.version not in self._versions(source):
                    continue
                for protocol, number in self._ports(end, port, named):
                    yield TraceRequest(source, end, protocol, number, 0, domain)

    def _versions(self, end: End) -> set[int]:
        assert isinstance(end, PodEnd)
        port = self._network.ports.get(pod_port(end.namespace, end.name))
        return {address.version for address in port.addresses} if port else {4, 6}

    def _ports_by_name(self, target: Target) -> Iterator[tuple[str, int | None]]:
        for end, port, protocol in self._targets(target):
            if port is not None:
                yield from self._ports(end, port, protocol)

    def _targets(self, target: Target) -> Iterator[tuple[End, int | str | None, str]]:
        if isinstance(target.party, Named) and target.party.service:
            yield from self._behind(target.party, target)
            return
        for end in self._ends(target.party, None):
            yield end, target.port, target.protocol or "tcp"

    def _ends(self, party: Party | Domain, expectation: Expectation | None) -> Iterator[End]:
        match party:
            case Named(namespace, name):
                pods = self._cluster.workloads.get((namespace, name))
                if pods is None:
                    raise Invalid(f"{namespace}/{name} is not in the manifests; check its name and Namespace, or add its file with -f")
                if (namespace, name) not in self._cluster.with_single_pods:  # all are alike, and the first can ask the last
                    pods = pods[:1] if expectation else pods[-1:]
                yield from (PodEnd(namespace, pod) for pod in pods)
            case Labelled(namespace, labels):
                yield PodEnd(namespace, self._cluster.labelled[namespace, labels])
            case Domain():
                yield from map(AddressEnd, OF_DOMAINS)
            case Network():
                yield from (AddressEnd(address) for address in self._addresses if party.contains(address))
                yield AddressEnd(Address(party.version, party.first))
            case Anybody():
                named = self._named_by_others(expectation) if party.others and expectation else set()
                if party.inside:
                    ends = [PodEnd(pod.metadata.namespace, pod.metadata.name) for pod in self._cluster.pods(party.namespace)]
                    yield from (end for end in ends if end not in named)
                if party.outside:
                    yield from (AddressEnd(address) for address in self._addresses if AddressEnd(address) not in named)

    def _named_by_others(self, expectation: Expectation) -> set[End]:
        """Whom other lines about the same target name; all pods of a workload, not only the one that asks."""
        named: set[End] = set()
        for other in self._expectations:
            if other.target != expectation.target or other.source == expectation.source:
                continue
            if isinstance(other.source, Named):
                key = other.source.namespace, other.source.name
                named |= {PodEnd(key[0], pod) for pod in self._cluster.workloads.get(key, [])}
                continue
            named |= set(self._ends(other.source, other))
            if isinstance(other.source, Labelled):
                namespace, labels = other.source.namespace, other.source.labels
                pods = (pod.metadata for pod in self._cluster.pods(namespace))
                named |= {PodEnd(namespace, pod.name) for pod in pods if dict(labels).items() <= pod.labels.items()}
        return named

    def _behind(self, service: Named, target: Target) -> Iterator[tuple[End, int | str | None, str]]:
        """Yields the pods that a Service selects, each with the target port and the protocol."""
        key = service.namespace, service.name
        if key not in self._cluster.services:
            raise Invalid(f"svc/{service.namespace}/{service.name} is not in the manifests")
        manifest = self._cluster.services[key]
        if manifest is None:
            return
        spec = manifest.get("spec") or {}
        port = _service_port(service, spec.get("ports") or (), target)
        for pod in self._selected_pods(service, spec.get("selector") or {}):
            yield PodEnd(service.namespace, pod.metadata.name), port.get("targetPort") or port["port"], _protocol(port)

    def _selected_pods(self, service: Named, selector: Mapping[str, str]) -> list[Pod]:
        pods = [pod for pod in self._cluster.pods(service.namespace) if selector and selector.items() <= pod.metadata.labels.items()]
        if not pods and not self._cluster.problems:  # else it may be one of those with a fault
            raise Invalid(f"svc/{service.namespace}/{service.name}: its selector chooses no pod of the manifests")
        return pods

    def _ports(self, end: End, port: int | str | None, protocol: str) -> Iterator[tuple[str, int | None]]:
        if port is None:
            yield "icmp", None
            yield from ((name, number) for name in PROTOCOLS for number in self._numbers)
            return
        if isinstance(port, str) and not port.isdecimal():
            pod = self._cluster.pod(end.namespace, end.name) if isinstance(end, PodEnd) else None
            if isinstance(end, PodEnd) and pod is None:
                return  # its manifest has a fault
            number = _named_port(pod, port, protocol) if pod else None
            if number is None:
                raise Invalid(f"{self._name(end)} has no port {port!r} for {protocol}; give its number, or name it in the manifest")
            port = number
        yield protocol, int(port)

    # What the rules tell apart: between two neighbours of these lists all addresses, or ports, fare alike.

    @cached_property
    def _matches(self) -> list[str]:
        return [rule.match for switch in self._network.switches.values() for rule in switch.rules]

    @cached_property
    def _numbers(self) -> list[int]:
        numbers = {int(word) for match in self._matches for word in _NUMBER.findall(match)}
        return sorted(n for number in {0, *numbers} for n in (number, number + 1) if 1 <= n <= 65535)

    @cached_property
    def _addresses(self) -> list[Address]:
        """Of those outside of the cluster."""
        inside = [block for port in self._network.router_ports.values() for _, block in port.networks]
        inside += [block for address in chain(LOCAL, *NODES.values()) if (block := _block(address))]
        words = {word for match in self._matches for word in _WORD.findall(match)}
        words |= {str(word) for row in self._cluster.rows("Address_Set") for word in row["addresses"]}
        blocks = {block for word in words if (block := _block(word))} | set(inside)
        versions = {address.version for port in self._network.ports.values() for address in port.addresses}
        starts = {_FIRST[version] for version in versions}
        for block in blocks:
            starts |= {Address(block.version, block.first), Address(block.version, block.last + 1)}
        return sorted(
            address
            for address in starts
            if address.version in versions
            and _FIRST[address.version] <= address < Address(address.version, _LAST[address.version])
            and not any(block.contains(address) for block in inside)
        )


_LAST = {4: net.address("224.0.0.0").value, 6: net.address("fe00::").value}  # from here on groups of listeners, and links


def _block(word: str) -> Network | None:
    try:
        return net.network(word if "/" in word else f"{word}/{net.BITS[net.address(word).version]}")
    except ValueError:
        return None


def _service_port(service: Named, ports: Sequence[Mapping[str, Any]], target: Target) -> Mapping[str, Any]:
    """Returns the one of a Service's *ports* that *target* means. Raises ``Invalid`` if there is none, or several."""
    matching = [port for port in ports if target.port in (None, port.get("port"), port.get("name"))]
    if target.protocol or len(matching) > 1:  # one number may stand for two protocols
        protocol = target.protocol or "tcp"
        matching = [port for port in matching if _protocol(port) == protocol]
    if len(matching) != 1:
        numbers = ", ".join(str(port.get("port")) for port in ports)
        raise Invalid(f"svc/{service.namespace}/{service.name}: say which of its ports you mean; it has {numbers or 'none'}")
    return matching[0]


def _protocol(port: Mapping[str, Any]) -> str:
    """Of one of a Service's ports."""
    return str(port.get("protocol") or "TCP").lower()


def _named_port(pod: Pod, name: str, protocol: str) -> int | None:
    return next((port.container_port for port in pod.ports if port.name == name and port.protocol.lower() == protocol), None)
