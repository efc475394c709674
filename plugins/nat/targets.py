"""Resolves what a rule refers to: its OvnEip, and its target inside a Vpc. Raises ``Invalid`` if either is missing or not allowed."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from typing import NamedTuple

from ovnloom.plugins.nat.eips import lease_of
from ovnloom.plugins.nat.model import OVN_EIPS, SWITCH_PORT, OvnEip
from ovnloom.plugins.nat.routing import routing_of
from ovnloom.plugins.nat.rules import VIP, OvnDnatRule, OvnFip, OvnSnatRule, RouterLBRule, Rule, last_applied
from ovnloom.plugins.nat.switch_lb_rules import SwitchLbRule, serving
from ovnloom.sdk import (
    IPS,
    SUBNETS,
    AddressLease,
    ClusterConfig,
    Fields,
    Invalid,
    Kind,
    Level,
    NotYet,
    Object,
    Subnet,
    View,
    bgp,
    net,
    shown,
    tenants,
)
from ovnloom.sdk.names import pod_port, port_without_pod
from ovnloom.sdk.service_ranges import service_ranges

VM_VIP_TYPE, BALANCED_VIP_TYPE = "kube_host_vm_vip", "switch_lb_vip"


class VipSpec(Fields):
    """The fields that matter here."""

    namespace: str = ""
    type: str = ""


class Vip(Object):
    spec: VipSpec = VipSpec()


VIPS: Kind[Vip] = Kind("kubeovn.io", "v1", "vips", "Vip", Vip, namespaced=False, optional=True)


class ExternalAddress(NamedTuple):
    """An OvnEip with its lease, and the external *subnet* in which routers serve it. It may have its addresses from a routed *pool*."""

    eip: OvnEip
    lease: AddressLease
    subnet: Subnet
    pool: Subnet | None = None

    @property
    def subnet_name(self) -> str:
        return self.subnet.metadata.name


class Target(NamedTuple):
    """The internal side of a rule: addresses or *blocks* in *vpc*.

    *lease* is set if they are those of one Pod or Vip, and *subnet* if they are all in one Subnet. *namespaces* are those of the backends
    of a RouterLBRule. *switch_rules* are set if the target is their Vip.
    """

    vpc: str
    blocks: tuple[str, ...]
    lease: AddressLease | None = None
    subnet: Subnet | None = None
    namespaces: tuple[str, ...] = ()
    switch_rules: tuple[SwitchLbRule, ...] = ()


def external_address_of(rule: Rule, view: View, cluster: ClusterConfig) -> ExternalAddress:
    """The OvnEip of *rule*. One that is being deleted remains usable for the rules that it already had."""
    name = rule.eip
    eip = view.get(OVN_EIPS, name)
    if eip is None:
        raise Invalid(NotYet(f"spec.ovnEip: there is no OvnEip {shown(name)}; create it or name another"))
    if eip.type == SWITCH_PORT:
        raise Invalid(f"spec.ovnEip: OvnEip {name} is for a port of a switch (spec.type: lsp); name one of the type nat")
    if eip.metadata.deletion_timestamp and not used_before_deletion(rule, eip):
        raise Invalid(f"spec.ovnEip: OvnEip {name} is being deleted; name another")
    lease = lease_of(eip, view, cluster)
    subnet = view.applied_subnet(lease.subnet) if lease else None
    if lease is None or subnet is None:
        raise Invalid(f"spec.ovnEip: OvnEip {name} has no address yet; check its conditions", level=Level.WAITING)
    if not bgp.is_routed_pool(subnet):
        return ExternalAddress(eip, lease, subnet)
    external = view.applied_subnet(bgp.external_subnet_of(lease.subnet, view))
    if (reason := bgp.why_pool_is_unusable(subnet, view)) or external is None:
        raise Invalid(NotYet(f"spec.ovnEip: {reason}"))
    return ExternalAddress(eip, lease, external, subnet)


def used_before_deletion(rule: Rule, eip: OvnEip) -> bool:
    """Whether *rule* already used *eip* when that was deleted. Then both keep working until the rule is deleted."""
    previous = last_applied(rule)
    created, deleted = rule.metadata.creation_timestamp or "", eip.metadata.deletion_timestamp or ""
    return (previous is not None and previous.eip == eip.metadata.name) or (rule.eip == eip.metadata.name and created < deleted)


def target_of(rule: Rule, external: Subnet, view: View, cluster: ClusterConfig) -> Target:
    """Returns the Pod, Vip, Subnet, addresses or backends that *rule* applies to."""
    match rule:
        case OvnSnatRule():
            return _snat_target(rule, external, view, cluster)
        case RouterLBRule():
            return _backends_target(rule, view)
        case OvnFip() | OvnDnatRule():
            target = _host_target(rule, external, view, cluster)
            return _with_switch_rules(target, rule, view)
    raise TypeError(rule)


def _snat_target(rule: OvnSnatRule, external: Subnet, view: View, cluster: ClusterConfig) -> Target:
    spec = rule.spec
    if spec.v4_ip_cidr or spec.v6_ip_cidr:
        return _address_target(spec.vpc, rule.blocks, "spec.v4IpCidr, spec.v6IpCidr", external, view, cluster)
    if spec.vpc_subnet:
        return _subnet_target(spec.vpc_subnet, spec.vpc, view, cluster)
    if spec.ip_name:
        return _port_target(spec.ip_name, "", spec.vpc, view, cluster)
    raise Invalid("spec: has no source; name a Subnet in vpcSubnet, a Pod in ipName, or a block in v4IpCidr")


def _backends_target(rule: RouterLBRule, view: View) -> Target:
    spec = rule.spec
    if not _has_subnet(spec.vpc, view):
        raise Invalid(NotYet(f"spec.vpc: there is no Vpc {shown(spec.vpc)} with a Subnet; name the Vpc of the backends"))
    if not spec.endpoints:
        return Target(spec.vpc, (), namespaces=(spec.namespace or "default",))
    subnets: dict[str, Subnet] = {}
    for endpoint in spec.endpoints:
        for subnet in _subnets_with(endpoint, spec.vpc, view):
            subnets[subnet.metadata.name] = subnet
    namespaces: list[str] = []
    for subnet in subnets.values():
        namespaces += subnet.spec.namespaces
    return Target(spec.vpc, (), namespaces=tuple(dict.fromkeys(namespaces)))


def _host_target(rule: OvnFip | OvnDnatRule, external: Subnet, view: View, cluster: ClusterConfig) -> Target:
    """Returns the Pod, Vip or addresses to which *rule* forwards."""
    spec = rule.spec
    addresses = [str(net.address(text)) for text in (spec.v4_ip, spec.v6_ip) if text]
    if not spec.ip_name and not addresses:
        raise Invalid("spec: has no target; name a Pod as POD.NAMESPACE in ipName, or an address in v4Ip")
    if not spec.ip_name:
        return _address_target(spec.vpc, addresses, "spec.v4Ip, spec.v6Ip", external, view, cluster)
    target = _port_target(spec.ip_name, spec.ip_type, spec.vpc, view, cluster)
    if not set(addresses) <= set(target.blocks):
        raise Invalid(f"spec.v4Ip, spec.v6Ip: {spec.ip_name} has {' and '.join(target.blocks)}; leave these fields out")
    return target


def _with_switch_rules(target: Target, rule: OvnFip | OvnDnatRule, view: View) -> Target:
    """If *target* is a Vip for SwitchLBRules, no port has its addresses, and their backends take its place."""
    lease = target.lease or (view.holder(target.subnet.metadata.name, target.blocks[0]) if target.subnet else None)
    vip = view.get(VIPS, lease.owner.name) if lease and lease.owner.resource == VIPS.resource else None
    if vip is None or vip.spec.type != BALANCED_VIP_TYPE:
        return target
    found, what = tuple(serving(target.blocks, target.vpc, view)), f"Vip {vip.metadata.name}"
    if isinstance(rule, OvnDnatRule):
        found = tuple(one for one in found if any(map(rule.forwards_to, one.spec.ports)))[:1]
        what = f"port {rule.spec.internal_port}/{rule.protocol} of {what}"
    if not found:
        raise Invalid(f"spec: no SwitchLBRule serves {what}; the rule works when one does", level=Level.WAITING)
    return target._replace(switch_rules=found)


def _port_target(name: str, ip_type: str, vpc: str, view: View, cluster: ClusterConfig) -> Target:
    """The addresses of the IP object or Vip *name*."""
    port, described = name, f"IP object {shown(name)}"
    if ip_type == VIP:
        vip, described = view.get(VIPS, name), f"Vip {shown(name)}"
        of_virtual_machine = vip is not None and vip.spec.type == VM_VIP_TYPE
        port = pod_port(vip.spec.namespace, name) if vip and of_virtual_machine else port_without_pod("vip", name)
    lease = view.lease(port)
    if lease is None:
        raise Invalid(f"spec.ipName: there is no {described}; the rule works when there is one", level=Level.WAITING)
    subnet = view.applied_subnet(lease.subnet)
    if subnet is None:
        raise Invalid(f"spec.ipName: Subnet {lease.subnet} of {described} is not ready", level=Level.WAITING)
    actual_vpc = subnet.spec.vpc or cluster.router
    if lease.subnet == cluster.node_switch or not subnet.on_router:
        raise Invalid(f"spec.ipName: {described} is in Subnet {lease.subnet}, and its gateway is not a Vpc's router; name a Pod of a Vpc")
    if vpc not in ("", actual_vpc):
        raise Invalid(f"spec.vpc: {described} is in Vpc {actual_vpc}, not in {shown(vpc)}; leave spec.vpc out")
    return Target(actual_vpc, lease.addresses, lease, subnet)


def _subnet_target(name: str, vpc: str, view: View, cluster: ClusterConfig) -> Target:
    subnet = view.applied_subnet(name)
    if subnet is None:
        raise Invalid(NotYet(f"spec.vpcSubnet: there is no Subnet {shown(name)} with addresses; create it or name another"))
    actual_vpc = subnet.spec.vpc or cluster.router
    if not subnet.on_router:
        raise Invalid(f"spec.vpcSubnet: the gateway of Subnet {name} is external; name a Subnet that a Vpc routes")
    if vpc not in ("", actual_vpc):
        raise Invalid(f"spec.vpc: Subnet {name} is in Vpc {actual_vpc}, not in {shown(vpc)}; leave spec.vpc out")
    return Target(actual_vpc, tuple(map(str, subnet.blocks)), subnet=subnet)


def _address_target(vpc: str, blocks: Sequence[str], fields: str, external: Subnet, view: View, cluster: ClusterConfig) -> Target:
    """Addresses or blocks that the rule lists. Each must overlap a Subnet of the Vpc, or a network behind one of its Pods or peers."""
    if not vpc:
        raise Invalid(f"spec.vpc: is missing; name the Vpc of {' and '.join(blocks)}")
    matched: list[Subnet] = []
    for text in blocks:
        overlapping = _subnets_with(text, vpc, view)
        if not overlapping and not _has_subnet(vpc, view):
            raise Invalid(NotYet(f"spec.vpc: there is no Vpc {shown(vpc)} with a Subnet; name the Vpc of {' and '.join(blocks)}"))
        if not overlapping:
            inward, wanted = routing_of(vpc, external, None, view, cluster).inward, net.block_of(text)
            routes = [route for route in inward if not route.by_source and route.block.overlaps(wanted)]
            if is_cluster_ip := any(map(wanted.overlaps, service_ranges(view, cluster))):
                routes = [route for route in routes if not route.is_egress]
            if not routes:
                fix = "use an address in one of its Subnets, or add a static route to it"
                if is_cluster_ip:
                    fix = "a ClusterIP cannot be a target; use a RouterLBRule, or a Service of the type LoadBalancer"
                raise Invalid(NotYet(f"{fields}: no Subnet of Vpc {vpc} has {text}; {fix}"))
            overlapping = _subnets_with(str(max(routes, key=lambda route: route.block.prefix).next_hop), vpc, view)
        matched += overlapping
    return Target(vpc, tuple(blocks), subnet=matched[0] if len({subnet.metadata.name for subnet in matched}) == 1 else None)


def _has_subnet(vpc: str, view: View) -> bool:
    return any(subnet.on_router for subnet in view.scan(SUBNETS, "vpc", vpc))


def _subnets_with(text: str, vpc: str, view: View) -> list[Subnet]:
    """The Subnets on the router of *vpc* that overlap the address or block *text*."""
    wanted = net.block_of(text)
    return [subnet for subnet in view.overlapping_subnets(vpc, [wanted]) if subnet.on_router and any(map(wanted.overlaps, subnet.blocks))]


def check_connected(target: Target, external: ExternalAddress, view: View) -> None:
    """Raises ``Invalid`` unless the router has a port in the external Subnet, and a gateway node for it."""
    name = external.subnet.metadata.name
    port = view.vpc_ports(target.vpc, name)[0]
    lease, ip = view.lease(port), view.get(IPS, port)
    if lease is None or lease.subnet != name:
        fix = f"set spec.enableExternal: true there, and list {name} in spec.extraExternalSubnets unless it is the default external Subnet"
        raise Invalid(f"Vpc {target.vpc} has no port in Subnet {name} of OvnEip {external.eip.metadata.name}; {fix}", level=Level.WAITING)
    if ip and not ip.spec.node_name:
        raise Invalid(f"no node is the gateway of Vpc {target.vpc} in Subnet {name}; check the conditions of the Vpc", level=Level.WAITING)


def check_permitted(target: Target, external: ExternalAddress, view: View, cluster: ClusterConfig) -> None:
    """With strict tenants, raises ``Invalid`` if the external Subnet does not admit the Namespaces of the target."""
    if not tenants.strict(cluster, view):
        return
    subnet = external.pool or external.subnet
    for namespace in _namespaces(target, view):
        if refusal := tenants.why_not_join(subnet, namespace, view, cluster):
            where = f"spec.ovnEip: Subnet {subnet.metadata.name} of OvnEip {external.eip.metadata.name}"
            raise Invalid(f"{where} {refusal}", reason=tenants.NOT_ALLOWED)


def _namespaces(target: Target, view: View) -> Iterable[str]:
    """The Namespaces whose Pods the rule applies to. Empty for a Subnet that is open to all."""
    if target.lease and target.lease.owner.namespace:
        return [target.lease.owner.namespace]
    if target.lease and (ip := view.get(IPS, target.lease.port)) and ip.spec.namespace:  # a Vip, or kept for a Pod that is gone
        return [ip.spec.namespace]
    if target.namespaces:
        return target.namespaces
    return target.subnet.spec.namespaces if target.subnet else ()
