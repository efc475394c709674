"""Pods with several network interfaces, on a real node. The tests call the agent as Multus does for each network of a pod."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.desired.host_uplink import UplinkReport
from tests.agent.conftest import Bed, running
from tests.agent.node import Node, pod_namespace, sh
from tests.agent.test_on_a_node import PORT, eventually, links, ports

pytestmark = pytest.mark.node

BLUE, GREEN, MAC = "blue.default.ovn", "green.d.ovn", "mac.default"
BLUE_ANNOTATIONS = {
    "allocated": "true",
    "routed": "true",
    "logical_switch": "blue",
    "ip_address": "10.91.0.5,fd00:91::5",
    "cidr": "10.91.0.0/24,fd00:91::/64",
    "gateway": "10.91.0.1,fd00:91::1",
    "mac_address": "0a:00:00:00:91:05",
}
GREEN_ANNOTATIONS = BLUE_ANNOTATIONS | {
    "logical_switch": "green",
    "ip_address": "10.92.0.5",
    "cidr": "10.92.0.0/24",
    "gateway": "10.92.0.254",
    "mac_address": "0a:00:00:00:92:05",
}
ADDRESS_ALONE = {"allocated": "true", "ip_address": "172.20.0.5", "cidr": "172.20.0.0/24", "gateway": "172.20.0.1"}
NET1, NET2 = "abcdef01_net1_h", "abcdef01_net2_h"
MACVLAN = {"type": "macvlan", "master": "eth1", "ipam": {"type": "kube-ovn", "provider": MAC}}


def inside(netns: str, *words: str) -> str:
    return sh("ip", "-n", Path(netns).name, *words)


def device(netns: str, interface: str) -> tuple[str, int, set[str]]:
    """The MAC address, the MTU and the addresses of an interface."""
    link = json.loads(inside(netns, "-j", "address", "show", interface))[0]
    return link["address"], link["mtu"], {f"{a['local']}/{a['prefixlen']}" for a in link["addr_info"] if a["scope"] == "global"}


def default_routes(netns: str) -> list[str]:
    """The devices by which the pod leaves, that of IPv4 first."""
    families = (json.loads(inside(netns, "-j", family, "route", "show", "default")) for family in ("-4", "-6"))
    return [route["dev"] for routes in families for route in routes]


def way(netns: str, source: str, destination: str) -> str:
    """The device by which the pod sends, and the gateway if there is one."""
    [route] = json.loads(inside(netns, "-j", "route", "get", destination, *(["from", source] if source else [])))
    return f"{route['dev']} {route.get('gateway', '')}".strip()


async def three_interfaces(bed: Bed, netns: str, **notes: str) -> dict[str, dict[str, Any]]:
    """What ADD has answered for each."""
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE, mtu=1300)
    bed.subnet("green", "10.92.0.0/24", provider=GREEN)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS, GREEN: GREEN_ANNOTATIONS}, **notes)
    answers = {"eth0": await bed.add(netns)}
    answers["net1"] = await bed.add(netns, interface="net1", provider=BLUE)
    answers["net2"] = await bed.add(netns, interface="net2", provider=GREEN)
    assert {answer.status for answer in answers.values()} == {200}, answers
    return {interface: answer.json for interface, answer in answers.items()}


async def test_each_interface_is_in_its_own_network(bed: Bed, netns: str) -> None:
    added = await three_interfaces(bed, netns)
    assert device(netns, "eth0") == ("0a:00:00:00:00:05", 1500, {"10.16.0.5/16", "fd00:10:16::5/112"})
    assert device(netns, "net1") == ("0a:00:00:00:91:05", 1300, {"10.91.0.5/24", "fd00:91::5/64"})
    assert device(netns, "net2") == ("0a:00:00:00:92:05", 1500, {"10.92.0.5/24"})
    assert default_routes(netns) == ["eth0", "eth0"]
    held = {name: bed.node.vsctl("get", "Interface", name, "external_ids:iface-id").strip('"') for name in (PORT, NET1, NET2)}
    assert held == {PORT: "p.d", NET1: f"p.d.{BLUE}", NET2: f"p.d.{GREEN}"}
    assert added["net1"]["routes"] == [] and added["net1"]["ips"][0]["gateway"] == "10.91.0.1"
    for interface, config in (("eth0", {}), ("net1", {"provider": BLUE}), ("net2", {"provider": GREEN})):
        assert (await bed.call("check", netns, interface=interface, prevResult=added[interface], **config)).status == 200


async def test_del_takes_one_interface_and_with_eth0_all(bed: Bed, netns: str) -> None:
    await three_interfaces(bed, netns)
    assert (await bed.call("del", netns, interface="net1", provider=BLUE)).status == 200
    assert sorted(ports(bed)) == sorted([PORT, NET2, "ovn0"])
    assert device(netns, "eth0")[2] and device(netns, "net2")[2]
    assert (await bed.call("del", netns)).status == 200
    assert ports(bed) == ["ovn0"] and "_h" not in links()


async def test_an_agent_that_starts_again_knows_all_interfaces(a_node: Node, netns: str) -> None:
    async with running(a_node) as first:
        await first.ready()
        added = await three_interfaces(first, netns, ingress_rate="300")
        await first.settled()
    async with running(a_node) as second:
        await second.ready()
        second.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE, mtu=1300)
        second.pod(further={BLUE: BLUE_ANNOTATIONS, GREEN: GREEN_ANNOTATIONS}, ingress_rate="300")
        await second.settled()
        assert second.writes[0] == 0, "nothing changed"
        assert (await second.call("check", netns, interface="net1", provider=BLUE, prevResult=added["net1"])).status == 200
        assert (await second.call("del", "")).status == 200
        assert ports(second) == ["ovn0"]


async def test_two_interfaces_in_one_network(bed: Bed, netns: str) -> None:
    """The controller tells them apart by the names of their interfaces."""
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    other = BLUE_ANNOTATIONS | {"ip_address": "10.91.0.6,fd00:91::6", "mac_address": "0a:00:00:00:91:06"}
    bed.pod(further={f"{BLUE}.net1": BLUE_ANNOTATIONS, f"{BLUE}.net2": other})
    for interface in ("net1", "net2"):
        assert (await bed.add(netns, interface=interface, provider=BLUE)).status == 200
    assert [device(netns, interface)[0] for interface in ("net1", "net2")] == ["0a:00:00:00:91:05", "0a:00:00:00:91:06"]
    assert bed.agent.switch.interfaces[NET2].external_ids["iface-id"] == f"p.d.{BLUE}.net2"
    for block in ("10.91.0.", "fd00:91::"):
        assert [way(netns, f"{block}{host}", f"{block}9") for host in (5, 6)] == ["net1", "net2"]


@pytest.mark.parametrize("default", ["eth0", "net1"])
async def test_an_address_answers_by_its_interface_whoever_asks(bed: Bed, netns: str, default: str) -> None:
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    bed.subnet("green", "10.92.0.0/24", provider=GREEN)
    first, blue = (str(default == name).lower() for name in ("eth0", "net1"))
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"default_route": blue}, GREEN: GREEN_ANNOTATIONS}, default_route=first)
    await bed.add(netns)
    assert "proto 111" not in inside(netns, "rule"), "one interface needs no rules"
    for interface, provider in (("net1", BLUE), ("net2", GREEN)):
        assert (await bed.add(netns, interface=interface, provider=provider)).status == 200
    v4 = {"10.16.0.": "eth0 10.16.0.1", "10.91.0.": "net1 10.91.0.1", "10.92.0.": "net2 10.92.0.254"}
    v6 = {"fd00:10:16::": "eth0 fd00:10:16::1", "fd00:91::": "net1 fd00:91::1"}
    for gateways, outside in ((v4, "198.51.100."), (v6, "2001:db8::")):
        for own, by_gateway in gateways.items():
            inside(netns, "address", "add", f"{own}77", "dev", by_gateway.split()[0], *(["nodad"] if ":" in own else []))  # a Vip
            for asker in (*gateways, outside):
                for source in (f"{own}5", f"{own}77"):
                    assert way(netns, source, f"{asker}9") == (by_gateway.split()[0] if asker == own else by_gateway), (source, asker)
        assert way(netns, "", f"{outside}9").startswith(default), "its own connections"


async def test_routes_that_the_pod_adds_keep_their_effect(bed: Bed, netns: str) -> None:
    await three_interfaces(bed, netns)
    inside(netns, "link", "add", "tunnel", "up", "type", "veth", "peer", "far")
    inside(netns, "link", "set", "far", "up")
    inside(netns, "route", "add", "203.0.113.0/24", "dev", "tunnel")
    for source, gateway, name in (("10.16.0.5", "10.16.0.9", "eth0"), ("10.91.0.5", "10.91.0.9", "net1")):
        inside(netns, "route", "replace", "default", "via", gateway)
        assert way(netns, source, "198.51.100.9") == f"{name} {gateway}"
        assert way(netns, source, "203.0.113.9") == "tunnel"
    inside(netns, "netns", "exec", Path(netns).name, "sysctl", "-qw", "net.ipv4.ip_forward=1")
    assert "dev eth0" in inside(netns, "route", "get", "10.16.0.9", "from", "10.91.0.9", "iif", "net1")  # forwarded; codespell:ignore


async def test_answers_follow_a_new_gateway_and_a_new_address(bed: Bed, netns: str) -> None:
    await three_interfaces(bed, netns)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"gateway": "10.91.0.2,fd00:91::2"}, GREEN: GREEN_ANNOTATIONS})
    await eventually(lambda: way(netns, "fd00:91::5", "2001:db8::9") == "net1 fd00:91::2", "the new gateway")
    assert way(netns, "10.91.0.5", "198.51.100.9") == "net1 10.91.0.2"
    await bed.call("del", netns, interface="net1", provider=BLUE)
    inside(netns, "rule", "add", "from", "10.91.0.5", "table", "111099", "protocol", "111")  # as an older version wrote it
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"ip_address": "10.91.0.6,fd00:91::6"}, GREEN: GREEN_ANNOTATIONS})
    assert (await bed.add(netns, interface="net1", provider=BLUE)).status == 200
    assert way(netns, "10.91.0.6", "10.92.0.9") == "net1 10.91.0.1"
    assert "10.91.0.5" not in inside(netns, "rule")


async def test_the_interface_of_another_plugin_answers_by_itself(bed: Bed, netns: str) -> None:
    """Such a plugin makes the device, asks for addresses, and then sets them."""
    bed.pod(further={MAC: ADDRESS_ALONE})
    await bed.add(netns)
    inside(netns, "link", "add", "net1", "link", "eth0", "type", "macvlan")
    assert (await bed.call("add", netns, interface="net1", **MACVLAN)).status == 200
    inside(netns, "address", "add", "172.20.0.5/24", "dev", "net1")
    assert way(netns, "172.20.0.5", "198.51.100.9") == "net1 172.20.0.1"
    assert way(netns, "10.16.0.5", "172.20.0.9") == "eth0 10.16.0.1"


async def test_the_way_out_is_where_the_annotation_says(bed: Bed, netns: str) -> None:
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"default_route": "true"}})
    first = (await bed.add(netns)).json
    assert default_routes(netns) == ["eth0", "eth0"]
    second = (await bed.add(netns, interface="net1", provider=BLUE)).json
    assert default_routes(netns) == ["net1", "net1"]
    assert (await bed.call("check", netns, prevResult=first)).status == 200, "eth0 has given it away"
    assert (await bed.call("check", netns, interface="net1", provider=BLUE, prevResult=second)).status == 200
    await bed.call("del", netns)
    bed.pod(default_route="false")
    with pod_namespace(f"{bed.node.home.name}-alone") as alone:
        assert (await bed.add(alone)).json["routes"] == []
        assert default_routes(alone) == []


async def test_an_interface_whose_address_comes_from_outside(bed: Bed, netns: str) -> None:
    """Its Subnet has no ``cidrBlock``. The pod's ``eth0`` cannot be so."""
    bed.subnet("blue", "", provider=BLUE, vlan="office")
    bed.agent.context.uplinks = {"net1": UplinkReport("eth1", 1450)}
    bare = BLUE_ANNOTATIONS | {"ip_address": "", "cidr": "", "gateway": "", "provider_network": "net1"}
    bed.pod(further={BLUE: bare})
    assert (await bed.add(netns)).status == 200
    answer = await bed.add(netns, interface="net1", provider=BLUE)
    assert answer.status == 200, answer.text
    assert answer.json["ips"] == answer.json["routes"] == []
    assert device(netns, "net1") == ("0a:00:00:00:91:05", 1450, set())
    assert (await bed.call("check", netns, interface="net1", provider=BLUE, prevResult=answer.json)).status == 200
    bed.pod("alone", ip_address="", cidr="", gateway="")
    with pod_namespace(f"{bed.node.home.name}-alone") as alone:
        refused = await bed.call("add", alone, container="f" * 16, pod="alone")
        assert "Kubernetes starts no pod without; use it for a secondary interface" in refused.json["msg"]


