"""Debian's ``macvlan``, ``bridge`` and ``host-device`` make a second interface, and ask us for its address (``ipam.type: kube-ovn``)."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.agent.node import sh
from tests.agent.test_interfaces import ADDRESS_ALONE, MAC, default_routes, device
from tests.functional.cni.conftest import Runtime

pytestmark = [pytest.mark.node, pytest.mark.on_demand]  # cnitool has to be built


@pytest.mark.parametrize(
    ("plugin", "settings"),
    [("macvlan", {"master": "eth1"}), ("bridge", {"bridge": "office", "isGateway": True}), ("host-device", {"device": "spare"})],
)
@pytest.mark.parametrize("version", ["0.3.1", "1.0.0"])
async def test_an_interface_of_another_plugin(runtime: Runtime, plugin: str, settings: dict[str, Any], version: str) -> None:
    bed, netns = runtime.bed, runtime.namespace()
    sh("ip", "link", "add", "spare", "type", "veth", "peer", "name", "spare-wire")
    bed.pod(further={MAC: ADDRESS_ALONE})
    first, ipam = runtime.network(version), {"type": "kube-ovn", "server_socket": str(bed.socket), "provider": MAC}
    second = runtime.network_of(version, {"type": plugin, **settings, "ipam": ipam})
    assert (await runtime.add(first, netns)).status == 0
    added = (await runtime.run("add", second, netns, interface="net1")).json
    assert [(ip["address"], ip["gateway"]) for ip in added["ips"]] == [("172.20.0.5/24", "172.20.0.1")]
    assert device(netns, "net1")[2] == {"172.20.0.5/24"} and default_routes(netns) == ["eth0", "eth0"]
    if plugin == "bridge":
        assert "172.20.0.1/24" in sh("ip", "address", "show", "office"), "the Subnet's gateway"
    if version >= "0.4.0":
        assert (await runtime.run("check", second, netns, interface="net1")).status == 0
    assert (await runtime.run("del", second, netns, interface="net1")).status == 0
    assert [link["ifname"] for link in json.loads(sh("ip", "-n", Path(netns).name, "-j", "link"))] == ["lo", "eth0"]
    assert device(netns, "eth0")[2] == {"10.16.0.5/16", "fd00:10:16::5/112"}


async def test_the_list_of_kube_ovns_manual_for_cilium(runtime: Runtime) -> None:
    """Without its last entry, which needs Cilium's agent. That one takes the result as it is here, and the first veth in the pod."""
    bed, netns = runtime.bed, runtime.namespace()
    bed.pod()
    ours = {"type": "kube-ovn", "server_socket": str(bed.socket)}
    portmap = {"type": "portmap", "snat": True, "capabilities": {"portMappings": True}}
    result = (await runtime.add(runtime.network_of("0.3.1", {**ours, "ipam": ours}, portmap), netns)).json
    assert [ip["address"] for ip in result["ips"]] == ["10.16.0.5/16", "fd00:10:16::5/112"]
    [inside] = filter(None, json.loads(sh("ip", "-n", Path(netns).name, "-j", "link", "show", "type", "veth")))
    [outside] = json.loads(sh("ip", "-j", "link", "show", runtime.port(netns)))
    assert [link["name"] for link in result["interfaces"]] == [inside["ifname"], outside["ifname"]]
    assert inside["link_index"] == outside["ifindex"]
