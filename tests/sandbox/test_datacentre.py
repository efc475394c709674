"""The network of a data centre without a cluster: who reaches whom, and with which VLAN tag frames come to a node."""

from __future__ import annotations

import os
import socket
import struct
import subprocess
from collections.abc import Iterator
from uuid import uuid4

import pytest

from ovnloom.sandbox import datacentre, network, teardown
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, VLANS, Options, Plan, in_vlan, in_vlan6, make_plan, management, management6
from ovnloom.sdk.internal.kernel import netns
from tests.agent.node import in_namespace
from tests.sandbox.test_life import lacking, pytestmark, seen

__all__ = ["pytestmark"]

ARP, ALL = 0x0806, 0x0003  # EtherTypes; the second: of every frame
SOL_PACKET, PACKET_AUXDATA = 263, 8  # packet(7): the kernel takes the tag off a frame, and says it beside
NODE = 1  # the last number of an address that no host has


@pytest.fixture(scope="module")
def plan() -> Iterator[Plan]:
    if reason := lacking():
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)(reason)
    made = make_plan(default_cache(), f"t{uuid4().hex[:8]}", Options(nodes=2))
    made.folder.mkdir(parents=True)
    try:
        network.make_lan(made)
        network.make_nics(made, "node1")
        datacentre.make(made)
        network.make_nics(made, "node2")  # it comes when the switch runs
        yield made
    finally:
        assert not teardown.down(made)
        assert not seen(made)


def ping(plan: Plan, host: str, address: str, *, seconds: int = 20) -> str:
    """What ping says on *host*; empty without an answer."""
    words = datacentre.on_host(plan, host, "ping", "-n", "-c1", "-i0.2", f"-w{seconds}", address)
    done = subprocess.run(words, capture_output=True, text=True, check=False)
    return "" if done.returncode else done.stdout


def answered_in(plan: Plan, node: str, vlan: int, address: str, *, seconds: float = 20) -> int | None:
    """*node* asks for *address* by a frame in *vlan*: the VLAN of the answer, or ``None`` without one."""
    tags: list[int] = []

    def ask() -> None:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(ALL)) as wire:
            wire.setsockopt(SOL_PACKET, PACKET_AUXDATA, 1)
            wire.bind(("eth2", ALL))
            wire.settimeout(seconds)
            mac, wanted = wire.getsockname()[4], socket.inet_aton(address)
            tag = struct.pack("!HH", 0x8100, vlan) if vlan else b""
            request = struct.pack("!HHBBH", 1, 0x0800, 6, 4, 1) + mac + socket.inet_aton(in_vlan(vlan, NODE)) + bytes(6) + wanted
            wire.send(b"\xff" * 6 + mac + tag + struct.pack("!H", ARP) + request)
            while not tags:
                frame, beside, *_ = wire.recvmsg(2048, socket.CMSG_SPACE(20))
                if frame[:6] == mac and frame[28:32] == wanted:
                    tags.append(struct.unpack_from("=3I4H", beside[0][2])[5])

    def ask_for_a_while() -> None:
        try:
            ask()
        except TimeoutError:
            return

    with netns.opened(f"/run/netns/{plan.space(node)}") as namespace:
        in_namespace(namespace, ask_for_a_while)
    return tags[0] if tags else None


def test_vlans_reach_each_other_by_the_router_alone(plan: Plan) -> None:
    for address in (in_vlan(20, OUTSIDE), in_vlan6(20, OUTSIDE), in_vlan(0, OUTSIDE), in_vlan6(0, OUTSIDE)):
        assert "ttl=63" in ping(plan, "vlan10", address)
    assert "ttl=64" in ping(plan, "vlan10", in_vlan(10, GATEWAY))
    network.ip(plan.space("router"), "link set vlan20 down")
    assert not ping(plan, "vlan10", in_vlan(20, OUTSIDE), seconds=1)
    network.ip(plan.space("router"), "link set vlan20 up")


def test_nodes_and_vlans_reach_each_other(plan: Plan) -> None:
    for address in (management(1), management6(1)):
        assert "ttl=63" in ping(plan, "untagged", address)


@pytest.mark.parametrize("node", ["node1", "node2"])
def test_a_node_gets_all_vlans_with_their_tags(plan: Plan, node: str) -> None:
    network.ip(plan.space(node), "link set eth2 up")
    for vlan in VLANS.values():
        assert answered_in(plan, node, vlan, in_vlan(vlan, OUTSIDE)) == vlan
    assert answered_in(plan, node, 20, in_vlan(10, OUTSIDE), seconds=0.5) is None


def test_a_node_that_boots_again_has_its_nic(plan: Plan) -> None:
    teardown.down_node(plan, "node2")
    network.make_nics(plan, "node2")
    network.ip(plan.space("node2"), "link set eth2 up")
    assert answered_in(plan, "node2", 10, in_vlan(10, OUTSIDE)) == 10
