"""The agent on a real node: real namespaces, a real switch in userspace, real nftables."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable
from pathlib import Path

import pytest

from ovnloom.agent.flows.ra_guard import mark_older_ports
from ovnloom.agent.runtime import attach
from ovnloom.core.config import ClusterConfig
from ovnloom.core.desired.host import HostState, Route
from ovnloom.core.hooks import AgentHooks, hookimpl
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.plugin_host.plugins import NoSettings, Plugin, PluginSet
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.kernel import netns as netns_of
from ovnloom.sdk.names import MAY_ROUTE
from tests.agent.conftest import PATIENCE, POD_NOTES, Answer, Bed, meta, running
from tests.agent.node import Node, advertise_router, in_namespace, pod_namespace, sh, wait

pytestmark = pytest.mark.node

PORT = "abcdef012345_h"


async def eventually(condition: object, what: str) -> None:
    """What the agent does by itself, after a notice, has no other sign than the state that it makes."""
    await asyncio.to_thread(wait, condition, what, PATIENCE)


def links() -> str:
    return sh("ip", "-br", "link")


def ports(bed: Bed) -> list[str]:
    return bed.node.vsctl("list-ports", "br-int").split()


# the node


async def test_ovn0_is_as_wanted(bed: Bed) -> None:
    await bed.settled()
    link = json.loads(sh("ip", "-j", "address", "show", "ovn0"))[0]
    assert (link["address"], link["mtu"], "UP" in link["flags"]) == ("0a:00:00:00:40:02", 1500, True)
    assert {a["local"] for a in link["addr_info"] if a["scope"] == "global"} == {"100.64.0.2", "fd00:100:64::2"}
    await eventually(lambda: "fe80:" in sh("ip", "address", "show", "ovn0", "scope", "link"), "the link-local address that IPv6 needs")
    assert not sh("ip", "address", "show", "ovn0", "tentative")
    assert "10.16.0.0/16 via 100.64.0.1 dev ovn0" in sh("ip", "route") and "src 192.0.2.2" in sh("ip", "route", "show", "10.16.0.0/16")
    assert "fd00:10:16::/112 via fd00:100:64::1" in sh("ip", "-6", "route")
    assert 'oifname "ovn0" ct status dnat ip saddr @subnets4 masquerade fully-random' in sh("nft", "list", "table", "inet", "ovnloom")
    assert "snat ip to ip saddr:61440-65535" in sh("nft", "list", "table", "inet", "ovnloom")
    assert "192.0.2.3 }" in sh("nft", "list", "set", "inet", "ovnloom", "nodes4")
    assert bed.node.vsctl("get", "Interface", "ovn0", "external_ids:iface-id") == "node-node1"
    assert sh("cat", "/proc/sys/net/ipv4/neigh/ovn0/retrans_time_ms").strip() == "100"


async def test_an_mtu_that_tunnels_cannot_carry_keeps_the_pod_of_the_agent_from_being_ready(bed: Bed) -> None:
    await eventually(lambda: bed.agent._not_ready() == bed.agent.unready(), "all that there is to do")
    bed.agent.host._configured_mtu = 1501
    bed.agent.host.changed()
    message = "pods have an MTU of 1501 (networking.MTU), but the tunnels leave 1500: larger packets to other nodes are lost"
    await eventually(lambda: message in bed.agent._not_ready(), "the message")
    assert message not in bed.agent.unready(), "pods get their network all the same"


async def test_an_agent_that_starts_again_writes_nothing(a_node: Node, netns: str) -> None:
    async with running(a_node) as first:
        await first.ready()
        first.pod()
        assert (await first.add(netns)).status == 200
        await first.settled()
        assert all(first.writes)
    before = sh("ip", "-n", Path(netns).name, "address", "show", "scope", "global")
    async with running(a_node) as second:
        await second.ready()
        await second.settled()
        assert second.writes == (0, 0, 0)
        assert PORT in ports(second)
    assert sh("ip", "-n", Path(netns).name, "address", "show", "scope", "global") == before


@pytest.mark.parametrize(
    ("damage", "sign", "words"),
    [
        ("ip address delete 100.64.0.2/16 dev ovn0", "ip address show dev ovn0", "inet 100.64.0.2/16"),
        ("ip address add 100.64.9.9/16 dev ovn0", "ip -o address show dev ovn0 to 100.64.9.9", ""),
        ("ip route delete 10.16.0.0/16", "ip route", "10.16.0.0/16 via 100.64.0.1 dev ovn0"),
        ("ip route delete 100.64.0.0/16", "ip route", "100.64.0.0/16 dev ovn0"),
        ("ip link set ovn0 down", "ip route", "10.16.0.0/16 via 100.64.0.1 dev ovn0"),
        ("ip link set ovn0 mtu 1300", "ip link show dev ovn0", "mtu 1500"),
        ("nft delete table inet ovnloom", "nft list table inet ovnloom", "ct status dnat ip saddr @subnets4 masquerade"),
        ("nft flush chain inet ovnloom postrouting", "nft list table inet ovnloom", "ct status dnat ip saddr @subnets4 masquerade"),
        ("nft delete element inet ovnloom subnets4 { 10.16.0.0/16 }", "nft list table inet ovnloom", "10.16.0.0/16, 100.64.0.0/16"),
    ],
)
async def test_damage_is_mended(bed: Bed, damage: str, sign: str, words: str) -> None:
    def whole() -> bool:
        shown = sh(*sign.split(), check=False)
        return words in shown if words else not shown

    await bed.settled()
    await eventually(whole, "whole before the damage")
    sh(*damage.split())
    assert not whole() or "mtu" in damage  # of its port's MTU the switch takes care itself, and may be quicker than we look
    await eventually(whole, f"mended after {damage}")
    await bed.settled()
    writes = bed.writes
    await bed.settled()
    assert bed.writes == writes, "it does not go on writing"


async def test_services_that_become_addresses_do_not_wake_the_agent(bed: Bed) -> None:
    """kube-proxy with IPVS: an address, and a route of the kernel's, for each."""
    sh("ip", "link", "add", "kube-ipvs0", "type", "veth", "peer", "0svpi-ebuk")
    await eventually(lambda: not sh("ip", "-6", "address", "show", "tentative"), "the kernel has looked for duplicates of addresses")
    await bed.settled()
    woken: list[None] = []
    bed.agent.host.changed = lambda: woken.append(None)  # type: ignore[method-assign]
    bed.agent.host._notifications._network = bed.agent.host.changed
    notifications = bed.agent.host._notifications
    notifications.stop()
    notifications.start()
    sh("ip", "address", "add", "10.96.0.10/32", "dev", "kube-ipvs0")
    sh("ip", "address", "add", "fd00:10:96::a/128", "dev", "kube-ipvs0")
    await bed.settled()
    assert not woken
    sh("ip", "address", "add", "10.96.0.10/32", "dev", "ovn0")
    await eventually(lambda: woken, "woken by an address of ovn0")