async def test_routes_of_the_network_and_of_the_pod(bed: Bed, netns: str) -> None:
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"routes": json.dumps([{"dst": "192.168.0.0/16", "gw": "10.91.0.9"}])}})
    configured = [{"dst": "198.51.100.0/24", "gw": "10.91.0.8"}, {"dst": "192.168.0.0/16", "gw": "10.91.0.8"}]
    assert (await bed.add(netns)).status == 200
    answer = await bed.add(netns, interface="net1", provider=BLUE, routes=configured)
    held = inside(netns, "route")
    assert "198.51.100.0/24 via 10.91.0.8 dev net1" in held and "192.168.0.0/16 via 10.91.0.9 dev net1" in held
    assert len(answer.json["routes"]) == 2
    refused = await bed.call("add", netns, interface="net2", provider=BLUE, routes=[{"dst": "10.0.0.0", "gw": "10.91.0.8"}])
    assert refused.json["code"] == 7 and "'10.0.0.0' is not a CIDR block" in refused.json["msg"]


async def test_rates_and_mirrors_are_those_of_the_interface(bed: Bed, netns: str) -> None:
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"ingress_rate": "20"}}, ingress_rate="10")
    assert (await bed.add(netns)).status == (await bed.add(netns, interface="net1", provider=BLUE)).status == 200

    def rate(port: str) -> str:
        qos = bed.node.vsctl("get", "Port", port, "qos")  # a change replaces this row
        return bed.node.vsctl("--if-exists", "get", "QoS", qos, "other_config:max-rate").strip('"')

    assert (rate(PORT), rate(NET1)) == ("10000000", "20000000")
    bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"ingress_rate": "30"}}, ingress_rate="10")
    await eventually(lambda: (rate(PORT), rate(NET1)) == ("10000000", "30000000"), "changed live")


