"""What a Service is balanced to: its endpoints, for whom they are, and the balancers made of them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field, replace
from hashlib import sha256
from typing import NamedTuple, TypeAlias

from ovnloom.plugins.service.affinity import places
from ovnloom.plugins.service.model import (
    ENDPOINT_SLICES,
    HEADLESS,
    MAX_BACKENDS,
    MAX_HINTED,
    NO_HINTS,
    PROTOCOLS,
    SERVICES,
    VPC,
    Endpoint,
    EndpointSlice,
    Service,
    ServicePort,
    SwitchLbRule,
    addresses_in,
    external_port,
    service_name,
    sloppy_addresses,
)
from ovnloom.plugins.service.template import Template
from ovnloom.plugins.service.topology import Area, Client, Hints, clients, nearest
from ovnloom.sdk import NAMESPACES, PODS, SUBNETS, AddressLease, Subnet, View, older_first
from ovnloom.sdk.forwarded import balancer_group
from ovnloom.sdk.names import LOGICAL_ROUTER, external_lease_name, in_ovn, pod_port
from ovnloom.sdk.net import Address, span

Allowed: TypeAlias = Callable[[Service, Address], bool]  # whether a Service may have an address among its externalIPs


class Target(NamedTuple):
    """An endpoint. *lease*: what its pod holds, in the Vpc *vpc*; none if it is no pod with an address of ours.

    *awaits_lease*: it is a pod whose address is not known yet, as right after a start.
    """

    address: Address
    ports: Mapping[tuple[str, str], int]  # by name and protocol
    ready: bool = True
    draining: bool = False
    lease: AddressLease | None = None
    vpc: str = ""
    hints: Hints = NO_HINTS
    node: str = ""
    awaits_lease: bool = False


class Backend(NamedTuple):
    address: Address
    port: int


@dataclass(frozen=True, slots=True)
class Balancer:
    """What one protocol of a Service is balanced by. *vips*: ``address:port`` to its backends. *affinity* in seconds.

    *checked* VIPs have backends whose health is watched, each from the port and address in *probes*.

    Where backends differ by node, *variables* say them for each chassis, by names that *vips* mention (``^name``). Then all VIPs are of
    one *family*, and those of IPv6 are variables, too: ovn-nb(5), "Load_Balancer", ``options:template``.

    *cuts_connections*: those with a backend end when it is removed. UDP flows always do.

    *routed*: it is only for switches on the Vpc's router.
    """

    name: str
    protocol: str
    affinity: int
    vips: Mapping[str, str] = field(hash=False)
    checked: tuple[str, ...] = ()
    probes: Mapping[str, str] = field(default_factory=dict, hash=False)
    family: int = 0
    variables: Mapping[str, Mapping[str, str]] = field(default_factory=dict, hash=False)
    cuts_connections: bool = False
    routed: bool = False


def rule_targets(rule: SwitchLbRule, view: View) -> list[Target]:
    """The addresses that *rule* lists, or else the pods that it selects. Of a list those that nobody has are left out while somebody has
    another one.
    """
    spec = rule.spec
    if spec.endpoints:
        ports = {(p.name, p.protocol): p.target_port for p in rule.ports if isinstance(p.target_port, int)}
        places = listed(rule, view)
        answering = {where for where, place in places.items() if place.held or not place.subnets}
        answered = {where.version for where in answering}
        asked = rule.metadata.annotations.get(LOGICAL_ROUTER, "")
        kept = ((where, place) for where, place in places.items() if where in answering or where.version not in answered)
        return [Target(where, ports, lease=_pod_at(where, place, asked, view), vpc=place.vpc) for where, place in kept]
    return targets("/".join(rule.service), view, headless=True, secondary=True, vpc=rule.metadata.annotations.get(LOGICAL_ROUTER, ""))


def _pod_at(where: Address, place: Place, vpc: str, view: View) -> AddressLease | None:
    """The lease of the pod that has the address *where* on a port of OVN. If several have, that of the one in *vpc*."""
    subnets = (subnet for name in place.subnets if (subnet := view.get(SUBNETS, name)) and subnet.spec.vpc == (place.vpc or vpc))
    leases = (view.holder(subnet.metadata.name, str(where)) for subnet in subnets)
    return next((lease for lease in leases if lease and lease.in_ovn and lease.uid and lease.owner.resource == PODS.resource), None)


def has_namespace(rule: SwitchLbRule, view: View) -> bool:
    """Whether the Service of *rule* can be made. A cluster without any Namespace is one that is not known."""
    return view.get(NAMESPACES, rule.service[0]) is not None or not view.exists(NAMESPACES)


class Place(NamedTuple):
    """Where an address is: in *subnets* of *vpcs*. If there are none it is outside, and any Vpc may have a way to it."""

    subnets: tuple[str, ...]
    vpcs: tuple[str, ...]
    held: bool

    @property
    def vpc(self) -> str:
        """Empty if it is outside, or in several."""
        return self.vpcs[0] if len(self.vpcs) == 1 else ""


def listed(rule: SwitchLbRule, view: View) -> Mapping[Address, Place]:
    """The addresses in ``spec.endpoints``."""
    return {where: placed(where, view) for where in addresses_in(rule.spec.endpoints)}


def placed(where: Address, view: View) -> Place:
    """Among those who hold *where*; if nobody does, where it would be. A Subnet excludes addresses because somebody else has them."""
    around = [subnet for subnet in view.list(SUBNETS) if any(block.contains(where) for block in subnet.blocks)]
    holding = [subnet for subnet in around if view.holder(subnet.metadata.name, str(where)) or _excludes(subnet, where)]
    found = holding or around
    return Place(tuple(s.metadata.name for s in found), tuple(sorted({s.spec.vpc for s in found})), bool(holding))


def _excludes(subnet: Subnet, where: Address) -> bool:
    for entry in subnet.spec.exclude_ips:
        with suppress(ValueError):  # its author is told
            excluded = span(entry)
            if excluded.version == where.version and excluded.first <= where.value <= excluded.last:
                return True
    return False


def check_port(rule: str, subnet: str) -> str:
    """The lease from whose address backends in *subnet* are asked for their health. No pod's or node's port is called so."""
    return f"slr-{sha256(f'{rule}/{subnet}'.encode()).hexdigest()[:16]}"


def targets(service: str, view: View, *, headless: bool = False, secondary: bool = False, vpc: str = "") -> list[Target]:
    """Endpoints of *service* (``namespace/name``). Slices that are labelled headless count with *headless* only.

    With *secondary*, a Pod whose ``eth0`` another CNI plugin has made counts with a secondary interface, preferably one in *vpc*.
    """
    pieces = (p for p in view.select(ENDPOINT_SLICES, "service", service) if headless or HEADLESS not in p.metadata.labels)
    return [target for piece in pieces for target in _targets(piece, view, vpc, secondary=secondary)]


def _targets(piece: EndpointSlice, view: View, preferred_vpc: str, *, secondary: bool) -> Iterator[Target]:
    ports = {(p.name or "", p.protocol or "TCP"): p.port for p in piece.ports or () if p.port}
    for endpoint in piece.endpoints or ():
        for where in sloppy_addresses(endpoint.addresses[:1]):
            if f"IPv{where.version}" == piece.address_type:
                state = endpoint.conditions
                ready, draining = state.ready is not False, state.serving is not False and state.terminating is True
                lease = _lease(endpoint, piece.metadata.namespace, where, view)
                address = where
                if lease is None and secondary:
                    further = _further_address(endpoint, piece.metadata.namespace, where.version, preferred_vpc, view)
                    lease, address = further or (None, where)
                subnet = view.get(SUBNETS, lease.subnet) if lease else None
                vpc = subnet.spec.vpc if subnet else ""
                awaits_lease = lease is None and _awaits_lease(endpoint, piece.metadata.namespace, view)
                yield Target(address, ports, ready, draining, lease, vpc, _hints(endpoint), endpoint.node_name or "", awaits_lease)


def _awaits_lease(endpoint: Endpoint, namespace: str, view: View) -> bool:
    pod = view.get(PODS, endpoint.target_ref.name, namespace) if endpoint.target_ref and endpoint.target_ref.kind == "Pod" else None
    return pod is not None and not pod.spec.host_network and view.address_of(pod) is None


def _hints(endpoint: Endpoint) -> Hints:
    if endpoint.hints is None:
        return NO_HINTS
    return Hints(tuple(one.name for one in endpoint.hints.for_nodes), tuple(one.name for one in endpoint.hints.for_zones))


def _lease(endpoint: Endpoint, namespace: str, where: Address, view: View) -> AddressLease | None:
    """Only pods of the slice's own namespace count, and only by an address that is theirs: a slice is its author's."""
    if endpoint.target_ref is None or endpoint.target_ref.kind != "Pod":
        return None
    lease = view.lease(pod_port(namespace, endpoint.target_ref.name))
    if lease is None and (pod := view.get(PODS, endpoint.target_ref.name, namespace)):  # a virtual machine's port has its own name
        lease = view.address_of(pod)
    return lease if lease and str(where) in lease.addresses else None


def _further_address(endpoint: Endpoint, namespace: str, version: int, vpc: str, view: View) -> tuple[AddressLease, Address] | None:
    """The first address in OVN of a pod whose ``eth0`` another CNI plugin has made. Kubernetes lists only that of ``eth0``."""
    pod = view.get(PODS, endpoint.target_ref.name, namespace) if endpoint.target_ref and endpoint.target_ref.kind == "Pod" else None
    leases = view.leases(pod) if pod and view.address_of(pod) is None else ()
    held = [(lease, where) for lease in leases if lease.in_ovn for where in addresses_in(lease.addresses) if where.version == version]
    for lease, where in held if vpc else ():
        if (subnet := view.get(SUBNETS, lease.subnet)) and subnet.spec.vpc == vpc:
            return lease, where
    return next(iter(held), None)


def vpc_of(annotations: Mapping[str, str], found: Iterable[Target], view: View, default: str) -> str:
    """The Vpc whose pods reach a Service with these *annotations*: the one asked for, else its pods' own, else the last, else *default*."""
    if asked := annotations.get(LOGICAL_ROUTER):
        return asked
    vpcs, last = {t.vpc for t in found if t.vpc}, annotations.get(VPC, "")
    for choice in (last, default, *sorted(vpcs)):
        if choice in vpcs:
            return choice
    return last if last and view.select(SUBNETS, "vpc", last) else default


