"""NetworkPolicies that allow the connections that were seen and nothing else, and the expectations that say so. Pure."""

from __future__ import annotations

import re
from collections import defaultdict
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from functools import cache
from ipaddress import ip_network
from typing import Any, NamedTuple

import msgspec
import yaml
from msgspec.structs import replace

from ovnloom.plugins.flows.history import MAX_ADDRESSES
from ovnloom.plugins.flows.model import Endpoint, Flow
from ovnloom.sdk import net
from ovnloom.sdk.names import AUDIT, EGRESS_DOMAINS, LONGEST_NAME, truncate_with_hash

MANY_ADDRESSES = 20
DNS = 53
NEEDS_FQDN = f"if kubectl warns that the domains in {EGRESS_DOMAINS} are not allowed in this cluster, run this again with --addresses"
# Labels that differ between the Pods of a workload, or change with its next rollout or run.
_VOLATILE = re.compile(
    r"(.*/)?(pod-template-(hash|generation)|.*-(revision|template)-hash|controller-uid|job-name|job-completion-index|pod-(name|index)"
    r"|version|chart|created-by|nodeName)"
)
Labels = tuple[tuple[str, str], ...]
Socket = tuple[str, int]
LabelsIn = Callable[[str], Iterable[tuple[str, Mapping[str, str]]]]


class Suggestion(msgspec.Struct):
    policies: str
    expectations: str
    warnings: list[str]


class _Peer(NamedTuple):
    """An *address* or a block, a *domain*, or Pods. Without *labels* all of the Namespace, and without that all of the cluster."""

    namespace: str = ""
    labels: Labels = ()
    address: str = ""
    domain: str = ""

    def manifest(self, home: str) -> dict[str, Any]:
        if self.address:
            return {"ipBlock": {"cidr": str(ip_network(self.address, strict=False))}}
        if not self.namespace:
            return {"namespaceSelector": {}}
        peer: dict[str, Any] = {}
        if self.namespace != home:
            peer["namespaceSelector"] = {"matchLabels": {"kubernetes.io/metadata.name": self.namespace}}
        peer["podSelector"] = {"matchLabels": dict(self.labels)} if self.labels else {}
        return peer

    def __str__(self) -> str:
        """As expectations name it; empty if they cannot."""
        if "/" in self.address:  # they would try addresses of ``join`` that no node has
            return ""
        return self.domain or self.address or (f"{self.namespace}/{','.join(map('='.join, self.labels))}" if self.labels else "")

    def covers(self, other: _Peer) -> bool:
        return self.namespace == other.namespace and set(self.labels) <= set(other.labels)


