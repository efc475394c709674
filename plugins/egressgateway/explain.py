"""What ``ovnloom explain`` and ``ovnloom trace`` say: by which gateway, rule and replica the traffic of a Pod leaves."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace

from ovnloom.plugins.egressgateway.decision import Setup, decide
from ovnloom.plugins.egressgateway.model import GATEWAYS, VpcEgressGateway
from ovnloom.plugins.egressgateway.replicas import Replica, active_replicas, replicas_of
from ovnloom.plugins.egressgateway.statuses import no_replica_message
from ovnloom.plugins.egressgateway.tenancy import selects_namespace
from ovnloom.sdk import PODS, SUBNETS, Arrival, ClusterConfig, Hop, Pod, View, net, selectors
from ovnloom.sdk.uplinks import why_own_node_is_unreachable


def of_pod(pod: Pod, view: View, cluster: ClusterConfig) -> Iterator[str]:
    lease = view.address_of(pod)
    if lease is None:
        return
    subnet = view.applied_subnet(lease.subnet)
    if subnet is None:
        return
    by_labels: list[str] = []
    by_address: list[str] = []
    for setup in _setups_in(subnet.spec.vpc, view, cluster):
        name = setup.gateway.full_name
        replicas = replicas_of(setup, view, cluster)
        if role := _role_as_replica(lease.port, setup, replicas):
            yield role
            continue
        for address in map(net.address, lease.addresses):
            rule = rule_for(setup, address, pod, view)
            if not rule:
                continue
            if not subnet.on_router:
                yield f"VpcEgressGateway {name} has no effect on it: Subnet {lease.subnet} needs spec.u2oInterconnection"
                break
            way = _way_out(address, pod.spec.node_name, setup, replicas)
            message = f"its traffic from {address} goes to VpcEgressGateway {name} ({rule}), whatever the routes say: {way}"
            if rule.startswith("spec.selectors"):
                by_labels.append(message)
            else:
                by_address.append(message)
    yield from by_labels or by_address


def _setups_in(vpc: str, view: View, cluster: ClusterConfig) -> Iterator[Setup]:
    for gateway in view.list(GATEWAYS):
        setup = decide(gateway, view, cluster).setup
        if setup and setup.vpc == vpc:
            yield setup


def _role_as_replica(port: str, setup: Setup, replicas: Sequence[Replica]) -> str:
    """Returns whether the replica with the internal port *port* works; empty if there is none."""
    for replica in replicas:
        if replica.internal.port == port:
            return f"is a replica of VpcEgressGateway {setup.gateway.full_name}, and {replica.problem or 'works'}"
    return ""


def _way_out(source: net.Address, node: str, setup: Setup, replicas: Sequence[Replica]) -> str:
    """Returns by which replicas, and with which addresses, the traffic of *source* on *node* leaves."""
    active = active_replicas(replicas)
    if not active:
        return no_replica_message(setup)
    local = [replica for replica in active if replica.node == node and setup.spec.traffic_policy == "Local"]
    ways = [f"as {seen_as(setup, replica, source)} by Pod {replica.name} on node {replica.node}" for replica in local or active]
    return f"it leaves {' or '.join(ways)}"


def hop(packet: Arrival, view: View, cluster: ClusterConfig) -> Iterator[Hop]:
    """What a replica does with a packet that passes it."""
    for gateway in _candidates(packet, view):
        if (setup := decide(gateway, view, cluster).setup) is None:
            continue
        replicas = replicas_of(setup, view, cluster)
        if not packet.port_name and is_routed(setup, packet.destination) and _holder(setup, packet.destination, view):
            for replica in active_replicas(replicas)[:1]:  # the routers outside choose one
                passed = _passed_on(replace(packet, port_name=replica.external.port), setup, replica, view)
                yield replace(passed, received_at=replica.external.port if replica.external.in_ovn else "")
        for replica in replicas:
            is_its_own = str(packet.destination) in (*replica.internal.addresses, *replica.external.addresses)
            if packet.port_name in (replica.internal.port, replica.external.port) and not is_its_own:
                yield _passed_on(packet, setup, replica, view)


def _candidates(packet: Arrival, view: View) -> Iterator[VpcEgressGateway]:
    """The gateways that *packet* may pass, without the cost of deciding each."""
    lease = view.lease(packet.port_name)
    for gateway in () if packet.node else view.list(GATEWAYS):
        policies = (policy for version in (gateway, gateway.last_valid) if version for policy in version.spec.policies)
        if lease.owner.namespace == gateway.metadata.namespace if lease else not all(policy.snat for policy in policies):
            yield gateway


def _passed_on(packet: Arrival, setup: Setup, replica: Replica, view: View) -> Hop:
    who = f"Pod {replica.name} of VpcEgressGateway {setup.gateway.full_name}, on node {replica.node},"
    if packet.port_name == replica.external.port:
        if is_routed(setup, packet.destination):
            return Hop(f"{who} routes it into Vpc {setup.vpc}", sent=replace(packet, port_name=replica.internal.port))
        return Hop(f"{who} lets in only traffic to sources with snat: false", dropped=True)
    if packet.source.version not in setup.families:
        return Hop(f"{who} has no egress for IPv{packet.source.version}", dropped=True)
    if why := why_own_node_is_unreachable(replica.pod, setup.external, view, packet.destination):
        return Hop(f"{who} drops it: {why}", dropped=True)
    sender = _holder(setup, packet.source, view)
    rule, source = rule_for(setup, packet.source, sender, view) or "no rule of its own", seen_as(setup, replica, packet.source)
    what = "keeps its source" if source == packet.source else f"translates its source to {source}"
    if setup.frr.vni:
        return Hop(f"{who} {what} ({rule}), and sends it into the EVPN with VNI {setup.frr.vni}")
    onward = replace(packet, source=source, port_name=replica.external.port if replica.external.in_ovn else "")
    return Hop(f"{who} {what} ({rule}), and sends it into Subnet {setup.external.metadata.name}", sent=onward)


def _holder(setup: Setup, address: net.Address, view: View) -> Pod | None:
    """The Pod that has *address* in the gateway's Vpc."""
    leases = (view.holder(subnet.metadata.name, str(address)) for subnet in view.select(SUBNETS, "vpc", setup.vpc))
    return next((view.get(PODS, lease.owner.name, lease.owner.namespace) for lease in leases if lease), None)


