"""What ``ovnloom explain`` and ``ovnloom trace`` say: who translates an address, by which rule, on which replica."""

from __future__ import annotations

from collections.abc import Container, Iterator, Sequence
from dataclasses import replace

from ovnloom.plugins.natgateway import qos
from ovnloom.plugins.natgateway.entries import ROUTED_REQUEST_TTL, NatTables
from ovnloom.plugins.natgateway.gateways import Gateway, resolve
from ovnloom.plugins.natgateway.model import EIPS, EXTERNAL, GATEWAY_OF_POD, GATEWAYS, IptablesEIP, VpcNatGateway
from ovnloom.plugins.natgateway.pod_configs import rule_entry
from ovnloom.plugins.natgateway.replicas import Replica, replicas_of
from ovnloom.plugins.natgateway.rules import RULES, IptablesSnatRule, NatMapping, Rule, in_effect, kind_and_name, rules_of_gateway
from ovnloom.sdk import PODS, Arrival, ClusterConfig, Hop, Pod, View, net
from ovnloom.sdk.names import in_ovn
from ovnloom.sdk.uplinks import why_own_node_is_unreachable


def of_gateway(obj: VpcNatGateway, view: View, cluster: ClusterConfig) -> Iterator[str]:
    if (gateway := resolve(obj, view, cluster).gateway) is None:
        return
    replicas = replicas_of(gateway, view)
    for replica in replicas:
        role = "cannot serve" if not replica.can_serve else "is active" if replica is replicas[0] else "stands by"
        yield f"{_where(replica)} {role}" + (f": {replica.why_cut_off}" if replica.why_cut_off else "")
    yield from _limits(obj, view)
    for eip in view.select(EIPS, "gateway", gateway.name):
        yield f"has {' and '.join(eip.addresses)} of Subnet {gateway.spec.external_subnet} (IptablesEIP {eip.metadata.name})"
    yield from (_describe(rule, mapping) for rule, mapping in rules_of_gateway(gateway.name, view))


def of_eip(eip: IptablesEIP, view: View, cluster: ClusterConfig) -> Iterator[str]:
    yield from _location(eip.gateway, view, cluster)
    yield from _limits(eip, view)
    for kind in RULES.values():
        for rule in view.select(kind, "eip", eip.metadata.name):
            yield from [_describe(rule, mapping)] if (mapping := in_effect(rule)) else ()
        for rule in view.select(kind, "named eip", eip.metadata.name):
            yield from () if rule.status.eip == eip.metadata.name else [f"{kind_and_name(rule)} names it, but is not in effect"]


def of_rule(rule: Rule, view: View, cluster: ClusterConfig) -> Iterator[str]:
    if mapping := in_effect(rule):
        yield _describe(rule, mapping)
        yield from _location(mapping.gateway, view, cluster)