def service_balancers(
    service: Service, found: Iterable[Target], vpc: str, view: View, allowed: Allowed, *, by_nodes: bool = False
) -> Iterator[Balancer]:
    """One for each protocol. Endpoints in another Vpc are left out: their addresses mean something else in this one.

    *by_nodes*: pods of *vpc* reach their nodes. kube-proxy leaves no pod without an answer at a NodePort of its own node, but knows pods by
    one block of addresses, and most Subnets have another. So such NodePorts are balanced here.
    """
    leased = lease.addresses if (lease := external_lease(service, view)) else ()  # these have balancers of their own
    external = [a for a in _externals(service, view, allowed) if str(a) not in leased]

    families = {a.version for a in service.cluster_addresses} if by_nodes and service.has_local_node_ports else set[int]()
    internal, ports, affinity = service.cluster_addresses, service.spec.ports, service.affinity
    vips = len(ports) * (len({*internal, *external}) + len(families))
    here = within_limit([t for t in found if t.vpc in ("", vpc)], vips, view)
    name, apart = service_name(service.metadata), clients_with_hints(here, view, vips)
    if service.is_node_local:
        yield from build_balancers(f"{name}:local", ports, lambda _: service.cluster_addresses, here, affinity, clients(view), local=True)
        internal = ()

    def addresses(port: ServicePort) -> Iterable[Address]:
        return (*internal, *(a for a in external if not _taken(service, a, port, view, allowed)))

    has_vlans = bool(external or families) and balancer_group(vpc, view, routed=True) != balancer_group(vpc, view)
    if routed := has_vlans and _in_overlay(here, view):
        yield from build_balancers(name, ports, lambda _: internal, here, affinity, apart)
        name, internal = f"{name}:routed", ()
    for balancer in build_balancers(name, ports, addresses, here, affinity, apart, node_ports=sorted(families)):
        yield replace(balancer, routed=routed)