async def test_an_address_that_is_pretended_makes_no_interface(bed: Bed, netns: str) -> None:
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS})
    bed.pages.write(f"p.d.{BLUE}", "u1", "10.91.0.7", "fd00:91::5", mac=BLUE_ANNOTATIONS["mac_address"], subnet="blue")
    answer = await bed.call("add", netns, interface="net1", provider=BLUE)
    assert f"annotation {BLUE}.kubernetes.io/ip_address of pod d/p in network {BLUE} says" in answer.json["msg"]
    bed.pages.write(f"p.d.{MAC}", "u1", "172.20.0.7", mac="", subnet="mac")
    bed.pod(further={MAC: ADDRESS_ALONE | {"ip_address": "172.20.0.7"}})
    bed.pages.write(f"p.d.{MAC}", "u1", "172.20.0.8", mac="", subnet="mac")
    assert "says '172.20.0.7'" in (await bed.call("add", netns, interface="net1", **MACVLAN)).json["msg"]
    assert ports(bed) == ["ovn0"]


async def test_the_port_of_another_container_is_left_alone(bed: Bed, netns: str) -> None:
    """The names of secondary interfaces' ports have eight letters of the container's id."""
    bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
    bed.pod(further={BLUE: BLUE_ANNOTATIONS})
    assert (await bed.add(netns, interface="net1", provider=BLUE)).status == 200
    bed.pod("q", "u2", further={BLUE: BLUE_ANNOTATIONS | {"ip_address": "10.91.0.6,fd00:91::6"}})
    with pod_namespace(f"{bed.node.home.name}-other") as other:
        answer = await bed.call("add", other, "abcdef01ffffffff", "q", "u2", "net1", provider=BLUE)
    assert answer.json["code"] == 11 and "another pod's" in answer.json["msg"]
    assert device(netns, "net1")[2]


