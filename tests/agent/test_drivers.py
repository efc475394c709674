"""Node drivers of other packages, and of plugins that are disabled, in a real agent beside a real switch."""

from __future__ import annotations

import asyncio
import sys
from collections.abc import Callable
from pathlib import Path

import pytest

from ovnloom.agent.main import Agent
from ovnloom.cli import plugins
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from tests.agent.conftest import PATIENCE, running
from tests.agent.node import Node, sh, wait
from tests.conventions import repository

pytestmark = pytest.mark.node

[EXAMPLE] = repository.blocks(repository.text("docs/node-drivers.md"), "python")
AGENT = "[ovnloom.agent]\nextra = extra:FlowLimitAgent\n"
DRIVER = "[ovnloom.node_drivers]\nextra = extra:FlowLimitDriver\n"
WITH_PLUGIN = Config(plugins=("node", "subnet", "extra"))
WITHOUT_PLUGIN = Config(plugins=("node", "subnet"))

Install = Callable[[str, str], None]


@pytest.fixture
def install(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Install:
    def write(code: str, entry_points: str) -> None:
        metadata = tmp_path / "extra-1.dist-info"
        metadata.mkdir()
        (metadata / "METADATA").write_text("Name: extra\nVersion: 1\n")
        (metadata / "entry_points.txt").write_text(entry_points)
        (tmp_path / "extra.py").write_text(code)
        sys.modules.pop("extra", None)
        monkeypatch.syspath_prepend(tmp_path)

    return write


def settings(node: Node) -> str:
    return node.vsctl("get", "Open_vSwitch", ".", "other_config")


async def test_the_example_applies_its_value_and_removes_it_when_disabled(a_node: Node, install: Install) -> None:
    install(EXAMPLE, AGENT + DRIVER)
    for config, is_set in ((WITH_PLUGIN, True), (WITHOUT_PLUGIN, False)):
        async with running(a_node, config=config) as bed:
            await bed.ready()
            await bed.applied()
            assert ('flow-limit="50000"' in settings(a_node)) == is_set
            assert not bed.agent.drivers.errors


async def test_the_example_repairs_its_value_and_leaves_an_administrators(a_node: Node, install: Install) -> None:
    install(EXAMPLE, AGENT + DRIVER)
    by_hand = ("set", "Open_vSwitch", ".", "other_config:flow-limit=70000")
    a_node.vsctl(*by_hand)
    async with running(a_node, config=WITHOUT_PLUGIN) as bed:
        await bed.ready()
        await bed.applied()
        assert 'flow-limit="70000"' in settings(a_node)
    async with running(a_node, config=WITH_PLUGIN) as bed:
        await bed.ready()
        await bed.applied()
        a_node.vsctl(*by_hand)
        await asyncio.to_thread(wait, lambda: 'flow-limit="50000"' in settings(a_node), "the repair")


def test_the_check_of_plugins_names_a_misspelt_driver(install: Install) -> None:
    install(EXAMPLE, AGENT + DRIVER.replace("FlowLimitDriver", "Typo"))
    with pytest.raises(ConfigError, match=r"node driver extra \(extra:Typo\) cannot be used"):
        plugins.check()


@pytest.mark.parametrize(
    ("addition", "entry_points", "message"),
    [
        ("", AGENT, "no node driver applies FlowLimit"),
        ("FlowLimitDriver = 1", AGENT + DRIVER, "must name a subclass of ovnloom.sdk.drivers.NodeDriver"),
        ("", AGENT + DRIVER + "twin = extra:FlowLimitDriver\n", "the driver extra applies FlowLimit already"),
        ("ovs = None", AGENT + DRIVER, "apply of node driver extra failed: AttributeError"),
        ("FlowLimitDriver.run = None", AGENT + DRIVER, "run of node driver extra failed: TypeError"),
    ],
    ids=["no driver", "no class", "two drivers", "apply fails", "run fails"],
)
async def test_a_faulty_driver_is_reported_and_pods_start(
    a_node: Node, netns: str, install: Install, addition: str, entry_points: str, message: str
) -> None:
    install(f"{EXAMPLE}\n{addition}\n", entry_points)
    async with running(a_node, config=WITH_PLUGIN) as bed:
        await bed.ready()
        await bed.applied()
        assert message in "\n".join(bed.agent._not_ready())
        bed.pod()
        assert (await bed.add(netns)).status == 200


async def test_a_driver_that_hangs_does_not_hold_up_pods(a_node: Node, netns: str, install: Install) -> None:
    install(f"{EXAMPLE}\nimport asyncio\nFlowLimitDriver.apply = lambda *_: asyncio.Event().wait()\n", AGENT + DRIVER)
    async with running(a_node, config=Config(plugins=("node", "subnet", "qos", "extra"))) as bed:
        await bed.ready()
        bed.pod(ingress_rate="10")
        assert (await bed.add(netns)).status == 200
        assert "10000000" in a_node.vsctl("list", "Queue")


UPLINK = """
from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.node import Uplink

class FlowLimitAgent(Plugin):
    @hookimpl
    def node_state(self):
        yield Uplink("office", "spare0", "br-office")
"""


async def test_a_nic_is_given_back_when_no_enabled_plugin_knows_uplinks(
    a_node: Node, install: Install, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(Agent, "_ask_api", lambda _: asyncio.sleep(0))  # the bed has no API server
    install(UPLINK, AGENT)
    sh("ip", "link", "add", "spare0", "up", "type", "veth", "peer", "name", "spare1")
    sh("ip", "link", "set", "spare1", "up")
    async with running(a_node, config=WITH_PLUGIN) as bed:
        uplinks = bed.agent.drivers["uplinks"].uplinks
        await asyncio.wait_for(uplinks.changes.wait_until(lambda: "office" in uplinks.reports), PATIENCE)
        assert not uplinks.reports["office"].error
        assert a_node.vsctl("port-to-br", "spare0").strip() == "br-office"
    async with running(a_node, config=WITHOUT_PLUGIN) as bed:
        switch = bed.agent.switch
        await asyncio.wait_for(switch.changes.wait_until(lambda: switch.connected and "br-office" not in switch.bridges), PATIENCE)
        assert "spare0" not in switch.ports
