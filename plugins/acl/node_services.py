"""Egress rules for the Services that Pods of custom Vpcs reach through their node, such as the cluster's DNS and the API server.

The node balances these, so ACLs see the ClusterIP, and any endpoint may get the packet. So a policy allows that address if it allows all
endpoints, and denies it if it denies one.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

import msgspec
from msgspec.structs import replace as replace_struct

from ovnloom.plugins.acl import admin
from ovnloom.plugins.acl.model import PROTOCOLS, EgressRule, Peer, Port, Rule
from ovnloom.sdk import NAMESPACES, NODES, PODS, SUBNETS, Kind, Object, Pod, RowKey, Subnet, View, net, readable, selectors
from ovnloom.sdk.names import REACHED_THROUGH_NODE
from ovnloom.sdk.services import SERVICES, Service, ServicePort

INDEX = "node services"
OF_SERVICE = "kubernetes.io/service-name"  # a label of EndpointSlices


class Conditions(msgspec.Struct):
    ready: bool | None = None
    serving: bool | None = None


class Reference(msgspec.Struct):
    kind: str = ""
    name: str = ""


class SliceEntry(msgspec.Struct, rename="camel"):
    addresses: list[str] = []
    conditions: Conditions = msgspec.field(default_factory=Conditions)
    target_ref: Reference | None = None


class SlicePort(msgspec.Struct):
    name: str | None = None
    port: int | None = None


class EndpointSlice(Object):
    endpoints: list[SliceEntry] | None = None
    ports: list[SlicePort] | None = None


SLICES: Kind[EndpointSlice] = Kind("discovery.k8s.io", "v1", "endpointslices", "EndpointSlice", EndpointSlice, render_if=lambda _: False)


class Destination(NamedTuple):
    """Where a packet goes. *pod* is the Namespace and name of the Pod that has the address, if one does."""

    address: net.Address
    protocol: str
    port: int
    pod: tuple[str, str] | None = None


class Vip(NamedTuple):
    """One port at one ClusterIP of *service*."""

    service: Service
    address: net.Address
    port: ServicePort

    @property
    def family(self) -> str:
        return f"ip{self.address.version}"

    @property
    def match(self) -> str:
        return f"{self.family}.dst == {self.address} && {PROTOCOLS[self.port.protocol]}.dst == {self.port.port}"


def kinds() -> list[Kind[Any]]:
    """Returns the kinds that are read here, with their indexes."""
    services = replace(SERVICES, indexes={INDEX: lambda service: service.spec.cluster_ips}, render_if=lambda _: False)
    # by metadata alone, so that no slice has to be converted for the index
    slices_by_service: Kind[Any] = replace(SLICES, struct=Object, indexes={INDEX: _service_of})  # type: ignore[arg-type]
    return [replace(SUBNETS, indexes={**SUBNETS.indexes, INDEX: _subnet_keys}), services, SLICES, slices_by_service]


def _service_of(endpoint_slice: Object) -> list[str]:
    meta = endpoint_slice.metadata
    return [f"{meta.namespace}/{meta.labels[OF_SERVICE]}"] if OF_SERVICE in meta.labels else []


def _subnet_keys(subnet: Subnet) -> set[str]:
    return {_buckets(block)[-1] for block in (*subnet.blocks, *subnet.applied_blocks)}


def _buckets(block: net.Network) -> list[str]:
    """Returns a few blocks around *block*, the largest first. They are coarse, because each policy remembers each that it asks for."""
    return net.enclosing_blocks(block)[:5:2]


def matches(namespace: str, rule: Rule, view: View, join: str) -> Iterator[tuple[str, str]]:
    """Yields (family, match) for the Services of which an egress *rule* of a NetworkPolicy in *namespace* selects all Pods."""
    peers = [peer for peer in rule.peers if not peer.ip_block and not peer.errors()]
    for address in _unambiguous_addresses(view, join) if peers else ():
        for service in view.select(SERVICES, INDEX, str(address)):
            ports = [port for port in service.spec.ports if not rule.ports or any(_allows(allowed, port) for allowed in rule.ports)]
            if ports and any(_selects_all(peer, namespace, service, view) for peer in peers):
                family, listed = f"ip{address.version}", " || ".join(f"{PROTOCOLS[port.protocol]}.dst == {port.port}" for port in ports)
                yield family, f"{family}.dst == {address} && ({listed})"


def with_excepted_vips(rule: Rule, view: View, join: str) -> Rule:
    """Returns *rule*, in which a block that excepts an endpoint also excepts its ClusterIP."""
    if not isinstance(rule, EgressRule):
        return rule
    return replace_struct(rule, to=[_except_vips(peer, view, join) for peer in rule.to])


def _except_vips(peer: Peer, view: View, join: str) -> Peer:
    if not peer.ip_block or not peer.ip_block.except_ or peer.errors():
        return peer
    _, exceptions = peer.ip_block.read()
    allowed = [address for address in _unambiguous_addresses(view, join) if _block_has(peer, address)]
    excepted = set()
    for vip in _vips(allowed, view):
        for endpoint in _endpoints(vip, view):
            if any(exception.contains(endpoint.address) for exception in exceptions):
                excepted.add(str(net.block_of(str(vip.address))))
    ip_block = replace_struct(peer.ip_block, except_=[*peer.ip_block.except_, *sorted(excepted)])
    return replace_struct(peer, ip_block=ip_block)


def allowed_by_address(rules: Sequence[Rule], view: View, join: str) -> Iterator[tuple[int, Vip]]:
    """Yields the VIPs whose endpoints the egress *rules* of a NetworkPolicy allow by address or port, each with the index of a rule."""
    if all(rule.peers and not any(peer.ip_block for peer in rule.peers) for rule in rules):
        return
    for vip in _vips(_unambiguous_addresses(view, join), view):
        itself = Destination(vip.address, vip.port.protocol, vip.port.port)
        if _first_allowing(rules, itself, view) is not None:
            continue
        first_rules = {endpoint: _first_allowing(rules, endpoint, view) for endpoint in _endpoints(vip, view)}
        indexes = [index for index in first_rules.values() if index is not None]
        left_out = [endpoint for endpoint, index in first_rules.items() if index is None]
        if indexes and not left_out:
            yield max(indexes), vip
        elif indexes:
            meta = vip.service.metadata
            view.warn(
                f"spec.egress[{min(indexes)}]: allows only some endpoints of Service {meta.namespace}/{meta.name}, so it does not open "
                f"its ClusterIP to Pods of custom Vpcs; allow all in one policy, {left_out[0].address} too",
                "ServedInPart",
            )


def decided_by_admin(rules: Sequence[admin.Rule], view: View, join: str) -> Iterator[tuple[int, Vip]]:
    """Yields the VIPs about which the egress *rules* of an administrator decide, each with the index of the deciding rule."""
    addresses = _addresses(view, join) if rules else []
    unambiguous = _unambiguous_addresses(view, join) if addresses else []
    for vip in _vips(addresses, view):
        first_rules = [_first_meaning(rules, endpoint, view) for endpoint in _endpoints(vip, view)]
        indexes = sorted(index for index in first_rules if index is not None)
        denying = [index for index in indexes if rules[index].action == "Deny"]
        passing = [index for index in indexes if rules[index].action == "Pass"]
        if denying:
            yield denying[0], vip
        elif indexes and len(indexes) == len(first_rules) and vip.address in unambiguous:
            yield (passing or indexes)[0], vip


def _addresses(view: View, join: str) -> list[net.Address]:
    """Returns the ClusterIPs, which the plugin vpcnode notes at the nodes' switch *join*."""
    prefix = f"{REACHED_THROUGH_NODE}:"
    keys = view.map_entries(RowKey("Logical_Switch", join), "external_ids")
    return sorted(net.address(key.removeprefix(prefix)) for key in keys if key.startswith(prefix))


