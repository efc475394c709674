"""What is wrong with a VpcNatGateway, and which ``spec`` is in effect."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from msgspec.structs import replace

from ovnloom.plugins.natgateway import bgp, config, external, qos
from ovnloom.plugins.natgateway.model import GATEWAYS, Bfd, GatewaySpec, VpcNatGateway, addresses_in, family_of
from ovnloom.sdk import (
    IPS,
    NAMESPACES,
    SUBNETS,
    AddressRequest,
    ClusterConfig,
    Fields,
    Invalid,
    NotYet,
    Problem,
    Subnet,
    View,
    Warn,
    field_errors,
    last_valid_spec,
    net,
    non_blocking,
    recorded_ip_object,
    shown,
    tenants,
    why_no_pod_config,
)
from ovnloom.sdk.attachments import why_no_interface
from ovnloom.sdk.names import (
    DEFAULT_PROVIDER,
    NO_ATTACHMENT,
    in_ovn,
    pod_port,
    port_without_pod,
    truncate_with_hash,
)
from ovnloom.sdk.uplinks import ExternalLink
from ovnloom.sdk.workloads import pod_field_errors

LONGEST_NAME = 52  # of a StatefulSet: name and revision hash together must fit into a label of its Pods
_WORKLOAD_NAME = re.compile(r"[a-z0-9][-a-z0-9.]*")
VIA_VPC_ROUTER = ("", "gateway")  # next hops that stand for the Vpc's router
DISABLED = f'ConfigMap {config.ENABLE_MAP} says {config.ENABLED_KEY}: "false"; set it to "true"'


class AppliedSpec(Fields):
    """A valid *spec*, and what it took from the ConfigMaps and the external Subnet. The gateway keeps it in an annotation."""

    spec: GatewaySpec
    workload_name: str
    node_selector: dict[str, str]
    external_link: ExternalLink
    lan_provider: str = DEFAULT_PROVIDER

    @property
    def single_pod_port(self) -> str:
        """The port of the StatefulSet's Pod."""
        return pod_port(self.spec.namespace, f"{self.workload_name}-0", self.lan_provider)


class Gateway(NamedTuple):
    """A gateway with the ``spec`` that is in effect. *lan* is the Subnet of ``eth0``, *external* that of ``net1``."""

    obj: VpcNatGateway
    applied: AppliedSpec
    lan: Subnet
    external: Subnet

    @property
    def name(self) -> str:
        return self.obj.metadata.name

    @property
    def spec(self) -> GatewaySpec:
        return self.applied.spec


class Resolved(NamedTuple):
    """With *errors*, *gateway* has the last valid ``spec``. ``None``: it has no Pods, maybe only until its Subnets are ready."""

    gateway: Gateway | None
    errors: list[str]
    disabled: bool = False


