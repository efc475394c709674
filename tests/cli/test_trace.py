"""The ends of a trace as they are typed, and what a trace says of a World."""

from __future__ import annotations

import msgspec
import pytest

from ovnloom.cli.trace import command, report
from ovnloom.cli.trace.comparison import ComparedResult, TraceComparison, Tracer, by_tunnel
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.flows import Answer
from ovnloom.cli.trace.live import Binding, Database
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.cli.trace.walk import Stage, Verdict
from ovnloom.core.base.errors import Invalid
from ovnloom.core.base.net import address
from ovnloom.core.kube.names import NETWORKS
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.names import EGRESS_DOMAINS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.acl.test_fqdn import with_fqdn
from tests.plugins.acl.words import network_policy, node, security_group, subnet
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.subnet.test_attachments import network
from tests.plugins.subnet.test_attachments import subnet as attached_subnet
from tests.plugins.subnet.test_live_migration import Machine


@pytest.mark.parametrize(
    ("target", "protocol", "said"),
    [
        ("default/b:80", "", "pod/default/b tcp 80"),
        ("pod/default/b", "", "pod/default/b icmp None"),
        ("node/n1:53", "udp", "node/n1 udp 53"),
        ("svc/default/web", "", "svc/default/web tcp None"),
        ("service/default/web:53", "udp", "svc/default/web udp 53"),
        ("10.0.0.1:80", "sctp", "10.0.0.1 sctp 80"),
        ("fd00::1", "", "fd00::1 icmp None"),
        ("[fd00::1]:80", "", "fd00::1 tcp 80"),
        ("[fd00::1]", "icmp", "fd00::1 icmp None"),
        ("API.example.com.:443", "", "api.example.com tcp 443"),
        ("api.example.com=[fd00::1]:443", "", "fd00::1 tcp 443"),
        ("default/b@net1:80", "", "pod/default/b@net1 tcp 80"),
        ("pod/default/b@blue.default.ovn", "", "pod/default/b@blue.default.ovn icmp None"),
    ],
)
def test_ends_are_read(target: str, protocol: str, said: str) -> None:
    asked = TraceRequest.read("default/a", target, protocol)
    assert f"{asked.target} {asked.protocol} {asked.port}" == said


@pytest.mark.parametrize(
    ("words", "said"),
    [
        ("default/a 10.0.0.1 icmp", "10.0.0.1 icmp None"),
        ("default/a 10.0.0.1 tcp 80", "10.0.0.1 tcp 80"),
        ("default/a 10.0.0.1 0a:00:00:00:00:01 udp 53", "10.0.0.1 udp 53"),
        ("node//n1 default/b:80", "pod/default/b tcp 80"),
    ],
)
def test_the_words_of_kube_ovn_are_read(words: str, said: str) -> None:
    source, target, *more = words.split()
    asked = TraceRequest.read(source, target, more=more)
    assert f"{asked.target} {asked.protocol} {asked.port}" == said


@pytest.mark.parametrize("words", ["default/a b/c:80 tcp 80", "default/a b/c tcp 80 90", "default/a b/c tcp x", "default/a b/c arp"])
def test_and_refused_where_they_say_two_things(words: str) -> None:
    source, target, *more = words.split()
    with pytest.raises(Invalid):
        TraceRequest.read(source, target, more=more)