async def test_others_that_drop_what_is_forwarded_are_noticed(bed: Bed) -> None:
    def accepted() -> bool:
        return sh("nft", "list", "chain", "ip", "filter", "FORWARD").count("ovn0") == 2

    sh("nft", "add", "table", "ip", "filter")
    chain = ("chain", "ip", "filter", "FORWARD")
    sh("nft", "add", *chain, "{ type filter hook forward priority 0; policy accept; }")
    await bed.settled()
    assert not accepted()
    sh("nft", *chain, "{ policy drop; }")
    await eventually(accepted, "after iptables -P FORWARD DROP")
    sh("nft", "flush", *chain)
    await eventually(accepted, "after iptables -F FORWARD")
    sh("nft", *chain, "{ policy accept; }")
    await eventually(lambda: not accepted(), "gone when nobody drops")
    sh("nft", "add", "rule", "ip", "filter", "FORWARD", "reject")
    await eventually(accepted, "after iptables -A FORWARD -j REJECT")


async def test_a_changed_port_of_the_switch_is_mended(bed: Bed) -> None:
    await asyncio.to_thread(bed.node.vsctl, "remove", "Interface", "ovn0", "external_ids", "iface-id")
    await eventually(lambda: "node-node1" in bed.node.vsctl("get", "Interface", "ovn0", "external_ids"), "iface-id")
    await asyncio.to_thread(bed.node.vsctl, "del-port", "br-int", "ovn0")
    await eventually(lambda: "100.64.0.2" in sh("ip", "address", "show"), "ovn0 is made again")


async def test_a_switch_that_starts_again_gets_its_ovn0_back(bed: Bed) -> None:
    bed.node.stop("ovs-vswitchd")
    sh("ip", "link", "delete", "ovn0")
    await eventually(lambda: any("no device ovn0" in problem for problem in bed.agent.unready()), "ovn0 is missed")
    await asyncio.to_thread(bed.node.start_switch)
    await bed.ready()
    await eventually(lambda: "10.16.0.0/16 via" in sh("ip", "route"), "the route by ovn0")
    assert "0a:00:00:00:40:02" in sh("ip", "link", "show", "ovn0")


async def test_other_tables_and_routes_are_left_alone(bed: Bed) -> None:
    await bed.settled()
    writes = bed.writes
    sh("nft", "add", "table", "inet", "another")
    sh("ip", "route", "add", "172.16.0.0/12", "via", "100.64.0.9", "dev", "ovn0")
    await bed.settled()
    assert bed.writes == writes
    assert "172.16.0.0/12" in sh("ip", "route")


async def test_subnets_come_and_go(bed: Bed) -> None:
    bed.subnet("more", "10.99.0.0/24", nat_outgoing=True)
    await eventually(lambda: "10.99.0.0/24 via" in sh("ip", "route") and "10.99.0.0/24" in sh("nft", "list", "ruleset"), "route and set")
    key = next(key for key in bed.agent.subnets._objects if key.name == "more")
    bed.agent.subnets.remove(key)
    await eventually(lambda: "10.99" not in sh("ip", "route") + sh("nft", "list", "ruleset"), "both gone")


