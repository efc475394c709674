"""What a rule that is in effect does not do. Its condition ``Ready`` and ``explain`` say it."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import suppress
from itertools import chain

import msgspec

from ovnloom.plugins.nat import load_balancer
from ovnloom.plugins.nat.decision import Translation, decide, with_same_target
from ovnloom.plugins.nat.placement import placement_of
from ovnloom.plugins.nat.policies import target_subnets, ways_of
from ovnloom.plugins.nat.routing import routes_without_snat, routing_of
from ovnloom.plugins.nat.rules import (
    OVN_DNAT_RULES,
    OVN_FIPS,
    OVN_SNAT_RULES,
    OvnDnatRule,
    OvnFip,
    OvnSnatRule,
    RouterLBRule,
    kind_and_name,
)
from ovnloom.sdk import IPS, NODES, PODS, SUBNETS, ClusterConfig, Pod, RowKey, Subnet, View, net
from ovnloom.sdk.forwarded import (
    Forwarded,
    Rival,
    lost_in_userspace,
    narrow_subnets,
    rivals,
    unserved_hosts,
    unserved_peers,
    unserved_pods,
)
from ovnloom.sdk.names import BGP, POD_MTU, ROUTES, USERSPACE_DATAPATH
from ovnloom.sdk.routes import external_subnets, untranslated_note
from ovnloom.sdk.services import unchecked_endpoints

ETHERNET_MTU = 1500


def limits_of(translation: Translation, view: View, cluster: ClusterConfig) -> list[str]:
    return list(dict.fromkeys(_limits(translation, view, cluster)))


def forwarded_ports(translation: Translation, view: View) -> Forwarded:
    """Without sockets for a rule that translates whole addresses."""
    rule = translation.rule
    sockets = [(protocol, address, port) for _, protocol, address, port in load_balancer.current_sockets(translation, view)]
    if isinstance(rule, OvnDnatRule) and not translation.target.switch_rules:
        sockets = [(rule.protocol, internal_ip, int(rule.spec.internal_port)) for _, internal_ip in translation.pairs]
    return Forwarded(kind_and_name(rule), translation.vpc, translation.external.subnet_name, sockets)


def overriding_fips(translation: Translation, view: View, cluster: ClusterConfig) -> dict[str, Translation]:
    """For an OvnSnatRule: those of its single addresses that have an OvnFip in the same external Subnet, with that."""
    sources = {internal_ip for _, internal_ip in translation.pairs}
    return {
        internal_ip: fip
        for fip in with_same_target(translation, OVN_FIPS, view, cluster)
        for _, internal_ip in fip.pairs
        if internal_ip in sources and fip.external.subnet_name == translation.external.subnet_name
    }


def _limits(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    rule = translation.rule
    for way in ways_of(translation, view, cluster):
        if way.limit:
            yield way.limit
    if isinstance(rule, OvnSnatRule):
        yield from _limits_of_snat(translation, view, cluster)
    if isinstance(rule, OvnSnatRule) or _forwards_whole_address(translation):
        yield from _large_replies(translation, view)
    if _forwards_whole_address(translation):
        yield from _hidden_address(translation, view, cluster)
        yield from _clients_without_snat(translation, view, cluster)
    yield from _shared_ports(translation, view, cluster)
    yield from _routes_of_target(translation, view)
    yield from _missing_health_checks(translation)
    if not isinstance(rule, OvnSnatRule):
        yield from _unserved_clients(translation, view, cluster)


def _forwards_whole_address(translation: Translation) -> bool:
    """Returns whether all ports and protocols reach the target. For the Vip of a SwitchLBRule even an OvnFip forwards only some."""
    return isinstance(translation.rule, OvnFip) and not translation.target.switch_rules


def _limits_of_snat(snat: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    for address, fip in overriding_fips(snat, view, cluster).items():
        yield f"{address} leaves with the address of {kind_and_name(fip.rule)} instead"
    if snat.vpc != cluster.router:
        yield from _untranslated(snat, view, cluster)
    if view.map_entries(RowKey("NB_Global", "."), "options").get("use_ct_inv_match") == "false":
        yield "a late FIN or RST may leave with a Pod's address, because of asymmetricRouting of the plugin vpc; set that to false"


def _hidden_address(fip: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields a message if objects say that hosts are routed to the target's own address."""
    subnet, pod = fip.target.subnet, _pod_of(fip, view)
    if subnet is None:
        return
    announced = any(one.metadata.annotations.get(BGP, "") not in ("", "false") for one in (subnet, pod) if one)
    routed = subnet.reached_by_nodes(cluster.router) and (announced or not subnet.spec.nat_outgoing)
    routed_by_bgp = fip.vpc != cluster.router and subnet.metadata.annotations.get(BGP, "") not in ("", "false")
    if routed or routed_by_bgp or routes_without_snat(fip.vpc, subnet, view, cluster):
        yield "external hosts may get no reply at the target's own address, because this rule translates it; let them use the OvnEip"


