"""Subnet -> the group on its switch. Service and SwitchLBRule -> balancers and their place in the group of a Vpc."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.service import memory
from ovnloom.plugins.service.affinity import CLIENT
from ovnloom.plugins.service.balancing import Balancer, Target, build_balancers, socket
from ovnloom.plugins.service.model import (
    ADDRESS_OF_SUBNET,
    HEALTH_CHECK,
    ROUTER_VIP,
    RULE_VIP,
    SERVICES,
    SWITCH_LB_RULES,
    VPC,
    ClientIp,
    Service,
    ServicePort,
    SwitchLbRule,
)
from ovnloom.plugins.service.template import node_address
from ovnloom.plugins.service.topology import Client
from ovnloom.sdk import (
    AddressLease,
    AddressPool,
    Annotations,
    Contribution,
    Key,
    ManagedObject,
    MapEntries,
    ParentColumn,
    Row,
    RowKey,
    SetElement,
    Subnet,
    Value,
    View,
    key_of,
    reserve_priority,
)
from ovnloom.sdk.forwarded import balancer_group
from ovnloom.sdk.names import HAIRPIN_IPS, LOGICAL_ROUTER, LOGICAL_SWITCH
from ovnloom.sdk.net import Address

# Kube-OVN's: asked every 5 s, an answer within 20 s, three in a row decide.
HEALTH = {"timeout": "20", "interval": "5", "success_count": "3", "failure_count": "3"}
HEALTH_REPLIES = reserve_priority("ACL", 31700, "replies to health checks, after load balancing")


def chassis(name: str) -> RowKey:
    """Where the variables of a node are."""
    return RowKey("Chassis_Template_Var", name)


def own_addresses(client: Client) -> MapEntries:
    """What the node of *client* is called in VIPs that are its NodePorts."""
    first = {node_address(6 if ":" in address else 4): address for address in reversed(client.addresses)}
    return MapEntries(chassis(client.chassis), "variables", first)


def on_switch(subnet: Subnet, vpc: str, view: View) -> Iterator[Row | SetElement]:
    """Yields the groups of *vpc*, which its Subnets share, and puts them on the switch of *subnet*."""
    for group in sorted({balancer_group(vpc, view), balancer_group(vpc, view, routed=True)}):
        yield Row(group.table, {"name": group.key})
    for group in sorted({balancer_group(vpc, view), balancer_group(vpc, view, routed=subnet.on_router)}):
        yield SetElement(RowKey("Logical_Switch", subnet.metadata.name), "load_balancer_group", group)


def balancer_rows(made: Balancer, vpc: str, view: View, *, hairpin_from_vip: bool = False) -> Iterator[Contribution]:
    """The row without its VIPs, which are said one by one: a change of one writes that one only."""
    options = {"reject": "true", "event": "false", **memory.options(made, view)}
    if not hairpin_from_vip:
        options["hairpin_snat_ip"] = " ".join(HAIRPIN_IPS.values())
    if made.protocol == "udp" or made.cuts_connections:
        # without this, a client without connections goes on sending from the same port to an endpoint that is gone
        options["ct_flush"] = "true"
    if made.family:
        options |= {"template": "true", "address-family": f"ipv{made.family}"}
    key = RowKey("Load_Balancer", made.name)
    hashed = CLIENT if made.affinity else frozenset()
    yield Row(key.table, {"name": made.name, "protocol": made.protocol, "options": options, "selection_fields": hashed})
    for vip, backends in made.vips.items():
        yield MapEntries(key, "vips", {vip: backends})
    for name, variables in made.variables.items():
        yield MapEntries(chassis(name), "variables", variables)
    for address, probe in made.probes.items():
        yield MapEntries(key, "ip_port_mappings", {address: probe})
    for vip in made.checked:
        yield Row("Load_Balancer_Health_Check", {"vip": vip, "options": HEALTH}, ParentColumn(key, "health_check"))
    yield SetElement(balancer_group(vpc, view, routed=made.routed), "load_balancer", key)


def vpc_annotation(service: Service, vpc: str) -> Annotations:
    return Annotations(key_of(SERVICES, service), {VPC: vpc})


def announced_pools(subnet: Subnet, services: Iterable[Service]) -> Iterator[AddressPool]:
    """Keeps pods from having what somebody outside announces for *services* in *subnet*.

    They are the Subnet's contributions, because a controller that starts renders Subnets before new pods, and Services after them.
    """
    for service in services:
        if addresses := _announced_in(subnet, service):
            name = f"service {service.metadata.namespace}/{service.metadata.name}"
            yield AddressPool(name, subnet.metadata.name, addresses, only_for=())


def subnet_annotations(service: Service, subnets: Iterable[Subnet]) -> Iterator[Annotations]:
    """Says of which of *subnets* the address is that somebody outside announces for *service*."""
    for subnet in subnets:
        if _announced_in(subnet, service):
            yield Annotations(key_of(SERVICES, service), {ADDRESS_OF_SUBNET: subnet.metadata.name})


def _announced_in(subnet: Subnet, service: Service) -> tuple[str, ...]:
    blocks = subnet.applied_blocks
    return tuple(sorted(str(address) for address in service.ingress_addresses if any(block.contains(address) for block in blocks)))


def rule_balancers(rule: SwitchLbRule, found: Iterable[Target], vpc: str, leases: Mapping[str, AddressLease]) -> Iterator[Balancer]:
    """Yields the balancers of *rule*. *leases*: by Subnet, the address from which the health of its backends is asked for."""
    targets = [target for target in found if target.vpc in ("", vpc)]
    probes = _probes(targets, leases)
    addresses = rule.addresses
    ports = rule.ports
    affinity = ClientIp().timeout_seconds if rule.spec.session_affinity == "ClientIP" else 0
    for plain in build_balancers(f"switch-lb-rule:{rule.metadata.name}", ports, lambda port: addresses, targets, affinity):
        # A selected pod that shuts down may finish its connections.
        balancer = replace(plain, cuts_connections=bool(rule.spec.endpoints), routed=rule.for_router)
        if probes and balancer.protocol in ("tcp", "udp"):
            checked = tuple(_ipv4_vips(addresses, ports, balancer.protocol))
            balancer = replace(balancer, checked=checked, probes=probes)
        yield balancer


def _probes(targets: Iterable[Target], leases: Mapping[str, AddressLease]) -> dict[str, str]:
    """Returns ``ip_port_mappings``: the port of each IPv4 backend, and the address from which its health is asked for."""
    ipv4_targets = [target for target in targets if target.address.version == 4]
    probes = {}
    for target in ipv4_targets:
        if target.lease is None:
            continue
        source = leases.get(target.lease.subnet)
        if source and source.v4:
            probes[str(target.address)] = f"{target.lease.port}:{source.v4}"
    if any(target.ready and str(target.address) not in probes for target in ipv4_targets):
        return {}  # OVN gives a backend without a health check no traffic if others have one
    return probes


def _ipv4_vips(addresses: Sequence[Address], ports: Iterable[ServicePort], protocol: str) -> Iterator[str]:
    for port in ports:
        if port.protocol.lower() == protocol:
            yield from (socket(address, port.port) for address in addresses if address.version == 4)


def health_check_replies(subnet: str) -> Row:
    """OVN exempts them from ACLs before load balancing only, and egress policies come after it. It delivers them to no port."""
    match = "eth.dst == $svc_monitor_mac && (tcp || icmp4)"
    columns: dict[str, Value] = {"direction": "from-lport", "priority": HEALTH_REPLIES, "match": match, "action": "allow"}
    return Row("ACL", {**columns, "options": {"apply-after-lb": "true"}}, RowKey("Logical_Switch", subnet).column("acls"))


def rule_service(rule: SwitchLbRule, vpc: str) -> ManagedObject:
    """Headless: Kubernetes finds the pods, and no proxy serves it."""
    namespace, name = rule.service
    spec, annotations = rule.spec, rule.metadata.annotations
    ports = [{"name": p.name, "port": p.port, "targetPort": p.target_port, "protocol": p.protocol} for p in rule.ports]
    copied = {key: annotations[key] for key in (LOGICAL_ROUTER, LOGICAL_SWITCH, HEALTH_CHECK) if key in annotations}
    manifest = {
        "apiVersion": SERVICES.api_version,
        "kind": SERVICES.kind,
        "metadata": {
            "name": name,
            "namespace": namespace,
            "annotations": {ROUTER_VIP if rule.for_router else RULE_VIP: spec.vip, VPC: vpc, **copied},
            "ownerReferences": [_owner(rule)],
        },
        # what the API server would fill in is said here, or it would differ for ever
        "spec": {
            "type": "ClusterIP",
            "clusterIP": "None",
            "clusterIPs": ["None"],
            "ipFamilies": [_family(a) for a in rule.addresses],
            "ipFamilyPolicy": "PreferDualStack" if len(rule.addresses) > 1 else "SingleStack",
            "internalTrafficPolicy": "Cluster",
            "selector": rule.labels if not spec.endpoints else {},
            "ports": ports,
            "sessionAffinity": spec.session_affinity or "None",
            **(
                {"sessionAffinityConfig": {"clientIP": {"timeoutSeconds": ClientIp().timeout_seconds}}}
                if spec.session_affinity == "ClientIP"
                else {}
            ),
        },
    }
    return ManagedObject(Key(SERVICES.resource, namespace, name), manifest)


def _family(address: Address) -> str:
    return f"IPv{address.version}"


def _owner(rule: SwitchLbRule) -> dict[str, object]:
    meta = rule.metadata
    return {"apiVersion": SWITCH_LB_RULES.api_version, "kind": SWITCH_LB_RULES.kind, "name": meta.name, "uid": meta.uid}