async def test_gc_of_one_network_and_of_all(bed: Bed, netns: str) -> None:
    await three_interfaces(bed, netns)
    container = {"containerID": "abcdef0123456789"}
    blue_alone = {"cni.dev/valid-attachments": [container | {"ifname": "net1"}]}
    assert (await bed.call("gc", provider=BLUE, **blue_alone)).status == 200
    assert (await bed.call("gc", **MACVLAN, **{"cni.dev/valid-attachments": []})).status == 200
    assert len(ports(bed)) == 4
    assert (await bed.call("gc", provider=GREEN, **{"cni.dev/valid-attachments": []})).status == 200
    assert sorted(ports(bed)) == sorted([PORT, NET1, "ovn0"])
    assert (await bed.call("gc", **{"cni.dev/valid-attachments": [container | {"ifname": "eth0"}]})).status == 200
    assert len(ports(bed)) == 3, "a runtime need not know of secondary interfaces"
    assert (await bed.call("gc", **{"cni.dev/valid-attachments": []})).status == 200
    assert ports(bed) == ["ovn0"]


async def test_beside_another_cni_plugin(a_node: Node, netns: str) -> None:
    """It makes ``eth0``, and the node's own network is its own. What we left there from before goes."""

    def ours() -> list[str]:
        return [word for word in ("ovn0 ", "10.16.0.0", "table inet ovnloom") if word in sh("ip", "route") + sh("nft", "list", "ruleset")]

    folder = a_node.home / "net.d"
    folder.mkdir()
    async with running(a_node) as first:
        await first.ready()
        await first.settled()
        await first.agent._offer_network()
        assert ours() and len(list(folder.iterdir())) == 1
    config = Config(cluster=ClusterConfig(non_primary_cni=True))
    async with running(a_node, config=config) as bed:
        await bed.ready()
        await bed.settled()
        await bed.agent._offer_network()
        await eventually(lambda: ours() == [], "routes, rules and ovn0 go")
        assert list(folder.iterdir()) == []
        bed.subnet("blue", "10.91.0.0/24,fd00:91::/64", provider=BLUE)
        bed.pod(further={BLUE: BLUE_ANNOTATIONS | {"ingress_rate": "20"}})
        assert (await bed.add(netns, interface="net1", provider=BLUE)).status == 200
        assert device(netns, "net1")[2] == {"10.91.0.5/24", "fd00:91::5/64"} and default_routes(netns) == []
        assert bed.node.vsctl("get", "Port", NET1, "qos") != "[]"
        bed.pod(further={BLUE: BLUE_ANNOTATIONS})
        await eventually(lambda: bed.node.vsctl("get", "Port", NET1, "qos") == "[]", "no rate any more")
        assert "another CNI plugin makes eth0 of pods" in (await bed.call("add", netns)).json["msg"]