async def test_the_databases_end_is_survived(bed: Bed, netns: str) -> None:
    bed.node.stop("ovsdb-server")
    switch = bed.agent.switch
    await asyncio.wait_for(switch.changes.wait_for(lambda: None if switch.connected else True), PATIENCE)
    assert (await bed.call("status", cniVersion="1.1.0")).json["code"] == 50
    assert (await bed.call("del", netns)).json["code"] == 11
    bed.node.start_database()
    await asyncio.wait_for(switch.changes.wait_for(lambda: switch.connected or None), PATIENCE)
    bed.pod()
    assert (await bed.add(netns)).status == 200


def lose_database(node: Node) -> None:
    node.close()
    (node.home / "conf.db").unlink()
    node.start_database()
    node.start_switch()


async def test_ports_come_back_after_the_database_is_lost(a_node: Node, netns: str) -> None:
    """But not one that somebody has removed, nor that of a pod which has ended meanwhile."""
    async with running(a_node) as bed:
        await bed.ready()
        with pod_namespace(f"{a_node.home.name}-removed") as removed, pod_namespace(f"{a_node.home.name}-ended") as ended:
            for name, container, namespace in (("p", "abcdef0123456789", netns), ("q", "1" * 16, removed), ("r", "2" * 16, ended)):
                bed.pod(name, f"uid-{name}")
                assert (await bed.add(namespace, container=container, pod=name, uid=f"uid-{name}")).status == 200
            ids = {key: value for key, value in bed.agent.switch.interfaces[PORT].external_ids.items() if key != "ovn-installed"}
            await asyncio.to_thread(a_node.vsctl, "del-port", "111111111111_h")
            sh("ip", "link", "delete", "222222222222_h")
            await asyncio.to_thread(lose_database, a_node)
            saved = a_node.home / "pod-ports"
            await eventually(lambda: sorted(ports(bed)) == [PORT, "ovn0"] and len([*saved.iterdir()]) == 1, "only the pod's port is back")
    lose_database(a_node)  # while no agent runs
    async with running(a_node) as bed:
        await bed.agent.switch.changes.wait_until(lambda: bed.agent.switch.connected)
        assert (
            await bed.call("gc", **{"cni.dev/valid-attachments": [{"containerID": "abcdef0123456789", "ifname": "eth0"}]})
        ).status == 200
        assert bed.agent.switch.interfaces[PORT].external_ids == ids
        assert (await bed.call("del", netns)).status == 200
        assert not [*saved.iterdir()]


async def test_node_state_is_asked_again_for_the_pods_that_were_read_and_for_no_other(bed: Bed) -> None:
    asked: list[str] = []

    class Reading(Plugin):
        name = "reading"

        @hookimpl
        def node_state(self, view: View) -> Iterable[HostState]:
            pod = view.get(PODS, "read", "d")
            asked.append(pod.metadata.annotations["ovn.kubernetes.io/example"] if pod else "none")
            return ()

    await bed.settled()
    bed.agent._plugins = PluginSet([*bed.agent._plugins.plugins, Reading(NoSettings(), ClusterConfig())], AgentHooks)
    bed.subnet("more", "10.99.0.0/24")
    await eventually(lambda: asked == ["none"], "asked")
    bed.pod("another")
    bed.pod("read", example="1")
    await eventually(lambda: asked == ["none", "1"], "asked again")
    bed.pod("another", routed="")
    bed.pod("read", example="2")
    await eventually(lambda: asked == ["none", "1", "2"], "asked again")


# pods


async def test_add_makes_the_interface(bed: Bed, netns: str) -> None:
    bed.pod()
    answer = await bed.add(netns)
    assert answer.status == 200, answer.text
    assert [ip["address"] for ip in answer.json["ips"]] == ["10.16.0.5/16", "fd00:10:16::5/112"]
    inside = Path(netns).name
    link = json.loads(sh("ip", "-n", inside, "-j", "address", "show", "eth0"))[0]
    assert (link["address"], link["mtu"], link["operstate"]) == ("0a:00:00:00:00:05", 1500, "UP")
    assert "default via 10.16.0.1" in sh("ip", "-n", inside, "route")
    assert "default via fd00:10:16::1" in sh("ip", "-n", inside, "-6", "route")
    assert "inet6" not in sh("ip", "address", "show", PORT), "the node's end must not speak"
    assert bed.node.vsctl("get", "Interface", PORT, "external_ids:iface-id") == "p.d"


async def test_a_repeated_add_gives_the_switch_the_new_device(bed: Bed, netns: str) -> None:
    bed.pod()
    assert (await bed.add(netns)).status == 200
    switch, again = bed.agent.switch, asyncio.create_task(bed.call("add", netns))
    first = switch.ports[PORT].uuid
    await asyncio.wait_for(switch.changes.wait_until(lambda: PORT in switch.ports and switch.ports[PORT].uuid != first), PATIENCE)
    await bed.installed()
    assert (await again).status == 200
    inside, bridge, match = Path(netns).name, f"unix:{bed.node.home}/br-int.mgmt", "udp,tp_dst=9"
    sh("ip", "-n", inside, "neighbour", "replace", "10.16.0.1", "lladdr", "0a:00:00:00:00:01", "dev", "eth0")
    bed.node.run("ovs-ofctl", "add-flow", bridge, f"{match},actions=drop")

    def has_read_one() -> bool:
        sh("ip", "netns", "exec", inside, "bash", "-c", "echo >/dev/udp/10.16.0.1/9")
        return "n_packets=0," not in bed.node.run("ovs-ofctl", "dump-flows", bridge, match)

    await asyncio.to_thread(wait, has_read_one, "packet of the pod in the switch")