def _in_overlay(here: Collection[Target], view: View) -> bool:
    """Whether some of *here* may be reached only through the router."""
    subnets = (view.get(SUBNETS, target.lease.subnet) for target in here if target.lease)
    return not here or any(subnet and subnet.routed_by_vpc for subnet in subnets)


def external_lease(service: Service, view: View) -> AddressLease | None:
    """The addresses that *service* has in an external Subnet, if a plugin has asked for some."""
    meta = service.metadata
    lease = view.lease(external_lease_name(meta.namespace, meta.name)) if service.spec.type == "LoadBalancer" else None
    return lease if lease and lease.uid == meta.uid else None


def within_limit(here: list[Target], vips: int, view: View) -> list[Target]:
    """Those of *here* that *vips* addresses and ports are balanced to: all, unless there are very many. Who is ready comes first."""
    most = max(1, MAX_BACKENDS.most // max(1, vips))
    if len(here) <= most:
        return here
    families = [[t for t in here if t.address.version == version] for version in (4, 6)]  # an address has endpoints of its own family only
    if (number := max(map(len, families))) <= most:
        return here
    view.warn(
        f"has {number} endpoints for {vips} addresses and ports; {most} of them get traffic, for more use several Services", "TooLarge"
    )
    return [t for family in families for t in sorted(family, key=lambda t: (not t.ready, t.address))[:most]]


def clients_with_hints(here: Collection[Target], view: View, vips: int = 1) -> Sequence[Client]:
    """Whose pods may each have endpoints of their own. Without hints that is nobody, and no Node is read."""
    if not any(t.hints != NO_HINTS for t in here):
        return ()
    found = clients(view)
    if (number := len(found) * len(here) * vips) > MAX_HINTED.most:
        view.warn(
            f"has hints for {len(found)} nodes, {number} endpoints in all; with more than {MAX_HINTED.most} they have no effect", "TooLarge"
        )
        return ()
    return found


def build_balancers(
    name: str,
    ports: Iterable[ServicePort],
    addresses: Callable[[ServicePort], Iterable[Address]],
    here: list[Target],
    affinity: int,
    apart: Sequence[Client] = (),
    node_ports: Sequence[int] = (),
    *,
    local: bool = False,
) -> Iterator[Balancer]:
    """Yields the balancers of each protocol. *apart*: clients to whom hints apply, or with *local* only the endpoints on their own node.

    *node_ports*: the families in which the pod's own node is one of the addresses.
    """
    template_families = (4, 6) if apart or node_ports else ()
    for protocol in PROTOCOLS:
        balancer_name = f"{name}:{protocol.lower()}"
        vips: dict[str, str] = {}
        templates = {family: Template(balancer_name, family) for family in template_families}
        for port in ports:
            if port.protocol != protocol:
                continue
            for vip in addresses(port):
                shares = _shares(backends(here, port, vip.version, apart, local=local), affinity)
                backend_lists = {text for _, text in shares}
                if len(backend_lists) == 1:
                    vips[socket(vip, port.port)] = backend_lists.pop()
                elif shares:
                    templates[vip.version].add(vip, port.port, shares)
            if port.node_port:
                for family in node_ports:
                    shares = _shares(backends(here, port, family, apart), affinity)
                    templates[family].add_node_port(port.node_port, shares)
        yield from _balancers_with_vips(balancer_name, protocol.lower(), affinity, vips, templates.values())


def _shares(backends_by_area: Iterable[tuple[Area, list[Backend]]], affinity: int) -> list[tuple[Area, str]]:
    """Returns the backends of each area as OVN writes them."""
    shares = []
    for area, area_backends in backends_by_area:
        sockets = [socket(backend.address, backend.port) for backend in area_backends]
        shares.append((area, ",".join(places(sockets) if affinity else sockets)))
    return shares


def _balancers_with_vips(
    name: str, protocol: str, affinity: int, vips: Mapping[str, str], templates: Iterable[Template]
) -> Iterator[Balancer]:
    """Yields a balancer for the *vips* that are the same on all nodes, and one for each of the *templates*, but none that is empty."""
    if vips:
        yield Balancer(name, protocol, affinity, vips)
    for template in templates:
        if template.vips:
            family = template.family
            yield Balancer(f"{name}:ipv{family}", protocol, affinity, template.vips, family=family, variables=template.variables)


def backends(
    here: Iterable[Target], port: ServicePort, version: int, apart: Sequence[Client] = (), *, local: bool = False
) -> list[tuple[Area, list[Backend]]]:
    """Those that are ready, for each area that clients *apart* are in; if there is none, those that still serve while they end, for all.

    With *local*, each node is an area that has only its own endpoints.
    """
    if local:
        by_node = defaultdict[str, list[Target]](list)
        for target in here:
            by_node[target.node].append(target)
        return [(Area(f"node {one.node}", [one]), backends(by_node[one.node], port, version)[0][1]) for one in apart]
    able = [(t, number) for t in here if t.address.version == version and (number := t.ports.get((port.name, port.protocol)))]
    ready = [e for e in able if e[0].ready]
    found = nearest(ready, lambda e: e[0].hints, apart) if ready else [(Area(), [e for e in able if e[0].draining])]
    return [(area, sorted({Backend(t.address, number) for t, number in chosen})) for area, chosen in found]


def _externals(service: Service, view: View, allowed: Allowed) -> list[Address]:
    """Without addresses that authors of Services have no say about: those of Subnets (``status`` is written by controllers), and those that
    are another Service's own.
    """
    announced = service.ingress_addresses
    own = {a for a in service.external_addresses if a not in announced and allowed(service, a)}
    blocks = [block for subnet in (view.list(SUBNETS) if own else ()) for block in subnet.blocks]
    found = [a for a in service.external_addresses if a in announced or (a in own and not any(block.contains(a) for block in blocks))]
    return [a for a in found if not any(_others(service, "own address", str(a), view))]


def _taken(service: Service, where: Address, port: ServicePort, view: View, allowed: Allowed) -> bool:
    """Whether an older Service announces the same port of the address."""
    return any(
        older_first(other) < older_first(service) and (where in other.ingress_addresses or allowed(other, where))
        for other in _others(service, "external port", external_port(where, port), view)
    )


def _others(service: Service, index: str, value: str, view: View) -> Iterator[Service]:
    return (other for other in view.select(SERVICES, index, value) if service_name(other.metadata) != service_name(service.metadata))


def socket(where: Address, port: int) -> str:
    """As OVN writes it: ``10.0.0.1:80``, ``[fd00::1]:80``."""
    return f"[{where}]:{port}" if where.version == 6 else f"{where}:{port}"


def has_balancers(subnet: Subnet, node_switch: str) -> bool:
    """Whether pods of *subnet* have Services balanced on its switch; others reach them through their node."""
    spec = subnet.spec
    if subnet.metadata.name == node_switch or not in_ovn(spec.provider):
        return False
    return spec.enable_lb is not False
