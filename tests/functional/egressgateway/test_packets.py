"""Packets through two replicas on real OVN: SNAT and routing in both families, and past a replica whose link or node dies."""

from __future__ import annotations

import asyncio
import socket
import threading
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from functools import partial
from time import monotonic

import pytest

from ovnloom.cli.trace import report
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.flows import MARK, Probe
from ovnloom.cli.trace.live import Database
from ovnloom.core.ovn.ops import Update
from ovnloom.core.ovn.session import Session
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.egressgateway.agent import EgressGatewayAgent
from ovnloom.sdk import PODS
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import ANNOTATION, IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import FakeCluster, pod
from tests.agent.node import in_namespace, need_node, sh
from tests.agent.pod_network import apply
from tests.functional.acl.tracing import Recorder
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.probes import PATIENCE, SILENCE, in_a_row
from tests.functional.vpc.site import Site, site
from tests.plugins.egressgateway.objects import BFD, OUTSIDE, TEAM, address, empty, gateway, prepared, start, status, tracer_of
from tests.plugins.vpc.objects import Manifest, manifest, physical

pytestmark = [pytest.mark.node, pytest.mark.ovn]

ROUTER, FAR, PORT = ("172.18.0.1", "fd00:18::1"), ("198.51.100.1", "2001:db8:100::1"), 4000  # FAR is behind ROUTER
A, B = ("172.18.0.2", "fd00:18::2"), ("172.18.0.3", "fd00:18::3")  # the replicas, from outside
WIRED = ("172.18.0.100", "fd00:18::100")  # a Pod on the replicas' VLAN
STATEFUL = [{"direction": "to-lport", "priority": 1000, "match": "ip", "action": "allow-related"}]


def new_socket(space: str, target: str, kind: int = socket.SOCK_STREAM) -> socket.socket:
    made = list[socket.socket]()
    with netns.opened(f"/run/netns/{space}") as namespace:
        in_namespace(namespace, lambda: made.append(socket.socket(socket.AF_INET6 if ":" in target else socket.AF_INET, kind)))
    return made[0]


@contextmanager
def serving(space: str) -> Iterator[None]:
    """A server that tells each client its address."""

    def serve() -> None:
        with suppress(OSError):
            while True:
                client, (source, *_) = server.accept()
                with client, suppress(OSError):
                    client.sendall(source.removeprefix("::ffff:").encode())

    with new_socket(space, "::") as server:
        server.bind(("::", PORT))
        server.listen()
        thread = threading.Thread(target=serve)
        thread.start()
        try:
            yield
        finally:
            server.shutdown(socket.SHUT_RDWR)
            thread.join()


def seen_once_as(space: str, target: str, seconds: float = SILENCE) -> str:
    """Returns the address that the server at *target* sees; empty if it cannot be reached within *seconds*."""
    with new_socket(space, target) as client, suppress(OSError):
        client.settimeout(seconds)
        client.connect((target, PORT))
        return client.recv(99).decode()
    return ""


def seen_as(space: str, target: str) -> str:
    """Returns the address that the server at *target* sees. Fails unless several connections work, and agree."""
    return in_a_row(partial(seen_once_as, space, target, PATIENCE), target)


def seen_in_many(space: str, target: str) -> set[str]:
    """Returns the addresses of so many connections that some pass each replica. Fails unless all work."""
    seen = set[str]()
    for _ in range(24):
        seen.add(seen_once_as(space, target, PATIENCE))
        assert "" not in seen, f"a connection to {target} has failed"
    return seen


@contextmanager
def connections(space: str, outside: str) -> Iterator[list[tuple[socket.socket, socket.socket]]]:
    """Both ends of so many connections to ``FAR`` that some pass each replica."""
    with ExitStack() as stack:
        server, pairs = stack.enter_context(new_socket(outside, FAR[0])), []
        server.bind((FAR[0], PORT + 1))
        server.listen()
        for _ in range(12):
            client = stack.enter_context(new_socket(space, FAR[0]))
            client.settimeout(60)
            client.connect((FAR[0], PORT + 1))
            pairs.append((client, stack.enter_context(server.accept()[0])))
            pairs[-1][1].settimeout(60)
        yield pairs