class _Draft:
    def __init__(self, namespace: str, labels_in: LabelsIn, join: Sequence[str], *, audit: bool) -> None:
        self._join = join
        self._annotations = {AUDIT: "true"} if audit else {}
        self.namespace, self._labels_in, self.warnings = namespace, labels_in, set[str]()
        self.selectors = cache(self._selectors)
        self.rules: dict[tuple[str, str], dict[_Peer, set[Socket]]] = defaultdict(lambda: defaultdict(set))  # by workload and direction

    def add(self, flow: Flow) -> None:
        source, destination = flow.source, flow.destination
        for direction, own, other in (("egress", source, destination), ("ingress", destination, source)):
            if (own.kind, own.namespace) != ("Pod", self.namespace):
                continue
            if not flow.port:
                self.warnings.add(f"{source} -> {destination}: a NetworkPolicy cannot allow {flow.protocol} alone, so it is left out")
            elif own.network:
                self.warnings.add(f"{own}: the connections of its interface in {own.network} are left out")
            elif self.peer(own) and (peer := self._other_end(other, direction)):
                self.rules[own.workload, direction][peer] |= _sockets(flow)

    def _other_end(self, endpoint: Endpoint, direction: str) -> _Peer | None:
        """A client of a NodePort has the ``join`` address of the node that it asked, and may ask any node next time."""
        if endpoint.kind != "Node" or direction != "ingress":
            return _Peer(address=endpoint.address) if endpoint.shared else self.peer(endpoint)
        for block in self._join:
            if net.contains(block, endpoint.address):
                self.warnings.add(f"some connections came through a node, as to a NodePort, so their rules allow all nodes ({block})")
                return _Peer(address=block)
        self.warnings.add("a node's address stands for probes or for a client with hostNetwork; add the nodes that it can move to")
        return _Peer(address=endpoint.address)

    def peer(self, endpoint: Endpoint) -> _Peer | None:
        if endpoint.domain:
            self.warnings.add(NEEDS_FQDN)
            return _Peer(domain=endpoint.domain)
        if endpoint.kind != "Pod":
            return _Peer(address=endpoint.address)
        if not endpoint.name:
            self.warnings.add(
                "some peers are in Namespaces that you may not see, so their rules allow all Pods of the cluster on those ports"
            )
            return _Peer()
        selectors = self.selectors(endpoint.namespace)
        if (peer := selectors.get(endpoint.workload)) is None:
            self.warnings.add(f"{endpoint} has no running Pod to take labels from, so its connections are left out")
        elif not peer.labels:
            self.warnings.add(f"{endpoint} has no stable labels, so its rules are for all Pods of its Namespace; label it")
        elif others := sorted(name for name, other in selectors.items() if name != endpoint.workload and peer.covers(other)):
            self.warnings.add(f"the labels of {endpoint} also select {', '.join(others[:5])}; give it one of its own")
        return peer

    def _selectors(self, namespace: str) -> dict[str, _Peer]:
        """By workload, the stable labels that all of its Pods have."""
        common: dict[str, set[tuple[str, str]]] = {}
        for workload, labels in self._labels_in(namespace):
            stable = {pair for pair in labels.items() if not _VOLATILE.fullmatch(pair[0])}
            common[workload] = common.get(workload, stable) & stable
        return {workload: _Peer(namespace, tuple(sorted(labels))) for workload, labels in common.items()}

    def policies(self) -> Iterator[dict[str, Any]]:
        """The one that denies comes last, so that nothing that was seen is cut while they are applied."""
        for workload, own in sorted(self.selectors(self.namespace).items()):
            if rules := {direction: list(self._rules(workload, direction)) for name, direction in self.rules if name == workload}:
                name = truncate_with_hash(f"allow-{workload}", LONGEST_NAME)
                yield self._policy(name, own, dict(sorted(rules.items(), reverse=True)), list(self._domain_entries(workload)))
            else:
                self.warnings.add(f"{self.namespace}/{workload} was in no connection, so it is isolated")
        yield self._policy("deny-the-rest", _Peer(self.namespace), {}, [])

    def _policy(self, name: str, own: _Peer, rules: Mapping[str, object], domains: Sequence[str]) -> dict[str, Any]:
        metadata: dict[str, Any] = {"name": name, "namespace": self.namespace}
        annotations = self._annotations | ({EGRESS_DOMAINS: ", ".join(domains)} if domains else {})
        if annotations:
            metadata["annotations"] = annotations
        spec = {"policyTypes": ["Ingress", "Egress"], **rules}
        return {
            "apiVersion": "networking.k8s.io/v1",
            "kind": "NetworkPolicy",
            "metadata": metadata,
            "spec": own.manifest(self.namespace) | spec,
        }

    def _domain_entries(self, workload: str) -> Iterator[str]:
        for peer, sockets in sorted(self.rules.get((workload, "egress"), {}).items()):
            for protocol, port in sorted(sockets) if peer.domain else ():
                yield f"{peer.domain}:{port}" if protocol == "tcp" else f"{peer.domain}:{port}/{protocol}"

    def _rules(self, workload: str, direction: str) -> Iterator[dict[str, Any]]:
        by_ports = defaultdict(list)
        for peer, ports in sorted(self.rules[workload, direction].items()):
            if not peer.domain:
                by_ports[tuple(sorted(ports))].append(peer)
        for sockets, peers in by_ports.items():
            if (addresses := sum(bool(peer.address) for peer in peers)) > MANY_ADDRESSES:
                self.warnings.add(f"{self.namespace}/{workload}: an {direction} rule lists {addresses} addresses; you may want a block")
            yield {
                "from" if direction == "ingress" else "to": [peer.manifest(self.namespace) for peer in peers],
                "ports": [{"protocol": protocol.upper(), "port": port} for protocol, port in sockets],
            }

    def expectations(self) -> Iterator[str]:
        selectors = self.selectors(self.namespace)
        sources = self._sources_by_target(selectors)
        for (target, socket), allowed in sorted(sources.items()):
            if str(target):
                yield from self._expectations_at(target, socket, allowed, sources.keys())
        for own in sorted(set(selectors.values())):
            if str(own) and not any(target.covers(own) for target, _ in sources):
                yield f"anybody may not reach {own}"

    def _sources_by_target(self, selectors: Mapping[str, _Peer]) -> dict[tuple[_Peer, Socket], set[_Peer]]:
        """Returns who may reach each port of each target, by the rules of both directions."""
        sources: dict[tuple[_Peer, Socket], set[_Peer]] = defaultdict(set)
        for (workload, direction), peers in self.rules.items():
            for peer, sockets in peers.items():
                own = selectors[workload]
                source, target = (peer, own) if direction == "ingress" else (own, peer)
                for socket in sockets:
                    sources[target, socket].add(source)
        return sources

    def _expectations_at(
        self, target: _Peer, socket: Socket, allowed: set[_Peer], all_targets: Iterable[tuple[_Peer, Socket]]
    ) -> Iterator[str]:
        """Yields who may reach one port of *target*, and that nobody else may if that is certain."""
        protocol, port = socket
        host = f"[{target}]" if ":" in target.address else str(target)
        where = f"{host}:{port}/{protocol}"
        for source in sorted(allowed):
            if str(source) and source != target:
                yield f"{source} may reach {where}"
        has_wider_rule = any(other != target and other_socket == socket and other.covers(target) for other, other_socket in all_targets)
        can_name_all = all(map(str, allowed))
        if target.namespace == self.namespace and can_name_all and not has_wider_rule:
            yield f"anybody else may not reach {where}"