def of_pod(pod: Pod, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """The rules that apply to *pod*, and its role if it is a gateway's."""
    lease = view.address_of(pod)
    subnet = view.applied_subnet(lease.subnet) if lease else None
    if lease is None or subnet is None:
        return
    for gateway, replicas in _gateways(view, cluster):
        if pod.metadata.annotations.get(GATEWAY_OF_POD) == gateway.name and any(replica.lease == lease for replica in replicas):
            yield f"is {'the active' if replicas[0].lease == lease else 'a standby'} Pod of VpcNatGateway {gateway.name}"
        elif gateway.spec.vpc == (subnet.spec.vpc or cluster.router):
            tables, rules = _tables(gateway, view)
            by = f"VpcNatGateway {gateway.name}, {_where(replicas[0]) if replicas else 'which has no Pod'}"
            for address in lease.addresses:
                if source := _source_for(net.address(address), tables):
                    yield (
                        f"traffic from {address} that the Vpc routes to {by}, leaves as {source[0]} ({rules[source[1]]}); "
                        "check the route with kubectl ko trace"
                    )
                for external, (internal, name) in tables.inbound.items():
                    yield from [f"is reached at {external}, through {by} ({rules[name]})"] if internal == address else ()
                for (external, protocol, port), backends in tables.ports.items():
                    for (_, to_port), name in (backend for backend in backends.items() if backend[0][0] == address):
                        yield f"its port {to_port}/{protocol} is reached at {_socket(external, port)}, through {by} ({rules[name]})"


def hop(packet: Arrival, view: View, cluster: ClusterConfig, *, filtered: bool) -> Hop | None:
    """Returns what a gateway does with a packet that reaches its Pod, or that comes from outside for one of its EIPs."""
    if packet.node:
        return None
    for gateway, replicas in _gateways(view, cluster, _candidates(packet, view)):
        replica = _replica_with_port(replicas, packet.port_name)
        if replica is not None:
            if any(block.contains(packet.destination) for block in gateway.lan.blocks):
                continue
            to_eip = _has_eip(gateway, packet.destination, view)
            return _through_replica(packet, gateway, replica, view, from_vpc=True, to_eip=to_eip, filtered=filtered)
        if _comes_from_outside(packet, gateway, replicas, view) and _has_eip(gateway, packet.destination, view):
            if not replicas:
                return Hop(f"VpcNatGateway {gateway.name} has no Pod", dropped=True)
            return _through_replica(packet, gateway, replicas[0], view, from_vpc=False, to_eip=True, filtered=filtered)
    return None


def _candidates(packet: Arrival, view: View) -> set[str]:
    """Returns the name of the gateway whose Pod *packet* reaches. If it reaches no Pod, returns those that have its destination."""
    lease = view.lease(packet.port_name)
    pod = view.get(PODS, lease.owner.name, lease.owner.namespace) if lease else None
    if pod:
        return {pod.metadata.annotations.get(GATEWAY_OF_POD, "")}
    destination = str(packet.destination)
    return {eip.gateway for eip in view.list(EIPS) if destination in eip.addresses}


def _replica_with_port(replicas: Sequence[Replica], port: str) -> Replica | None:
    """Returns the replica whose port in the Vpc is *port*."""
    return next((replica for replica in replicas if replica.lease and replica.lease.port == port), None)


def _comes_from_outside(packet: Arrival, gateway: Gateway, replicas: Sequence[Replica], view: View) -> bool:
    if not packet.port_name:
        return True
    return any(_external_port(gateway, replica, view) == packet.port_name for replica in replicas)


def _has_eip(gateway: Gateway, address: net.Address, view: View) -> bool:
    return any(str(address) in eip.addresses for eip in view.select(EIPS, "gateway", gateway.name))


def _through_replica(
    packet: Arrival, gateway: Gateway, replica: Replica, view: View, *, from_vpc: bool, to_eip: bool, filtered: bool
) -> Hop:
    tables, rules = _tables(gateway, view)
    by = f"VpcNatGateway {gateway.name}, {_where(replica)}"
    external_port = _external_port(gateway, replica, view)
    remote_address = packet.destination if from_vpc else packet.source
    if why := why_own_node_is_unreachable(replica.pod, gateway.external, view, remote_address):
        return Hop(f"{by}: {why}", dropped=True)
    if to_eip:
        inbound = _inbound(packet, replica, tables, rules, by, from_vpc=from_vpc)
        return replace(inbound, received_at=external_port)
    onward = replace(packet, port_name=external_port)
    if snat := _source_for(packet.source, tables):
        eip, entry = snat
        what = f"{rules[entry]} gives it the source {eip}, and it leaves into Subnet {gateway.spec.external_subnet}"
        return Hop(f"{by}: {what}", sent=replace(onward, source=net.address(eip)))
    message = f"{by}: no IptablesSnatRule or IptablesFIPRule has the source {packet.source}"
    return Hop(message, dropped=filtered, sent=None if filtered else onward)


def _external_port(gateway: Gateway, replica: Replica, view: View) -> str:
    """Empty if the interface is no port of OVN."""
    leases = view.leases(replica.pod) if in_ovn(gateway.external.spec.provider) else ()
    return next((lease.port for lease in leases if lease.subnet == gateway.spec.external_subnet), "")


def _inbound(packet: Arrival, replica: Replica, tables: NatTables, rules: dict[str, str], by: str, *, from_vpc: bool) -> Hop:
    external = str(packet.destination)
    backends = next((ours for port, ours in tables.ports.items() if port == (external, packet.protocol, packet.port)), {})
    if backends:
        (internal, port), name = next(iter(backends.items()))
    elif external in tables.inbound:
        (internal, name), port = tables.inbound[external], packet.port
    elif packet.protocol == "icmp":
        return Hop(f"{by}: answers the ping itself, because no IptablesFIPRule has {external}", answered=True)
    else:
        return Hop(f"{by}: no rule forwards port {packet.port}/{packet.protocol} of {external}", dropped=True)
    source = packet.destination if from_vpc else packet.source
    target = (_socket(internal, port) if port else internal) + (f", one of {len(backends)}" if len(backends) > 1 else "")
    lease = replica.lease
    sent = Arrival(source, net.address(internal), packet.protocol, port, lease.port, ttl=ROUTED_REQUEST_TTL) if lease else None
    return Hop(f"{by}: {rules[name]} sends it on to {target}, from {source}", sent=sent)


def _gateways(view: View, cluster: ClusterConfig, names: Container[str] | None = None) -> Iterator[tuple[Gateway, Sequence[Replica]]]:
    for obj in view.list(GATEWAYS):
        if (names is None or obj.metadata.name in names) and (gateway := resolve(obj, view, cluster).gateway):
            yield gateway, replicas_of(gateway, view)


def _tables(gateway: Gateway, view: View) -> tuple[NatTables, dict[str, str]]:
    """What the gateway's Pods do, and the kind and name of the rule for each entry."""
    entries = [(rule, rule_entry(rule, mapping)) for rule, mapping in rules_of_gateway(gateway.name, view)]
    return NatTables(entry for _, entry in entries), {name: kind_and_name(rule) for rule, (name, _) in entries}


def _source_for(address: net.Address, tables: NatTables) -> tuple[str, str] | None:
    """The EIP that connections from *address* get, and the entry that says so."""
    blocks = [block for block in map(net.block_of, tables.blocks) if block.contains(address)]
    return tables.outbound.get(str(address)) or (tables.blocks[str(max(blocks, key=lambda block: block.prefix))] if blocks else None)


def _location(gateway_name: str, view: View, cluster: ClusterConfig) -> Iterator[str]:
    obj = view.get(GATEWAYS, gateway_name)
    if obj and (gateway := resolve(obj, view, cluster).gateway):
        replicas = replicas_of(gateway, view)
        yield f"is on VpcNatGateway {gateway_name}, {_where(replicas[0]) if replicas else 'which has no Pod'}"


def _limits(user: IptablesEIP | VpcNatGateway, view: View) -> Iterator[str]:
    for limit in qos.limits_of(user, user.status.qos_policy, view):
        parts = (("from", limit.source), ("to", limit.destination), ("through", limit.external))
        traffic = " ".join(
            ("outgoing" if limit.link == EXTERNAL else "incoming", "traffic", *(" ".join(part) for part in parts if part[1]))
        )
        yield f"{traffic} is limited to {limit.rate / 1e6:g} Mbit/s (QoSPolicy {user.status.qos_policy})"


def _describe(rule: Rule, mapping: NatMapping) -> str:
    if isinstance(rule, IptablesSnatRule):
        effects = [f"{internal} leaves as {external}" for external, internal in mapping.pairs]
    elif mapping.protocol:
        outer, inner = mapping.external_port, mapping.internal_port
        effects = [
            f"{mapping.protocol} {_socket(external, outer)} leads to {_socket(internal, inner)}" for external, internal in mapping.pairs
        ]
    else:
        effects = [f"{external} stands for {internal}" for external, internal in mapping.pairs]
    return f"{' and '.join(effects)} ({kind_and_name(rule)})"


def _where(replica: Replica) -> str:
    return f"Pod {replica.pod.metadata.namespace}/{replica.name} on {replica.pod.spec.node_name}"


def _socket(address: str, port: int) -> str:
    return f"[{address}]:{port}" if ":" in address else f"{address}:{port}"
