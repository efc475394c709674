"""The delay of flows, with a real ovn-northd and ovn-controller."""

from __future__ import annotations

import asyncio
import time

import pytest

from ovnloom.plugins.monitor.flow_delay import FlowDelay
from ovnloom.plugins.monitor.member import Sockets
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn_server import Ovn, ovn

__all__ = ["ovn"]
pytestmark = pytest.mark.ovn
STALL = 1.0


@pytest.mark.parametrize("stalled", ["northd", "controller"])
async def test_a_stall_shows_while_it_lasts_and_until_the_next_probe(ovn: Ovn, stalled: str) -> None:
    ovn.nbctl("init")
    ovn.northd()
    Chassis(ovn)
    for name in ("nb", "sb"):
        ovn.socket(f"ovn{name}_db").symlink_to(ovn.socket(name))
    delay = FlowDelay(Sockets(ovn.home, ovn.home, ovn.home), interval=3600)
    ovn.freeze(stalled)
    began = time.time()
    assert await delay.measure() == {}
    await asyncio.sleep(STALL)
    assert (await delay.measure())["n1"] >= STALL
    ovn.thaw(stalled)
    ovn.nbctl("--timeout=60", "wait-until", "NB_Global", ".", "hv_cfg=1")
    took = time.time() - began
    await asyncio.sleep(STALL)
    assert STALL <= (await delay.measure())["n1"] <= took
    assert ovn.nbctl("get", "NB_Global", ".", "nb_cfg") == "1\n"
