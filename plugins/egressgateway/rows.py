"""A gateway -> the router policies that send its sources to its replicas."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from functools import partial
from typing import NamedTuple

from ovnloom.plugins.egressgateway.decision import Setup
from ovnloom.plugins.egressgateway.replicas import Replica, active_replicas
from ovnloom.plugins.egressgateway.tenancy import selects_namespace
from ovnloom.sdk import NODES, SUBNETS, Row, RowKey, Subnet, Value, View, net, reserve_priority
from ovnloom.sdk.attachments import definition_of
from ovnloom.sdk.names import DEFAULT_PROVIDER, in_ovn, localnet_port

POLICY = "Logical_Router_Policy"


class Priorities(NamedTuple):
    """The priorities of three policies: to a replica on the Pod's own node, to any replica, and drop."""

    local: int
    any_replica: int
    drop: int


BY_ADDRESS = Priorities(
    reserve_priority("Logical_Router_Policy", 29150, "to an egress gateway on the same node, by address"),
    reserve_priority("Logical_Router_Policy", 29100, "to an egress gateway, by address"),
    reserve_priority("Logical_Router_Policy", 29090, "an egress gateway has no replica, by address"),
)
BY_LABELS = Priorities(
    reserve_priority("Logical_Router_Policy", 29180, "to an egress gateway on the same node, by labels"),
    reserve_priority("Logical_Router_Policy", 29170, "to an egress gateway, by labels"),
    reserve_priority("Logical_Router_Policy", 29160, "an egress gateway has no replica, by labels"),
)
# Both yield to what others decide: the first to the source ranges of load balancers, the second to administrators' policies.
STATELESS = reserve_priority("ACL", 31490, "traffic that egress gateways route without SNAT")
STATELESS_AFTER_BALANCING = reserve_priority("ACL", 2490, "traffic that egress gateways route without SNAT, after load balancing")
POLICY_TIER = 2  # of the ACLs of NetworkPolicies


def rows(setup: Setup, replicas: Sequence[Replica], view: View, *, in_default_vpc: bool, made_by_kube_ovn: bool) -> Iterator[Row]:
    """*made_by_kube_ovn*: Kube-OVN's policies for selectors are kept current too, or they would lead to former replicas."""
    name, chosen, pod_sets = setup.gateway.row_name, active_replicas(replicas), selector_sets(setup, view)
    for family in setup.families:
        source = f"ip{family}.src"
        blocks = frozenset(str(block) for block in (*setup.translated, *setup.routed) if block.version == family)
        yield Row("Address_Set", {"name": f"{name}.ipv{family}", "addresses": blocks, "external_ids": _ids(setup, family)})
        matches = {f"{source} == ${name}.ipv{family}": BY_ADDRESS}
        if made_by_kube_ovn:
            matches[f"{source} == ${name}_ip{family}"] = BY_ADDRESS
        if pod_sets:
            sets = ", ".join(f"${pod_set}_v{family}" for pod_set in pod_sets)
            matches[f"{source} == {{{sets}}}"] = BY_LABELS
        for match, priorities in matches.items():
            yield from _policies(setup, family, match, priorities, chosen)
            if setup.spec.traffic_policy == "Local":
                for on_node, hops in _local_hops(
                    family, chosen, view, by_address=in_default_vpc or made_by_kube_ovn, by_chassis=not in_default_vpc
                ):
                    yield _policy(setup, family, priorities.local, f"{on_node} && {match}", hops)
        yield from _stateless_acls(setup, family, replicas)
    if made_by_kube_ovn and view.row_uuid(RowKey("Port_Group", name)):
        yield Row("Port_Group", {"name": name}, pods_only=True)


def selector_sets(setup: Setup, view: View) -> list[str]:
    """The address sets of ``spec.selectors``. A selector that is left out matches everything."""
    vpc = view.overlapping_vpc(setup.internal.metadata.name)
    own, names = setup.gateway.metadata.namespace, []
    for selector in setup.spec.selectors:
        address_set = partial(view.address_set, pods=selector.pod_selector, vpc=vpc, networks=_selected_networks(setup, view))
        if not setup.own_pods_only:
            names.append(address_set(namespaces=selector.namespace_selector or {}))
        elif selects_namespace(selector, own, view):
            names.append(address_set(namespace=own))
    return sorted(set(names))


def _selected_networks(setup: Setup, view: View) -> list[str]:
    """Returns the networks in which selected Pods' addresses count: for a gateway in a secondary one, all those of its Vpc."""
    if not definition_of(setup.internal.spec.provider):
        return [DEFAULT_PROVIDER]
    providers = {subnet.spec.provider for subnet in view.select(SUBNETS, "vpc", setup.vpc) if subnet.routed_by_vpc}
    return sorted({provider.removesuffix(f".{DEFAULT_PROVIDER}") or DEFAULT_PROVIDER for provider in providers if in_ovn(provider)})


