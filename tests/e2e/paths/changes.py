"""Each kind of rule is edited, moved, deleted and created again under TCP connections, and under UDP flows that keep their ports."""

from __future__ import annotations

import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from tests.e2e.cluster import Json
from tests.e2e.paths import model
from tests.e2e.paths.case import Case, Peer
from tests.e2e.paths.network import CLOSED_PORT, PORT, Network, Server
from tests.e2e.paths.site import Site, all_at_once
from tests.e2e.paths.streams import Faults, streaming
from tests.e2e.paths.table import BY_NODE, CUSTOM_VPCS, WayIn, WayOut

CLIENTS = (Peer.POD, Peer.NODE, Peer.HOST, Peer.FAR_HOST)  # more flows would overload the userspace switches
# As in Kubernetes, a TCP connection to a Pod that is no longer selected goes on. So may one that a switch has forwarded.
SERVICES = BY_NODE | {WayIn.CLUSTER_IP, WayIn.LOAD_BALANCER, WayIn.SWITCH_LB, WayIn.ROUTER_LB}
Pairs = Sequence[tuple[Server, Server]]  # a server, and its twin


@dataclass
class Findings:
    """*leaks* are inner addresses on the wire. *delays*: for each change, the seconds until old targets got their last packet."""

    wrong: Faults = field(default_factory=list)
    leaks: list[str] = field(default_factory=list)
    delays: dict[str, float] = field(default_factory=dict)


def add_twins(network: Network) -> Pairs:
    """For one server of each way in that has rules. If possible its way out is another VLAN, where replies go wrong first."""
    ranked = sorted(network.servers, key=lambda server: server.target.way_out == WayOut.SECOND_EXTERNAL)
    servers = {server.target.way_in: server for server in ranked if network.way_in(server, server)}
    return [(server, network.add_twin(server)) for server in servers.values()]


def run(site: Site, pairs: Pairs) -> Findings:
    """Leaves the rules as it found them."""
    network, found = site.network, Findings()
    cases = [case for server, _ in pairs for case in model.cases(site, server) if is_flow(case)]
    rules = {server.name: network.way_in(server, server) for server, _ in pairs}
    for server, _ in pairs:
        if server.target.way_in == WayIn.CLUSTER_IP:  # it comes back with the same addresses
            rules[server.name][0]["spec"] |= {"clusterIP": next(iter(server.front.values())), "clusterIPs": [*server.front.values()]}
    all_rules = list(chain.from_iterable(rules.values()))
    edited = [(server, twin) for server, twin in pairs if server.port != PORT]

    def replace(new: list[Json]) -> None:
        all_at_once(lambda rule: site.cluster.api.request("PATCH", site.path(rule), {"spec": rule["spec"]}), new)
        site.wait_until_ready(new)

    def edit() -> None:
        replace([rule for server, _ in edited for rule in network.way_in(server, server, CLOSED_PORT)])

    def move() -> None:
        replace([rule for server, twin in pairs for rule in network.way_in(server, twin)])

    def delete() -> None:
        all_at_once(lambda rule: site.cluster.delete_paths([site.path(rule)]), all_rules)

    def create() -> None:
        site.create_at_once(all_rules)
        site.wait_until_ready(all_rules)

    first = {server.name: server.pod.name for server, _ in pairs}
    second = first | {server.name: f"{server.pod.name}:{CLOSED_PORT}" for server, _ in edited}
    third = {server.name: twin.pod.name for server, twin in pairs}
    site.settle()
    for change, before, after in ((edit, first, second), (move, second, third), (delete, third, {}), (create, {}, first)):
        wrong, delay = _under(change, site, cases, before, after)
        found.wrong += ((case, f"{change.__name__}: {fault}") for case, fault in wrong)
        found.leaks += [f"{change.__name__}: {source}" for source in site.leaks()]
        found.delays[change.__name__] = round(delay, 2)
    return found


def is_flow(case: Case) -> bool:
    by_its_way = case.way == case.server.target.way_in and case.peer in CLIENTS
    return by_its_way and case.passes and case.request.protocol != "icmp" and not case.request.size


def _known_to_kube_proxy(case: Case) -> bool:
    return case.way in (WayIn.CLUSTER_IP, WayIn.LOAD_BALANCER) and case.server.target.place not in CUSTOM_VPCS


def _translated_by_node(site: Site, case: Case) -> bool:
    """Whether the client is a Pod whose node has a conntrack entry of kube-proxy for it. OVN's are in other zones."""
    if case.peer != Peer.POD or not _known_to_kube_proxy(case):
        return False
    request = case.request
    flow = ("-p", request.protocol, "-s", request.client.addresses[request.family], "-d", request.address)
    return "dport=" in site.cluster.on(request.client.machine, "conntrack", "-L", "--dst-nat", "--zone", "0", *flow)


def _under(
    change: Callable[[], None], site: Site, cases: Sequence[Case], before: Mapping[str, str], after: Mapping[str, str]
) -> tuple[Faults, float]:
    """*before* and *after* have, by the name of each server, who gets what is sent to its front. Returns the faults and the delay."""

    def old_target(case: Case) -> str:
        """Who must stop getting the flow, if anybody."""
        drains = case.request.protocol == "tcp" and (case.way in SERVICES or (case.way, case.peer) == (WayIn.DNAT, Peer.POD))
        by_kube_proxy = case.way in BY_NODE or (_known_to_kube_proxy(case) and case.peer == Peer.NODE)
        kept_by_kube_proxy = by_kube_proxy and not after  # the limitation deleted-service-udp
        old = before.get(case.server.name, "")
        return "" if drains or kept_by_kube_proxy or old == after.get(case.server.name) else old

    def new_target(case: Case) -> str:
        follows = case.request.protocol == "udp" or not before
        return after.get(case.server.name, "") if follows else ""

    # A connection that kube-proxy serves before OVN has the Service cannot move to OVN, and the probe connects only once.
    late = [case for case in cases if not before and case.request.protocol == "tcp" and _known_to_kube_proxy(case)]
    with streaming(site.probes, [case for case in cases if case not in late]) as streams:
        wrong = [(case, "no flow before") for case in streams.undelivered(lambda case: before.get(case.server.name, ""))]
        began = time.time()
        change()
        site.settle()
        streams.judge_from_now()
        streams.start(late)
        wrong += [(case, "the new target does not get it") for case in streams.undelivered(new_target)]
        stale = [case for case, receiver in streams.arrivals() if receiver == old_target(case)]
        fallen_back = [case for case in stale if not after and _translated_by_node(site, case)]  # the same limitation
        wrong += [(case, "the old target still gets it") for case in stale if case not in fallen_back]
        old_targets = {name: old_target(case) for name, case in streams.cases.items() if case not in fallen_back}
        return wrong, max(0, site.probes.last_arrival(old_targets) - began)
