"""ovn-northd compiles our rows, ovn-trace follows packets through them, and its verdict is the recorded one."""

from __future__ import annotations

import gzip
import json

import pytest

from ovnloom.core.base.net import link_local
from ovnloom.plugins.dhcp.plugin import DhcpPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.functional.acl.tracing import Recorder, Tracer
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.plugins.acl.conftest import AclPlugin, NodePlugin, SubnetPlugin, VpcPlugin
from tests.plugins.acl.test_vectors import VECTORS, empty, fill
from tests.plugins.acl.test_vectors import packet as recorded
from tests.plugins.acl.words import admin_policy, network_policy, node, packet, security_group, subnet

pytestmark = pytest.mark.ovn

SAMPLE = [("netpol", 3), ("netpol", 150), ("adminpol", 30), ("cnp", 53)]
EACH = 6  # packets that get through, and as many that do not


async def traced(recorder: Recorder, ovn: Ovn, connect: Open) -> Tracer:
    ovn.northd()
    await recorder.write(await connect(ovn.remote("nb")))
    ovn.nbctl("--wait=sb", "sync")
    return Tracer(recorder.world, ovn)


@pytest.mark.parametrize(("vectors", "line"), SAMPLE)
async def test_the_recorded_verdict(ovn: Ovn, connect: Open, vectors: str, line: int) -> None:
    vector = json.loads(gzip.open(VECTORS / f"{vectors}.jsonl.gz", "rt").read().splitlines()[line])  # noqa: SIM115
    recorder = Recorder(empty())
    fill(recorder.world, vector["in"])
    tracer = await traced(recorder, ovn, connect)
    asked = list(zip(vector["in"]["packets"], vector["out"], strict=True))
    through, stopped = [one for one in asked if one[1] == "A"][:EACH], [one for one in asked if one[1] != "A"][:EACH]
    assert len(through) == len(stopped) == EACH
    wrong = [one for one in through + stopped if tracer.passes(recorded(vector["in"], *one[0])) != (one[1] == "A")]
    assert not wrong


def address(world: FakeCluster, port: str) -> str:
    [addresses] = world.rows("Logical_Switch_Port")[port]["addresses"]  # type: ignore[misc]
    return str(addresses).split()[1]


async def test_answers_find_back_where_nothing_is_balanced(ovn: Ovn, connect: Open) -> None:
    """Pods of a Vpc of their own, isolated in one direction by a policy that allows nothing: what they began is answered."""
    recorder = Recorder(empty())
    world = recorder.world
    world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": "red"}, "spec": {}}, subnet("red-net", vpc="red"))
    notes = {"ovn.kubernetes.io/logical_switch": "red-net"}
    world.apply(node("n1"), pod("a", annotations=notes, labels={"app": "a"}), pod("b", annotations=notes))
    world.apply(network_policy(podSelector={"matchLabels": {"app": "a"}}, policyTypes=["Ingress"]))
    tracer = await traced(recorder, ovn, connect)
    a, b = address(world, "a.default"), address(world, "b.default")
    begun = packet(b, a, "tcp", 80, "b.default", "a.default")
    assert not tracer.passes(begun, switch="red-net", router="red")
    assert tracer.passes(begun, switch="red-net", router="red", ct="est,rpl")
    assert tracer.passes(packet(a, b, "tcp", 80, "a.default", "b.default"), switch="red-net", router="red")


