"""By which node pods leave the cluster and as whom, as a host outside sees it, and how soon another node serves when that one dies.

The time is written down (``figures.json`` in the bed's folder), not judged beyond a generous limit.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Callable, Iterator
from functools import partial
from itertools import pairwise

import pytest

from ovnloom.sandbox.plan import OUTSIDE, management, management6
from tests.e2e.cluster import TOOLS, Cluster, Pod, curl, namespace_spec, pod_spec, subnet_spec
from tests.e2e.power import freeze, power_off, power_on, thaw
from tests.e2e.settling import wait_for_bfd
from tests.e2e.stream import Stream
from tests.thorough import sample

NAMESPACE = SUBNET = "e2e-gateways"
BLOCKS = {"4": "10.77.0.0/24", "6": "fd77::/112"}
FAR = {"4": "198.51.100.1", "6": "2001:db8:100::1"}  # of the host outside; only it has a way there
WEB = 9102
LIMIT = 60  # seconds; usual are 2, if the machine is not busy
# asks again and again until it is told to end, and prints when and what was answered
ASK = """
import http.client, select, sys, time
while not select.select([sys.stdin], [], [], 0.05)[0]:
    try:
        connection = http.client.HTTPConnection(sys.argv[1], int(sys.argv[2]), timeout=0.3)
        connection.request("GET", "/")
        print(time.time(), connection.getresponse().read().decode(), flush=True)
    except OSError:
        pass
"""
# a datagram every 50 ms until it is told to end
SEND = """
import select, socket, sys
family = socket.AF_INET6 if ":" in sys.argv[1] else socket.AF_INET
with socket.socket(family, socket.SOCK_DGRAM) as sending:
    while not select.select([sys.stdin], [], [], 0.05)[0]:
        sending.sendto(b"x", (sys.argv[1], int(sys.argv[2])))
"""
# when datagrams come, and from whom, until it is told to end
RECEIVE = """
import select, socket, sys, time
with socket.socket(socket.AF_INET6, socket.SOCK_DGRAM) as heard:
    heard.bind(("::", int(sys.argv[1])))
    print("ready", flush=True)
    while sys.stdin not in (ready := select.select([sys.stdin, heard], [], [])[0]):
        print(time.time(), heard.recvfrom(9)[1][0].removeprefix("::ffff:"), flush=True)
"""
# one connection after the other until it is told to end; prints who was seen, or why it failed
CONNECT = """
import select, socket, sys
while not select.select([sys.stdin], [], [], 0.05)[0]:
    try:
        with socket.create_connection((sys.argv[1], int(sys.argv[2])), timeout=5) as connection:
            connection.sendall(b"GET / HTTP/1.0\\r\\n\\r\\n")
            print(connection.makefile().read().split()[-1], flush=True)
    except OSError as error:
        print("failed:", error, flush=True)
"""
MOVED = "failed: [Errno 104] Connection reset by peer"  # one that was open when the gateway got its share back ends then
# holds the agent of a node that boots, as a slow disk would
LATE_AGENT = 'until agent=$(pgrep -f "[o]vnloom agent"); do sleep 0.02; done; kill -STOP $agent; sleep 10; kill -CONT $agent'
# the first packet that comes for somebody else
HEAR = """
import socket, sys
family, kind, start, size = (socket.AF_INET6, 0x86DD, 8, 16) if ":" in sys.argv[1] else (socket.AF_INET, 0x0800, 12, 4)
heard = socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(kind))
heard.settimeout(180)
print("ready", flush=True)
while socket.inet_ntop(family, (packet := heard.recv(2048))[start + size : start + 2 * size]) != sys.argv[1]:
    pass
print(socket.inet_ntop(family, packet[start : start + size]))
"""


def outside(family: str) -> str:
    return (management if family == "4" else management6)(OUTSIDE)


@pytest.fixture(scope="module")
def web(cluster: Cluster) -> Iterator[None]:
    """A web server outside the cluster that answers with the address it sees. Its host knows a way to the pods: by node1."""
    first = cluster.families[0]
    cluster.outside("ip", "address", "add", FAR[first], "dev", "lo")
    cluster.outside("ip", "route", "add", BLOCKS[first], "via", cluster.node_address("node1", first))
    with cluster.web_outside(WEB):
        yield
    cluster.outside("ip", "route", "del", BLOCKS[first])
    cluster.outside("ip", "address", "del", FAR[first], "dev", "lo")


@pytest.fixture(scope="module")
def pod(cluster: Cluster, web: None) -> Iterator[Pod]:
    """On node1, in a Subnet of its own."""
    cidr = ",".join(BLOCKS[family] for family in cluster.families)
    cluster.create(namespace_spec(NAMESPACE), subnet_spec(SUBNET, cidr, namespace=NAMESPACE, natOutgoing=True))
    cluster.wait("condition=Ready", f"subnet/{SUBNET}")
    yield cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "asks", node="node1", image=TOOLS, command=("sleep", "infinity")))[0]
    cluster.delete("namespace", NAMESPACE)
    cluster.delete("subnet", SUBNET)


def change(cluster: Cluster, **spec: object) -> None:
    """The Subnet's way out is now *spec*, and nothing else."""
    plain = {"gatewayType": "distributed", "gatewayNode": None, "gatewayNodeSelectors": None, "enableEcmp": None, "natOutgoing": True}
    routing = dict.fromkeys(("natOutgoingPolicyRules", "externalEgressGateway", "policyRoutingPriority", "policyRoutingTableID"))
    cluster.kubectl("patch", "subnet", SUBNET, "--type=merge", "-p", json.dumps({"spec": {**plain, **routing, **spec}}))


