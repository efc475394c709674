"""Each kind of rule is edited, moved, deleted and created again under TCP connections, and under UDP flows that keep their ports."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator, Mapping, Sequence

from tests.e2e.cluster import Json
from tests.e2e.paths import model
from tests.e2e.paths.model import Case, Peer
from tests.e2e.paths.network import CLOSED_PORT, FAR_VLAN, PORT, Network, Server
from tests.e2e.paths.site import Site
from tests.e2e.paths.table import BY_NODE, WayIn, WayOut

PATIENCE = 30  # seconds. A flow that a change has missed goes on for ever
WATCH = 0.6  # seconds in which each flow sends three times
CLIENTS = (Peer.POD, Peer.NODE, Peer.HOST, Peer.FAR_HOST)  # more flows would overload the userspace switches
# As in Kubernetes, a TCP connection to a Pod that is no longer selected goes on. So may one that a switch has forwarded.
SERVICES = BY_NODE | {WayIn.CLUSTER_IP, WayIn.LOAD_BALANCER, WayIn.SWITCH_LB, WayIn.ROUTER_LB}
Pairs = Sequence[tuple[Server, Server]]  # a server, and its twin


def add_twins(network: Network) -> Pairs:
    """For one server of each way in that has rules. If possible its way out is another VLAN, where replies go wrong first."""
    ranked = sorted(network.servers, key=lambda server: server.target.way_out == WayOut.SECOND_EXTERNAL)
    servers = {server.target.way_in: server for server in ranked if network.way_in(server, server)}
    return [(server, network.add_twin(server)) for server in servers.values()]


def faults(site: Site, pairs: Pairs) -> Iterator[tuple[Case, str]]:
    """Leaves the rules as it found them."""
    network = site.network
    cases = [case for server, _ in pairs for case in model.cases(site, server) if is_flow(case)]
    rules = {server.name: network.way_in(server, server) for server, _ in pairs}
    for server, _ in pairs:
        if server.target.way_in == WayIn.CLUSTER_IP:  # it comes back with the same addresses
            rules[server.name][0]["spec"] |= {"clusterIP": next(iter(server.front.values())), "clusterIPs": [*server.front.values()]}
    edited = [(server, twin) for server, twin in pairs if server.port != PORT]
    site.probes.listen([site.host(vlan).space for vlan in (network.external.vlan, network.second_external.vlan, FAR_VLAN)])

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
    # A node may hear of a new target before another one knows the way of its replies.
    new_targets = {
        edit: [f"{address} port {CLOSED_PORT} " for server, _ in edited for address in server.pod.addresses.values()],
        move: [f"{address} " for _, twin in pairs for address in twin.pod.addresses.values()],
        create: inner,
    }
    leaked: list[str] = []
    site.probes.heard()
    for change, before, after in ((edit, first, second), (move, second, third), (delete, third, {}), (create, {}, first)):
        yield from ((case, f"{change.__name__}: {fault}") for case, fault in _under(change, site, cases, before, after))
        sources = (source for source in site.probes.heard() if not source.startswith(tuple(new_targets.get(change, ()))))
        leaked += sorted(f"{change.__name__}: {source}" for source in sources if source.startswith(inner))
    assert not leaked, "\n".join(["inner addresses on the wire:", *leaked])


def is_flow(case: Case) -> bool:
    return case.way == case.server.target.way_in and case.peer in CLIENTS and case.request.protocol != "icmp" and not case.request.size


def _under(
    change: Callable[[], None], site: Site, cases: Sequence[Case], before: Mapping[str, str], after: Mapping[str, str]
) -> Iterator[tuple[Case, str]]:
    """*before* and *after* have, by the name of each server, who gets what is sent to its front."""
    flows = dict(zip(site.probes.start_flows([case.request for case in cases]), cases, strict=True))

    def before_change(name: str, case: Case, receivers: Collection[str]) -> str:
        return "" if not before or before[name] in receivers else "no flow before"

    def after_change(name: str, case: Case, receivers: Collection[str]) -> str:
        is_udp = case.request.protocol == "udp"
        if case.way in BY_NODE and not after:
            return ""  # kube-proxy keeps the connections of a deleted Service: kubernetes/kubernetes#141371
        may_go_on = not is_udp and (case.way in SERVICES or (case.way == WayIn.DNAT and case.peer == Peer.POD))
        if before.get(name) != after.get(name) and before.get(name) in receivers and not may_go_on:
            return "the old target still gets it"
        return "the new target does not get it" if (is_udp or not before) and after and after[name] not in receivers else ""

    try:
        yield from _lasting(before_change, site, flows)
        change()
        site.cluster.northbound("--wait=hv", "sync")
        yield from _lasting(after_change, site, flows)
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
