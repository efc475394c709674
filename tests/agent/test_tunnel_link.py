"""The annotation ``tunnel_interface`` of a Node moves its tunnels to another device, on a real kernel and switch."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from ovnloom.sdk.names import TUNNEL_INTERFACE
from tests.agent.conftest import Bed
from tests.agent.node import sh

pytestmark = pytest.mark.node

CONFIGURED, CHOSEN, VIRTUAL = "192.0.2.1", "198.51.100.1", "198.51.100.99"
NIC = "fast-br.20"


async def annotate(bed: Bed, value: str) -> None:
    node = bed.agent.nodes.get("", "node1")
    assert node
    annotations = {**node.metadata.annotations, TUNNEL_INTERFACE: value}
    bed.agent.nodes.upsert(replace(node, metadata=replace(node.metadata, annotations=annotations, resource_version="")))
    await bed.settled()


def add_nic(bed: Bed) -> None:
    """Makes ``NIC``. The userspace datapath sends tunnels only through a bridge, which then has the addresses."""
    sh("ip", "link", "add", NIC, "mtu", "9000", "up", "type", "veth", "peer", "name", "fast-peer")
    holder = NIC
    if bed.node.datapath == "netdev":
        holder = "br-fast"
        bed.node.vsctl("add-br", holder, "--", "set", "Bridge", holder, "datapath_type=netdev", "--", "add-port", holder, NIC)
        bed.node.vsctl("set", "Interface", holder, "mtu_request=9000")
        sh("ip", "link", "set", holder, "up")
    sh("ip", "address", "add", "2001:db8:20::1/64", "dev", holder, "nodad")
    for address in (f"{CHOSEN}/24", f"{VIRTUAL}/32"):
        sh("ip", "address", "add", address, "dev", holder)


def tunnels(bed: Bed) -> tuple[str, int]:
    return bed.node.vsctl("get", "Open_vSwitch", ".", "external_ids:ovn-encap-ip").strip('"\n'), bed.agent.host.mtu


@pytest.fixture
def told(bed: Bed, monkeypatch: pytest.MonkeyPatch) -> list[str]:
    messages: list[str] = []
    monkeypatch.setattr(bed.agent.events, "warn", lambda kind, obj, reason, message: messages.append(message))
    return messages


async def test_the_tunnels_follow_the_annotation(bed: Bed, told: list[str]) -> None:
    await annotate(bed, NIC)
    assert tunnels(bed) == (CONFIGURED, 1500) and bed.agent.host.ready
    assert len(told) == 1 and f"the node has no device '{NIC}'; the tunnels keep their present address" in told[0]

    add_nic(bed)
    await bed.settled()
    assert tunnels(bed) == (CHOSEN, 8900)
    for value in ("wlan[0-9],fast.*20", "gone", "("):
        await annotate(bed, value)
        assert tunnels(bed) == (CHOSEN, 8900), value

    await annotate(bed, "")
    assert tunnels(bed) == (CONFIGURED, 1500)


async def test_the_userspace_datapath_refuses_a_nic_outside_its_bridges(bed: Bed, told: list[str]) -> None:
    await annotate(bed, "eth1")
    assert tunnels(bed) == (CONFIGURED, 1500)
    assert any("only through the NIC in networking.IFACE" in message for message in told) == (bed.node.datapath == "netdev")
