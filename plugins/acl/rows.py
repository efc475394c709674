"""NetworkPolicy -> the ACLs of its port group."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from hashlib import sha256
from typing import Any

from ovnloom.plugins.acl import matches, node_services
from ovnloom.plugins.acl.matches import DIRECTIONS, Direction
from ovnloom.plugins.acl.model import NETWORK_POLICIES, NetworkPolicy, Rule, unreadable
from ovnloom.sdk import Contribution, MapEntries, ParentColumn, Row, RowKey, Value, View, older_first, reserve_priority
from ovnloom.sdk.names import group, truncate_with_hash

TIER = 2  # between the administrator's policies (1) and the baseline (3)
# What a Pod sent to itself through a Service, when it arrives: after load balancing nobody asked whether it may leave.
HAIRPINNED = "flags.loopback && ip"
FROM_NODE_PRIORITY = reserve_priority("ACL", 3000, "traffic between a pod and its node")
ALLOWED_PRIORITY = reserve_priority("ACL", 2001, "what a NetworkPolicy allows")
ISOLATED_PRIORITY = reserve_priority("ACL", 2000, "what a NetworkPolicy keeps out")
NAME_BYTES = 63  # of ACL.name
INGRESS = DIRECTIONS["ingress"]
LOG_METER = "acl-log"
LAX = "(tcp || udp || sctp)"
# a lax policy leaves address assignment alone: client and server ports of DHCPv4 and DHCPv6, as the policy's pods see them
DHCP = {
    "ingress": ("ip4 && udp.src == 67 && udp.dst == 68", "ip6 && udp.src == 547 && udp.dst == 546"),
    "egress": ("ip4 && udp.src == 68 && udp.dst == 67", "ip6 && udp.src == 546 && udp.dst == 547"),
}


# Port groups whose names begin like those of NetworkPolicies, but are others': of nodes and selectors, of SecurityGroups, and those of the
# administrator's policies that end with a digest. ``np_`` begins no other group's name, for Kubernetes' names have no ``_``.
OF_OTHERS = re.compile(r"(node|ovn\.sg)\..*|pg\.[0-9a-f]{20}(\.\d+)?|(anp\d\w*|\w+(\.\w+)+)\.[0-9a-f]{8}", re.ASCII)


def group_name(policy: NetworkPolicy, view: View) -> str:
    """``<policy>.<namespace>``, as Kube-OVN calls it. If an older policy's group has this name, or something else may have it: one with a
    digest.
    """
    usual, meta = policy.usual_group, policy.metadata
    if not OF_OTHERS.fullmatch(usual):
        first = min(view.select(NETWORK_POLICIES, "port group", usual), key=older_first, default=policy)
        if (first.metadata.namespace, first.metadata.name) == (meta.namespace, meta.name):
            return usual
    return f"np_{digested(usual, f'{meta.namespace}/{meta.name}')}"


def digested(name: str, whole: str) -> str:
    """*name* as OVN can have it. What two names may have in common when letters are folded is told apart by a digest of *whole*."""
    return f"{group(name)}.{sha256(whole.encode()).hexdigest()[:8]}"


def pod_selector(policy: NetworkPolicy) -> dict[str, Any]:
    """Returns the selector of *policy*. One that cannot be read selects all: better to isolate too many Pods than too few."""
    return {} if unreadable(policy.spec.pod_selector) else policy.spec.pod_selector


def port_groups(policy: NetworkPolicy, view: View) -> Mapping[str, str]:
    """Returns the groups of the Pods that *policy* selects, as ``view.port_group_by_vpc`` does."""
    name = group_name(policy, view)
    return view.port_group_by_vpc(namespace=policy.metadata.namespace, pods=pod_selector(policy), name=name, networks=policy.networks)


def policy_rows(policy: NetworkPolicy, view: View, log_rate: int, join: str, *, lax: bool) -> Iterator[Contribution]:
    """*lax*: only TCP, UDP and SCTP are isolated, and DHCP is not. *log_rate*: lines per second of a meter of its own; 0: it has none.

    *join* is the name of the nodes' Subnet.
    """
    meta = policy.metadata
    for vpc, name in port_groups(policy, view).items():
        yield MapEntries(RowKey("Port_Group", name), "external_ids", {"np": f"{meta.namespace}/{meta.name}"})
        yield from _acls(policy, name, vpc, view, log_rate, join, lax=lax)


def _acls(policy: NetworkPolicy, name: str, vpc: str, view: View, log_rate: int, join: str, *, lax: bool) -> Iterator[Contribution]:
    """The ACLs of the port group *name*, which has those of the policy's pods that are in *vpc*; see ``view.port_group_by_vpc``."""
    meta, stateful = policy.metadata, False
    for which, written in policy.directions():
        rules = [node_services.with_excepted_vips(rule, view, join) for rule in written]
        direction = DIRECTIONS[which]
        side = f"{direction.side} == @{name}"
        log = _logging(policy, "drop", name, direction, log_rate)
        yield from _own_meter(log_rate, log)
        yield acl(
            name, direction, TIER, ISOLATED_PRIORITY, f"{side} && {LAX if lax else 'ip'}", "drop", f"{meta.namespace}/{meta.name}", log
        )
        log = _logging(policy, "allow", name, direction, log_rate)
        for match in DHCP[which] if lax else ():
            yield acl(name, direction, TIER, ALLOWED_PRIORITY, f"{side} && {match}", "allow-related", "", log)
        allowed: dict[str, str] = {}  # match -> where the first rule with it stands
        for index, rule in enumerate(rules):
            for family, match in _rule(direction, policy, rule, view, vpc, join):
                allowed.setdefault(match, in_log(family, index))
        for index, vip in node_services.allowed_by_address(rules, view, join) if direction is not INGRESS else ():
            allowed.setdefault(vip.match, in_log(vip.family, index))
        for match, place in allowed.items():
            label = f"np/{meta.name}.{meta.namespace}/{which}/{place}"
            yield acl(name, direction, TIER, ALLOWED_PRIORITY, f"{side} && {match}", "allow-related", label, log)
        stateful |= lax or bool(allowed)
    if not stateful:
        yield track_connections(name, TIER, ALLOWED_PRIORITY)