def attach(nodes: Site, world: FakeCluster, name: str, namespace: str = TEAM) -> str:
    """The network namespace of a Pod, with ``eth0``."""
    subject = world.get(PODS, name, namespace)
    notes = {key.removeprefix(ANNOTATION): value.split(",") for key, value in subject.metadata.annotations.items()}
    space = nodes.pod(
        subject.spec.node_name, f"{name}.{namespace}", notes["mac_address"][0], f"{notes['ip_address'][0]}/24", notes["gateway"][0]
    )
    sh("ip", "-n", space, "address", "add", f"{notes['ip_address'][1]}/64", "dev", "eth0", "nodad")
    sh("ip", "-n", space, "route", "add", "default", "via", notes["gateway"][1])
    sh("ip", "-n", space, "link", "set", "lo", "up")
    sh("ip", "netns", "exec", space, "ethtool", "-K", "eth0", "tx", "off")
    return space


def attach_replica(nodes: Site, world: FakeCluster, name: str, outside: tuple[str, str]) -> None:
    space = attach(nodes, world, name)
    sh("ip", "link", "add", f"wire-{name}", "netns", nodes.outside, "type", "veth", "peer", "name", "net1", "netns", space)
    sh("ip", "-n", nodes.outside, "link", "set", f"wire-{name}", "master", "lan", "up")
    sh("ip", "-n", space, "link", "set", "net1", "up")
    sh("ip", "-n", space, "address", "add", f"{outside[0]}/24", "dev", "net1")
    sh("ip", "-n", space, "address", "add", f"{outside[1]}/64", "dev", "net1", "nodad")
    path, wanted = f"/run/netns/{space}", world.pod_network(EgressGatewayAgent, name, TEAM)
    assert apply(path, wanted) and not apply(path, wanted), "the second time there is nothing to write"


def attach_on_vlan(nodes: Site, world: FakeCluster, name: str, namespace: str = TEAM) -> tuple[str, list[str]]:
    """The network namespace of a gateway's Pod whose ``net1`` is a port of OVN, and the addresses of that."""
    space, subject = attach(nodes, world, name, namespace), world.get(PODS, name, namespace)
    node, link, port = subject.spec.node_name, f"net1-{name}"[:15], f"{name}.{namespace}.net1.ovnloom.ovn"
    [entry] = world.rows("Logical_Switch_Port")[port]["addresses"]
    mac, v4, v6 = entry.split()
    sh("ip", "link", "add", link, "netns", f"{nodes.tag}-{node}", "type", "veth", "peer", "name", "net1", "netns", space)
    sh("ip", "-n", f"{nodes.tag}-{node}", "link", "set", link, "up")
    sh("ip", "-n", space, "link", "set", "net1", "address", mac, "up")
    sh("ip", "-n", space, "address", "add", f"{v4}/24", "dev", "net1")
    sh("ip", "-n", space, "address", "add", f"{v6}/64", "dev", "net1", "nodad")
    sh("ip", "netns", "exec", space, "ethtool", "-K", "net1", "tx", "off")
    nodes.vsctl(node, "add-port", "br-int", link, "--", "set", "Interface", link, f"external_ids:iface-id={port}")
    nodes.ovn.nbctl("--timeout=60", "wait-until", "Logical_Switch_Port", port, "up=true")
    return space, [v4, v6]


def service(name: str, namespace: str, cluster_ip: str, backend: str, **spec: object) -> list[Manifest]:
    """A Service whose port ``PORT`` leads to the Pod *name* at the address *backend*."""
    ports = [{"port": PORT, "protocol": "TCP"}]
    metadata = {"name": name, "namespace": namespace, "labels": {"kubernetes.io/service-name": name}}
    spec = {"clusterIP": cluster_ip, "clusterIPs": [cluster_ip], "ipFamilies": ["IPv4"], "selector": {"app": name}, "ports": ports, **spec}
    endpoints = [{"addresses": [backend], "targetRef": {"kind": "Pod", "name": name, "namespace": namespace}}]
    endpoint_slice = {"apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4", "endpoints": endpoints}
    return [
        {"apiVersion": "v1", "kind": "Service", "metadata": metadata, "spec": spec},
        {**endpoint_slice, "metadata": metadata, "ports": ports},
    ]


