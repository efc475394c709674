"""The CNI protocol in all its versions, as a runtime speaks it, and what is left on the node when something ends halfway."""

from __future__ import annotations

import asyncio
import json
import os
import signal
from pathlib import Path

import pytest

from ovnloom.agent.pods.request import VERSIONS
from tests.agent.conftest import Bed, running
from tests.agent.node import Node, sh
from tests.functional.cni.conftest import PATIENCE, Runtime

pytestmark = [pytest.mark.node, pytest.mark.on_demand]  # cnitool has to be built

PORTMAP = {"type": "portmap", "snat": True, "capabilities": {"portMappings": True}}
BANDWIDTH = {"type": "bandwidth", "capabilities": {"bandwidth": True}}
MAPPED = {"portMappings": [{"hostPort": 8088, "containerPort": 80, "protocol": "tcp"}]}
LIMITED = {"bandwidth": {"ingressRate": 8_000_000, "ingressBurst": 8_000_000, "egressRate": 8_000_000, "egressBurst": 8_000_000}}
OF_1_1 = "1.1.0"  # Debian's portmap and bandwidth speak 1.0.0 at most


def left(bed: Bed, *namespaces: str) -> list[str]:
    """What of pods' networks is on the node: ports of the switch, the node's ends, and links in *namespaces*."""
    ports = [port for port in bed.node.vsctl("list-ports", "br-int").split() if port != "ovn0"]
    ends = [link["ifname"] for link in json.loads(sh("ip", "-j", "link", "show", "group", "111")) if link]
    inside = [link["ifname"] for name in namespaces for link in json.loads(sh("ip", "-n", Path(name).name, "-j", "link"))]
    return sorted([*ports, *ends, *(link for link in inside if link != "lo")])


@pytest.mark.parametrize("version", VERSIONS)
async def test_each_version_from_add_to_del(runtime: Runtime, version: str) -> None:
    """As in the agent's own list, with ``portmap`` behind it."""
    bed, netns = runtime.bed, runtime.namespace()
    bed.pod()
    chain = [PORTMAP] if version != OF_1_1 else []
    network = runtime.network(version, *chain)
    result = (await runtime.add(network, netns, **MAPPED)).json
    assert result["cniVersion"] == version
    assert [(ip["address"], ip["gateway"], ip["interface"], ip.get("version")) for ip in result["ips"]] == [
        ("10.16.0.5/16", "10.16.0.1", 0, "4" if version < "1" else None),
        ("fd00:10:16::5/112", "fd00:10:16::1", 0, "6" if version < "1" else None),
    ]
    assert [(one["name"], one.get("sandbox", "")) for one in result["interfaces"]] == [("eth0", netns), (runtime.port(netns), "")]
    if version != OF_1_1:
        assert "10.16.0.5:80" in rules(runtime)
    if version >= "0.4.0":
        runtime.network(version, name=network)  # Debian's portmap cannot check a pod of two families
        assert (await runtime.run("check", network, netns)).status == 0
        sh("ip", "-n", Path(netns).name, "address", "delete", "10.16.0.5/16", "dev", "eth0")
        assert "lost the address 10.16.0.5/16" in (await runtime.run("check", network, netns)).err
        runtime.network(version, *chain, name=network)
    assert (await runtime.run("del", network, netns, **MAPPED)).status == 0
    assert left(bed, netns) == []
    assert "10.16.0.5" not in rules(runtime)
    assert (await runtime.run("del", network, netns, **MAPPED)).status == 0, "as often as the runtime likes"


def rules(runtime: Runtime) -> str:
    """The node's NAT, as iptables of Debian reads it."""
    return sh(str(runtime.plugins / "iptables-save"), "-t", "nat")


async def test_bandwidth_finds_the_nodes_end(runtime: Runtime) -> None:
    runtime.bed.pod()
    network, netns = runtime.network("1.0.0", BANDWIDTH), runtime.namespace()
    assert (await runtime.add(network, netns, **LIMITED)).json["ips"]
    assert "tbf" in sh("tc", "qdisc", "show", "dev", runtime.port(netns))
    assert (await runtime.run("check", network, netns, **LIMITED)).status == 0
    assert (await runtime.run("del", network, netns, **LIMITED)).status == 0
    assert left(runtime.bed, netns) == []


