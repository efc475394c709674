"""Rows that keep the inner addresses of a rule's connections off the wire when the rule is changed or deleted."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator

from ovnloom.plugins.nat import load_balancer
from ovnloom.plugins.nat.decision import Translation
from ovnloom.plugins.nat.routing import Routing, routing_of
from ovnloom.plugins.nat.rules import OvnDnatRule, OvnFip
from ovnloom.sdk import ClusterConfig, Contribution, SetElement, Tombstone, View
from ovnloom.sdk.translated import ExternalPort, Guard, external_ports

EVERYBODY = {4: ("0.0.0.0/1", "128.0.0.0/1"), 6: ("::/1", "8000::/1")}
OUTLIVES_GUARDS = 1100.0  # seconds: more than ``Guard.after`` drops anything for


def of_vpc(vpc: str, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """The sets of sources that are not routed without NAT: all, where no route leads. OvnSnatRules add theirs.

    A set outlives its port, because the ACLs of former rules still name it, and every node would fail to parse them.
    """
    for port in external_ports(vpc, view, cluster):
        if subnet := view.applied_subnet(port.subnet):
            is_egress = routing_of(vpc, subnet, None, view, cluster).leads_here
            for family in (block.version for block in subnet.blocks):
                yield (members := port.not_routed(family))
                yield from (SetElement(members.key, "addresses", block) for block in EVERYBODY[family] if not is_egress)
                yield Tombstone(port.name, OUTLIVES_GUARDS, (members,), ())


def of_rule(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    rule, subnet = translation.rule, translation.external.subnet_name
    guard = Guard("nat", subnet, external_ports(translation.vpc, view, cluster))
    if load_balancer.balancers_of(translation):
        targets = defaultdict[tuple[str, str, int], list[str]](list)
        for front, protocol, address, number in load_balancer.current_sockets(translation, view):
            targets[front, protocol, number].append(address)
        for (front, protocol, number), addresses in targets.items():
            yield from guard.after(front, addresses, protocol, number)
            yield from guard.elsewhere(view, addresses, protocol, number)
        return
    for external_ip, internal_ip in translation.pairs:
        family = 6 if ":" in internal_ip else 4
        if isinstance(rule, OvnDnatRule):
            socket = [internal_ip], rule.protocol, int(rule.spec.internal_port)
            yield from guard.after(f"{external_ip}:{int(rule.spec.external_port)}", *socket)
            yield from guard.elsewhere(view, *socket)
        elif isinstance(rule, OvnFip):
            routings = dict(_routings(guard.ports, translation, view, cluster))
            ports = [port for port, routing in routings.items() if port.subnet == subnet or routing.has_default_route(family)]
            yield from guard._replace(ports=ports).after(external_ip, [internal_ip])
            if translation.vpc == cluster.router:
                yield from guard.elsewhere(view, [internal_ip])
            elif not routing_of(translation.vpc, translation.external.subnet, translation.target.subnet, view, cluster).private_networks:
                routed = [port for port, routing in routings.items() if port in ports or routing.leads_here]
                yield from guard._replace(ports=routed).elsewhere(view, [internal_ip])
            yield from guard.always(internal_ip)
        else:
            yield from (SetElement(port.not_routed(family).key, "addresses", internal_ip) for port in guard.ports if port.subnet == subnet)


def _routings(
    ports: Iterable[ExternalPort], translation: Translation, view: View, cluster: ClusterConfig
) -> Iterator[tuple[ExternalPort, Routing]]:
    """Where the default route does not lead, the Pod of an OvnFip may have connections that are routed without NAT."""
    for port in ports:
        if subnet := view.applied_subnet(port.subnet):
            yield port, routing_of(translation.vpc, subnet, translation.target.subnet, view, cluster)