async def test_a_private_subnet(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(empty())
    world = recorder.world
    world.apply(node("n1", "192.168.0.2"), subnet(private=True, namespaces=["default"], allowSubnets=["192.0.2.0/24"]))
    notes = {"ovn.kubernetes.io/logical_switch": "blue"}
    world.apply(pod("a", annotations=notes), pod("b", annotations=notes))
    world.apply("{apiVersion: v1, kind: Namespace, metadata: {name: default, annotations: {ovnloom.io/allow-port-security-off: 'true'}}}")
    world.apply(pod("gateway", annotations=notes | {"ovn.kubernetes.io/port_security": "false"}))
    tracer = await traced(recorder, ovn, connect)
    a, b = address(world, "a.default"), address(world, "b.default")

    def passes(source: str, target: str, inport: str = "", outport: str = "", ct: str = "new") -> bool:
        return tracer.passes(packet(source, target, "tcp", 80, inport, outport), switch="blue", ct=ct)

    assert passes(a, b, "a.default", "b.default")
    assert passes("192.0.2.7", a, outport="a.default")
    assert passes("100.64.0.2", a, outport="a.default")
    assert passes("192.168.0.2", a, outport="a.default"), "the kubelet's probes"
    assert not passes("10.16.0.9", a, outport="a.default")
    assert passes(a, "192.0.2.7", "a.default")
    assert passes(a, "198.51.100.7", "a.default"), "its pods may ask anybody"
    assert passes(a, "198.51.100.7", "a.default", "gateway.default"), "also through a gateway's Pod"
    assert not passes("10.16.0.9", "198.51.100.7", outport="gateway.default")
    assert passes("198.51.100.7", a, outport="a.default", ct="est,rpl"), "and are answered"
    assert not passes("198.51.100.7", a, outport="a.default")


async def test_a_faulty_policy_of_the_administrator_shuts_what_can_be_read(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(empty())
    world = recorder.world
    bad = {"networks": ["fd00::/129"]}  # denies all of its own family
    deny = {"action": "Deny", "to": [bad, {"networks": ["198.51.100.0/24"]}]}
    world.apply(node("n1"), pod("a"), admin_policy(egress=[{"action": "Allow", "to": [bad, {"networks": ["0.0.0.0/0"]}]}, deny]))
    tracer = await traced(recorder, ovn, connect)
    a = address(world, "a.default")
    passed = {to: tracer.passes(packet(a, to, "tcp", 80, "a.default", ""), switch="ovn-default") for to in ("198.51.100.7", "203.0.113.7")}
    assert passed == {"198.51.100.7": False, "203.0.113.7": True}


async def test_security_groups(ovn: Ovn, connect: Open) -> None:
    recorder = Recorder(empty())
    world = recorder.world
    web = {"ipVersion": "ipv4", "protocol": "tcp", "priority": 1, "policy": "allow", "portRangeMin": 80, "portRangeMax": 80}
    world.apply(
        node("n1"),
        security_group("web", ingressRules=[{**web, "remoteType": "securityGroup", "remoteSecurityGroup": "front"}]),
        security_group("front", egressRules=[{**web, "remoteType": "address", "remoteAddress": "0.0.0.0/0"}]),
        *(
            pod(name, annotations={"ovn.kubernetes.io/security_groups": groups})
            for name, groups in (("w", "web"), ("f", "front"), ("o", ""))
        ),
    )
    tracer = await traced(recorder, ovn, connect)

    def passes(source: str, target: str, port: int = 80, ct: str = "new") -> bool:
        ports = f"{source}.default", f"{target}.default"
        return tracer.passes(packet(address(world, ports[0]), address(world, ports[1]), "tcp", port, *ports), ct=ct)

    assert passes("f", "w")
    assert passes("w", "f", 9, ct="est,rpl")
    assert not passes("f", "w", 81)
    assert not passes("o", "w")
    assert not passes("w", "o")
    assert passes("f", "o")


async def test_link_local_addresses_are_no_way_round(ovn: Ovn, connect: Open) -> None:
    """Of pods that an administrator keeps out, and neighbour discovery goes on: without it nobody would reach the others either."""
    recorder = Recorder(empty())
    world = recorder.world
    evil, shop = ({"from": [{"pods": {"podSelector": {"matchLabels": {"app": app}}}}]} for app in ("evil", "shop"))
    subject = {"pods": {"podSelector": {"matchLabels": {"app": "bank"}}}}
    world.apply(node("n1"), *(pod(name, labels={"app": name}) for name in ("evil", "bank", "shop")))
    world.apply(admin_policy(subject=subject, ingress=[{"action": "Deny", **evil}, {"action": "Allow", **shop}]))
    tracer = await traced(recorder, ovn, connect)
    own = {name: link_local(tracer.mac(f"{name}.default")) for name in ("evil", "bank", "shop")}
    asked = {name: packet(own[name], own["bank"], "tcp", 80, f"{name}.default", "bank.default") for name in ("evil", "shop")}
    assert {name: tracer.passes(one) for name, one in asked.items()} == {"evil": False, "shop": True}
    solicitation = (
        f'inport == "evil.default" && eth.src == {tracer.mac("evil.default")} && eth.dst == {tracer.mac("bank.default")} && '
        f"ip6.src == {own['evil']} && ip6.dst == {own['bank']} && ip.ttl == 255 && icmp6.type == 135 && icmp6.code == 0 && "
        f"nd.target == {own['bank']} && nd.sll == {tracer.mac('evil.default')}"
    )
    assert 'output to "bank.default"' in ovn.trace("--detailed", "ovn-default", solicitation)


async def test_what_is_sent_to_all(ovn: Ovn, connect: Open) -> None:
    """Broadcasts and multicasts are stopped where a pod may send nothing, or a receiver hears nothing of it."""
    recorder = Recorder(empty())
    world = recorder.world
    labels = {name: {"podSelector": {"matchLabels": {"app": name}}} for name in ("shut", "asks", "bank", "shop")}
    world.apply(node("n1"), *(pod(name, labels={"app": name}) for name in labels))
    world.apply(network_policy(**labels["shut"], policyTypes=["Egress"]))
    world.apply(admin_policy(subject={"pods": labels["bank"]}, ingress=[{"action": "Deny", "from": [{"pods": labels["asks"]}]}]))
    tracer = await traced(recorder, ovn, connect)

    def heard(sender: str, group: str, mac: str) -> set[str]:
        [addresses] = world.rows("Logical_Switch_Port")[f"{sender}.default"]["addresses"]  # type: ignore[misc]
        own, v4, v6 = str(addresses).split()
        family, source = ("ip6", v6) if ":" in group else ("ip4", v4)
        flow = (
            f'inport == "{sender}.default" && eth.src == {own} && eth.dst == {mac} && {family}.src == {source} && '
            f"{family}.dst == {group} && ip.ttl == 64 && udp.dst == 5353"
        )
        seen = tracer.ovn.trace("--detailed", "ovn-default", flow)
        return {name for name in labels if f'output to "{name}.default"' in seen}

    for group, mac in (("255.255.255.255", "ff:ff:ff:ff:ff:ff"), ("224.0.0.251", "01:00:5e:00:00:fb"), ("ff02::fb", "33:33:00:00:00:fb")):
        assert heard("shut", group, mac) == set()
        assert heard("asks", group, mac) == {"shut", "shop"}


@pytest.mark.parametrize("own", [False, True], ids=["the Subnet's options", "its own options"])
async def test_policies_leave_the_dhcp_of_ovn_alone(ovn: Ovn, connect: Open, own: bool) -> None:
    """A machine that may not speak to anybody gets its address, and keeps it; another server it cannot ask."""
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin, DhcpPlugin)
    recorder = Recorder(world)
    notes = {"ovn.kubernetes.io/logical_switch": "blue", "ovn.kubernetes.io/security_groups": "shut"}
    if own:
        notes |= {f"ovn.kubernetes.io/dhcp-{family}-options": text for family, text in (("v4", "lease_time=60"), ("v6", "fqdn=vm.example"))}
    drop = {"protocol": "all", "priority": 1, "policy": "drop", "remoteType": "address"}
    everybody = [{**drop, "ipVersion": "ipv4", "remoteAddress": "0.0.0.0/0"}, {**drop, "ipVersion": "ipv6", "remoteAddress": "::/0"}]
    world.apply(
        node("n1"),
        subnet(cidrBlock="10.30.0.0/24,fd00:30::/64", namespaces=["default"], enableDHCP=not own),
        security_group("shut", egressRules=everybody),
        admin_policy(egress=[{"action": "Deny", "to": [{"networks": ["0.0.0.0/0", "::/0"]}]}]),
        network_policy(policyTypes=["Ingress", "Egress"]),
        pod("vm", annotations=notes),
    )
    assert not world.failures
    tracer = await traced(recorder, ovn, connect)
    [addresses] = world.rows("Logical_Switch_Port")["vm.default"]["addresses"]  # type: ignore[misc]
    mac, v4, _ = str(addresses).split()

    def answered(src: str, dst: str, ports: tuple[int, int]) -> bool:
        family, group = ("ip6", "33:33:00:01:00:02") if ":" in src else ("ip4", "ff:ff:ff:ff:ff:ff")
        flow = (
            f'inport == "vm.default" && eth.src == {mac} && eth.dst == {group} && {family}.src == {src} && {family}.dst == {dst} && '
            f"ip.ttl == 64 && udp.src == {ports[0]} && udp.dst == {ports[1]}"
        )
        seen = tracer.ovn.trace("--detailed", *["--ct=new"] * 6, "blue", flow)
        # ovn-trace leaves the answer's target as it was in the question, so port security may drop it behind the lists
        return "put_dhcp" in seen and 'egress(dp="blue", inport="vm.default", outport="vm.default")' in seen and "priority 34000" in seen

    assert answered("0.0.0.0", "255.255.255.255", (68, 67)), "a client that starts"
    assert answered(v4, "169.254.0.254", (68, 67)), "one that renews its lease"
    assert answered(link_local(mac), "ff02::1:2", (546, 547))
    assert not answered(v4, "10.30.0.9", (68, 67))
    other = packet(v4, "10.30.0.9", "udp", 67, "vm.default", "")
    assert not tracer.passes(other, switch="blue")


@pytest.mark.parametrize("by", ["policy", "group"])
async def test_twins_in_two_vpcs(ovn: Ovn, connect: Open, by: str) -> None:
    """A client in red, and in blue another pod with its address: only the client is let in."""
    recorder = Recorder(empty())
    world = recorder.world
    rule = {"ipVersion": "ipv4", "protocol": "all", "priority": 1, "policy": "allow"}
    everybody = {**rule, "remoteType": "address", "remoteAddress": "0.0.0.0/0"}
    world.apply(node("n1"))
    if by == "policy":
        clients = {"from": [{"podSelector": {"matchLabels": {"app": "client"}}}]}
        world.apply(network_policy(podSelector={"matchLabels": {"app": "server"}}, ingress=[clients]))
    else:
        world.apply(security_group("client", egressRules=[everybody]), security_group("other", egressRules=[everybody]))
        world.apply(security_group("server", ingressRules=[{**rule, "remoteType": "securityGroup", "remoteSecurityGroup": "client"}]))
    for vpc, app in (("red", "client"), ("blue", "other")):
        world.apply({"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": vpc}, "spec": {}}, subnet(f"{vpc}-net", vpc=vpc))
        for name, address, group in ((f"{vpc}-asks", "10.30.0.7", app), (f"{vpc}-serves", "10.30.0.9", "server")):
            notes = {"ovn.kubernetes.io/logical_switch": f"{vpc}-net", "ovn.kubernetes.io/ip_address": address}
            if by == "group":
                notes["ovn.kubernetes.io/security_groups"] = group
            world.apply(pod(name, labels={"app": group}, annotations=notes))
    assert not world.failures
    tracer = await traced(recorder, ovn, connect)
    passes = {
        vpc: tracer.passes(
            packet("10.30.0.7", "10.30.0.9", "tcp", 80, f"{vpc}-asks.default", f"{vpc}-serves.default"), switch=f"{vpc}-net", router=vpc
        )
        for vpc in ("red", "blue")
    }
    assert passes == {"red": True, "blue": False}