def _sockets(flow: Flow) -> set[Socket]:
    """A resolver repeats a query by TCP if the answer is too large for UDP, which may be rare."""
    if flow.protocol == "udp" and DNS in (flow.port, flow.service_port):
        return {("udp", flow.port), ("tcp", flow.port)}
    return {(flow.protocol, flow.port)}


def _by_address(flows: Iterable[Flow], warnings: set[str]) -> Iterator[Flow]:
    """Yields *flows*, with one for each address in place of a flow to a domain."""
    for flow in flows:
        if not flow.destination.domain:
            yield flow
            continue
        if flow.addresses:
            count = f"at least {MAX_ADDRESSES}" if len(flow.addresses) == MAX_ADDRESSES else len(flow.addresses)
            warnings.add(f"{flow.destination} had {count} addresses, and may get others that the policies do not allow")
        for address in flow.addresses or (flow.destination.address,):
            yield replace(flow, destination=Endpoint("Address", address))


def suggest(
    namespace: str, flows: Iterable[Flow], labels_in: LabelsIn, join: Sequence[str] = (), *, audit: bool = False, addresses: bool = False
) -> Suggestion:
    """*labels_in* returns workload and labels of each Pod of a Namespace. *join* has the blocks of the nodes' Subnet.

    A Pod's own node needs no rule. It gets one all the same, because the Pod may move to another.
    With *audit* the policies are audited. With *addresses* they name no domains.
    """
    draft = _Draft(namespace, labels_in, join, audit=audit)
    flows = list(_by_address(flows, draft.warnings) if addresses else flows)
    decided = {(flow.source.group, flow.destination.group, flow.protocol, flow.port) for flow in flows if flow.verdict != "sent"}
    for flow in flows:
        unconfirmed = (flow.source.group, flow.destination.group, flow.protocol, flow.port) not in decided
        if unconfirmed and flow.port:
            draft.warnings.add(f"{flow.source} -> {flow.destination}:{flow.port} is allowed, although its arrival was not seen")
        if flow.local and flow.verdict == "dropped":  # a late reply to a probe
            continue
        if flow.verdict == "dropped":
            draft.warnings.add(f"what was only dropped stays dropped: see `kubectl ko flows -n {namespace} --verdict dropped`")
        if flow.verdict in ("allowed", "audited") or unconfirmed:
            draft.add(flow)
    policies = yaml.safe_dump_all(draft.policies(), sort_keys=False)
    return Suggestion(policies, "".join(f"{line}\n" for line in draft.expectations()), sorted(draft.warnings))