def problems(obj: VpcNatGateway, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """None of them blocks: a gateway goes on failing over with its last valid ``spec``."""
    for name in (obj.spec.subnet, obj.spec.external_subnet):
        view.get_referenced(SUBNETS, name, obj)  # waits if the cache of Subnets is older than the gateway
    _, errors, disabled = resolve(obj, view, cluster)
    yield from map(non_blocking, errors)
    yield from [Warn(DISABLED, reason="Disabled")] if disabled else (Warn(text, reason="NoEffect") for text in _warnings(obj.spec))
    yield from qos.binding_problems(obj, view)


def resolve(obj: VpcNatGateway, view: View, cluster: ClusterConfig) -> Resolved:
    settings = config.read(view, cluster.namespace)
    if obj.metadata.deletion_timestamp or not settings.enabled:
        return Resolved(None, [], disabled=not settings.enabled)
    spec = obj.completed(cluster.namespace)
    errors = [*field_errors(GATEWAYS, obj)]
    if not errors:
        spec = _with_own_subnet(spec, view)
        errors = [*_problems(spec, view, cluster), *settings.errors]
    applied = _stored(obj)
    if applied and not errors:
        errors = [*_lan_ip_conflicts(obj, spec, applied, view)]
    if not errors:
        link = external.link_to(view.get(SUBNETS, spec.external_subnet) or Subnet(), view)
        provider = (view.get(SUBNETS, spec.subnet) or Subnet()).spec.provider or DEFAULT_PROVIDER
        name = obj.metadata.name  # a StatefulSet may have no dot in its name
        workload_name = f"{settings.prefix}-{name}" if spec.replicated else port_without_pod(settings.prefix, name)
        workload_name = truncate_with_hash(workload_name, LONGEST_NAME)
        applied = AppliedSpec(spec, workload_name, {**settings.node_selector, **config.labels_in(spec.selector)}, link, provider)
    if applied is None:
        return Resolved(None, errors)
    lan, outside = view.applied_subnet(applied.spec.subnet), view.applied_subnet(applied.spec.external_subnet)
    if lan is None or outside is None:
        return Resolved(None, errors)
    return Resolved(Gateway(obj, applied, lan, outside), errors)


def _with_own_subnet(spec: GatewaySpec, view: View) -> GatewaySpec:
    """Reads a ``lanIp`` that is the Subnet's gateway address as a wish for that Subnet's traffic. The router keeps the address."""
    lan = view.applied_subnet(spec.subnet) if spec.lan_ip else None
    if lan is None or not lan.routed_by_vpc or not set(addresses_in(spec.lan_ip)) <= set(lan.gateways.values()):
        return spec
    return replace(spec, lan_ip="", internal_subnets=tuple(dict.fromkeys((*spec.internal_subnets, spec.subnet))))


def _stored(obj: VpcNatGateway) -> AppliedSpec | None:
    """The annotation can be edited, so its content gets the checks that do not depend on other objects."""
    applied = last_valid_spec(obj, AppliedSpec)
    if applied is None or any(field_errors(GATEWAYS, replace(obj, spec=applied.spec))) or any(_own_problems(applied.spec)):
        return None
    nic = applied.external_link.nic
    return applied if _WORKLOAD_NAME.fullmatch(applied.workload_name) and (not nic or external.NIC_NAME.fullmatch(nic)) else None


def applied_spec(obj: VpcNatGateway) -> GatewaySpec | None:
    """The ``spec`` that the gateway's Pods were last made from, with its Namespace filled in; ``None`` if it has no Pods."""
    applied = _stored(obj)
    return applied.spec if applied else None


def lan_request(gateway: Gateway, view: View) -> AddressRequest:
    """The request for ``spec.lanIp`` of a gateway with several replicas. The Pod of one with a single replica has the address itself."""
    addresses, port, subnet = addresses_in(gateway.spec.lan_ip), gateway.obj.lan_port, gateway.spec.subnet
    ip = recorded_ip_object(view, port, gateway.obj, subnet)
    recorded, families = ip is not None and ip.addresses == addresses, tuple(map(family_of, addresses))
    return AddressRequest(
        port, (subnet,), addresses, field="spec.lanIp", recorded=recorded, families=families, provider=NO_ATTACHMENT, optional=True
    )


def _warnings(spec: GatewaySpec) -> Iterator[str]:
    if spec.bfd.enabled and replace(spec.bfd, enabled=False) != Bfd():
        yield "spec.bfd: minRX, minTX and multiplier have no effect; OVN monitors the nodes of the replicas with its own timers"
    if spec.replicated and not (spec.lan_ip or spec.internal_subnets or spec.internal_cidrs):
        yield "spec.replicas: nothing leads to the active replica; give spec.lanIp for the Vpc's routes, or spec.internalSubnets"


def _own_problems(spec: GatewaySpec) -> Iterator[str]:
    if len(set(spec.external_subnets)) > 1:
        yield "spec.externalSubnets: a gateway has one external Subnet; create a gateway for each"
    try:
        config.labels_in(spec.selector)
    except Invalid as invalid:
        yield f"spec.selector: {invalid}"
    yield from bgp.errors(spec.bgp_speaker) if spec.bgp_speaker.enabled else ()
    yield from pod_field_errors(tolerations=spec.tolerations, affinity=spec.affinity, annotations=spec.annotations)


def _problems(spec: GatewaySpec, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A problem that a change of another object can solve is a ``NotYet``: the API server stores the gateway all the same."""
    yield from _own_problems(spec)
    yield from _namespace_problems(spec, view, cluster)
    lan, outside = view.get(SUBNETS, spec.subnet), view.get(SUBNETS, spec.external_subnet)
    for field, name, subnet in (("subnet", spec.subnet, lan), ("externalSubnets", spec.external_subnet, outside)):
        if subnet is None:
            yield NotYet(f"spec.{field}: there is no Subnet {shown(name)}; create it or name another")
    if lan and outside:
        lan, outside = view.applied_subnet(spec.subnet) or lan, view.applied_subnet(spec.external_subnet) or outside
        yield from _lan_problems(spec, lan, view, cluster)
        yield from _lan_ip_problems(spec, lan)
        yield from _source_problems(spec, lan, view, cluster)
        yield from _external_problems(spec, lan, outside, view)
        yield from _route_problems(spec, lan, outside)


def _namespace_problems(spec: GatewaySpec, view: View, cluster: ClusterConfig) -> Iterator[str]:
    if spec.namespace == cluster.namespace:
        return
    if view.get(NAMESPACES, spec.namespace) is None:
        yield NotYet(f"spec.namespace: there is no Namespace {shown(spec.namespace)}; create it or name another")
    elif why := why_no_pod_config(spec.namespace, view, cluster):
        yield NotYet(f"spec.namespace: {why}")
    elif why := tenants.why_not_use(spec.subnet, spec.namespace, view, cluster):
        yield NotYet(f"spec.namespace: Subnet {spec.subnet} {why}")


def _lan_problems(spec: GatewaySpec, lan: Subnet, view: View, cluster: ClusterConfig) -> Iterator[str]:
    name = lan.metadata.name
    vpc = lan.spec.vpc or cluster.router
    if vpc != spec.vpc:
        yield f"spec.subnet: Subnet {name} is in Vpc {vpc}, not in {shown(spec.vpc)}; name a Subnet of that Vpc"
    elif name == cluster.node_switch or not lan.on_router or not in_ovn(lan.spec.provider):
        yield f"spec.subnet: Subnet {name} is not a Subnet for eth0 of Pods on the router of Vpc {vpc}; name another"
    elif why := why_no_interface(lan, view, cluster):
        yield NotYet(f"spec.subnet: {why}")


def _lan_ip_problems(spec: GatewaySpec, lan: Subnet) -> Iterator[str]:
    if not spec.lan_ip or not lan.blocks:
        return
    name = lan.metadata.name
    for address in addresses_in(spec.lan_ip):
        if not any(_is_host_in(block, address) for block in _of_family(lan, address)):
            yield f"spec.lanIp: {address} is not in {lan.spec.cidr_block} of Subnet {name}; choose an address inside it"
        elif address in lan.spec.gateway.split(","):
            yield f"spec.lanIp: {address} is the gateway of Subnet {name}; choose a free address"


def _source_problems(spec: GatewaySpec, lan: Subnet, view: View, cluster: ClusterConfig) -> Iterator[str]:
    for name in spec.internal_subnets:
        subnet = view.get(SUBNETS, name)
        if subnet is None:
            yield NotYet(f"spec.internalSubnets: there is no Subnet {shown(name)}; create it or take it out")
        elif (subnet.spec.vpc or cluster.router) != spec.vpc:
            yield f"spec.internalSubnets: Subnet {name} is not in Vpc {shown(spec.vpc)}; take it out"
    for block in spec.internal_cidrs:
        if lan.blocks and not _of_family(lan, block):
            yield f"spec.internalCIDRs: Subnet {lan.metadata.name} has no block of the family of {block}; take it out"


def _lan_ip_conflicts(obj: VpcNatGateway, spec: GatewaySpec, applied: AppliedSpec, view: View) -> Iterator[str]:
    """A gateway must not give up its address for one that it cannot get."""
    if not spec.lan_ip or (spec.subnet, spec.lan_ip) == (applied.spec.subnet, applied.spec.lan_ip):
        return
    for address in addresses_in(spec.lan_ip):
        lease = view.holder(spec.subnet, address)
        recorded = (ip.metadata.name for ip in view.scan(IPS, "subnet", spec.subnet) if address in ip.addresses)
        port = lease.port if lease else next(recorded, "")  # a controller that starts has no leases of Pods yet
        if port not in ("", obj.lan_port, applied.single_pod_port):
            yield NotYet(f"spec.lanIp: {address} is in use by {port}; choose a free address")


def _external_problems(spec: GatewaySpec, lan: Subnet, outside: Subnet, view: View) -> Iterator[str]:
    try:
        if not external.link_to(outside, view).nic and spec.no_default_eip:
            yield f"spec.noDefaultEIP: only a plain macvlan works without an address; leave it out for Subnet {outside.metadata.name}"
    except Invalid as invalid:
        yield Problem(f"spec.externalSubnets: {invalid}", Problem.of(invalid).level)
    names = f"Subnets {outside.metadata.name} and {lan.metadata.name}"
    if any(block.overlaps(other) for block in lan.blocks for other in outside.blocks):
        yield f"spec.externalSubnets: {names} overlap; choose Subnets with different blocks"
    elif lan.blocks and not any(_of_family(outside, str(block)) for block in lan.blocks):
        yield f"spec.externalSubnets: {names} have no address family in common; name another"


def _route_problems(spec: GatewaySpec, lan: Subnet, outside: Subnet) -> Iterator[str]:
    for index, route in enumerate(spec.routes):
        hop, where = route.next_hop_ip, f"spec.routes[{index}]"
        if net.block_of(route.cidr) in (*lan.blocks, *outside.blocks):
            yield f"{where}.cidr: the gateway is in {route.cidr} itself; take the route out"
        elif hop in VIA_VPC_ROUTER and not _of_family(lan, route.cidr):
            yield f"{where}.cidr: Subnet {lan.metadata.name} has no gateway of the family of {route.cidr}; take the route out"
        elif hop not in VIA_VPC_ROUTER:
            blocks = [*_of_family(lan, route.cidr), *_of_family(outside, route.cidr)]
            own = addresses_in(spec.lan_ip) if spec.lan_ip else ()
            if not net.is_address(hop) or str(net.address(hop)) in own or not any(_is_host_in(block, hop) for block in blocks):
                choices = " or ".join(map(str, blocks)) or "a Subnet of that family"
                yield f"{where}.nextHopIP: {shown(hop)} is not a neighbour of the gateway; write gateway, or another host of {choices}"


def _is_host_in(block: net.Network, text: str) -> bool:
    address = net.address(text)
    return address.version == block.version and block.usable[0] <= address.value <= block.usable[1]


def _of_family(subnet: Subnet, address: str) -> list[net.Network]:
    return [block for block in subnet.blocks if block.version == family_of(address)]