def seen_as(setup: Setup, replica: Replica, source: net.Address) -> net.Address:
    external = replica.external.v4 if source.version == 4 else replica.external.v6
    return source if is_routed(setup, source) or not external else net.address(external)


def is_routed(setup: Setup, source: net.Address) -> bool:
    return any(routed.contains(source) for routed in setup.routed)


def rule_for(setup: Setup, source: net.Address, pod: Pod | None, view: View) -> str:
    """The field that sends *source*, the address of *pod*, to the gateway; empty if none does."""
    if source.version not in setup.families:
        return ""
    if pod and (not setup.own_pods_only or pod.metadata.namespace == setup.gateway.metadata.namespace):
        for index, selector in enumerate(setup.spec.selectors):
            in_namespace = selects_namespace(selector, pod.metadata.namespace, view)
            if in_namespace and selectors.matches(selector.pod_selector or {}, pod.metadata.labels):
                return f"spec.selectors[{index}]"
    if any(carried.contains(source) for carried in (*setup.translated, *setup.routed)):
        for index, policy in enumerate(setup.spec.policies):
            subnets = filter(None, (view.get(SUBNETS, name) for name in policy.subnets))
            blocks = (*map(net.block_of, policy.ip_blocks), *(named for subnet in subnets for named in subnet.applied_blocks))
            if policy.snat != is_routed(setup, source) and any(named.contains(source) for named in blocks):
                return f"spec.policies[{index}]"
    return ""
