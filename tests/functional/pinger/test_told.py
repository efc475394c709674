"""What the agent tells the pinger of a real switch."""

from __future__ import annotations

import asyncio
import math
from pathlib import Path
from typing import Any

import pytest
from prometheus_client import CollectorRegistry

from ovnloom.plugins.pinger.agent import tell
from ovnloom.plugins.pinger.commands import Options, Pinger
from ovnloom.plugins.pinger.switch import QUESTIONS, SERVER, Sockets, Told, sockets, telling_folder
from tests.agent.conftest import a_node
from tests.agent.node import Node
from tests.agent.test_on_a_node import eventually

__all__ = ["a_node"]
pytestmark = pytest.mark.node


async def test_the_pinger_needs_no_socket_of_the_switch(a_node: Node, tmp_path: Path) -> None:
    (tmp_path / "openvswitch").symlink_to(a_node.home)
    asked = sockets(tmp_path)
    assert isinstance(asked, Sockets), "as before, where nobody tells"
    nobody: Any = None
    telling = asyncio.create_task(tell(nobody, tmp_path))
    files = [telling_folder(tmp_path) / name for name in QUESTIONS.values()]
    await eventually(lambda: all(file.exists() and file.stat().st_mode & 0o777 == 0o666 for file in files), "sockets for everybody")
    told = sockets(tmp_path)
    assert isinstance(told, Told)
    for whole in QUESTIONS:
        here, there = await told.reading(whole=whole), await asked.reading(whole=whole)
        assert (here.faults, here.switch, len(here.interfaces)) == (there.faults, there.switch, len(there.interfaces))
        assert here.switch["external_ids"]["system-id"] == "chassis-1" and here.unbound == there.unbound

    registry = CollectorRegistry()
    pinger = Pinger(Options(node="n1", run=str(tmp_path)), lambda: asyncio.sleep(0), registry)

    def up_and_down() -> list[float]:
        return [registry.get_sample_value(f"pinger_ovs_{state}", {"nodeName": "n1"}) or 0.0 for state in ("up", "down")]

    await pinger.once()
    assert sorted(up_and_down()) == [0, 1] and b"kube_ovn_ovs_info{" in b"".join(await pinger.text())
    telling.cancel()
    await asyncio.gather(telling, return_exceptions=True)
    await pinger.once()
    assert "kube-ovn-cni does not tell" in pinger.faults["the switch of this node"]
    assert all(map(math.isnan, up_and_down())), "nobody knows"
    page = b"".join(await pinger.text())
    assert b"kube_ovn_failed_req_count{" in page and b"kube_ovn_ovs_status{" not in page


async def test_a_database_without_its_first_row_is_a_fault(a_node: Node, tmp_path: Path) -> None:
    """A new node has such a database between the start of ovsdb-server and ``ovs-vsctl init``."""
    (tmp_path / "openvswitch").symlink_to(a_node.home)
    a_node.run("ovsdb-client", "transact", a_node.endpoint, '["Open_vSwitch", {"op": "delete", "table": "Open_vSwitch", "where": []}]')
    reading = await Sockets(tmp_path).reading()
    assert reading.faults[SERVER] == "its database is not initialised yet"