def _unambiguous_addresses(view: View, join: str) -> list[net.Address]:
    """Returns the ClusterIPs that no Pod of any Vpc can have."""
    return [address for address in _addresses(view, join) if not _is_in_a_subnet(address, view)]


def _is_in_a_subnet(address: net.Address, view: View) -> bool:
    for bucket in _buckets(net.block_of(str(address))):
        for subnet in view.scan(SUBNETS, INDEX, bucket):
            if any(block.contains(address) for block in (*subnet.blocks, *subnet.applied_blocks)):
                return True
    return False


def _vips(addresses: Sequence[net.Address], view: View) -> Iterator[Vip]:
    for address in addresses:
        for service in view.select(SERVICES, INDEX, str(address)):
            yield from (Vip(service, address, port) for port in service.spec.ports)


def _endpoints(vip: Vip, view: View) -> Iterator[Destination]:
    """Yields those to which kube-proxy may send what comes for *vip*."""
    meta = vip.service.metadata
    for endpoint_slice in view.select(SLICES, INDEX, f"{meta.namespace}/{meta.name}"):
        number = next((port.port for port in endpoint_slice.ports or () if (port.name or "") == vip.port.name), None)
        for entry in endpoint_slice.endpoints or ():
            text = readable(entry.addresses[0]) if entry.addresses else ""
            is_used = entry.conditions.ready is not False or entry.conditions.serving
            if not (number and text and is_used) or net.address(text).version != vip.address.version:
                continue
            owner = entry.target_ref
            pod = (meta.namespace, owner.name) if owner and owner.kind == "Pod" else None
            yield Destination(net.address(text), vip.port.protocol, number, pod)