def in_log(family: str, index: int) -> str:
    """The end of an ACL's name in the log, as Kube-OVN writes it: ``IPv4/0``. One that is for both families has the number only."""
    return f"{f'IPv{family[2:]}/' if family[2:] else ''}{index}"


def track_connections(group: str, tier: int, priority: int) -> Row:
    """Meets no packet. A switch without ``allow-related`` remembers no connection, and answers to what was allowed would be dropped."""
    direction = DIRECTIONS["ingress"]
    return acl(group, direction, tier, priority, f"{direction.side} == @{group} && ip4 && ip6", "allow-related", "")


def from_itself() -> Iterator[str]:
    """The older form of ``HAIRPINNED``."""
    yield HAIRPINNED


def _rule(direction: Direction, policy: NetworkPolicy, rule: Rule, view: View, vpc: str, join: str) -> Iterator[tuple[str, str]]:
    """The family, ``ip`` for both, and the match."""
    ports = matches.ports(rule.ports, view, vpc, policy.networks)
    if not rule.peers:
        if ports is None:
            yield "ip", "ip"
        else:
            yield from ((family, f"{family} && ({match})") for family, match in ports.items())
        return
    for family, peer in matches.peers(direction, policy.metadata.namespace, rule.peers, view, vpc, policy.networks, join):
        if ports is None:
            yield family, peer
        elif family in ports:
            yield family, f"{peer} && ({ports[family]})"
    if direction is not INGRESS:
        yield from node_services.matches(policy.metadata.namespace, rule, view, join)


def acl(
    group: str,
    direction: Direction,
    tier: int,
    priority: int,
    match: str,
    action: str,
    name: str = "",
    log: Mapping[str, Value] | None = None,
) -> Row:
    """An ACL of the port group *group*. *name* may be long; *log* are more columns. What leaves a pod is checked after load balancing."""
    columns: dict[str, Value] = {
        "direction": direction.ovn,
        "priority": priority,
        "match": match,
        "action": action,
        "tier": tier,
        "external_ids": {"parent": group},
        **(log or {}),
    }
    if name:
        columns["name"] = truncate_with_hash(name, NAME_BYTES)
        if columns["name"] != name:
            columns["external_ids"] = {"parent": group, "rule": name}
    if direction.name == "egress":
        columns["options"] = {"apply-after-lb": "true"}
    return Row("ACL", columns, ParentColumn(RowKey("Port_Group", group), "acls"))


def logged(action: str, meter: str = LOG_METER) -> dict[str, Value]:
    """Columns of an ACL that writes a line for each packet, as far as *meter* lets them through."""
    return {"log": True, "severity": "warning" if action == "drop" else "info", "meter": meter}


def log_meter(rate: int) -> Iterator[Row]:
    """The meter of all ACLs that have none of their own: each may log *rate* lines per second, whatever the others do (``fair``)."""
    return _meter(LOG_METER, rate, rate, fair=True)


def _logging(policy: NetworkPolicy, action: str, group: str, direction: Direction, rate: int) -> dict[str, Value]:
    if not policy.logs(action):
        return {}
    return logged(action, f"{group}_{direction.ovn}_meter" if rate else LOG_METER)


def _own_meter(rate: int, log: Mapping[str, Value]) -> Iterator[Row]:
    if log and rate:
        yield from _meter(str(log["meter"]), rate, 1, fair=False)


def _meter(name: str, rate: int, burst: int, *, fair: bool) -> Iterator[Row]:
    yield Row("Meter", {"name": name, "unit": "pktps", "fair": fair})
    yield Row("Meter_Band", {"action": "drop", "rate": rate, "burst_size": burst}, ParentColumn(RowKey("Meter", name), "bands"))