async def test_what_is_wrong_is_said(runtime: Runtime) -> None:
    bed, netns = runtime.bed, runtime.namespace()
    bed.pod()
    assert (await runtime.run("status", runtime.network(OF_1_1), netns)).status == 0
    for verb, network, words in (
        ("add", runtime.network("9.9.9"), "CNI version '9.9.9' is not supported; supported are 0.3.0, 0.3.1, 0.4.0, 1.0.0, 1.1.0"),
        ("add", runtime.network("1.0.0", server_socket="/run/none.sock"), "/run/none.sock"),
        ("status", runtime.network(OF_1_1, server_socket="/run/none.sock"), "/run/none.sock"),
    ):
        failed = await runtime.run(verb, network, netns)
        assert failed.status == 1 and words in failed.err
    assert left(bed, netns) == []


async def test_fifty_at_once(a_node: Node, cnitool: Path, plugins: Path, tmp_path: Path) -> None:
    """Each gets its own, and nothing of any is left."""
    async with running(a_node, patience=PATIENCE) as bed:
        await bed.ready()
        runtime = Runtime(cnitool, plugins, tmp_path, bed)
        network, pods = runtime.network("1.0.0"), {f"p{number}": runtime.namespace() for number in range(50)}
        for number, name in enumerate(pods):
            bed.pod(name, f"u{number}", ip_address=f"10.16.1.{number}", cidr="10.16.0.0/16", gateway="10.16.0.1")
        try:
            added = await asyncio.gather(*(runtime.add(network, netns, name) for name, netns in pods.items()))
            assert [one.json["ips"][0]["address"] for one in added] == [f"10.16.1.{number}/16" for number in range(50)]
            for number, netns in enumerate(pods.values()):
                assert f"10.16.1.{number}/16" in sh("ip", "-n", Path(netns).name, "address", "show", "eth0")
            deleted = await asyncio.gather(*(runtime.run("del", network, netns, name) for name, netns in pods.items()))
            assert {one.status for one in deleted} == {0}
            assert left(bed, *pods.values()) == []
        finally:
            runtime.close()


@pytest.mark.parametrize("stage", ["before the address", "before the flows"])
async def test_an_add_that_is_killed_halfway(runtime: Runtime, stage: str) -> None:
    """The runtime and its plugins die at once, as when systemd kills them; then it deletes what it does not know of."""
    bed, netns, network = runtime.bed, runtime.namespace(), runtime.network("1.0.0", PORTMAP)
    waits = stage == "before the address"
    bed.pod(**({"allocated": "", "routed": ""} if waits else {}))
    process = await runtime.start("add", network, netns, **MAPPED)
    if waits:
        await bed.settled()
    else:
        await bed.plugged(runtime.port(netns))
        assert len(left(bed, netns)) == 3
    os.killpg(process.pid, signal.SIGKILL)
    await process.wait()
    assert (await runtime.run("del", network, netns, **MAPPED)).status == 0
    assert left(bed, netns) == []
    bed.pod()
    assert (await runtime.add(network, netns, **MAPPED)).status == 0, "the next one starts from nothing"


async def test_gc_after_a_node_crashed(a_node: Node, cnitool: Path, plugins: Path, tmp_path: Path) -> None:
    """The switch remembers ports whose pods went with the kernel. The runtime remembers the containers, or has lost them, too."""
    async with running(a_node) as first:
        await first.ready()
        runtime = Runtime(cnitool, plugins, tmp_path, first)
        network = runtime.network(OF_1_1)
        known, lost, living = (runtime.namespace() for _ in range(3))
        for number, (name, netns) in enumerate({"known": known, "lost": lost, "living": living}.items()):
            first.pod(name, f"u{number}", ip_address=f"10.16.1.{number}", cidr="10.16.0.0/16", gateway="10.16.0.1")
            assert (await runtime.add(network, netns, name)).status == 0
    runtime.forget(lost)
    for netns in (known, lost):
        sh("ip", "netns", "delete", Path(netns).name)
    try:
        async with running(a_node) as again:
            await again.ready()
            runtime.bed = again
            assert len(again.node.vsctl("list-ports", "br-int").split()) == 4
            attachments = [{"containerID": runtime.container(living), "ifname": "eth0"}]
            assert (await again.call("gc", cniVersion=OF_1_1, **{"cni.dev/valid-attachments": attachments})).status == 200
            assert left(again, living) == sorted([runtime.port(living)] * 2 + ["eth0"])
            # cnitool does not say which attachments are valid: libcni deletes those it remembers, and no plugin deletes more
            collected = await runtime.run("gc", network, living)
            assert "GC needs cni.dev/valid-attachments" in collected.err
            assert left(again, living) == []
    finally:
        runtime.close()