async def test_hook_pod_routes_gives_a_pod_its_routes(bed: Bed, netns: str) -> None:
    asked = [{"dst": "192.168.0.0/16", "gw": "10.16.0.9"}, {"dst": "fd01::/64", "gw": "fd00:10:16::9"}, {"gw": "10.16.0.8"}]
    bed.pod(routes=json.dumps(asked))
    answer = await bed.add(netns)
    inside = Path(netns).name
    held = sh("ip", "-n", inside, "route") + sh("ip", "-n", inside, "-6", "route")
    for words in ("192.168.0.0/16 via 10.16.0.9", "fd01::/64 via fd00:10:16::9", "default via 10.16.0.8", "default via fd00:10:16::1"):
        assert words in held
    assert "default via 10.16.0.1" not in held
    assert {"dst": "192.168.0.0/16", "gw": "10.16.0.9"} in answer.json["routes"] and len(answer.json["routes"]) == 4
    assert (await bed.call("check", netns, prevResult=answer.json)).status == 200
    sh("ip", "-n", inside, "route", "delete", "192.168.0.0/16")
    assert "lost the route to 192.168.0.0/16 via 10.16.0.9" in (await bed.call("check", netns, prevResult=answer.json)).json["msg"]


async def test_a_pod_that_runs_follows_to_another_gateway(a_node: Node, netns: str) -> None:
    """As when its Subnet's ``u2oInterconnection`` is switched on and off again, here while the agent is away."""

    def ways_out() -> set[str]:
        held = sh("ip", "-n", Path(netns).name, "route") + sh("ip", "-n", Path(netns).name, "-6", "route")
        return {line.split()[2] for line in held.splitlines() if line.startswith("default via")}

    async with running(a_node) as first:
        await first.ready()
        first.pod()
        answer = await first.add(netns)
        first.pod(default_gateway="10.16.0.9,fd00:10:16::9")
        await eventually(lambda: ways_out() == {"10.16.0.9", "fd00:10:16::9"}, "both families follow")
        await first.settled()
        assert (await first.call("check", netns, prevResult=answer.json)).status == 200
    async with running(a_node) as second:
        second.pod()
        await eventually(lambda: ways_out() == {"10.16.0.1", "fd00:10:16::1"}, "the Subnet's again")
        await second.settled()
        sh("ip", "-n", Path(netns).name, "route", "replace", "default", "via", "10.16.0.77")
        second.pod(default_gateway="10.16.0.9,fd00:10:16::9")
        await eventually(lambda: ways_out() == {"10.16.0.77", "fd00:10:16::9"}, "what somebody in the pod has chosen stays")


async def test_a_pod_does_not_get_the_gateway_of_its_successor(bed: Bed, netns: str) -> None:
    """As in a StatefulSet whose Subnet is renumbered: the next pod has its addresses before this one's port is gone."""
    bed.pod()
    await bed.add(netns)
    bed.pod(uid="u2", ip_address="10.16.0.201,fd00:10:16::201", default_gateway="10.16.0.9,fd00:10:16::9")
    await bed.agent.gateways.applied()
    assert "default via 10.16.0.1 " in sh("ip", "-n", Path(netns).name, "route")


async def test_a_plugin_that_raises_in_attach_keeps_its_pod_alone_from_starting(bed: Bed, netns: str) -> None:
    class Routing(Plugin):
        name = "routing"

        @hookimpl
        def pod_routes(self, pod: Pod) -> Iterable[Route]:
            if pod.metadata.name == "p":
                raise ZeroDivisionError("broken")
            return ()

    bed.agent._plugins = PluginSet([*bed.agent._plugins.plugins, Routing(NoSettings(), ClusterConfig())], AgentHooks)
    bed.pod()
    answer = await bed.call("add", netns)
    assert answer.status == 500 and "plugin routing cannot attach pod d/p: broken" in answer.json["msg"]
    assert ports(bed) == ["ovn0"] and PORT not in links() and "eth0" not in sh("ip", "-n", Path(netns).name, "link")
    bed.pod("other", "u2")
    assert (await bed.add(netns, pod="other", uid="u2")).status == 200


async def test_add_is_woken_by_the_annotations(bed: Bed, netns: str) -> None:
    adding = asyncio.create_task(bed.add(netns))
    for notes in ({"allocated": "", "routed": ""}, {"routed": ""}):
        bed.pod(**notes)
        await bed.settled()
        assert not adding.done() and PORT not in ports(bed)
    bed.pod()
    assert (await adding).status == 200