def _clients_without_snat(fip: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """In a custom Vpc the target would answer such a Pod directly, from another address than was asked."""
    if fip.vpc == cluster.router:
        return
    external = fip.external.subnet_name
    for subnet in view.scan(SUBNETS, "vpc", fip.vpc):
        if subnet.routed_by_vpc and not _has_snat(subnet, external, view, cluster):
            yield (
                f"Pods of Subnet {subnet.metadata.name} reach this address only with SNAT in Subnet {external}; "
                "add an OvnSnatRule, or let them use the target's own address"
            )
            return


def _has_snat(subnet: Subnet, external: str, view: View, cluster: ClusterConfig) -> bool:
    """Says whether an OvnSnatRule translates a whole block of *subnet* in the Subnet *external*."""
    by_name = view.scan(OVN_SNAT_RULES, "claim", f"subnet {subnet.metadata.name}")
    for rule in chain(by_name, view.scan(OVN_SNAT_RULES, "block in", subnet.spec.vpc)):
        snat = decide(rule, view, cluster).translation
        if snat is None or snat.external.subnet_name != external:
            continue
        for source in map(net.block_of, snat.target.blocks):
            if any(map(source.covers, subnet.blocks)):
                return True
    return False


def _missing_health_checks(translation: Translation) -> Iterator[str]:
    for balancer in load_balancer.balancers_of(translation):
        if balancer.annotations.get(load_balancer.HEALTH_CHECK) == "false":
            continue
        if note := unchecked_endpoints(balancer.spec.vip, balancer.spec.endpoints):
            yield note


def _unserved_clients(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields who gets no reply at the external address of an OvnFip, OvnDnatRule or RouterLBRule."""
    rule = translation.rule
    whole_address = _forwards_whole_address(translation)
    by_own_router = whole_address and translation.vpc != cluster.router
    if not by_own_router:
        yield from unserved_pods(translation.vpc, view, cluster)
    yield from _limits_of_balancing(translation, cluster)
    if isinstance(rule, OvnFip):
        yield from _limits_of_datapath(rule, translation, view, cluster)
    udp = whole_address or _forwards_udp_port(translation, view)
    yield from lost_in_userspace(translation.vpc, view, balanced=not whole_address, udp=udp)
    if not whole_address:
        yield from unserved_peers(translation.vpc, view)
    yield from list(unserved_hosts(translation.vpc, view, cluster)) or _hosts_beside_targets(translation, view)
    if _targets_vip_of_pod(translation) and not by_own_router:
        yield "the Pod that holds the Vip gets no reply at this address; let it use the Vip"


def _limits_of_balancing(translation: Translation, cluster: ClusterConfig) -> Iterator[str]:
    switch_rules = translation.target.switch_rules
    if isinstance(translation.rule, OvnFip) and switch_rules:
        yield "the target is the Vip of a SwitchLBRule, so only its ports are forwarded, and ping gets no reply"
    if (isinstance(translation.rule, RouterLBRule) or switch_rules) and translation.vpc == cluster.router:
        yield "nodes get no reply at this address; a Service of the type LoadBalancer serves them, too"


def _forwards_udp_port(translation: Translation, view: View) -> bool:
    return any(protocol == "udp" for protocol, _, _ in forwarded_ports(translation, view).sockets)


def _targets_vip_of_pod(translation: Translation) -> bool:
    rule = translation.rule
    return isinstance(rule, OvnFip | OvnDnatRule) and rule.spec.ip_type == "vip" and not translation.target.switch_rules


def _untranslated(snat: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """In a custom Vpc the routes choose the external port, and an OvnSnatRule applies only at its own."""
    external, sources = snat.external.subnet, snat.target.subnet
    routing = routing_of(snat.vpc, external, sources, view, cluster)
    if not routing.leads_here and not (sources and sources.spec.enable_ecmp):
        yield (
            f"no route of Vpc {snat.vpc} leads through Subnet {external.metadata.name}, so the rule serves only hosts in that Subnet; "
            f"add one to the Vpc's spec.staticRoutes, with the next hop {external.spec.gateway.replace(',', ' or ')}"
        )
    if others := [name for name in external_subnets(snat.vpc, view, cluster) if name != external.metadata.name]:
        alike = (
            decide(rule, view, cluster).translation for claim in snat.rule.claims for rule in view.select(OVN_SNAT_RULES, "claim", claim)
        )
        served = {other.external.subnet_name for other in alike if other and other.vpc == snat.vpc}
        yield from (untranslated_note(name) for name in others if name not in served)


def _large_replies(translation: Translation, view: View) -> Iterator[str]:
    """The external port has the smallest MTU of its Vpc. Its ICMP errors do not reach every Pod behind another external address."""
    narrow = min(narrow_subnets(translation.vpc, view), key=lambda subnet: subnet.spec.mtu, default=None)
    if narrow and narrow.spec.mtu < ETHERNET_MTU:
        yield (
            f"UDP replies above {narrow.spec.mtu} bytes, the mtu of Subnet {narrow.metadata.name}, may be lost if they come from a FIP or "
            "DNAT rule of this cluster; keep them smaller, or leave out that mtu"
        )


def _hosts_beside_targets(translation: Translation, view: View) -> Iterator[str]:
    """A target answers hosts of its own VLAN directly, so the router cannot translate the reply."""
    for name in (subnet.metadata.name for subnet in target_subnets(translation, view) if subnet.spec.vlan):
        yield f"hosts in Subnet {name} get no reply from a target on their own VLAN; let them use its own address"


def _runs_on_gateway(pod: Pod, translation: Translation, view: View) -> bool:
    port = view.get(IPS, view.vpc_ports(translation.vpc, translation.external.subnet_name)[0])
    return port is not None and port.spec.node_name == pod.spec.node_name


def _pod_of(translation: Translation, view: View) -> Pod | None:
    lease = translation.target.lease
    return view.get(PODS, lease.owner.name, lease.owner.namespace) if lease and lease.owner.resource == PODS.resource else None


def _routes_of_target(translation: Translation, view: View) -> Iterator[str]:
    pod, subnet = _pod_of(translation, view), translation.target.subnet
    if pod and subnet and subnet.routed_by_vpc:
        with suppress(msgspec.DecodeError):  # the Pod has an Event
            for route in msgspec.json.decode(pod.metadata.annotations.get(ROUTES, "[]"), type=list[dict[str, str]]):
                if route.get("gw") not in subnet.gateways.values():
                    yield f"the rule misses what the Pod's annotation {ROUTES} sends past the router; use north_gateway instead"


def _shared_ports(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A forwarded port wins against an OvnFip. Between two OvnDnatRules ``ways_of`` decides, and says so."""
    rule, forwarded, is_balanced = translation.rule, forwarded_ports(translation, view), bool(load_balancer.balancers_of(translation))
    if is_balanced or not isinstance(rule, OvnFip):
        yield from (str(rival) for rival in rivals(forwarded, view, cluster) if is_balanced or not rival.by.startswith("OvnDnatRule "))
        return
    winners = rivals(forwarded._replace(sockets=[("", internal_ip, 0) for _, internal_ip in translation.pairs]), view, cluster)
    for other in with_same_target(translation, OVN_DNAT_RULES, view, cluster):  # the target may be no Pod
        if isinstance(other.rule, OvnDnatRule) and (there := other.external.subnet_name) != forwarded.subnet:
            winners.append(Rival(kind_and_name(other.rule), there, f"{int(other.rule.spec.internal_port)}/{other.rule.protocol}"))
    for winner in winners:
        yield f"replies from port {winner.port} leave through Subnet {winner.subnet}, because of {winner.by}; forward to another port there"


def _limits_of_datapath(rule: OvnFip, translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """What does not reach the Pod, mostly UDP datagrams above the MTU."""
    subnet, pod = translation.target.subnet, _pod_of(translation, view)
    if pod is None or (node := view.get(NODES, pod.spec.node_name)) is None:
        return
    userspace, usual = node.metadata.annotations.get(USERSPACE_DATAPATH) == "true", node.metadata.annotations.get(POD_MTU, "")
    ipv4 = any(":" not in external_ip for external_ip, _ in translation.pairs)
    # To change an address without connection tracking, that datapath updates a checksum in every fragment, where most have data.
    if userspace and ipv4 and placement_of(rule, translation, view, cluster).mac:
        yield "on the userspace datapath, IPv4 fragments do not pass a distributed rule; for UDP above the MTU, set spec.type: centralized"
    # It also commits no connection for a request that comes straight back to its port, and so drops the reply.
    if userspace and translation.vpc != cluster.router and placement_of(rule, translation, view, cluster).mac:
        yield "on the userspace datapath, the Pod may not reach itself at a distributed rule; set spec.type: centralized"
    if userspace and translation.vpc != cluster.router and view.interconnected_blocks(translation.vpc):  # too many recirculations
        yield "on the userspace datapath, Pods on a VLAN of this Vpc may get no reply; let them use the Pod's own address"
    if (
        userspace
        and subnet
        and _runs_on_gateway(pod, translation, view)
        and _has_snat(subnet, translation.external.subnet_name, view, cluster)
    ):
        yield "on the userspace datapath, the Pod may not reach itself at this address while it runs on the gateway node; use its own"
    is_smaller = subnet and usual.isdecimal() and 0 < (subnet.spec.mtu or 0) < int(usual[:6])
    if subnet and is_smaller and not userspace and translation.vpc != cluster.router:
        # OVN sends no ICMP error for a packet that has turned around at the external port.
        loss = f"lose UDP packets above {subnet.spec.mtu} bytes at this address; send them to the Pod's own"
        yield f"Pods in other Subnets of Vpc {translation.vpc} {loss}"
