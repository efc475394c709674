"""The rows of docs/limitations.md that concern these paths: exactly which cases fail, how, and what the user is told."""

from __future__ import annotations

from collections.abc import Sequence

from tests.e2e.paths.case import HOSTS, LARGE, NODES, PODS_OF_ITS_VPC, PODS_OF_OTHER_VPCS, Case, Limitation, Peer
from tests.e2e.paths.network import Server
from tests.e2e.paths.probes import Outcome
from tests.e2e.paths.site import Site
from tests.e2e.paths.table import (
    BY_NAT_GATEWAY,
    BY_ROUTER,
    CUSTOM_VPCS,
    EXTERNAL,
    FLOATING,
    WITHOUT_SNAT_TO_GATEWAYS,
    Host,
    Mtu,
    Pool,
    WayIn,
    WayOut,
)

ROUTED_UDP = Limitation("routed-udp", request_arrives=True)
NODE_TO_ROUTER_LB = Limitation("node-to-router-lb", request_arrives=True, warning="nodes get no reply")
NAT_GATEWAY_HAIRPIN = Limitation("fip-client-without-snat", request_arrives=False, warning="only with SNAT")
UNTRANSLATED_HAIRPIN = NAT_GATEWAY_HAIRPIN._replace(request_arrives=True)  # with IPv6, from the Pod's own address
SNAT_LARGE_REPLY = Limitation("snat-large-reply", request_arrives=True, warning="UDP replies above")
RECIRCULATION = Limitation("recirculation", request_arrives=False, warning="behind the NAT of another Vpc")
DISTRIBUTED_FIP_HAIRPIN = Limitation("distributed-fip-hairpin", request_arrives=True, warning="may not reach itself")
FIRST_UDP_HAIRPIN = DISTRIBUTED_FIP_HAIRPIN._replace(always=False)  # only while the router resolves the address
DISTRIBUTED_FIP_FRAGMENTS = Limitation("distributed-fip-fragments", request_arrives=False, warning="fragments do not pass")
SMALLER_MTU_UDP = Limitation("smaller-mtu-udp", request_arrives=False, warning="UDP packets above")
# The switch adds a checksum of the addresses to the MTU in the ICMPv6 error. With a few addresses the sum is an MTU that works.
DAMAGED_MTU = SMALLER_MTU_UDP._replace(always=False)
# The client's node fragments them to fit once it has learned the path MTU from a datagram of its own.
THROUGH_A_NODE = SMALLER_MTU_UDP._replace(always=False)
# OVN balances a NodePort with Local for the Pods on that node. They may have learned the path MTU to the node at another of its ports.
AT_ITS_OWN_NODE = SMALLER_MTU_UDP._replace(always=False)


def limitation_of(site: Site, case: Case) -> Limitation | None:
    """Returns why *case* fails, if it is known to."""
    if site.userspace and (limitation := _of_userspace(site, case)):
        return limitation
    if case.request.client.machine in site.cluster.plan.containers and _of_userspace(site, case) is DAMAGED_MTU:
        return DAMAGED_MTU  # beside machines, a container's own switch still damages it
    way, peer, target = case.way, case.peer, case.server.target
    in_custom_vpc = target.place in CUSTOM_VPCS
    if peer == Peer.ROUTED_HOST and target.host != Host.WORKER and case.request.protocol == "udp":
        return ROUTED_UDP
    if peer in NODES and way == WayIn.ROUTER_LB and not in_custom_vpc:
        return NODE_TO_ROUTER_LB
    if peer == Peer.ITSELF and way in BY_NAT_GATEWAY and in_custom_vpc and target.way_out in WITHOUT_SNAT_TO_GATEWAYS:
        return UNTRANSLATED_HAIRPIN if case.request.family == "6" else NAT_GATEWAY_HAIRPIN
    if case.request.size == LARGE[Mtu.USUAL] and _loses_large_replies(site, case):
        return SNAT_LARGE_REPLY
    return None


