"""Router policies that send what a rule has to translate out through the port of its external Subnet.

OVN translates a packet only where it leaves, so on any other way it would keep its inner address. For the traffic of a rule there are two
policies. The first lets the routes decide where they lead to that port, and so outranks gateways. The second sends the rest to the external
gateway. A Vpc whose routes do all that by themselves gets neither.
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from functools import partial
from typing import NamedTuple

from ovnloom.plugins.nat import detours, load_balancer
from ovnloom.plugins.nat.decision import Translation, with_same_target
from ovnloom.plugins.nat.detours import Detour
from ovnloom.plugins.nat.pods import is_generated
from ovnloom.plugins.nat.routing import Routing, destinations, has_gateways, routing_of
from ovnloom.plugins.nat.rules import OVN_FIPS, OvnDnatRule, OvnFip, OvnSnatRule, kind_and_name, kind_of
from ovnloom.sdk import ClusterConfig, Contribution, Row, RowKey, Subnet, Value, View, net, older_first, reserve_priority
from ovnloom.sdk.replies import return_paths

MAX_NAMED = 3  # networks in a message


class Priorities(NamedTuple):
    """*to_vlan_hosts* repeats *to_gateway* for hosts on VLANs with ``u2oInterconnection``, in the default Vpc."""

    routed: int
    to_gateway: int
    to_vlan_hosts: int = 0


REPLIES = Priorities(
    reserve_priority("Logical_Router_Policy", 29270, "replies from a forwarded port, where routes lead to its external Subnet"),
    reserve_priority("Logical_Router_Policy", 29260, "replies from a forwarded port to external hosts"),
    reserve_priority("Logical_Router_Policy", 29413, "to hosts on a VLAN, replies from a forwarded port"),
)
POD = Priorities(
    reserve_priority("Logical_Router_Policy", 29255, "from a pod with an external address, where routes lead to its external Subnet"),
    reserve_priority("Logical_Router_Policy", 29250, "the egress path of one pod"),  # the plugin gateway has the same, and the next
    reserve_priority("Logical_Router_Policy", 29412, "to hosts on a VLAN, from a pod with its own egress path"),
)
BLOCK = Priorities(
    reserve_priority("Logical_Router_Policy", 29210, "from a block with an external address, where routes lead to its external Subnet"),
    reserve_priority("Logical_Router_Policy", 29050, "egress of a block with an external address"),
    reserve_priority("Logical_Router_Policy", 29411, "to hosts on a VLAN, from a block with an external address"),
)
# Where only routes are in the way, these stand for routes, and the Vpc's own policies come first.
AFTER_POLICY_ROUTES = {
    REPLIES: Priorities(
        reserve_priority("Logical_Router_Policy", 8, "after policyRoutes: replies from a forwarded port, where routes lead there"),
        reserve_priority("Logical_Router_Policy", 7, "after policyRoutes: replies from a forwarded port to external hosts"),
    ),
    POD: Priorities(
        reserve_priority("Logical_Router_Policy", 6, "after policyRoutes: from a pod with an OvnFip, where routes lead to its Subnet"),
        reserve_priority("Logical_Router_Policy", 5, "after policyRoutes: the egress path of a pod with an OvnFip"),
    ),
}
PAST_NAT_GATEWAYS = reserve_priority("Logical_Router_Policy", 4, "from pods with an external address to hosts in its Subnet, in other Vpcs")


class Traffic(NamedTuple):
    """Packets that a rule translates at egress. *source* is set if they are all that one address or block sends."""

    family: int
    match: str
    priorities: Priorities
    source: str = ""


class Way(NamedTuple):
    """How *traffic* leaves.

    With *priorities*, routes decide where they lead to the external port, and for the networks *left_to_routes*. All else goes to
    *gateway*, if there is one. *limit* tells the rule's author which clients get no reply, unless they have a *detour*.
    """

    traffic: Traffic
    priorities: Priorities | None = None
    gateway: str = ""
    left_to_routes: Sequence[net.Network] = ()
    limit: str = ""
    detour: Detour | None = None


def ways_of(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Way]:
    routing = routing_of(translation.vpc, translation.external.subnet, translation.target.subnet, view, cluster)
    on_vlan = any(not subnet.routed_by_vpc for subnet in target_subnets(translation, view))  # a policy leads to that VLAN's gateway
    choose = _in_default_vpc if translation.vpc == cluster.router else partial(_in_custom_vpc, on_vlan=on_vlan)
    for traffic in _traffic(translation, view, cluster):
        way = choose(traffic, translation, routing, view)
        winner = _preferred_rule(traffic, translation, routing, view, cluster)
        if winner and not isinstance(translation.rule, OvnSnatRule):
            here, there = (one.external.subnet.metadata.name for one in (translation, winner))
            limit = (
                f"replies leave through Subnet {there}, because of {kind_and_name(winner.rule)}, unless a route leads through Subnet "
                f"{here}; add static routes for the clients' networks"
            )
            yield _with_detour(way._replace(gateway="", left_to_routes=(), limit=limit), translation, routing, view, cluster, loses=True)
        elif not winner:
            yield _with_detour(way, translation, routing, view, cluster, loses=False)


def contributions(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """The policies, and rows that keep them from taking the replies to connections that came in elsewhere, such as at a NodePort."""
    ways = list(ways_of(translation, view, cluster))
    for way in ways:
        yield from _rows(way, translation, view, cluster)
        if way.detour:
            yield from detours.contributions(way.detour, way.traffic.source, translation, view)
    if any(way.priorities for way in ways):
        yield from return_paths(target_subnets(translation, view), view, cluster)


def target_subnets(translation: Translation, view: View) -> Sequence[Subnet]:
    sources = load_balancer.current_backends(translation, view) or translation.target.blocks
    return view.overlapping_subnets(translation.vpc, [*map(net.block_of, sources)])


def _rows(way: Way, translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Row]:
    (family, match, *_), priorities, subnet = way.traffic, way.priorities, translation.target.subnet
    if priorities is None:
        return
    ids = {"subnet": subnet.metadata.name} if subnet and way.traffic.priorities != REPLIES else {}

    def policy(priority: int, condition: str, gateway: str = "") -> Row:
        columns: dict[str, Value] = {"priority": priority, "match": " && ".join(filter(None, (match, condition))), "external_ids": ids}
        columns |= {"action": "reroute", "nexthops": frozenset([gateway])} if gateway else {"action": "allow"}
        return Row("Logical_Router_Policy", columns, RowKey("Logical_Router", translation.vpc).column("policies"))

    yield policy(priorities.routed, f'outport == "{view.vpc_ports(translation.vpc, translation.external.subnet.metadata.name)[0]}"')
    if not way.gateway:
        return
    yield policy(priorities.to_gateway, "", way.gateway)
    if elsewhere := _to(way.left_to_routes, family):
        yield policy(priorities.routed, elsewhere)
    if translation.vpc == cluster.router and (to_hosts := _to(view.interconnected_blocks(translation.vpc), family)):
        yield policy(priorities.to_vlan_hosts, to_hosts, way.gateway)


def _traffic(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Traffic]:
    rule, balancers = translation.rule, load_balancer.balancers_of(translation)
    families = {net.address(external_ip).version for external_ip, _ in translation.pairs}
    for balancer in balancers:
        ports = dict.fromkeys(f"{port.protocol.lower()}.src == {port.target_port or port.port}" for port in balancer.spec.ports)
        for family, sources in load_balancer.backends(balancer, translation.vpc, view, cluster).items():
            yield from (Traffic(family, f"ip{family}.src == {sources} && {port}", REPLIES) for port in ports if family in families)
    for _, source in translation.pairs if not balancers else ():
        family = 6 if ":" in source else 4
        match = f"ip{family}.src == {source}"
        if isinstance(rule, OvnDnatRule):
            yield Traffic(family, f"{match} && {rule.protocol}.src == {int(rule.spec.internal_port)}", REPLIES)
        else:
            yield Traffic(family, match, BLOCK if "/" in source else POD, source)


def _in_default_vpc(traffic: Traffic, translation: Translation, routing: Routing, view: View) -> Way:
    """Its Pods leave through nodes, whatever the routes say. An OvnSnatRule for a private network leaves it at that for all others."""
    rule = translation.rule
    for_private_networks = isinstance(rule, OvnSnatRule) and not is_generated(rule) and routing.private_networks
    return Way(traffic, traffic.priorities, "" if for_private_networks else _gateway(traffic.family, translation, routing))


def _in_custom_vpc(traffic: Traffic, translation: Translation, routing: Routing, view: View, *, on_vlan: bool) -> Way:
    """Routes choose the egress for an OvnSnatRule. If one may lead to a NAT gateway, its external Subnet is still reached directly."""
    family = traffic.family
    if isinstance(translation.rule, OvnSnatRule):
        if on_vlan and translation.target.subnet:
            return Way(traffic, Priorities(BLOCK.to_gateway, 0))
        return Way(traffic, Priorities(PAST_NAT_GATEWAYS, 0) if routing.inward else None)
    priorities, is_default = traffic.priorities, routing.has_default_route(family)
    diverted = on_vlan or _is_diverted(family, translation, routing, view)
    if not diverted and routing.has_policy_up_to(priorities.routed):
        priorities = AFTER_POLICY_ROUTES[priorities]
    routes_suffice = is_default and not diverted and not routing.has_other_way_out(family)
    gateway, inward = _gateway(family, translation, routing), destinations(routing.inward)
    if traffic.priorities == REPLIES:
        return Way(traffic) if routes_suffice and not routing.neighbours else Way(traffic, priorities, gateway, inward)
    # The router cannot tell an OvnFip's replies from its Pod's own connections, for which the Vpc's author has named networks.
    if private := routing.private_networks:
        limit = f"Vpc {translation.vpc} routes only {_listed(private)} through it, so other hosts beyond its gateway get no reply"
        return Way(traffic, priorities, limit=f"Subnet {translation.external.subnet.metadata.name}: {limit}; add static routes for them")
    outward = routing.behind_other_subnets(family)
    limit = (
        f"hosts in {_listed(outward)} get no reply, because Vpc {translation.vpc} reaches them through another external Subnet; "
        "give the Pod an OvnFip there, too"
    )
    way = Way(traffic) if routes_suffice else Way(traffic, priorities, gateway, [*inward, *outward])
    return way._replace(limit=limit if outward else "")


def _is_diverted(family: int, translation: Translation, routing: Routing, view: View) -> bool:
    """Returns whether policies take the traffic of Pods, whatever the routes say."""
    return bool(routing.rerouted_to(family, here=False)) or has_gateways(translation.vpc, view)


def _with_detour(way: Way, translation: Translation, routing: Routing, view: View, cluster: ClusterConfig, *, loses: bool) -> Way:
    """Replaces the limit of an OvnFip's *way* by a detour, if it can have one. *loses*: another OvnFip is the Pod's egress path."""
    family, source = way.traffic.family, way.traffic.source
    if not way.limit or not source or translation.vpc == cluster.router:
        return way
    gateway = _gateway(family, translation, routing)
    if not gateway or not detours.pod_at(source, translation, view):
        return way
    only_by_routes = loses or bool(routing.private_networks)
    networks = routing.only_here() if only_by_routes else routing.behind_other_subnets(family)
    networks = [block for block in networks if block.version == family]
    policies_first = routing.has_policy_up_to(POD.routed) and not _is_diverted(family, translation, routing, view)
    priority = detours.AFTER_POLICY_ROUTES if policies_first else detours.BEFORE_POLICY_ROUTES
    return way._replace(limit="", detour=Detour(networks, only_by_routes, gateway, priority) if networks or only_by_routes else None)


def _preferred_rule(traffic: Traffic, translation: Translation, routing: Routing, view: View, cluster: ClusterConfig) -> Translation | None:
    """The rule that wants the same *traffic* in another external Subnet, and gets it.

    An OvnFip wins against an OvnSnatRule. Otherwise the Subnet with the default route wins, and then the older rule.
    """
    if not routing.neighbours or traffic.priorities == BLOCK:
        return None

    def rank(one: Translation) -> tuple[bool, bool, bool, tuple[str, str, str]]:
        its = routing_of(one.vpc, one.external.subnet, one.target.subnet, view, cluster)
        is_private = bool(its.private_networks)
        return not isinstance(one.rule, OvnFip), not its.has_default_route(traffic.family), is_private, older_first(one.rule)

    kind = OVN_FIPS if isinstance(translation.rule, OvnSnatRule) else kind_of(translation.rule)
    rivals = [other for other in with_same_target(translation, kind, view, cluster) if traffic in _traffic(other, view, cluster)]
    best = min([translation, *rivals], key=rank)
    return best if best.external.subnet_name != translation.external.subnet_name else None


def _gateway(family: int, translation: Translation, routing: Routing) -> str:
    """The next hop that the Vpc's own policies or source routes use in the external Subnet, else its gateway."""
    by_source = (route.next_hop for route in routing.here if route.by_source)
    gateways = map(net.address, filter(None, translation.external.subnet.spec.gateway.split(",")))
    return next((str(hop) for hop in (*routing.rerouted_to(family, here=True), *by_source, *gateways) if hop.version == family), "")


def _to(blocks: Sequence[net.Network], family: int) -> str:
    listed = ", ".join(str(block) for block in blocks if block.version == family)
    return f"ip{family}.dst == {{{listed}}}" if listed else ""


def _listed(blocks: Sequence[net.Network]) -> str:
    return ", ".join(map(str, blocks[:MAX_NAMED])) + (" and others" if len(blocks) > MAX_NAMED else "")
