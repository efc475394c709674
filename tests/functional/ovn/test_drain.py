"""``ovs-ovn`` waits for those gateways of its node that another node can take."""

from __future__ import annotations

import asyncio

import pytest

from ovnloom.agent import drain
from tests.functional.ovn_server import Ovn

pytestmark = pytest.mark.ovn
PATIENCE = 60.0  # seconds


def host(ovn: Ovn, port: str, *candidates: str) -> None:
    """Makes the chassis ``here`` the active one for *port*."""
    words = [f"--id=@{name} get Chassis {name} -- --id=@ha-{name} create HA_Chassis chassis=@{name}" for name in candidates]
    words += [f"--id=@group create HA_Chassis_Group name={port} ha_chassis={','.join(f'@ha-{name}' for name in candidates)}"]
    words += ["--id=@router create Datapath_Binding tunnel_key=1"]
    columns = "type=chassisredirect datapath=@router tunnel_key=1 chassis=@here ha_chassis_group=@group"
    ovn.sbctl(*" -- ".join([*words, f"create Port_Binding logical_port={port} {columns}"]).split())


@pytest.fixture(autouse=True)
def chassis(ovn: Ovn, monkeypatch: pytest.MonkeyPatch) -> None:
    ovn.sbctl("chassis-add", "here", "geneve", "192.0.2.1", "--", "chassis-add", "there", "geneve", "192.0.2.2")
    monkeypatch.setattr(drain, "SETTLE", 0)


async def test_it_waits_until_the_gateway_has_moved(ovn: Ovn, capsys: pytest.CaptureFixture[str]) -> None:
    host(ovn, "cr-blue", "here", "there")
    draining = asyncio.create_task(drain.drain(ovn.remote("sb"), "here", PATIENCE, None))
    while not (said := capsys.readouterr().out) and not draining.done():
        await asyncio.wait([draining], timeout=0.05)
    assert said == "waiting for gateways to leave this node: cr-blue\n" and not draining.done()
    ovn.sbctl("--id=@there", "get", "Chassis", "there", "--", "set", "Port_Binding", "cr-blue", "chassis=@there")
    await draining
    assert not capsys.readouterr().out


@pytest.mark.parametrize(("port", "candidates"), [("cr-blue", ["here"]), ("cr-exit@web", ["here", "there"])])
async def test_it_does_not_wait_for_one_that_stays(ovn: Ovn, capsys: pytest.CaptureFixture[str], port: str, candidates: list[str]) -> None:
    host(ovn, port, *candidates)
    await drain.drain(ovn.remote("sb"), "here", PATIENCE, None)
    assert not capsys.readouterr().out


async def test_it_waits_for_a_database_that_restarts(ovn: Ovn, capsys: pytest.CaptureFixture[str]) -> None:
    host(ovn, "cr-blue", "here")
    ovn.end("sb")
    draining = asyncio.create_task(drain.drain(ovn.remote("sb"), "here", PATIENCE, None))
    await asyncio.wait([draining], timeout=0.2)
    ovn.serve("sb")
    await draining
    assert not capsys.readouterr().out


async def test_it_gives_up_and_says_so(ovn: Ovn, capsys: pytest.CaptureFixture[str]) -> None:
    host(ovn, "cr-blue", "here", "there")
    await drain.drain(ovn.remote("sb"), "here", 0.5, None)
    assert "the switch is replaced although it may host gateways" in capsys.readouterr().out