def unlike_the_manual(site: Site, results: Sequence[tuple[Case, Outcome]]) -> list[tuple[Case, str]]:
    """Returns the known failures of which no object warns, and those with a damaged MTU if most of them pass."""
    wrong = []
    for case, _ in results:
        if case.limitation and case.limitation.warning not in _said_about(site, case):
            wrong.append((case, f"nobody warns of {case.limitation.name}"))
    unsure = [(case, outcome) for case, outcome in results if case.limitation is DAMAGED_MTU]
    passing = [case for case, outcome in unsure if not outcome.failure]
    if 2 * len(passing) > len(unsure):
        wrong += [(case, "most such cases pass in spite of their limitation") for case in passing]
    return wrong


def _said_about(site: Site, case: Case) -> str:
    return site.snat_warnings(_client_behind_snat(site, case)) if case.limitation == SNAT_LARGE_REPLY else site.warnings(case.server)


def _client_behind_snat(site: Site, case: Case) -> Server:
    return case.server if case.peer == Peer.ITSELF else site.translated_client(case.server)


def _loses_large_replies(site: Site, case: Case) -> bool:
    """The reply to a translated client goes to an external address of its Vpc, where the smallest MTU applies."""
    if site.userspace and case.request.family == "4":
        return False
    if case.peer == Peer.ITSELF:
        affected = case.way in BY_NAT_GATEWAY and bool(site.snat_warnings(case.server))  # it leaves by a rule of OVN
    else:
        ways = EXTERNAL if site.userspace else {WayIn.DISTRIBUTED_FIP}
        affected = case.peer == Peer.TRANSLATED_POD and case.way in ways
    return affected and _has_smaller_mtu(site, _client_behind_snat(site, case))


def _has_smaller_mtu(site: Site, server: Server) -> bool:
    """Returns whether the Vpc of *server* has a Subnet with a smaller MTU."""
    return any(other.vpc is server.vpc and other.target.mtu == Mtu.SMALLER for other in site.servers)


def _has_load_balancer(site: Site, server: Server) -> bool:
    """Returns whether the router of the Vpc of *server* has one."""
    return any(other.vpc is server.vpc and other.target.way_in in BY_ROUTER - FLOATING for other in site.servers)


def _of_userspace(site: Site, case: Case) -> Limitation | None:
    way, peer, target = case.way, case.peer, case.server.target
    if peer == Peer.TRANSLATED_POD and way in BY_ROUTER - FLOATING and target.pool == Pool.VLAN:  # otherwise it passes the router
        has_snat = target.way_out in (WayOut.SNAT, WayOut.SNAT_RULE, WayOut.SOURCE_ROUTE)
        if has_snat and (case.request.size or target.host == Host.GATEWAY):
            return RECIRCULATION
    if (peer, way) == (Peer.ITSELF, WayIn.DISTRIBUTED_FIP) and target.place in CUSTOM_VPCS and not _has_load_balancer(site, case.server):
        return FIRST_UDP_HAIRPIN if case.request.protocol == "udp" else DISTRIBUTED_FIP_HAIRPIN
    return _of_large_datagrams(site, case) if case.request.size else None


def _of_large_datagrams(site: Site, case: Case) -> Limitation | None:
    way, peer, target = case.way, case.peer, case.server.target
    is_ipv6 = case.request.family == "6"
    from_outside = peer in HOSTS | PODS_OF_OTHER_VPCS or (peer in NODES and target.place in CUSTOM_VPCS)
    if target.way_in == WayIn.DISTRIBUTED_FIP and way != WayIn.ADDRESS and from_outside and not is_ipv6:
        return DISTRIBUTED_FIP_FRAGMENTS
    if not is_ipv6:
        return None
    if target.mtu == Mtu.SMALLER:
        on_its_node = peer in PODS_OF_ITS_VPC and case.request.client.machine == case.server.pod.node
        if on_its_node and way == WayIn.LOCAL_NODE_PORT:
            return AT_ITS_OWN_NODE
        balanced = peer in PODS_OF_ITS_VPC and way in BY_ROUTER | {WayIn.CLUSTER_IP, WayIn.SWITCH_LB}
        translated = peer == Peer.TRANSLATED_POD and way in EXTERNAL
        return DAMAGED_MTU if balanced or translated else None
    if way in BY_ROUTER and peer in PODS_OF_OTHER_VPCS and _has_smaller_mtu(site, case.server):
        return THROUGH_A_NODE if peer == Peer.DEFAULT_POD else SMALLER_MTU_UDP
    return None