@pytest.mark.parametrize(
    ("source", "target", "protocol", "family", "fault"),
    [
        ("a", "default/b:80", "", 0, "'a' is no end of a trace; write it as NAMESPACE/POD"),
        ("default/a", 'default/b" || 1:80', "", 0, "is no name that Kubernetes gives"),
        ("default/a", "default/$(reboot)", "", 0, "is no name that Kubernetes gives"),
        ("default/a", "default/b:80:90", "", 0, "port '80:90' is not a number from 1 to 65535"),
        ("default/a", "default/b:0", "", 0, "port '0' is not a number"),
        ("default/a", "default/b:65536", "", 0, "port '65536' is not a number"),
        ("default/a", "default/b:٣", "", 0, "is not a number"),
        ("default/a", "10.0.0.1/8:80", "", 0, "'10.0.0.1/8:80'"),
        ("default/a", "x/y/default/b:80", "", 0, "is no end of a trace"),
        ("example.com", "default/b:80", "", 0, "or as the target a DNS name"),
        ("default/a", "10.0.0.256:80", "", 0, "is no end of a trace"),
        ("default/a", "web.shop.svc.cluster.local:80", "", 0, "write it as svc/shop/web"),
        ("default/a", "example.com=default/b:80", "", 0, "'default/b:80' is no address"),
        ("default/a", "default/b@:80", "", 0, "'' is no interface; name it like @net1"),
        ("default/a", "node/n1@net1", "", 0, "'n1@net1' is no name"),
        ("default/a\n", "default/b:80", "", 0, "'default/a\\n'"),
        ("default/a", "default/b", "gre", 0, "--proto 'gre' is not known; choose one of tcp, udp, sctp, icmp"),
        ("default/a", "default/b", "tcp", 0, "--proto tcp needs the port of the target, as in 'pod/default/b:80'"),
        ("default/a", "default/b:80", "icmp", 0, "--proto icmp has no ports"),
        ("default/a", "svc/default/web", "icmp", 0, "choose --proto tcp, udp or sctp"),
        ("default/a", "default/b:80", "", 5, "--family 5 is not known; choose 4 or 6"),
        ("default/" + "a" * 254, "default/b:80", "", 0, "is no name"),
    ],
)
def test_what_cannot_be_meant_is_refused(source: str, target: str, protocol: str, family: int, fault: str) -> None:
    with pytest.raises(Invalid) as refused:
        TraceRequest.read(source, target, protocol, family)
    assert fault in str(refused.value)


@pytest.fixture(scope="module")
def world() -> FakeCluster:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, ServicePlugin)
    world.apply(node("n1", "192.168.000.2"), node("n2", "::ffff:192.168.0.3"))  # as old kubelets and cloud providers may write them
    world.apply(subnet("dual", cidrBlock="10.60.0.0/24,fd60::/64"))
    world.apply(pod("a"), pod("b", node="n2", labels={"app": "b"}), pod("six", annotations={"ovn.kubernetes.io/logical_switch": "dual"}))
    host = pod("host")
    world.apply({**host, "spec": {"nodeName": "n1", "hostNetwork": True, "containers": [{}]}})
    world.apply(network_policy("shut", podSelector={"matchLabels": {"app": "b"}}, policyTypes=["Ingress"]))
    world.apply(service(ports=[{"port": 80, "protocol": "TCP"}, {"name": "s", "port": 443, "protocol": "TCP"}]))
    world.apply(piece(endpoint("192.168.0.2"), ports=[{"name": "", "protocol": "TCP", "port": 80}]))
    return world


def tracer(world: FakeCluster) -> Tracer:
    rows, macs = command.snapshot(world.database.replica)
    network = LogicalNetwork(world.engine.store, macs)
    return Tracer(network, Resolver(network, world.caches), Database("unix:nowhere"), command.causes(network, rows))


def traced(world: FakeCluster, source: str, target: str, protocol: str = "", family: int = 0) -> TraceComparison:
    return tracer(world).desired(TraceRequest.read(source, target, protocol, family))


@pytest.mark.parametrize(
    ("source", "target", "family", "fault"),
    [
        ("default/gone", "default/b:80", 0, "pod/default/gone: there is no such pod"),
        ("default/a", "node/gone", 0, "node/gone: there is no such node"),
        ("default/a", "svc/default/gone", 0, "svc/default/gone: nothing is balanced for it"),
        ("default/a", "svc/default/web", 0, "say which of its ports you mean, as in svc/default/web:"),
        ("default/a", "svc/default/web:81", 0, "it has 443/tcp, 80/tcp"),
        ("svc/default/web", "default/b:80", 0, "a Service is a target only"),
        ("198.51.100.7", "svc/default/web:80", 0, "from outside, ask a NodePort"),
        ("default/a", "default/six:80", 6, "have no addresses of IPv6"),
        ("default/a", "fd00::1", 0, "have no addresses of one family"),
        ("198.51.100.7", "198.51.100.8", 0, "so the target must be a pod"),
    ],
)
def test_ends_that_cannot_be_traced(world: FakeCluster, source: str, target: str, family: int, fault: str) -> None:
    with pytest.raises(Invalid) as refused:
        traced(world, source, target, family=family)
    assert fault in str(refused.value)


