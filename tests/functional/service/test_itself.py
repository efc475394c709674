"""A pod that reaches itself through its own Service: a real packet, by ovn-controller and a switch in user space."""

from __future__ import annotations

import time
from pathlib import Path

import pytest

from ovnloom.core.base import net
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.ovn.session import Session
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.service.settings import ServiceConfig
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.names import HAIRPIN_IPS
from ovnloom.sdk.testing import pod
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn_server import Ovn
from tests.functional.service.bridge import Bridge
from tests.plugins.acl.words import network_policy
from tests.plugins.service.words import endpoint, piece, service

pytestmark = pytest.mark.ovn


@pytest.mark.parametrize(("from_vip", "source"), [(False, HAIRPIN_IPS["ip4"]), (True, "10.96.0.10")])
async def test_no_policy_stands_between_a_pod_and_itself(ovn: Ovn, from_vip: bool, source: str) -> None:
    ovn.northd()
    chassis = Chassis(ovn)
    session = Session("OVN_Northbound", ovn.remote("nb"))
    await session.start()
    bridge = Bridge(ovn, session, AclPlugin, ServicePlugin(ServiceConfig(hairpin_from_vip=from_vip), ClusterConfig()))
    await bridge.apply(pod("a"), pod("b"))
    a, b = bridge.address("a"), bridge.address("b")
    await bridge.apply(network_policy("shut"), service(), piece(endpoint(a, "a")))
    chassis.plug("a.default", "b.default")
    sent = ovn.home / "sent.pcap"
    chassis.vsctl("set", "Interface", "p0", f"options:tx_pcap={sent}")
    chassis.flows()
    syn(bridge, "b", "10.96.0.10", 80, "p1")
    syn(bridge, "a", "10.96.0.10", 80, "p0")
    assert arrived(sent, source, a)
    assert between(b, a) not in sent.read_bytes()
    await session.stop()


def syn(bridge: Bridge, name: str, to: str, port: int, nic: str) -> None:
    """*name* asks for a TCP connection."""
    ovn, notes = bridge.ovn, bridge.world.get(PODS, name, "default").metadata.annotations
    router = ovn.nbctl("--bare", "--columns=mac", "find", "Logical_Router_Port", "name=ovn-cluster-ovn-default").strip()
    flow = (
        f"in_port(1),eth(src={notes['ovn.kubernetes.io/mac_address']},dst={router}),eth_type(0x0800),"
        f"ipv4(src={bridge.address(name)},dst={to},proto=6,tos=0,ttl=64,frag=no),tcp(src=40000,dst={port}),tcp_flags(syn)"
    )
    ovn.appctl("vswitchd", "netdev-dummy/receive", nic, flow)


def between(source: str, target: str) -> bytes:
    """As in the header of a packet."""
    return b"".join(net.address(one).value.to_bytes(4, "big") for one in (source, target))


def arrived(file: Path, source: str, target: str) -> bool:
    """Whether a packet between these two is in *file*, or comes in time."""
    until = time.monotonic() + 60.0
    while between(source, target) not in (file.read_bytes() if file.exists() else b""):
        if time.monotonic() > until:
            return False
        time.sleep(0.05)
    return True