async def test_addresses_for_another_plugin(bed: Bed, netns: str) -> None:
    """As macvlan asks with ``ipam.type: kube-ovn``. It makes the interface itself."""
    bed.pod(further={MAC: ADDRESS_ALONE})
    first = (await bed.add(netns)).json
    answer = await bed.call("add", netns, interface="net1", **MACVLAN)
    ips = [{"address": "172.20.0.5/24", "gateway": "172.20.0.1"}]
    assert answer.json == {"cniVersion": "1.0.0", "ips": ips, "routes": [], "dns": {}}
    assert ports(bed) == [PORT, "ovn0"] or ports(bed) == ["ovn0", PORT]
    assert (await bed.call("check", netns, interface="net1", prevResult=answer.json, **MACVLAN)).status == 200
    assert (await bed.call("del", netns, interface="net1", **MACVLAN)).status == 200
    assert (await bed.call("del", netns, **MACVLAN)).status == 200, "also under the name ``eth0``"
    assert (await bed.call("check", netns, prevResult=first)).status == 200
    bed.pod(further={MAC: ADDRESS_ALONE | {"ip_address": "172.20.0.6"}})
    differs = await bed.call("check", netns, interface="net1", prevResult=answer.json, **MACVLAN)
    assert "no longer has the address 172.20.0.5/24" in differs.json["msg"]


async def test_another_plugin_may_be_the_way_out(bed: Bed, netns: str) -> None:
    """It would fail to add a second default route."""
    bed.pod(further={MAC: ADDRESS_ALONE})
    await bed.add(netns)
    way_out = {**MACVLAN, "ipam": {**MACVLAN["ipam"], "routes": [{"dst": "0.0.0.0/0", "gw": "172.20.0.1"}]}}  # type: ignore[dict-item]
    assert (await bed.call("add", netns, interface="net1", **way_out)).json["routes"] == [{"dst": "0.0.0.0/0", "gw": "172.20.0.1"}]
    assert default_routes(netns) == ["eth0"], "that of IPv6 alone"