def test_who_is_meant(world: FakeCluster) -> None:
    host = traced(world, "default/host", "default/a:80")
    assert (host.packet.inport, str(host.packet.src)) == ("node-n1", "192.168.0.2")
    stranger = traced(world, "198.51.100.7", "default/b:80")
    assert (stranger.packet.inport, stranger.desired.verdict) == ("node-n2", Verdict.DROPPED)
    assert "198.51.100.7 is no address of the cluster: it comes in by the node of its target" in report.text(stranger)
    assert report.text(traced(world, "default/six", "[2001:db8::1]:80")).startswith("pod/default/six -> [2001:db8::1]:80 (tcp)")
    by_address = traced(world, "default/a", f"{host.packet.dst}")
    assert by_address.packet.inport == "a.default"
    service = traced(world, "default/a", "svc/default/web:80")
    assert (str(service.packet.dst), service.packet.port, service.desired.port) == ("10.96.0.10", 80, "node-n1")


def test_a_workload_is_traced_by_its_pods() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(node("n1", "192.168.0.2"))
    owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": "web-5f", "uid": "1", "controller": True}
    for name, node_name in (("web-5f-a", ""), ("web-5f-b", "n1"), ("web-5f-c", "n1")):
        replica = pod(name, node=node_name, labels={"pod-template-hash": "5f"})
        replica["metadata"]["ownerReferences"] = [owner]
        world.apply(replica)
    within = traced(world, "default/web", "default/web:80")
    assert (within.packet.inport, within.desired.port) == ("web-5f-b.default", "web-5f-c.default")
    assert "assumed: pod/default/web-5f-b stands for its workload" in report.text(within)


@pytest.mark.parametrize(
    ("target", "allowed"),
    [("api.example.com:443", True), ("api.example.com=192.0.2.1:443", True), ("api.example.com:80", False), ("example.org:443", False)],
)
async def test_a_dns_name_meets_the_rules_by_name(target: str, allowed: bool) -> None:
    world = with_fqdn()
    world.apply(pod("a"), network_policy("out", "default", {EGRESS_DOMAINS: "*.example.com:443"}, policyTypes=["Egress"]))
    comparison = traced(world, "default/a", target)
    egress = [step for step in comparison.desired.steps if step.stage is Stage.EGRESS]
    assert all(step.verdict.passes for step in egress) == allowed
    assert comparison.desired.by_name == allowed
    if allowed:
        await tracer(world).ask_southbound(comparison)
        assert "ovn-trace and the nodes are not asked" in report.text(comparison)
        assert await tracer(world).probes(comparison) == []


def test_a_virtual_machine_is_found_by_its_name_wherever_it_runs() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(node("n1", "192.168.0.2"), node("n2", "192.168.0.3"), pod("a"))
    machine = Machine(world)

    def node_of_machine() -> str:
        assert traced(world, "default/a", "vm/lab/db:80").desired.port == "db.lab"
        return traced(world, "vm/lab/db", "default/a:80").packet.node

    machine.start("n1")
    assert node_of_machine() == "n1"
    machine.schedule("n2")
    machine.hand_over()
    assert node_of_machine() == "n1"
    machine.complete()
    assert node_of_machine() == "n2"
    with pytest.raises(Invalid, match="vm/default/db: no such virtual machine is running"):
        traced(world, "default/a", "vm/default/db:80")


async def test_which_nodes_are_asked(world: FakeCluster) -> None:
    nobody = tracer(world).desired(TraceRequest.read("default/a", "10.16.0.200:80"))
    assert await tracer(world).probes(nobody) == []
    here = tracer(world).desired(TraceRequest.read("default/a", "default/a:80"))
    [probe] = await tracer(world).probes(here)
    assert str(probe).startswith("n1\texternal_ids:iface-id=a.default\ttcp,dp_hash=1,dl_src=")


