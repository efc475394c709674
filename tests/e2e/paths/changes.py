"""Each kind of rule is edited, moved, deleted and created again under TCP connections, and under UDP flows that keep their ports."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass, field

from tests.e2e.cluster import Json
from tests.e2e.paths import model
from tests.e2e.paths.model import Case, Peer
from tests.e2e.paths.network import CLOSED_PORT, PORT, Network, Server
from tests.e2e.paths.site import Site
from tests.e2e.paths.table import BY_NODE, CUSTOM_VPCS, WayIn, WayOut

PATIENCE = 30  # seconds. A flow that a change has missed goes on for ever
GUARDED = 5  # seconds for which the manual keeps a former target off the wire. Overloaded nodes need longer for a change
WATCH = 0.6  # seconds in which each flow sends three times
CLIENTS = (Peer.POD, Peer.NODE, Peer.HOST, Peer.FAR_HOST)  # more flows would overload the userspace switches
# As in Kubernetes, a TCP connection to a Pod that is no longer selected goes on. So may one that a switch has forwarded.
SERVICES = BY_NODE | {WayIn.CLUSTER_IP, WayIn.LOAD_BALANCER, WayIn.SWITCH_LB, WayIn.ROUTER_LB}
Pairs = Sequence[tuple[Server, Server]]  # a server, and its twin


@dataclass
class Findings:
    """*leaks* are inner addresses on the wire. *delays*: for each change, the seconds until old targets got their last packet."""

    wrong: list[tuple[Case, str]] = field(default_factory=list)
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
    edited = [(server, twin) for server, twin in pairs if server.port != PORT]

    def replace(new: list[Json]) -> None:
        for rule in new:
            site.cluster.api.request("PATCH", site.path(rule), {"spec": rule["spec"]})
        site.wait_until_ready(new)

    def edit() -> None:
        replace([rule for server, _ in edited for rule in network.way_in(server, server, CLOSED_PORT)])

    def move() -> None:
        replace([rule for server, twin in pairs for rule in network.way_in(server, twin)])

    def delete() -> None:
        site.cluster.delete_paths([site.path(rule) for some in rules.values() for rule in some])

    def create() -> None:
        site.cluster.create(*(rule for some in rules.values() for rule in some))
        site.wait_until_ready([rule for some in rules.values() for rule in some])

    first = {server.name: server.pod.name for server, _ in pairs}
    second = first | {server.name: f"{server.pod.name}:{CLOSED_PORT}" for server, _ in edited}
    third = {server.name: twin.pod.name for server, twin in pairs}
    inner = tuple(prefix for subnet in network.subnets.values() if not subnet.vlan for prefix in subnet.prefixes.values())
    site.probes.heard()
    for change, before, after in ((edit, first, second), (move, second, third), (delete, third, {}), (create, {}, first)):
        wrong, delay = _under(change, site, cases, before, after)
        found.wrong += ((case, f"{change.__name__}: {fault}") for case, fault in wrong)
        leaks = sorted(f"{change.__name__}: {source}" for source in site.probes.heard() if source.startswith(inner))
        found.leaks += leaks if delay <= GUARDED else ()
        found.delays[change.__name__] = round(delay, 2)
    return found


def add_policies(site: Site) -> list[tuple[Case, str]]:
    """They must end the open flows that they forbid. Returns the faults."""
    servers = {(server.target.place, server.target.policy): server for server in site.network.servers}
    cases = [case for server in servers.values() for case in model.forbidden(site, server, "udp")]
    flows = dict(zip(site.probes.start_flows([case.request for case in cases]), cases, strict=True))
    try:
        wrong = _lasting(lambda _, __, receivers: "" if receivers else "no flow before", site, flows)
        site.add_policies()
        site.cluster.northbound("--wait=hv", "sync")
        return wrong + _lasting(lambda _, __, receivers: "an open flow passes the policy" if receivers else "", site, flows)
    finally:
        site.probes.stop_flows()


def is_flow(case: Case) -> bool:
    return case.way == case.server.target.way_in and case.peer in CLIENTS and case.request.protocol != "icmp" and not case.request.size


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
) -> tuple[list[tuple[Case, str]], float]:
    """*before* and *after* have, by the name of each server, who gets what is sent to its front. Returns the faults and the delay."""
    flows: dict[str, Case] = {}
    fallen_back: list[Case] = []  # flows of Pods that kube-proxy took when OVN had dropped the Service

    def start(some: Sequence[Case]) -> None:
        flows.update(zip(site.probes.start_flows([case.request for case in some]), some, strict=True))

    def old_target(case: Case) -> str:
        """Who must stop getting the flow, if anybody."""
        drains = case.request.protocol == "tcp" and (case.way in SERVICES or (case.way, case.peer) == (WayIn.DNAT, Peer.POD))
        by_kube_proxy = case.way in BY_NODE or (_known_to_kube_proxy(case) and case.peer == Peer.NODE) or case in fallen_back
        kept_by_kube_proxy = by_kube_proxy and not after  # kubernetes/kubernetes#141371
        old = before.get(case.server.name, "")
        return "" if drains or kept_by_kube_proxy or old == after.get(case.server.name) else old

    def before_change(name: str, case: Case, receivers: Collection[str]) -> str:
        return "" if not before or before[name] in receivers else "no flow before"

    def after_change(name: str, case: Case, receivers: Collection[str]) -> str:
        if old_target(case) in receivers and not after and _translated_by_node(site, case):
            fallen_back.append(case)
        if old_target(case) in receivers:
            return "the old target still gets it"
        follows = case.request.protocol == "udp" or not before
        return "the new target does not get it" if follows and after and after[name] not in receivers else ""

    # A connection that kube-proxy serves before OVN has the Service cannot move to OVN, and the probe connects only once.
    late = [case for case in cases if not before and case.request.protocol == "tcp" and _known_to_kube_proxy(case)]
    start([case for case in cases if case not in late])
    try:
        wrong, began = _lasting(before_change, site, flows), time.time()
        change()
        site.cluster.northbound("--wait=hv", "sync")
        start(late)
        wrong += _lasting(after_change, site, flows)
        return wrong, max(0, site.probes.last_arrival({token: old_target(case) for token, case in flows.items()}) - began)
    finally:
        site.probes.stop_flows()


def _lasting(judge: Callable[[str, Case, Collection[str]], str], site: Site, flows: Mapping[str, Case]) -> list[tuple[Case, str]]:
    """The faults of *flows* that do not end. *judge* gets the name of the server, the case, and who has received the flow."""
    faults = dict.fromkeys(flows, "")
    for _ in range(int(PATIENCE / WATCH)):
        site.probes.collect()
        time.sleep(WATCH)
        seen = site.probes.collect()
        faults = {token: fault for token in faults if (fault := judge(flows[token].server.name, flows[token], seen.get(token, ())))}
        if not faults:
            break
    return [(flows[token], fault) for token, fault in faults.items()]
