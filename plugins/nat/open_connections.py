"""Tells the author of a change to a rule what happens to open connections and to the rule's former target.

These are warnings of the webhook. A replica that does not lead knows addresses only by their IP objects, so they are read here.
"""

from __future__ import annotations

from collections.abc import Iterator
from itertools import product

from ovnloom.plugins.nat.rules import OVN_SNAT_RULES, OvnDnatRule, OvnFip, OvnSnatRule, RouterLBRule, Rule, kind_of
from ovnloom.sdk import IPS, SUBNETS, ClusterConfig, Ip, Subnet, View, net
from ovnloom.sdk.names import BGP

_CONNECTIONS_END = "connections to the former target end, and a client notices that only when it sends. A LoadBalancer Service drains them"


def of_change(rule: Rule, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields the warnings for a new or edited *rule*."""
    stored = view.get(kind_of(rule), rule.metadata.name)
    if stored is not None and not _targets(stored) <= _targets(rule):
        yield from _of_former_target(rule)
    if stored is None and isinstance(rule, RouterLBRule) and rule.spec.selector:
        yield f"spec.selector: when a Pod stops matching, {_CONNECTIONS_END}"
    has_new_target = stored is None or _targets(stored) != _targets(rule)
    if isinstance(rule, OvnFip) and has_new_target and _has_source_nat(rule, view, cluster):
        yield "spec.ipName: the target's open connections keep their source address; reconnect those that need the OvnEip's"


def of_deletion(rule: Rule, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields a warning if objects say that external hosts are routed to the target's own address."""
    if not isinstance(rule, OvnFip | OvnDnatRule) or not (found := _target_and_subnet(rule, view)):
        return
    _, subnet = found
    is_announced = subnet.metadata.annotations.get(BGP, "") not in ("", "false")
    if subnet.reached_by_nodes(cluster.router) and (is_announced or not subnet.spec.nat_outgoing):
        yield _unreachable_for_a_while(rule)


def _of_former_target(rule: Rule) -> Iterator[str]:
    yield f"spec: {_CONNECTIONS_END}"
    yield f"spec: {_unreachable_for_a_while(rule)}"
    if isinstance(rule, OvnDnatRule) and rule.protocol == "tcp":
        yield "spec: open connections from Pods of the same Vpc may stay with the former target; reconnect them"


def _unreachable_for_a_while(rule: Rule) -> str:
    ports = "any port" if isinstance(rule, OvnFip) else "the forwarded port"
    return (
        f"for up to 17 minutes, the former target does not answer external hosts at its own address on {ports}. "
        "After that, a UDP stream that it still sends leaves without NAT"
    )


def _targets(rule: Rule) -> set[str]:
    if isinstance(rule, RouterLBRule):
        return {",".join(sorted(rule.spec.selector)), *rule.spec.endpoints}
    if isinstance(rule, OvnFip | OvnDnatRule):
        return {rule.spec.ip_name, rule.spec.v4_ip, rule.spec.v6_ip} - {""}
    return set()


def _target_and_subnet(rule: OvnFip | OvnDnatRule, view: View) -> tuple[Ip, Subnet] | None:
    target = view.get(IPS, rule.spec.ip_name) if rule.spec.ip_name else None
    subnet = view.get(SUBNETS, target.spec.subnet) if target else None
    return (target, subnet) if target and subnet else None


def _has_source_nat(fip: OvnFip, view: View, cluster: ClusterConfig) -> bool:
    """Returns whether the target of *fip* already reaches external hosts with another address."""
    if not (found := _target_and_subnet(fip, view)):
        return False
    target, subnet = found
    if subnet.spec.nat_outgoing and subnet.reached_by_nodes(cluster.router):
        return True
    for claim in (f"subnet {subnet.metadata.name}", f"ip {target.metadata.name}"):
        if any(view.select(OVN_SNAT_RULES, "claim", claim)):
            return True
    return any(_covers(snat, target) for snat in view.select(OVN_SNAT_RULES, "block in", subnet.spec.vpc))


def _covers(snat: OvnSnatRule, target: Ip) -> bool:
    addresses = [net.address(text) for text in (target.spec.v4_ip_address, target.spec.v6_ip_address) if net.is_address(text)]
    blocks = [net.block_of(text) for text in snat.blocks]
    return any(block.contains(address) for block, address in product(blocks, addresses))
