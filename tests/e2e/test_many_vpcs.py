"""300 Vpcs share an external Subnet, and one of their two gateway nodes loses power. The times are recorded, not judged."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Callable, Iterator
from itertools import chain

import pytest

from ovnloom.sandbox import network
from ovnloom.sdk.bgp import POOL_PROVIDER, ROUTED_THROUGH
from ovnloom.sdk.names import BGP, LOGICAL_SWITCH
from ovnloom.sdk.routes import ONLY_EXTRA
from tests.e2e.cluster import AGNHOST, Cluster, Json, namespace_spec, pod_spec, subnet_spec
from tests.e2e.neighbor import data_centre_router
from tests.e2e.paths.network import custom
from tests.e2e.paths.site import all_at_once
from tests.e2e.power import power_off, power_on
from tests.e2e.stream import Stream
from tests.functional.speaker.routers import Bird

NAME, VPCS, WITH_PODS = "e2e-many", 300, 6
GATEWAYS, GATEWAY_LABEL = ("node2", "node3"), "ovn.kubernetes.io/external-gw"
ROUTER = "172.28.67.254"  # a second address of the router on VLAN 20, in a block with room for all
# Pings each address twice a second. It prints "all" when all have answered, and at each line of input again when they have since.
# At the end it prints the longest time without a reply for each.
PING = """
import json, select, socket, struct, sys, time
addresses = sys.argv[1:]
icmp = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
request = struct.pack("!BBHHH", 8, 0, 0xFFFF - 0x0800 - 2, 1, 1)
last, gaps, waiting, turn, due = {}, dict.fromkeys(addresses, 0.0), set(addresses), 0, time.monotonic()
while True:
    ready = select.select([sys.stdin, icmp], [], [], max(0, due - time.monotonic()))[0]
    now = time.monotonic()
    if sys.stdin in ready:
        if sys.stdin.readline() != "again\\n":
            break
        waiting = set(addresses)
    if icmp in ready:
        packet, (source, _) = icmp.recvfrom(200)
        if packet[20] == 0 and source in gaps:
            gaps[source], last[source] = max(gaps[source], now - last.get(source, now)), now
            if waiting == {source}:
                print("all", flush=True)
            waiting.discard(source)
    if now >= due:
        icmp.sendto(request, (addresses[turn % len(addresses)], 0))
        turn, due = turn + 1, max(due + 0.5 / len(addresses), now - 0.05)
print(json.dumps(gaps))
"""


def inner_address(number: int, host: int) -> str:
    return f"10.{232 + number // 256}.{number % 256}.{host}"


def shared_objects() -> list[Json]:
    pool = subnet_spec(f"{NAME}-pool", "203.0.113.0/24", provider=POOL_PROVIDER)
    pool["metadata"]["annotations"] = {ROUTED_THROUGH: NAME}
    wire = [custom("ProviderNetwork", "net1", defaultInterface="eth2"), custom("Vlan", NAME, id=20, provider="net1")]
    return [*wire, subnet_spec(NAME, "172.28.64.0/22", vlan=NAME, gateway=ROUTER), pool, namespace_spec(NAME)]


def objects_of(number: int) -> list[Json]:
    """Returns a Vpc with an announced Subnet. The first ones have a Pod with an OvnFip instead, from the VLAN or from the pool."""
    name, route = f"{NAME}-{number}", {"cidr": "0.0.0.0/0", "nextHopIP": ROUTER, "policy": "policyDst"}
    vpc = custom("Vpc", name, enableExternal=True, extraExternalSubnets=[NAME], staticRoutes=[route])
    vpc["metadata"]["annotations"] = {ONLY_EXTRA: "true", ROUTED_THROUGH: NAME}
    subnet = subnet_spec(f"{name}-pods", f"{inner_address(number, 0)}/24", vpc=name, namespace=NAME)
    if number >= WITH_PODS:
        subnet["metadata"]["annotations"], subnet["spec"]["namespaces"] = {BGP: "true"}, []
        return [vpc, subnet]
    pod = pod_spec(NAME, name, node="node1", image=AGNHOST, notes={LOGICAL_SWITCH: f"{name}-pods"})
    eip = custom("OvnEip", name, externalSubnet=f"{NAME}-pool" if number % 2 else NAME)
    return [vpc, subnet, pod, eip, custom("OvnFip", name, ovnEip=name, ipName=f"{name}.{NAME}")]


@pytest.fixture
def router(cluster: Cluster) -> Iterator[Bird]:
    cluster.alone()
    network.ip(cluster.plan.space("router"), f"address replace {ROUTER}/22 dev vlan20")
    cluster.kubectl("label", "node", *GATEWAYS, f"{GATEWAY_LABEL}=true")
    first = len(cluster.api.created)
    try:
        with data_centre_router(cluster, ["node1"]) as bird:
            cluster.create(*shared_objects())
            cluster.wait("jsonpath={.status.ready}=true", "provider-network/net1")
            all_at_once(lambda number: cluster.create(*objects_of(number)), range(VPCS))
            cluster.wait("condition=Ready", *(f"ovn-fips/{NAME}-{number}" for number in range(WITH_PODS)), seconds=600)
            bird.until(lambda routes: len(routes) == VPCS - WITH_PODS // 2, "routes of all Vpcs", 600)
            cluster.northbound("--wait=hv", "sync")
            yield bird
    finally:
        cluster.delete_leftovers(cluster.api.created[first:])
        cluster.kubectl("label", "node", *GATEWAYS, f"{GATEWAY_LABEL}-")
        network.ip(cluster.plan.space("router"), f"address del {ROUTER}/22 dev vlan20")


def test_all_are_back_after_a_gateway_nodes_death(cluster: Cluster, router: Bird, record: Callable[[str, object], None]) -> None:
    def chassis_of_ports() -> set[str]:
        return set(cluster.southbound("--columns=chassis", "find", "Port_Binding", "type=chassisredirect").split())

    ports = [ip["spec"] for ip in cluster.all("ips") if ip["metadata"]["name"].endswith(f"-{NAME}")]
    fips = [fip["status"]["v4Eip"] for fip in cluster.all("ovn-fips")]
    ways = {
        "ARP": [*(port["v4IpAddress"] for port in ports), *(address for address in fips if address.startswith("172."))],
        "BGP": [*(inner_address(number, 1) for number in range(WITH_PODS, VPCS)), *(one for one in fips if one.startswith("203."))],
    }
    assert len(ports) == VPCS and min(sum(port["nodeName"] == node for port in ports) for node in GATEWAYS) > VPCS / 3
    pings = Stream(["ip", "netns", "exec", cluster.plan.space("vlan10"), sys.executable, "-c", PING, *chain(*ways.values())])
    assert pings.process.stdin
    try:
        assert pings.next_line() == "all\n"
        withdrawn, began = len(router.removed), time.monotonic()
        power_off(cluster.plan, GATEWAYS[-1])
        try:
            print("again", file=pings.process.stdin, flush=True)
            assert pings.next_line() == "all\n"
            record("many Vpcs: seconds from the power failure until all answer", round(time.monotonic() - began, 1))
            assert len(chassis_of_ports()) == 1 and len(router.removed) == withdrawn
            gaps = json.loads(pings.end())
        finally:
            power_on(cluster.plan, GATEWAYS[-1])
    finally:
        pings.process.kill()
    for way, addresses in ways.items():
        record(f"many Vpcs: most seconds between two replies, by {way}", round(max(gaps[address] for address in addresses), 1))
    cluster.steady()
