"""Who else is on a VLAN: real frames to a host in another namespace. The sandbox's tests have VLANs with tags (tests/e2e/test_vlans.py)."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator

import pytest

from ovnloom.agent.pods import neighbours
from ovnloom.agent.pods.neighbours import Vlan, question
from ovnloom.agent.pods.request import CniError
from tests.agent.node import need_node, own_network
from tests.agent.wire import ROUTER, ROUTER6, Wire, wire

pytestmark = pytest.mark.node

VLAN, POD, FREE = Vlan("eth0", 0), "0a:00:00:00:00:07", ("10.1.0.7", "fd00:1::7")


@pytest.fixture
def outside() -> Iterator[Wire]:
    need_node()
    with own_network(), wire() as made:
        yield made


async def test_free_addresses_and_a_gateway_that_answers(outside: Wire) -> None:
    await neighbours.check(VLAN, POD, FREE, (ROUTER, ROUTER6), "desks")


@pytest.mark.parametrize("taken", [ROUTER, ROUTER6])
async def test_somebody_has_the_address(outside: Wire, taken: str) -> None:
    mac = outside.router("-br", "link", "show", "eth0").split()[2]
    with pytest.raises(CniError, match=f"IP address {taken} has already been used by host with MAC {mac}"):
        await neighbours.check(VLAN, POD, (taken,), (), "desks")
    await neighbours.check(VLAN, mac, (taken,), (), "desks")  # the pod itself, on the node that it moves away from


@pytest.mark.parametrize("silent", FREE)
async def test_nobody_is_the_gateway(outside: Wire, silent: str, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(neighbours, "GATEWAY_PATIENCE", 0.3)
    with pytest.raises(CniError, match=f"the gateway {silent} of Subnet desks does not answer"):
        await neighbours.check(VLAN, POD, (), (ROUTER, ROUTER6, silent), "desks")


async def test_a_gateway_that_comes_late(outside: Wire) -> None:
    late = asyncio.get_running_loop().call_later(0.5, outside.router, "address", "add", f"{FREE[0]}/24", "dev", "eth0")
    await neighbours.check(VLAN, POD, (), (FREE[0],), "desks")
    assert late.when() <= asyncio.get_running_loop().time()


def test_frames_have_the_tag() -> None:
    mac = bytes.fromhex(POD.replace(":", ""))
    for address in FREE:
        plain, tagged = question(mac, address, 0), question(mac, address, 10)
        assert tagged == plain[:12] + b"\x81\x00\x00\x0a" + plain[12:]