def seen(cluster: Cluster, pod: Pod, address: str) -> str:
    return cluster.inside(pod, "sh", "-c", f"{' '.join(curl(address, WEB, seconds=5))} || true")


def expect(cluster: Cluster, pod: Pod, wanted: str, address: str = "") -> None:
    """The host outside sees *wanted*."""
    target = address or outside("6" if ":" in wanted else "4")
    cluster.settle()
    assert cluster.answer(pod, curl(target, WEB)) == wanted


def test_pods_leave_by_the_node_that_their_subnet_names(cluster: Cluster, pod: Pod) -> None:
    for node in ("node2", "node1"):
        change(cluster, gatewayType="centralized", gatewayNode=node)
        for family in cluster.families:
            expect(cluster, pod, cluster.node_address(node, family))
    change(cluster, gatewayType="centralized", gatewayNodeSelectors=[{"matchLabels": {"kubernetes.io/hostname": "node2"}}])
    expect(cluster, pod, cluster.node_address("node2", cluster.families[0]))


def test_they_have_the_address_that_is_named(cluster: Cluster, pod: Pod) -> None:
    address, length = {"4": ("172.31.0.77", 24), "6": ("fd00:172:31::77", 64)}[cluster.families[0]]
    cluster.on("node2", "ip", "address", "add", f"{address}/{length}", "dev", "eth0")
    try:
        change(cluster, gatewayType="centralized", gatewayNode=f"node2:{address}")
        expect(cluster, pod, address)
    finally:
        cluster.on("node2", "ip", "address", "del", f"{address}/{length}", "dev", "eth0")


def test_rules_say_who_keeps_its_own_address(cluster: Cluster, pod: Pod) -> None:
    first = cluster.families[0]
    change(cluster, natOutgoingPolicyRules=[{"action": "forward", "match": {"dstIPs": outside(first)}}])
    expect(cluster, pod, pod.addresses[first])
    other = {"4": "192.0.2.0/24", "6": "2001:db8:2::/64"}[first]
    change(cluster, natOutgoingPolicyRules=[{"action": "forward", "match": {"dstIPs": other}}])
    expect(cluster, pod, cluster.node_address("node1", first))


@pytest.mark.on_demand
def test_a_router_outside_gets_them_and_nothing_is_left_of_it(cluster: Cluster, pod: Pod) -> None:
    first = cluster.families[0]
    gateway = ",".join(outside(family) for family in cluster.families)
    routing = {"externalEgressGateway": gateway, "policyRoutingPriority": 1000, "policyRoutingTableID": 100}
    change(cluster, natOutgoing=False, **routing)
    expect(cluster, pod, pod.addresses[first], FAR[first])
    for family in cluster.families:
        rules, routes = (partial(cluster.on, "node2", "ip", f"-{family}", *what) for what in (("rule",), ("route", "show", "table", "100")))
        cluster.eventually(lambda: BLOCKS[family] in rules(), "a rule")  # noqa: B023
        cluster.eventually(lambda: "default via" in routes(), "a route")  # noqa: B023
    change(cluster)
    for family in cluster.families:
        rules = partial(cluster.on, "node2", "ip", f"-{family}", "rule")
        cluster.eventually(lambda: BLOCKS[family] not in rules(), "the end of the rules")  # noqa: B023
        left = partial(cluster.on, "node2", "sh", "-c", f"ip -{family} route show table 100 2>/dev/null || true")
        cluster.eventually(lambda: not left().strip(), "the end of the routes")  # noqa: B023


def test_a_pod_sends_by_another_one(cluster: Cluster, pod: Pod) -> None:
    """Which may get what is not for itself, as a router does."""
    first = cluster.families[0]
    cluster.kubectl("annotate", "namespace", NAMESPACE, "ovnloom.io/allow-port-security-off=true")
    notes, wait = {"ovn.kubernetes.io/port_security": "false"}, ("sleep", "infinity")
    [router] = cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "router", node="node2", image=TOOLS, command=wait, notes=notes))
    hearing = Stream(cluster.inside_argv(router, "python3", "-c", HEAR, FAR[first]))
    assert hearing.next_line() == "ready\n"
    notes = {"ovn.kubernetes.io/north_gateway": router.addresses[first]}
    command = ("sh", "-c", f"while sleep 0.2; do ping -n -c 1 -W 1 {FAR[first]}; done")
    [sender] = cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "sender", node="node1", image=TOOLS, command=command, notes=notes))
    assert hearing.end().strip() == sender.addresses[first]