def source_subnets(setup: Setup, view: View) -> Iterable[Subnet]:
    """The Subnets in which the gateway may carry the traffic of a Pod."""
    if setup.spec.selectors:
        return view.select(SUBNETS, "vpc", setup.vpc)
    return view.overlapping_subnets(setup.vpc, (*setup.translated, *setup.routed))


def _policies(setup: Setup, family: int, match: str, priorities: Priorities, replicas: Sequence[Replica]) -> Iterator[Row]:
    if setup.spec.bfd.enabled:
        yield _policy(setup, family, priorities.drop, match, ())
    if hops := _hops(replicas, family):
        yield _policy(setup, family, priorities.any_replica, match, hops)


def _local_hops(
    family: int, replicas: Sequence[Replica], view: View, *, by_address: bool, by_chassis: bool
) -> Iterator[tuple[str, list[str]]]:
    """For each node with replicas, the match for traffic of its Pods, and the next hops.

    Only Pods of the default Vpc are in the address sets of their node. For others the chassis tells: the sender's node routes.
    """
    for node in sorted({replica.node for replica in replicas}):
        here = [replica for replica in replicas if replica.node == node]
        if hops := _hops(here, family):
            if by_address:
                yield f"ip{family}.src == ${view.node_group(node)}_v{family}", hops
            if by_chassis and (known := view.get(NODES, node)):
                yield f'is_chassis_resident("{view.node_port(known)}")', hops


def _hops(replicas: Iterable[Replica], family: int) -> list[str]:
    return [hop for replica in replicas if (hop := replica.internal.v4 if family == 4 else replica.internal.v6)]


def _policy(setup: Setup, family: int, priority: int, match: str, hops: Sequence[str]) -> Row:
    way: dict[str, Value] = {"action": "reroute", "nexthops": frozenset(hops)} if hops else {"action": "drop"}
    columns: dict[str, Value] = {"priority": priority, "match": match, **way, "external_ids": _ids(setup, family)}
    return Row(POLICY, columns, RowKey("Logical_Router", setup.vpc).column("policies"))


def _stateless_acls(setup: Setup, family: int, replicas: Sequence[Replica]) -> Iterator[Row]:
    """Without SNAT a reply may come back by another replica, where OVN's connection tracking would drop it.

    On a VLAN with load balancers each node also tracks what passes the localnet port. There the MAC addresses tell the replicas' packets
    from all others, which keep their ACLs.
    """
    if not replicas or not any(block.version == family for block in setup.routed):
        return
    from_sources, to_sources = (f"ip{family}.{end} == {_set_literal(setup.routed, family)}" for end in ("src", "dst"))
    sides = [
        (setup.internal, [replica.internal for replica in replicas], to_sources, from_sources),
        (setup.external, [replica.external for replica in replicas], from_sources, to_sources),
    ]
    for subnet, leases, sent, received in sides:
        if not leases[0].in_ovn:
            continue
        ports = ", ".join(f'"{lease.port}"' for lease in leases)
        matches = [("from-lport", f"inport == {{{ports}}} && {sent}"), ("to-lport", f"outport == {{{ports}}} && {received}")]
        if subnet.spec.vlan:
            localnet, macs = localnet_port(subnet.metadata.name), ", ".join(lease.mac for lease in leases)
            matches += [
                ("from-lport", f'inport == "{localnet}" && eth.dst == {{{macs}}} && {received}'),
                ("to-lport", f'outport == "{localnet}" && eth.src == {{{macs}}} && {sent}'),
                # between a Pod on the VLAN and a replica on another node, at the Pod's node
                ("from-lport", f'inport == "{localnet}" && eth.src == {{{macs}}} && {sent}'),
                ("to-lport", f'outport == "{localnet}" && eth.dst == {{{macs}}} && {received}'),
            ]
        acls = leases[0].switch.column("acls")
        for direction, match in matches:
            columns: dict[str, Value] = {"direction": direction, "match": match, "action": "allow-stateless"}
            columns["external_ids"] = _ids(setup, family)
            yield Row("ACL", {**columns, "priority": STATELESS}, acls)
            if direction == "from-lport":  # policies for egress come here, and would take an untracked reply for a new connection
                columns |= {"tier": POLICY_TIER, "priority": STATELESS_AFTER_BALANCING, "options": {"apply-after-lb": "true"}}
                yield Row("ACL", columns, acls)


def _set_literal(blocks: Iterable[net.Network], family: int) -> str:
    return "{" + ", ".join(str(block) for block in blocks if block.version == family) + "}"


def _ids(setup: Setup, family: int) -> dict[str, str]:
    return {"vpc-egress-gateway": setup.gateway.full_name, "af": str(family)}