def answer_of(nodes: Site, probe: Probe, dp_hash: int) -> str:
    """What ``kubectl ko trace`` gets from a node. *dp_hash* chooses among next hops."""
    ovn, path = nodes.ovn, nodes.ovn.home / probe.node
    flow = probe.flow.replace("dp_hash=1,", f"dp_hash={dp_hash},")
    port = ovn.run("ovs-vsctl", f"--db=unix:{path}.sock", "--bare", "--columns=ofport", "find", "Interface", probe.find).strip()
    return f"{MARK}{probe}\n" + ovn.run("ovs-appctl", "-t", f"{path}-sw.ctl", "ofproto/trace", "br-int", f"in_port={port},{flow}") + "\n"


async def control_until(recorder: Recorder, session: Session, condition: Callable[[], object], what: str) -> None:
    """Is the controller: reads the status of BFD from the real database, and writes what follows from it."""
    world, deadline = recorder.world, monotonic() + 60
    while True:
        await recorder.write(session)
        for row in world.rows("BFD").values():
            if (real := session.replica.get("BFD", row.uuid)) and real["status"] != row["status"]:
                world.external_write(Update("BFD", row.uuid, {"status": frozenset(real["status"])}))
        recorder.transactions.clear()
        world.settle()
        await recorder.write(session)
        if condition():
            return
        assert monotonic() < deadline, f"no {what}"
        await asyncio.sleep(0.02)


async def test_traffic_leaves_by_the_replicas_that_live(ovn: Ovn, connect: Open) -> None:
    need_node()
    recorder = Recorder(empty())
    spec = {
        "replicas": 2,
        "bfd": BFD,
        "bandwidth": {"ingress": 100, "egress": "1Gi"},
        "policies": [{"subnets": ["other"]}],
        "selectors": [{"podSelector": {"matchLabels": {"app": "web"}}}],
    }
    world = prepared(manifest("Subnet", "inside", acls=STATEFUL), gateway(**spec), cluster=recorder.world)
    start(world, "a", "n1")
    start(world, "b", "n2")
    only_v6 = {"externalSubnet": "wire6", "bfd": BFD, "policies": [{"ipBlocks": ["fd00:84::99"]}]}
    world.apply(manifest("Subnet", "wire6", cidrBlock="fd00:19::/64", provider="wire6.kube-system"), gateway("six", **only_v6))
    start(world, "c", "n1", of="six")
    in_other = {LOGICAL_SWITCH: "other"}
    world.apply(pod("web", TEAM, "n1", labels={"app": "web"}), pod("db", TEAM, "n3", annotations=in_other), pod("idle", TEAM, "n3"))
    assert not world.failures
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    until = partial(control_until, recorder, session)
    with site(ovn, f"{ROUTER[0]}/24", f"{ROUTER[1]}/64", f"{FAR[0]}/32", f"{FAR[1]}/128") as nodes, serving(nodes.outside):
        sh("ip", "netns", "exec", nodes.outside, "ethtool", "-K", "lan", "tx", "off")
        for number in (1, 2, 3):
            nodes.node(number)
        nodes.vsctl("n1", "add-port", "br-int", "ovn0", "--", "set", "Interface", "ovn0", "type=internal", "external_ids:iface-id=node-n1")
        attach_replica(nodes, world, "a", A)
        attach_replica(nodes, world, "b", B)
        attach_replica(nodes, world, "c", ("172.19.0.2", "fd00:19::2"))
        web, db, idle = (attach(nodes, world, name) for name in ("web", "db", "idle"))
        for block, hop in zip(("10.84.0.0/15", "fd00:84::/31"), B, strict=True):  # all replies come back by one replica
            sh("ip", "-n", nodes.outside, "route", "add", block, "via", hop)

        async def moves_to(replica: str, cause: str) -> None:
            """``pytest -s`` shows how long connections failed."""
            attempts = [(monotonic(), False)]

            def steady() -> bool:
                attempts.append((monotonic(), seen_once_as(web, FAR[0], 0.2) == replica))
                return all(worked for _, worked in attempts[-20:])

            await until(steady, f"steady way out after {cause}")
            print(f"connections worked again {attempts[-20][0] - attempts[0][0]:.2f} s after {cause}")

        def sessions_are_up() -> bool:
            return all(row["status"] == {"up"} for row in world.rows("BFD").values())

        nodes.introduce()
        await until(
            lambda: sessions_are_up() and status(world)["ready"] and status(world, "six")["ready"], "answer to BFD in both families"
        )
        nodes.settle()

        for index, family in enumerate((4, 6)):
            assert seen_in_many(web, FAR[index]) == {A[index], B[index]}, "SNAT by both replicas"
            assert seen_in_many(db, FAR[index]) == {address(world, "db", family)}, "routing by both replicas"
        with serving(db), serving(idle):
            assert seen_as(nodes.outside, address(world, "db")) == ROUTER[0]
            assert seen_as(web, address(world, "db")) == address(world, "web"), "the Vpc's own traffic stays in it"
            assert not seen_once_as(nodes.outside, address(world, "idle")) and not seen_once_as(idle, FAR[0])

        tracer = tracer_of(world, Database(ovn.remote("sb"), before=tuple(ovn.words()), folder=str(ovn.home)))
        for _ in range(4):  # ovn-trace takes any of the next hops
            comparison = tracer.desired(TraceRequest.read(f"{TEAM}/web", f"{FAR[0]}:{PORT}"))
            await tracer.ask_southbound(comparison)
            assert comparison.agree and comparison.desired.port == f"a.{TEAM}", report.text(comparison)

        world.apply(gateway(**spec, trafficPolicy="Local"))
        await recorder.write(session)
        nodes.settle()
        assert seen_in_many(web, FAR[0]) == {A[0]}, "the way by the replica on the same node"

        with connections(db, nodes.outside) as routed:
            sh("ip", "-n", nodes.outside, "link", "set", "wire-a", "down")
            await moves_to(B[0], "its replica lost its link")
            for client, server in routed:
                client.sendall(b"still there")
                assert server.recv(99) == b"still there", "without SNAT a connection outlives its replica"
        sh("ip", "-n", nodes.outside, "link", "set", "wire-a", "up")
        world.apply(gateway(**spec, trafficPolicy="Cluster"))
        await until(sessions_are_up, "answer to BFD from the replica that has its link again")
        nodes.settle()
        assert seen_in_many(web, FAR[0]) == {A[0], B[0]}, "the way by both replicas again"
        sh("ip", "-n", nodes.outside, "link", "set", "wire-c", "down")
        await until(lambda: not status(world, "six")["ready"], "silence of the replica that has lost its link")
        nodes.freeze("n2")
        await moves_to(A[0], "the node of a replica died")


