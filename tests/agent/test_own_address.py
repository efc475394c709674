"""A node that asks a Service is seen with its own address, whichever way kube-proxy does its work: real packets through the rules."""

from __future__ import annotations

import socket
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from uuid import uuid4

import pytest

from ovnloom.agent.firewall import nft
from ovnloom.core.desired.host import NftRule, NftSet
from ovnloom.sdk.internal.kernel import netns, nftables
from tests.agent.node import in_namespace, need_node, pod_namespace, sh
from tests.agent.test_node_state import a_node, state, subnet

pytestmark = pytest.mark.node

PORT = 8080
OWN = {4: "192.0.2.2", 6: "2001:db8::2"}
JOIN = {4: "100.64.0.2", 6: "fd00:100:64::2"}
POD = {4: "10.16.0.5", 6: "fd00:10:16::5"}
SERVICE = {4: "10.96.0.10", 6: "fd00:10:96::a"}
FAMILY = {4: socket.AF_INET, 6: socket.AF_INET6}

# As kube-proxy does it in its modes iptables and nftables.
PROXY = """
table inet proxy {
  chain output {
    type nat hook output priority -100;
    ip daddr 10.96.0.10 dnat ip to 10.16.0.5
    ip6 daddr fd00:10:96::a dnat ip6 to fd00:10:16::5
  }
  chain postrouting { type nat hook postrouting priority srcnat; ct status dnat masquerade; }
}"""


def lay_out(pod: str) -> None:
    """The node: its NIC, and ovn0 with a pod behind it. What leaves for a Service without a proxy has a way out, too."""
    inside = ("ip", "-n", pod)
    sh("ip", "link", "add", "ovn0", "type", "veth", "peer", "eth0", "netns", pod)
    sh("ip", "link", "add", "nic", "type", "veth", "peer", "wire")
    for link, addresses in (("ovn0", JOIN), ("nic", OWN)):
        for address in addresses.values():
            sh("ip", "address", "add", address, "dev", link, *(["nodad"] if ":" in address else []))
        sh("ip", "link", "set", link, "up")
    sh("ip", "link", "set", "wire", "up")
    sh(*inside, "link", "set", "eth0", "up")
    for version, address in POD.items():
        family = f"-{version}"
        sh(*inside, "address", "add", address, "dev", "eth0", *(["nodad"] if version == 6 else []))
        sh(*inside, family, "route", "add", "default", "via", JOIN[version], "dev", "eth0", "onlink")
        sh("ip", family, "route", "add", address, "dev", "ovn0", "src", OWN[version])
        sh("ip", family, "route", "add", "default", "dev", "nic", "src", OWN[version])
    Path("/proc/sys/net/ipv6/conf/all/forwarding").write_text("1")


@contextmanager
def listening(pod: int, version: int) -> Iterator[socket.socket]:
    made: list[socket.socket] = []

    def listen() -> None:
        made.append(socket.create_server((POD[version], PORT), family=FAMILY[version]))

    in_namespace(pod, listen)
    with made[0] as server:
        server.settimeout(60)
        yield server


@pytest.mark.parametrize("version", [4, 6])
@pytest.mark.parametrize("mode", ["dnat", "ipvs", "direct"])
async def test_who_asks(version: int, mode: str) -> None:
    need_node()
    name = f"ovnloom-pod-{uuid4().hex[:6]}"
    pods = subnet("ovn-default", "10.16.0.0/16,fd00:10:16::/112", gateway_type="distributed")
    values = state(a_node(), pods, services="10.96.0.0/12,fd00:10:96::/112")
    table = nft.render(v for v in values if isinstance(v, NftSet | NftRule))

    def work(pod: int) -> str:
        lay_out(name)
        nftables.run("-f", "-", text=table)
        target, source = POD[version], ""
        if mode == "dnat":
            nftables.run("-f", "-", text=PROXY)
            target = SERVICE[version]
        elif mode == "ipvs":
            # this kernel may lack it: the packet is as IPVS leaves it, from the Service's address on kube-ipvs0 to the pod
            sh("ip", "link", "add", "kube-ipvs0", "type", "veth", "peer", "0svpi-ebuk")
            sh("ip", "address", "add", SERVICE[version], "dev", "kube-ipvs0", *(["nodad"] if version == 6 else []))
            sh("ip", "link", "set", "kube-ipvs0", "up")
            source = SERVICE[version]
        asking = (target, PORT), 60, (source, 0) if source else None
        with listening(pod, version) as server, socket.create_connection(*asking) as client:
            connection, peer = server.accept()
            connection.sendall(b"answer")
            connection.close()
            assert client.recv(10) == b"answer"
        return str(peer[0])

    with pod_namespace(name) as path, netns.opened(path) as pod:
        assert await netns.in_new(lambda: work(pod)) == OWN[version]
