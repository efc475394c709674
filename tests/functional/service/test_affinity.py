"""Many clients of a Service with affinity, on a node that does not remember them: real packets, none of which is lost."""

from __future__ import annotations

import time
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.base import net
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.names import OWN_ADDRESSES_ONLY
from ovnloom.core.ovn.session import Session
from ovnloom.sdk.names import ALLOW_ANY_SENDER, CHASSIS
from ovnloom.sdk.testing import node, pod
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn_server import Ovn
from tests.functional.service.bridge import Bridge
from tests.plugins.service.words import endpoint, piece, service

pytestmark = pytest.mark.ovn

ENDPOINTS = ("x", "y", "z")
CLIENTS = range(100, 160)
DUAL = {"cidrBlock": "10.60.0.0/24,fd60::/64", "namespaces": ["default"]}
# the pod ``a``, which may send as many clients
MANY = (
    {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default", "annotations": {ALLOW_ANY_SENDER: "true"}}},
    pod("a", annotations={OWN_ADDRESSES_ONLY: "false"}),
)


class Clients:
    """All behind the port of the pod ``a``: its first packet from each address, and who got it."""

    def __init__(self, bridge: Bridge, protocol: str, family: int) -> None:
        self.bridge, self.protocol, self.family, self.port = bridge, protocol, family, 40000
        self.router = bridge.ovn.nbctl("--bare", "--columns=mac", "find", "Logical_Router_Port", "name=ovn-cluster-dual").strip()
        self.to = "10.96.0.10" if family == 4 else "fd00:96::10"

    def address(self, name: str) -> str:
        return self.bridge.address(name).split(",")[self.family == 6]

    def ask(self, seconds: float = 60) -> dict[int, str]:
        """Which endpoint each client meets with a connection of its own."""
        self.port += 1
        before = {name: len(self._sent(name)) for name in ENDPOINTS}
        self.bridge.ovn.appctl("vswitchd", "netdev-dummy/receive", "p0", *map(self.packet, CLIENTS))
        until, found = time.monotonic() + seconds, dict[int, str]()
        while len(found) < len(CLIENTS) and time.monotonic() < until:
            for name in ENDPOINTS:
                news = self._sent(name)[before[name] :]
                found |= {client: name for client in CLIENTS if net_bytes(self._source(client)) + net_bytes(self.address(name)) in news}
            time.sleep(0.1)
        return found

    def _source(self, client: int) -> str:
        return f"10.60.0.{client}" if self.family == 4 else f"fd60::{client}"

    def packet(self, client: int) -> str:
        notes = self.bridge.world.get(PODS, "a", "default").metadata.annotations
        source, number = self._source(client), 6 if self.protocol == "tcp" else 17
        network = (
            f"eth_type(0x0800),ipv4(src={source},dst={self.to},proto={number},tos=0,ttl=64,frag=no)"
            if self.family == 4
            else f"eth_type(0x86dd),ipv6(src={source},dst={self.to},label=0,proto={number},tclass=0,hlimit=64,frag=no)"
        )
        transport = f"{self.protocol}(src={self.port},dst=80)" + (",tcp_flags(syn)" if self.protocol == "tcp" else "")
        return f"in_port(1),eth(src={notes['ovn.kubernetes.io/mac_address']},dst={self.router}),{network},{transport}"

    def _sent(self, name: str) -> bytes:
        file = pcap(self.bridge.ovn, name)
        return file.read_bytes() if file.exists() else b""


def pcap(ovn: Ovn, name: str) -> Path:
    return ovn.home / f"{name}.pcap"


def net_bytes(address: str) -> bytes:
    """As in the header of a packet."""
    one = net.address(address)
    return one.value.to_bytes(4 if one.version == 4 else 16, "big")


async def test_every_first_packet_arrives_and_clients_stay(ovn: Ovn) -> None:
    ovn.northd()
    chassis, session = Chassis(ovn), Session("OVN_Northbound", ovn.remote("nb"))
    await session.start()
    bridge = Bridge(ovn, session)
    await bridge.apply(
        {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "dual"}, "spec": DUAL}, *MANY, *map(pod, ENDPOINTS)
    )
    await bridge.apply(node("n1", "192.168.0.2", annotations={CHASSIS: "n1"}))
    protocols = ("tcp", "udp")
    ports = [{"name": protocol, "port": 80, "protocol": protocol.upper()} for protocol in protocols]
    numbers = [{"name": protocol, "port": 8080, "protocol": protocol.upper()} for protocol in protocols]
    both: dict[str, Any] = {"clusterIP": "10.96.0.10", "clusterIPs": ["10.96.0.10", "fd00:96::10"]}

    async def serve(*names: str) -> None:
        slices = []
        for family in (0, 1):
            ends = [endpoint(bridge.address(name).split(",")[family], name) for name in names]
            slices.append(piece(*ends, name=f"web-{family}", ports=numbers))
        await bridge.apply(service(**both, ports=ports, sessionAffinity="ClientIP"), *slices)
        chassis.flows()

    chassis.plug("a.default", *(f"{name}.default" for name in ENDPOINTS))
    for number, name in enumerate(ENDPOINTS, 1):
        chassis.vsctl("set", "Interface", f"p{number}", f"options:tx_pcap={pcap(ovn, name)}")
    await serve(*ENDPOINTS)
    kinds = [Clients(bridge, protocol, family) for protocol in protocols for family in (4, 6)]
    first = [kind.ask() for kind in kinds]
    for met in first:
        assert len(met) == len(CLIENTS)
        assert set(met.values()) == set(ENDPOINTS)
    assert [kind.ask() for kind in kinds] == first
    await serve("x", "z")
    for kind, met in zip(kinds, first, strict=True):
        later = kind.ask()
        assert len(later) == len(CLIENTS)
        assert {client: name for client, name in later.items() if met[client] != "y"} == {c: n for c, n in met.items() if n != "y"}
        assert kind.ask() == later
    await session.stop()