@pytest.mark.on_demand
async def test_on_a_vlan_a_reply_may_come_back_by_the_other_replica(ovn: Ovn, connect: Open) -> None:
    """Every switch tracks connections: for Services, and for a NetworkPolicy that selects the replicas too."""
    need_node()
    recorder = Recorder(empty())
    routed = gateway(replicas=2, externalSubnet="vlan", trafficPolicy="Local", policies=[{"subnets": ["inside", "other"]}])
    world = prepared(*physical("vlan", OUTSIDE, tag=0, gateway=",".join(ROUTER)), routed, cluster=recorder.world, nodes=2)
    start(world, "a", "n1")
    start(world, "b", "n2")
    world.apply(pod("web", TEAM, "n1"), pod("db", TEAM, "n1", annotations={LOGICAL_SWITCH: "other"}), pod("dns", "default", "n1"))
    world.apply(pod("wired", "default", "n1", annotations={LOGICAL_SWITCH: "vlan", IP_ADDRESS: ",".join(WIRED)}))
    far = [{"ipBlock": {"cidr": block}} for block in (f"{FAR[0]}/32", f"{FAR[1]}/128", f"{ROUTER[0]}/32", f"{ROUTER[1]}/128")]
    far += [{"ipBlock": {"cidr": block}} for block in (f"{WIRED[0]}/32", f"{WIRED[1]}/128")]
    only_far = {"podSelector": {}, "policyTypes": ["Ingress", "Egress"], "ingress": [{"from": far}], "egress": [{"to": far}]}
    world.apply(
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "far", "namespace": TEAM}, "spec": only_far},
        *service("web", TEAM, "10.96.0.20", address(world, "web")),
        *service("dns", "default", "10.96.0.21", world.get(PODS, "dns", "default").metadata.annotations[IP_ADDRESS].split(",")[0]),
    )
    assert not world.failures and world.rows("Logical_Switch")["vlan"]["load_balancer_group"]
    ovn.northd()
    session = await connect(ovn.remote("nb"))
    await recorder.write(session)
    with site(ovn, f"{ROUTER[0]}/24", f"{ROUTER[1]}/64", f"{FAR[0]}/32", f"{FAR[1]}/128") as nodes, serving(nodes.outside):
        sh("ip", "netns", "exec", nodes.outside, "ethtool", "-K", "lan", "tx", "off")
        for number in (1, 2):
            nodes.node(number)
        nodes.vsctl("n1", "add-port", "br-int", "ovn0", "--", "set", "Interface", "ovn0", "type=internal", "external_ids:iface-id=node-n1")
        replicas = {}
        for name in "ab":
            space, external_addresses = attach_on_vlan(nodes, world, name)
            replicas[name] = f"/run/netns/{space}"
            apply(replicas[name], world.pod_network(EgressGatewayAgent, name, TEAM))
        wired = attach(nodes, world, "wired", "default")
        for block, hop in zip(("10.84.0.0/15", "fd00:84::/31"), external_addresses, strict=True):  # out by a, and back by b
            for server in (nodes.outside, wired):
                sh("ip", "-n", server, "route", "add", block, "via", hop)
        spaces = {name: attach(nodes, world, name) for name in ("web", "db")}
        nodes.introduce()
        nodes.settle()
        with serving(spaces["web"]), serving(spaces["db"]), serving(wired):
            for name, space in spaces.items():
                for index, family in enumerate((4, 6)):
                    assert seen_as(space, FAR[index]) == address(world, name, family)
                    assert seen_as(space, WIRED[index]) == address(world, name, family)
                    assert seen_as(nodes.outside, address(world, name, family)) == ROUTER[index]
            assert not seen_once_as(spaces["web"], address(world, "db")), "the NetworkPolicy is in force"

        world.apply({**routed, "spec": {**routed["spec"], "trafficPolicy": "Cluster"}})
        await recorder.write(session)
        nodes.settle()
        tracer = tracer_of(world, Database(ovn.remote("sb"), before=tuple(ovn.words()), folder=str(ovn.home)))
        followed = set[str]()
        for dp_hash in range(1, 5):
            comparison = tracer.desired(TraceRequest.read(f"{TEAM}/db", f"{FAR[0]}:{PORT}"))
            await tracer.add_node_answers(
                comparison, "".join(answer_of(nodes, probe, dp_hash) for probe in await tracer.probes(comparison))
            )
            followed.add(replica := comparison.desired.port.partition(".")[0])
            asked, said = [result.by for result in comparison.results], report.text(comparison)
            assert asked == ["flows on n1", *["flows on n2"] * (replica == "b")] and comparison.agree, said
            assert f"then: Pod {replica} " in said
        assert followed == {"a", "b"}, "the trace follows the replica that the sender's node chooses"

        world.delete(NETWORK_POLICIES, "far", TEAM)
        with new_socket(spaces["db"], FAR[0], socket.SOCK_DGRAM) as sender, new_socket(nodes.outside, FAR[0], socket.SOCK_DGRAM) as host:
            host.bind((FAR[0], PORT))
            host.settimeout(20)
            sender.settimeout(20)
            for snat in (False, True, False):
                world.apply({**routed, "spec": {**routed["spec"], "policies": [{"subnets": ["other"], "snat": snat}]}})
                await recorder.write(session)
                for name, path in replicas.items():
                    apply(path, world.pod_network(EgressGatewayAgent, name, TEAM))
                nodes.settle()
                sender.sendto(b"?", (FAR[0], PORT))
                _, source = host.recvfrom(9)
                host.sendto(b"!", source)
                assert sender.recv(9) == b"!"
                assert (source[0] != address(world, "db")) == snat, "a flow that keeps its port follows the change"