def _first_allowing(rules: Sequence[Rule], destination: Destination, view: View) -> int | None:
    for index, rule in enumerate(rules):
        is_peer = not rule.peers or any(_block_has(peer, destination.address) for peer in rule.peers)
        if is_peer and _has_port(rule.ports, destination, view):
            return index
    return None


def _first_meaning(rules: Sequence[admin.Rule], destination: Destination, view: View) -> int | None:
    for index, rule in enumerate(rules):
        if _has_port(rule.ports, destination, view) and any(_means(peer, destination, view) for peer in rule.peers):
            return index
    return None


def _block_has(peer: Peer, address: net.Address) -> bool:
    if not peer.ip_block:
        return False
    try:
        block, exceptions = peer.ip_block.read()
    except ValueError:
        return False
    return block.contains(address) and not any(exception.contains(address) for exception in exceptions)


def _means(peer: admin.Peer, destination: Destination, view: View) -> bool:
    if any(block.contains(destination.address) for block in peer.blocks):
        return True
    if peer.nodes is not None:
        selected = (node for node in view.list(NODES) if selectors.matches(peer.nodes, node.metadata.labels))
        if any(str(destination.address) in admin.addresses_of(node) for node in selected):
            return True
    if peer.selectors is None:
        return False
    pod = _pod_at(destination, view)
    if pod is None:
        return False
    of_namespaces, of_pods = peer.selectors
    namespace = view.get(NAMESPACES, pod.metadata.namespace)
    namespace_labels = namespace.metadata.labels if namespace else {}
    return selectors.matches(of_namespaces, namespace_labels) and selectors.matches(of_pods, pod.metadata.labels)


def _pod_at(destination: Destination, view: View) -> Pod | None:
    """Returns the Pod that policies see there. One with ``hostNetwork`` is none."""
    if destination.pod is None:
        return None
    namespace, name = destination.pod
    pod = view.get(PODS, name, namespace)
    return pod if pod and not pod.spec.host_network else None


def _has_port(ports: Sequence[Port], destination: Destination, view: View) -> bool:
    return not ports or any(_is_port(port, destination, view) for port in ports)


def _is_port(port: Port, destination: Destination, view: View) -> bool:
    if any(port.errors()) or port.protocol != destination.protocol:
        return False
    if port.port is None:
        return True
    if isinstance(port.port, int):
        return port.port <= destination.port <= (port.end_port or port.port)
    pod = _pod_at(destination, view)
    wanted = (port.port, port.protocol, destination.port)
    return pod is not None and any((own.name, own.protocol, own.container_port) == wanted for own in pod.ports)


def _selects_all(peer: Peer, namespace: str, service: Service, view: View) -> bool:
    """Whether *peer* selects each Pod of *service*, whatever other labels it has."""
    pods, labels = peer.pod_selector or {}, service.spec.selector
    if not labels or not selectors.matches(pods, labels) or any(one.get("key") not in labels for one in pods.get("matchExpressions") or ()):
        return False
    if peer.namespace_selector is None:
        return namespace == service.metadata.namespace
    home = view.get(NAMESPACES, service.metadata.namespace)
    return home is not None and selectors.matches(peer.namespace_selector, home.metadata.labels)


def _allows(allowed: Port, port: ServicePort) -> bool:
    target = port.target_port or port.port
    if any(allowed.errors()) or allowed.protocol != port.protocol:
        return False
    if isinstance(allowed.port, int) and isinstance(target, int):
        return allowed.port <= target <= (allowed.end_port or allowed.port)
    return allowed.port in (None, target)
