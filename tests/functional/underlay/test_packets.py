"""Packets of Pods on a VLAN: a mirror copies them, and a DHCP server on the wire gives an interface its address."""

from __future__ import annotations

import asyncio
import subprocess
from pathlib import Path

import pytest

from ovnloom.core.desired.host_uplink import UplinkReport
from ovnloom.sdk import PODS
from ovnloom.sdk.testing import pod
from tests.agent.conftest import PATIENCE, a_node, bed
from tests.agent.node import sh
from tests.agent.test_on_a_node import eventually
from tests.agent.test_pod_state import captured
from tests.functional.gateway.live import ask, listening
from tests.functional.nat.test_packets import GATEWAY, Site, site
from tests.plugins.subnet.test_attachments import network
from tests.plugins.underlay.objects import manifest, vlan

__all__ = ["a_node", "bed", "site"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]

WIRE = "wire.d.ovn"  # the provider of the Subnet without addresses
ADDRESS, LEASED = "10.5.204.120", "10.5.204.77"


async def test_a_mirror_and_dhcp_on_a_vlan(site: Site, tmp_path: Path) -> None:
    live, host = site.live, site.hosts[GATEWAY]
    live.bed.node.vsctl("set", "Port", "up0", "tag=10")  # the host is in this VLAN
    sh("ip", "link", "set", "br-net1", "up")  # as after a takeover
    live.bed.agent.context.uplinks = {"net1": UplinkReport("up0", 1500)}
    await live.apply(vlan("outside", 10), manifest("Subnet", "bare", vlan="outside", provider=WIRE), network("wire", namespace="d"))
    annotations = {
        "ovn.kubernetes.io/logical_switch": "external",
        "ovn.kubernetes.io/ip_address": ADDRESS,
        "ovn.kubernetes.io/mirror": "true",
        "k8s.v1.cni.cncf.io/networks": "wire",
        f"{WIRE}.kubernetes.io/logical_switch": "bare",
    }
    await live.apply(pod("vm", "d", "node1", annotations=annotations))
    async with listening(host), captured("mirror0") as seen:
        assert await ask(site["vm"], GATEWAY) == ADDRESS
        await eventually(lambda: {(120, 254), (254, 120)} <= set(seen()), "copies of request and answer")

    uid = live.ovn.world.get(PODS, "vm", "d").metadata.uid
    answer = await live.bed.call("add", site["vm"], container=f"{1:012x}", pod="vm", uid=uid, interface="net1", provider=WIRE)
    assert answer.status == 200 and not answer.json["ips"], answer.text
    in_pod, on_host = (("ip", "netns", "exec", Path(path).name) for path in (site["vm"], host))
    config = tmp_path / "udhcpd.conf"
    config.write_text(f"interface eth0\nstart {LEASED}\nend {LEASED}\nmax_leases 1\nlease_file /dev/null\npidfile {tmp_path}/pid\n")
    client = ("busybox", "udhcpc", "-i", "net1", "-f", "-q", "-n", "-T", "1", "-t", f"{PATIENCE:.0f}", "-s", "/bin/true")
    with subprocess.Popen([*on_host, "busybox", "udhcpd", "-f", "-a", "1", str(config)]) as server:  # noqa: ASYNC220
        try:
            done = await asyncio.to_thread(subprocess.run, [*in_pod, *client], capture_output=True, text=True, check=False)
        finally:
            server.kill()
    assert f"lease of {LEASED} obtained" in done.stderr
    sh(*in_pod, "ip", "address", "flush", "dev", "eth0")
    sh(*in_pod, "ip", "address", "add", f"{LEASED}/24", "dev", "net1")
    async with listening(host):
        assert await ask(site["vm"], GATEWAY) == LEASED, "port security lets the leased address pass"