@pytest.mark.parametrize("family", [4, 6])
async def test_endpoints_of_the_senders_zone(family: int) -> None:
    """ovn-trace, which would not know them, is not asked."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin)
    zones = {"n1": "left", "n2": "right"}
    for name, zone in zones.items():
        meta = {
            "name": name,
            "labels": {"topology.kubernetes.io/zone": zone},
            "annotations": {"ovn.kubernetes.io/chassis": f"chassis-{name}"},
        }
        world.apply({"apiVersion": "v1", "kind": "Node", "metadata": meta})
    vip, ends = {4: ("10.96.0.10", ("10.16.9.1", "10.16.9.2")), 6: ("fd00:96::10", ("fd00:9::1", "fd00:9::2"))}[family]
    dual = {"cidrBlock": "10.60.0.0/24,fd60::/64", "namespaces": ["dual"]}
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "dual"}, "spec": dual})
    world.apply(*(pod(f"on-{name}", "dual", name) for name in zones), service("near", clusterIP=vip))
    world.apply(piece(*(endpoint(end, zone=zone) for end, zone in zip(ends, zones.values(), strict=True)), of="near"))
    for name, end in zip(zones, ends, strict=True):
        made = tracer(world)
        comparison = made.desired(TraceRequest.read(f"dual/on-{name}", "svc/default/near"))
        assert comparison.desired.backends == ((address(end), 8080),)
        await made.ask_southbound(comparison)
        assert "ovn-trace is not asked: the path differs by node" in report.text(comparison)


def test_a_tunnel_to_an_ipv6_address_is_found_in_the_switch(world: FakeCluster) -> None:
    """ovs-vsctl reads colons as its own unless the value is quoted."""
    packet, end = traced(world, "default/a", "default/b:80").packet, Binding(3, 7, "fd00:172:30::2")
    probe = by_tunnel("node1", packet, end, end, end)
    assert probe.find == 'options:remote_ip="fd00:172:30::2"'
    assert Answer(str(probe)).by_tunnel


def test_text_and_json_say_the_same(world: FakeCluster) -> None:
    comparison = traced(world, "default/a", "default/b:80")
    policy = "networkpolicies.networking.k8s.io/default/shut"
    text = report.text(comparison)
    assert f"ingress, ovn-default, to b.default: dropped by {policy} (plugin acl), ACL default/shut" in text
    assert "agree: cannot be said" in text
    document = msgspec.json.decode(report.json(comparison))
    assert document["desired"]["verdict"] == "dropped"
    [step] = [step for step in document["desired"]["steps"] if step["verdict"] == "dropped"]
    assert (step["stage"], step["cause"]["object"], step["cause"]["plugin"]) == ("ingress", policy, "acl")
    assert document["agree"] is None


@pytest.mark.parametrize(
    ("said", "agree", "code"),
    [([], None, 3), ([True], True, 0), ([True, False], False, 1), ([True, None], None, 3), ([None, False], False, 1)],
)
def test_the_exit_code_is_what_they_agree_on(world: FakeCluster, said: list[bool | None], agree: bool | None, code: int) -> None:
    comparison = traced(world, "default/a", "default/b:80")
    comparison.results = [ComparedResult(f"source {number}", Verdict.DROPPED, agrees=one) for number, one in enumerate(said)]
    assert comparison.agree is agree
    assert command.exit_code(comparison) == code


def test_a_row_that_nobody_says_is_named_as_such(world: FakeCluster) -> None:
    rows, _ = command.snapshot(world.database.replica)
    network = LogicalNetwork(FakeCluster(VpcPlugin).engine.store)
    causes = command.causes(network, rows)
    assert causes
    assert all(cause.object is None and cause.table and cause.key for cause in causes.values())


def test_pods_of_two_vpcs_with_the_same_addresses() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    for host, vpc in (("n1", "red"), ("n2", "blue")):  # on one node they would have different ones
        world.apply(node(host, f"192.168.0.{host[1]}"), {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": vpc}})
        world.apply(subnet(f"{vpc}-net", cidrBlock="10.88.0.0/24", vpc=vpc, namespaces=[vpc]), pod("a", vpc, host), pod("b", vpc, host))
    assert traced(world, "red/a", "red/b:80").desired.port == "b.red"
    with pytest.raises(Invalid) as refused:
        traced(world, "red/a", "blue/b:80")
    where = "pod/blue/b is in Vpc blue. In Vpc red, 10.88.0.3 is the address of red/b"
    assert str(refused.value) == f"pod/red/a cannot reach pod/blue/b: {where}"


@pytest.fixture(scope="module")
def interfaces() -> FakeCluster:
    """Pods with interfaces in the networks ``blue`` (``a``, ``b``), ``red`` in a Vpc of its own (``b``), and ``lan`` of macvlan (``b``)."""
    cluster = default_cluster()
    lan = {"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "lan.default"}}
    cluster.apply(network("blue"), network("red"), network("lan", lan))
    cluster.apply(attached_subnet("blue", "10.91.0.0/24"), attached_subnet("lan", "172.20.0.0/24", "lan.default"))
    for vpc in ("one", "two"):
        cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": vpc}})
    cluster.apply(
        attached_subnet("red", "10.92.0.0/24", vpc="one"), subnet("twin", cidrBlock="10.92.0.0/24", vpc="two", namespaces=["twin"])
    )
    cluster.apply(pod("a", annotations={NETWORKS: "blue@data"}), pod("b", annotations={NETWORKS: "lan,blue,red"}))
    cluster.apply(pod("double", "twin"), pod("plain"))
    assert not cluster.failures
    return cluster


@pytest.mark.parametrize(
    ("source", "target", "inport", "reached"),
    [
        ("default/a@data", "default/b@net2", "a.default.blue.default.ovn", "b.default.blue.default.ovn"),
        ("default/a@blue.default.ovn", "10.91.0.3", "a.default.blue.default.ovn", "b.default.blue.default.ovn"),
        ("10.91.0.2", "default/b", "a.default.blue.default.ovn", "b.default"),
        ("default/plain", "default/b@net2", "plain.default", "b.default.blue.default.ovn"),
        ("default/a", "default/b@net2", "a.default.blue.default.ovn", "b.default.blue.default.ovn"),
        ("default/a@eth0", "default/b@net2", "a.default", "b.default.blue.default.ovn"),
        ("default/a", "default/b", "a.default", "b.default"),
    ],
)
def test_each_interface_of_a_pod(interfaces: FakeCluster, source: str, target: str, inport: str, reached: str) -> None:
    comparison = traced(interfaces, source, target)
    assert (comparison.packet.inport, comparison.desired.port) == (inport, reached)
    assert comparison.notes == (["pod/default/a sends this by its interface data"] if source == "default/a" and "@" in target else [])
    assert f"{comparison.asked.source} -> {comparison.asked.target} (icmp): " in report.text(comparison)


@pytest.mark.parametrize(
    ("source", "target", "fault"),
    [
        ("default/a", "default/b@net7", "pod/default/b has no interface net7; it has eth0 (ovn) and net1 (lan.default) and net2 (blue."),
        ("default/b@net1", "default/a", "pod/default/b@net1: another CNI plugin makes this interface, for the network lan.default"),
        ("twin/double", "default/b@net3", "pod/default/b@net3 is in Vpc one. In Vpc two, 10.92.0.2 is the address of twin/double"),
        ("10.92.0.2", "default/b@net3", "10.92.0.2 is the address of default/b and of twin/double, in networks apart"),
    ],
)
def test_interfaces_that_cannot_be_traced(interfaces: FakeCluster, source: str, target: str, fault: str) -> None:
    with pytest.raises(Invalid) as refused:
        traced(interfaces, source, target)
    assert fault in str(refused.value)


def test_who_shuts_members_of_security_groups_off_is_said_in_their_words(interfaces: FakeCluster) -> None:
    interfaces.apply(security_group("office"), pod("member", annotations={"ovn.kubernetes.io/security_groups": "office"}))
    text = report.text(traced(interfaces, "default/plain", "default/member"))
    assert "to member.default: dropped by its SecurityGroups, none of which allows this (plugin acl), ACL" in text


def test_steps_after_a_drop_are_marked_as_hypothetical() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin)
    cluster.apply(node("n1", "192.168.0.2"), pod("a", labels={"app": "a"}), pod("b"))
    cluster.apply(network_policy("shut", podSelector={"matchLabels": {"app": "a"}}, policyTypes=["Egress", "Ingress"]))
    before, _, after = report.text(traced(cluster, "default/a", "default/b:80")).partition("\n  if it got past that:\n")
    assert "from a.default: dropped" in before and "to b.default: allowed" in after
    assert "past that" not in report.text(traced(cluster, "default/b", "default/a:80")), "nothing follows this drop"