def asking(cluster: Cluster, pod: Pod) -> Stream:
    return Stream(cluster.inside_argv(pod, "python3", "-c", ASK, outside(cluster.families[0]), str(WEB)))


def gap(said: str) -> tuple[float, list[str]]:
    """The longest time in seconds between two answers, and the addresses that were seen, in order."""
    answers = [line.split() for line in said.splitlines()]
    times = [float(time) for time, _ in answers]
    return round(max(later - earlier for earlier, later in pairwise(times)), 2), list(dict.fromkeys(address for _, address in answers))


def test_all_gateways_have_their_share_and_may_change_while_a_pod_talks(
    cluster: Cluster, pod: Pod, record: Callable[[str, object], None]
) -> None:
    first_family = cluster.families[0]
    both = [cluster.node_address(node, first_family) for node in ("node1", "node2")]
    change(cluster, gatewayType="centralized", gatewayNode="node1,node2", enableEcmp=True)
    cluster.settle()
    wait_for_bfd(cluster)
    assert set(cluster.answers(pod, curl(outside(first_family), WEB), times=24)) == set(both)
    change(cluster, gatewayType="centralized", gatewayNode="node1")
    expect(cluster, pod, both[0])
    stream = asking(cluster, pod)
    stream.wait_for(f" {both[0]}\n")
    change(cluster, gatewayType="centralized", gatewayNode="node2")
    stream.wait_for(f" {both[1]}\n")
    longest, addresses = gap(stream.end())
    record("change of the gateway, s", longest)
    assert addresses == both and longest < LIMIT


@pytest.mark.parametrize("death", sample(["frozen", "destroyed"], "frozen"))
def test_when_a_gateway_dies_the_next_one_serves(cluster: Cluster, pod: Pod, record: Callable[[str, object], None], death: str) -> None:
    """With three nodes OVN sees to it, with two the controller helps."""
    family = cluster.families[0]
    *_, next_one, dying = cluster.plan.nodes
    change(cluster, gatewayType="centralized", gatewayNode=dying)
    cluster.wait(f"jsonpath={{.status.activateGateway}}={dying}", f"subnet/{SUBNET}")  # it keeps that
    change(cluster, gatewayType="centralized", gatewayNode=f"{next_one},{dying}")
    cluster.settle()
    wait_for_bfd(cluster)
    for each in cluster.families:
        expect(cluster, pod, cluster.node_address(dying, each))
    receiving = Stream(cluster.outside_argv(sys.executable, "-c", RECEIVE, str(WEB)))
    assert receiving.next_line() == "ready\n"
    sending = Stream(cluster.inside_argv(pod, "python3", "-c", SEND, outside(family), str(WEB)))
    receiving.wait_for("\n")
    (freeze if death == "frozen" else power_off)(cluster.plan, dying)
    try:
        cluster.eventually(partial(_answered, cluster, pod, cluster.node_address(next_one, family)), "another gateway")
        receiving.wait_for(f" {cluster.node_address(next_one, family)}\n")
        assert cluster.answer(pod, curl(outside(family), WEB)) == cluster.node_address(next_one, family)
    finally:
        sending.end()
        longest, addresses = gap(receiving.end())
        (thaw if death == "frozen" else power_on)(cluster.plan, dying)
    record(f"{death} gateway, s", longest)
    assert addresses == [cluster.node_address(node, family) for node in (dying, next_one)] and longest < LIMIT
    cluster.steady()


@pytest.mark.on_demand
def test_a_gateway_that_boots_again_gets_its_share_when_it_has_its_rules(cluster: Cluster, pod: Pod) -> None:
    family = cluster.families[0]
    *_, staying, booting = cluster.plan.nodes
    change(cluster, gatewayType="centralized", gatewayNode=f"{staying},{booting}", enableEcmp=True)
    cluster.eventually(partial(_answered, cluster, pod, cluster.node_address(booting, family)), "its share")
    power_off(cluster.plan, booting)
    try:
        found: list[str] = []
        alone = [cluster.node_address(staying, family)] * 10
        cluster.eventually(lambda: found.append(seen(cluster, pod, outside(family))) or found[-10:] == alone, "the other gateway for all")  # type: ignore[func-returns-value]
        connecting = Stream(cluster.inside_argv(pod, "python3", "-c", CONNECT, outside(family), str(WEB)))
    finally:
        power_on(cluster.plan, booting)
    cluster.on(booting, "sh", "-c", LATE_AGENT)
    cluster.eventually(partial(_answered, cluster, pod, cluster.node_address(booting, family)), "its share again")
    answers = set(connecting.end().split("\n")) - {MOVED}
    assert answers <= {"", *(cluster.node_address(node, family) for node in (staying, booting))}
    cluster.steady()


def _answered(cluster: Cluster, pod: Pod, wanted: str) -> bool:
    return seen(cluster, pod, outside(cluster.families[0])) == wanted