async def test_the_namespace_of_a_process_that_only_the_runtime_sees(bed: Bed, netns: str) -> None:
    """As cri-dockerd calls: the path of a process of the node, and no uid."""
    bed.pod()
    inode = int(sh("stat", "--format=%i", netns))
    seen_by_runtime = {"netns": f"/proc/{2**22 + 1}/ns/net", "netns_inode": inode, "uid": ""}
    added = (await bed.add(**seen_by_runtime)).json
    assert added["interfaces"][0]["sandbox"] == seen_by_runtime["netns"]
    assert "10.16.0.5/16" in sh("ip", "-n", Path(netns).name, "address", "show", "eth0")
    assert bed.node.vsctl("get", "Interface", PORT, "external_ids:pod_netns").strip('"') == netns, "by which kubectl ko enters it"
    assert (await bed.call("check", prevResult=added, **seen_by_runtime)).status == 200
    assert (await bed.call("add", **seen_by_runtime | {"netns_inode": 1})).json[
        "msg"
    ] == f"CNI_NETNS: there is no {seen_by_runtime['netns']}"


async def test_a_pod_of_the_same_name_with_another_uid_is_not_taken(bed: Bed, netns: str) -> None:
    bed.pod(uid="the-one-before")
    adding = asyncio.create_task(bed.add(netns))
    await bed.settled()
    assert not adding.done()
    bed.pod()
    assert (await adding).status == 200


@pytest.mark.parametrize(
    "pretended", [{"ip_address": "10.16.0.9"}, {"mac_address": "0a:00:00:00:00:09"}, {"logical_switch": "join"}], ids=str
)
async def test_who_pretends_an_address_gets_no_interface(bed: Bed, netns: str, pretended: dict[str, str]) -> None:
    """Annotations are their author's until the controller has written them; the page of the ledger is only the controller's."""
    bed.pod()
    bed.pod(ip=False, **pretended)
    answer = await bed.call("add", netns)
    [(key, value)] = pretended.items()
    assert answer.status == 503 and f"{key} of pod d/p says {value!r}, but the controller gave it" in answer.json["msg"]
    assert ports(bed) == ["ovn0"] and PORT not in links()
    bed.pod()
    assert (await bed.add(netns)).status == 200


async def test_a_pod_that_routes_for_others_may_say_so(bed: Bed, netns: str) -> None:
    """Where the controller allows it. A pod that does not ask for it may not, although its predecessor did."""
    for container, wish, right in (("1", "false", "true"), ("2", "false", "false"), ("3", "true", "true")):
        bed.pod(uid=f"u{container}", port_security=wish)
        bed.pages.write(
            "p.d", f"u{container}", "10.16.0.5", "fd00:10:16::5", mac="0a:00:00:00:00:05", subnet="ovn-default", **{MAY_ROUTE: right}
        )
        assert (await bed.add(netns, container=container * 16, uid=f"u{container}")).status == 200
        ids = bed.agent.switch.interfaces[f"{container * 12}_h"].external_ids
        assert ids["ovnloom-router"] == ("true" if container == "1" else "false")
        await bed.call("del", netns, container=container * 16)


async def test_a_router_that_an_older_version_attached_is_still_heard(bed: Bed, netns: str) -> None:
    bed.pod(port_security="false")
    assert (await bed.add(netns)).status == 200
    assert "ovnloom-router" not in bed.agent.switch.interfaces[PORT].external_ids
    marking = asyncio.create_task(mark_older_ports(bed.agent.switch, bed.agent.pods, bed.pages))  # type: ignore[arg-type]  # as in Bed
    await bed.settled()
    assert not marking.done(), "an older controller does not say who may"
    bed.pages.write("p.d", "u1", "10.16.0.5", "fd00:10:16::5", mac=POD_NOTES["mac_address"], subnet="ovn-default", **{MAY_ROUTE: "true"})
    await asyncio.wait_for(marking, PATIENCE)
    assert 'ovnloom-router="true"' in bed.node.vsctl("get", "Interface", PORT, "external_ids")


async def test_add_waits_for_the_ledger(bed: Bed, netns: str) -> None:
    bed.pages.write("p.d", "the-one-before", "10.16.0.5", "fd00:10:16::5", mac=POD_NOTES["mac_address"], subnet="ovn-default")
    bed.pod(ip=False)
    adding = asyncio.create_task(bed.add(netns))
    await bed.settled()
    assert not adding.done() and PORT not in ports(bed)
    bed.pod()
    assert (await adding).status == 200


async def test_a_subnets_own_mtu_counts(bed: Bed, netns: str) -> None:
    bed.subnet("small", "10.20.0.0/16", mtu=1300)
    bed.pod(logical_switch="small", ip_address="10.20.0.5", cidr="10.20.0.0/16", gateway="10.20.0.1")
    assert (await bed.add(netns)).status == 200
    assert "mtu 1300" in sh("ip", "-n", Path(netns).name, "link", "show", "eth0")


