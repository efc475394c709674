"""What a package of somebody else asks of a node, and cannot have, harms nobody."""

from __future__ import annotations

import re
from collections.abc import AsyncIterator, Iterable
from pathlib import Path

import pytest

from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.hooks import AgentHooks
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT, NoSettings, PluginSet
from ovnloom.sdk import Plugin, Pod, hookimpl
from ovnloom.sdk.internal.host_values import checked
from ovnloom.sdk.node import HostState, Link, NftRule, NftSet, OvsExternalId, OvsPort, Route, Sysctl
from tests.agent.conftest import Bed, running
from tests.agent.node import Node, sh
from tests.agent.test_on_a_node import eventually

pytestmark = pytest.mark.node


class Stranger(Plugin):
    name = "stranger"

    @hookimpl
    def node_state(self) -> Iterable[HostState]:
        yield NftSet("friends", 4, frozenset({"198.51.100.7", "203.0.113.0/24"}))
        yield NftRule("input", 50, "ip saddr @friends accept")
        yield NftRule("input", 50, "ip saddr @nobody accept")
        yield Route("198.51.100.0/24", "lo", source="203.0.113.99")  # an address that the node does not have
        yield Route("everybody", "lo")
        yield Link("elsewhere")
        yield Sysctl("net/ipv4/conf/lo/forwarding", "1")
        yield OvsPort("br-int", "taken")  # the interface of somebody else's port
        yield OvsPort("br-int", "free", temporary=True)
        yield OvsExternalId("stranger-for-now", "yes", temporary=True)
        yield OvsExternalId("stranger-for-good", "yes")

    @hookimpl
    def pod_state(self, pod: Pod) -> Iterable[HostState]:
        yield NftSet("friends", 4, frozenset({pod.metadata.annotations.get("ovn.kubernetes.io/example", "10.16.0.5")}))


@pytest.fixture
async def bed(a_node: Node, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[Bed]:
    monkeypatch.setenv(packages.VARIABLE, str(Path(__file__).parent))
    every = [*load(AGENT, Config()).plugins, Stranger(NoSettings(), ClusterConfig())]
    monkeypatch.setattr("tests.agent.conftest.load", lambda *_: PluginSet(every, AgentHooks))
    interface = ("--id=@i", "create", "Interface", "name=taken", "type=internal")
    port = ("--id=@p", "create", "Port", "name=bond", "interfaces=@i")
    a_node.vsctl("--", *interface, "--", *port, "--", "add", "Bridge", "br-int", "ports", "@p")
    async with running(a_node) as bed:
        await bed.ready()
        yield bed


async def test_a_node_is_ready_without_what_a_package_cannot_have(bed: Bed) -> None:
    assert bed.agent.unready() == []
    refused = (
        "nft rule input 50 ip saddr @nobody accept: ",
        "route 198.51.100.0/24 lo: ",
        "route everybody lo: ",
        "there is no device elsewhere yet",
        "ovs port taken: the local switch refused: ",
    )
    await eventually(lambda: all(words in "\n".join(bed.agent._not_ready()) for words in refused), "what it cannot have is named")
    await eventually(lambda: {"ovn0", "free", "bond"} <= set(bed.node.vsctl("list-ports", "br-int").split()), "what it can have is there")
    await bed.settled()
    table = sh("nft", "list", "table", "inet", "ovnloom")
    assert "masquerade" in table and "ip saddr @friends accept" in table and "198.51.100.7" in table and "nobody" not in table
    assert sh("sysctl", "-n", "net.ipv4.conf.lo.forwarding").strip() == "1"


async def test_a_value_that_no_node_could_make_true_is_the_plugins_failure(bed: Bed, netns: str) -> None:
    told: list[str] = []
    bed.agent.events.warn = lambda kind, obj, reason, message: told.append(message)  # type: ignore[method-assign]
    bed.pod()
    assert (await bed.add(netns)).status == 200
    assert "10.16.0.5" in sh("nft", "list", "set", "inet", "ovnloom", "friends")
    bed.pod(example="everybody")
    await eventually(lambda: told, "its failure is told")
    await bed.settled()
    assert told == ["plugin stranger failed for this pod on node node1: ValueError: 'everybody/32' is not a CIDR block such as 10.0.0.0/24"]
    assert "10.16.0.5" in sh("nft", "list", "set", "inet", "ovnloom", "friends"), "the last good answer stays"
    assert bed.agent.unready() == []


async def test_a_temporary_key_goes_when_its_plugin_is_turned_off(a_node: Node, monkeypatch: pytest.MonkeyPatch) -> None:
    async def keys_with(*plugins: Plugin) -> set[str]:
        every = [*load(AGENT, Config()).plugins, *plugins]
        monkeypatch.setattr("tests.agent.conftest.load", lambda *_: PluginSet(every, AgentHooks))
        async with running(a_node) as bed:
            await bed.ready()
            await bed.settled()
        return set(re.findall(r"[\w-]*stranger[\w-]*", a_node.vsctl("get", "Open_vSwitch", ".", "external_ids")))

    monkeypatch.setenv(packages.VARIABLE, str(Path(__file__).parent))
    assert await keys_with(Stranger(NoSettings(), ClusterConfig())) >= {"stranger-for-now", "stranger-for-good"}
    assert await keys_with() == {"stranger-for-good"}


def test_a_text_that_would_end_the_connection_to_the_switch_is_refused() -> None:
    with pytest.raises(ValueError, match="NUL character"):
        checked([OvsPort("br-int", "a", external_ids={"key": "\0"})])