@pytest.mark.parametrize(("nic", "routes"), [(9000, {1500}), (1300, {None})])
async def test_on_a_routed_vlan_a_pod_receives_what_hosts_send_and_sends_what_tunnels_carry(
    bed: Bed, netns: str, nic: int, routes: set[int | None]
) -> None:
    node = bed.agent.nodes.get("", "node1")
    assert node
    node.metadata.labels["office.provider-network.kubernetes.io/mtu"] = str(nic)
    bed.subnet("desks", "10.20.0.0/16,fd00:20::/64", vlan="office", u2o_interconnection=True)
    place = {"logical_switch": "desks", "provider_network": "office", "cidr": "10.20.0.0/16,fd00:20::/64"}
    bed.pod(ip_address="10.20.0.5,fd00:20::5", gateway="10.20.0.1,fd00:20::1", **place)
    assert (await bed.add(netns)).status == 200
    assert f"mtu {nic}" in sh("ip", "-n", Path(netns).name, "link", "show", "eth0")
    targets = ("10.20.0.9", "10.16.0.9", "fd00:20::9", "fd00:10:16::9")
    found = [json.loads(sh("ip", "-j", "-n", Path(netns).name, "route", "get", target))[0] for target in targets]
    assert {route.get("metrics", [{}])[0].get("mtu") for route in found} == routes


async def without_flows(bed: Bed, netns: str) -> Answer:
    """The answer to an ADD whose time is over when only ovn-controller has not done its part."""
    adding = asyncio.create_task(bed.call("add", netns))
    async with asyncio.timeout(PATIENCE):
        while not (late := [one for one in bed.agent.attaching._adding if "ovn-installed" in one.waiting_for]):  # noqa: ASYNC110
            await asyncio.sleep(0.01)
    assert late[0].deadline
    late[0].deadline.reschedule(0)
    return await adding


@pytest.mark.parametrize(
    ("notes", "stage"), [(None, "API server"), ({"allocated": ""}, "allocated"), ({"routed": ""}, "routed"), ({}, "ovn-installed")], ids=str
)
async def test_add_gives_up_with_the_stage_and_leaves_nothing(a_node: Node, netns: str, notes: dict[str, str] | None, stage: str) -> None:
    async with running(a_node, patience=0.5 if notes != {} else PATIENCE) as bed:
        await bed.ready()
        if notes is not None:
            bed.pod(**notes)
        answer = await (bed.call("add", netns) if notes != {} else without_flows(bed, netns))
        assert answer.status == 503 and answer.json["code"] == 11 and stage in answer.json["msg"]
        assert ports(bed) == ["ovn0"] and PORT not in links()


async def test_the_limit_of_vxlan_is_said_to_who_waits_for_flows(a_node: Node, netns: str) -> None:
    await asyncio.to_thread(a_node.vsctl, "set", "Open_vSwitch", ".", "external_ids:ovn-encap-type=vxlan")
    async with running(a_node) as bed:
        await bed.ready()
        bed.pod()
        assert "vxlan a Subnet has room for 2047 ports" in (await without_flows(bed, netns)).json["msg"]


async def test_a_client_that_hangs_up_leaves_nothing(a_node: Node, netns: str) -> None:
    async with running(a_node) as bed:
        await bed.ready()
        bed.pod()
        adding = asyncio.create_task(bed.call("add", netns))
        await bed.plugged(PORT)
        adding.cancel()
        await eventually(lambda: PORT not in links() and PORT not in ports(bed), "undone")


async def test_a_port_that_is_taken_away_ends_the_waiting(bed: Bed, netns: str) -> None:
    bed.pod()
    adding = asyncio.create_task(bed.call("add", netns))
    await bed.plugged(PORT)
    await asyncio.to_thread(bed.node.vsctl, "del-port", "br-int", PORT)
    answer = await adding
    assert answer.json["code"] == 11 and "was removed from br-int" in answer.json["msg"]
    assert PORT not in links()


async def test_a_deleted_pod_ends_the_waiting(bed: Bed, netns: str) -> None:
    bed.pod(routed="")
    adding = asyncio.create_task(bed.call("add", netns))
    await bed.waits()
    bed.agent.pods.remove(next(iter(bed.agent.pods._objects)))
    assert "deleted" in (await adding).json["msg"]


async def test_a_pod_that_is_being_deleted_gets_no_interface(bed: Bed, netns: str) -> None:
    """Whatever is waited for, and without a word of the runtime's."""
    for number, notes in enumerate(({"allocated": ""}, {})):
        bed.pod(uid=f"u{number}", **notes)
        adding = asyncio.create_task(bed.call("add", netns, uid=f"u{number}"))
        await bed.waits()
        assert not adding.done()
        bed.pod(uid=f"u{number}", deleted=True, **notes)
        answer = await asyncio.wait_for(adding, PATIENCE / 2)
        assert answer.json["msg"] == "pod d/p is being deleted, so it gets no network any more"
        assert ports(bed) == ["ovn0"] and PORT not in links()


async def test_a_pod_that_ended_gets_no_interface(bed: Bed, netns: str) -> None:
    bed.pod(phase="Failed")
    assert "has ended (Failed)" in (await bed.call("add", netns)).json["msg"]


async def test_del_ends_the_waiting_of_the_same_container(bed: Bed, netns: str) -> None:
    bed.pod(routed="")
    adding = asyncio.create_task(bed.call("add", netns))
    other = asyncio.create_task(bed.call("add", netns, container="fedcba9876543210"))
    await bed.waits(2)
    assert (await asyncio.wait_for(bed.call("del", netns), PATIENCE / 2)).status == 200
    assert "container abcdef0123456789 is being deleted" in (await adding).json["msg"]
    assert not other.done()
    other.cancel()


@pytest.mark.parametrize("now", [None, "u2"])
async def test_a_pod_that_no_watch_will_tell_of(bed: Bed, netns: str, now: str | None, monkeypatch: pytest.MonkeyPatch) -> None:
    """The runtime is late: the pod has gone, or there is another of its name."""

    async def ask(namespace: str, name: str) -> Pod | None:
        return Pod(metadata=meta(name, namespace, now)) if now else None

    monkeypatch.setattr(attach, "WATCH_DELAY", 0.1)
    bed.agent.attaching._get_pod = ask
    assert "has no pod d/p with uid u1" in (await bed.call("add", netns)).json["msg"]


async def test_a_static_pod(bed: Bed, netns: str) -> None:
    """Its runtime knows it by the hash of its manifest. Its copy in the API server may be deleted: the kubelet makes another."""
    bed.pod(static="0123456789abcdef", deleted=True, routed="")
    adding = asyncio.create_task(bed.add(netns, uid="0123456789abcdef"))
    await bed.settled()
    bed.agent.pods.remove(next(iter(bed.agent.pods._objects)))
    await bed.settled()
    assert not adding.done()
    bed.pod(uid="another", static="0123456789abcdef")
    assert (await adding).status == 200


async def test_neighbours_hear_of_a_new_mac(bed: Bed, netns: str) -> None:
    """A pod that asked for an address before knows at once who has it now."""
    ofctl = ("ovs-ofctl", "add-flow", f"unix:{bed.node.home}/br-int.mgmt", "actions=NORMAL")
    await asyncio.to_thread(bed.node.run, *ofctl)
    with pod_namespace(f"{bed.node.home.name}-client") as client:
        inside = Path(client).name
        bed.pod("client", "u2", ip_address="10.16.0.9,fd00:10:16::9", mac_address="0a:00:00:00:00:09")
        assert (await bed.add(client, container="fedcba9876543210", pod="client", uid="u2")).status == 200
        for address in ("10.16.0.5", "fd00:10:16::5"):
            sh("ip", "-n", inside, "neigh", "replace", address, "lladdr", "0a:00:00:00:00:77", "dev", "eth0", "nud", "reachable")
        bed.pod()
        assert (await bed.add(netns)).status == 200

        def known() -> bool:
            return sh("ip", "-n", inside, "neigh").count("lladdr 0a:00:00:00:00:05") == 2

        await eventually(known, "both addresses with the new MAC")


async def test_a_pod_takes_advertisements_only_where_its_subnet_has_a_router_that_sends_them(bed: Bed, netns: str) -> None:
    """Else any pod of the Subnet could become its router."""
    ofctl = ("ovs-ofctl", "add-flow", f"unix:{bed.node.home}/br-int.mgmt", "actions=NORMAL")
    await asyncio.to_thread(bed.node.run, *ofctl)
    bed.subnet("machines", "fd00:20::/64", enable_ipv6_ra=True)
    of_machine = {"logical_switch": "machines", "ip_address": "fd00:20::5", "cidr": "fd00:20::/64", "gateway": "fd00:20::1"}
    with pod_namespace(f"{bed.node.home.name}-ra") as listening, pod_namespace(f"{bed.node.home.name}-rogue") as rogue:
        bed.pod()
        bed.pod("m", "u2", mac_address="0a:00:00:00:00:06", **of_machine)
        bed.pod("r", "u3", mac_address="0a:00:00:00:00:07", ip_address="10.16.0.7,fd00:10:16::7")
        assert (await bed.add(netns)).status == 200
        assert (await bed.add(listening, container="1111111111111111", pod="m", uid="u2")).status == 200
        assert (await bed.add(rogue, container="2222222222222222", pod="r", uid="u3")).status == 200

        def learnt(path: str) -> bool:
            return "proto ra" in sh("ip", "-n", Path(path).name, "-6", "route")

        def advertised() -> bool:
            with netns_of.opened(rogue) as namespace:
                in_namespace(namespace, advertise_router)
            return learnt(listening)

        await eventually(advertised, "a route that was advertised")
        assert not learnt(netns)


async def test_an_interface_that_is_there_already_is_an_error(bed: Bed, netns: str) -> None:
    bed.pod()
    sh("ip", "-n", Path(netns).name, "link", "add", "eth0", "type", "veth", "peer", "name", "other")
    answer = await bed.call("add", netns)
    assert answer.json["code"] == 100 and "already" in answer.json["msg"]
    assert ports(bed) == ["ovn0"]


@pytest.mark.parametrize("path", ["/run/netns/there-is-none", "/etc/passwd", "/proc/self/ns/mnt", "/proc/self/ns/net", "/run"])
async def test_what_is_no_pods_namespace_is_refused(bed: Bed, path: str) -> None:
    bed.pod()
    answer = await bed.call("add", path)
    assert answer.status == 400 and answer.json["code"] == 4 and path in answer.json["msg"]


@pytest.mark.parametrize(
    "notes",
    [
        {"cidr": "10.16.0.0/16"},
        {"cidr": ""},
        {"ip_address": "x"},
        {"ip_address": '10.16.0.5"\n'},
        {"mac_address": ""},
        {"mac_address": "zz"},
    ],
    ids=repr,
)
async def test_annotations_that_cannot_be_read_are_an_error(bed: Bed, netns: str, notes: dict[str, str]) -> None:
    bed.pod(**notes)
    answer = await bed.call("add", netns)
    assert answer.json["code"] == 100 and next(iter(notes)) in answer.json["msg"]
    assert ports(bed) == ["ovn0"]


async def test_a_new_sandbox_takes_the_port_over_from_the_old_one(bed: Bed, netns: str) -> None:
    bed.pod()
    assert (await bed.add(netns)).status == 200
    with pod_namespace(f"{bed.node.home.name}-again") as again:
        assert (await bed.add(again, container="fedcba9876543210")).status == 200
        assert sorted(ports(bed)) == ["fedcba987654_h", "ovn0"]
        assert (await bed.call("del", netns)).status == 200  # of the old sandbox, late
        assert sorted(ports(bed)) == ["fedcba987654_h", "ovn0"]


async def test_del_succeeds_whatever_is_gone(bed: Bed, netns: str) -> None:
    bed.pod()
    assert (await bed.call("del", netns)).status == 200
    assert (await bed.add(netns)).status == 200
    sh("ip", "netns", "delete", Path(netns).name)
    assert (await bed.call("del", "")).status == 200
    assert ports(bed) == ["ovn0"] and PORT not in links()


async def test_check_says_what_is_wrong(bed: Bed, netns: str) -> None:
    bed.pod()
    result = (await bed.add(netns)).json
    assert (await bed.call("check", netns, prevResult=result)).status == 200
    sh("ip", "-n", Path(netns).name, "address", "delete", "10.16.0.5/16", "dev", "eth0")
    await asyncio.to_thread(bed.node.vsctl, "set", "Interface", PORT, "external_ids:iface-id=other")
    await eventually(lambda: bed.agent.switch.interfaces[PORT].external_ids["iface-id"] == "other", "the agent knows of it")
    message = (await bed.call("check", netns, prevResult=result)).json["msg"]
    assert all(words in message for words in ("lost the address 10.16.0.5/16", "route to 0.0.0.0/0 via 10.16.0.1", "belongs to other"))
    assert (await bed.call("check", "/run/netns/gone", prevResult=result)).json["code"] == 3


async def test_gc_takes_only_what_the_runtime_does_not_list(bed: Bed, netns: str) -> None:
    bed.pod()
    assert (await bed.add(netns)).status == 200
    kept = {"cni.dev/valid-attachments": [{"containerID": "abcdef0123456789", "ifname": "eth0"}]}
    assert (await bed.call("gc", **kept)).status == 200
    assert sorted(ports(bed)) == [PORT, "ovn0"]
    assert (await bed.call("gc", **{"cni.dev/valid-attachments": []})).status == 200
    assert ports(bed) == ["ovn0"] and PORT not in links()


@pytest.mark.on_demand
async def test_many_pods_at_once(bed: Bed) -> None:
    """Each in its own namespace; none gets another's address."""
    names = [f"{bed.node.home.name}-{number}" for number in range(20)]
    for name in names:
        sh("ip", "netns", "add", name)
    try:
        for number in range(20):
            bed.pod(f"p{number}", f"u{number}", ip_address=f"10.16.1.{number},fd00:10:16::1{number:02x}")
        adds = [
            bed.add(f"/run/netns/{name}", container=f"{number:016d}"[::-1], pod=f"p{number}", uid=f"u{number}")
            for number, name in enumerate(names)
        ]
        answers = await asyncio.gather(*adds)
        assert {a.status for a in answers} == {200}, [a.text for a in answers if a.status != 200]
        for number, name in enumerate(names):
            assert f"10.16.1.{number}/16" in sh("ip", "-n", name, "address", "show", "eth0")
    finally:
        for name in names:
            sh("ip", "netns", "delete", name)


async def test_status_tells_whether_pods_can_be_attached(bed: Bed) -> None:
    assert (await bed.call("status", cniVersion="1.1.0")).status == 200


async def test_while_a_node_boots_interfaces_on_a_vlan_have_the_mtu_that_it_said_last(bed: Bed) -> None:
    assert bed.agent._mtu_in("office") == 0
    node = bed.agent.nodes.get("", "node1")
    assert node
    node.metadata.labels["office.provider-network.kubernetes.io/mtu"] = "9000"
    assert bed.agent._mtu_in("office") == 9000
