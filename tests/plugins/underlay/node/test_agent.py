"""Which NIC of a node leads to which physical network, and what the node says of itself there."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping
from typing import Any

import pytest

from ovnloom.agent.main import Agent, Options
from ovnloom.core.config import Config
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.kinds import NODES, SUBNETS, Node
from ovnloom.core.kube.resource import Kind, Metadata
from ovnloom.core.kube.wire import decode
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT
from ovnloom.core.reading.view import View
from ovnloom.plugins.underlay.agent import UnderlayAgent
from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, VLANS, ProviderNetwork
from ovnloom.plugins.underlay.node_report import NodePatch, changes
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.node import Uplink, UplinkReport

MARK = "provider-network.kubernetes.io"


def made(kind: Kind[Any], name: str, spec: Mapping[str, Any], created: str = "2026-01-01T00:00:00Z") -> Any:
    return decode(kind, json.dumps({"metadata": {"name": name, "creationTimestamp": created}, "spec": spec}).encode())


def network(name: str, created: str = "2026-01-01T00:00:00Z", **spec: Any) -> ProviderNetwork:
    answer: ProviderNetwork = made(PROVIDER_NETWORKS, name, {"defaultInterface": "eth1"} | spec, created)
    return answer


def node(name: str = "n1", labels: Mapping[str, str] | None = None, **annotations: str) -> Node:
    return Node(metadata=Metadata(name=name, labels=dict(labels or {}), annotations=annotations))


def uplinks(where: Node, *objects: Any) -> list[Uplink]:
    caches: dict[str, Cache[Any]] = {kind.resource: Cache(kind) for kind in (NODES, SUBNETS, PROVIDER_NETWORKS, VLANS)}
    for obj in objects:
        caches[(PROVIDER_NETWORKS if isinstance(obj, ProviderNetwork) else VLANS).resource].upsert(obj)
    plugin = UnderlayAgent(UnderlayAgent.config_class(), ClusterConfig())
    return [value for value in plugin.node_state(where, View(caches)) if isinstance(value, Uplink)]


def test_the_nic_of_a_node() -> None:
    office = network("office", customInterfaces=[{"interface": "ens3", "nodes": ["n2", "n2"]}, {"interface": "ens4", "nodes": ["n2"]}])
    assert uplinks(node(), office) == [Uplink("office", "eth1", "br-office", frozenset({0}))]
    assert [uplink.nic for uplink in uplinks(node("n2"), office)] == ["ens3"], "the first that names the node"


def test_the_vlans_of_the_network_pass() -> None:
    vlans = [made(VLANS, "a", {"id": 10, "provider": "office"}), made(VLANS, "b", {"id": 20, "provider": "shop"})]
    [office] = uplinks(node(), network("office"), *vlans)
    assert office.trunks == {0, 10}


@pytest.mark.parametrize(
    ("spec", "included"),
    [
        ({"excludeNodes": ["n1"]}, False),
        ({"nodeSelector": {"matchLabels": {"rack": "a"}}}, True),
        ({"nodeSelector": {"matchLabels": {"rack": "b"}}}, False),
    ],
)
def test_nodes_can_be_left_out(spec: dict[str, Any], included: bool) -> None:
    here, office = node(labels={"rack": "a"}), network("office", **spec)
    assert bool(uplinks(here, office)) == included
    assert changes(here, [office], {}) == (None if included else NodePatch({f"office.{MARK}/exclude": "true"}, {}))


def test_of_two_networks_with_one_nic_the_older_comes_first() -> None:
    found = uplinks(node(), network("a", created="2026-03-01T00:00:00Z"), network("b", created="2026-02-01T00:00:00Z"))
    assert [uplink.network for uplink in found] == ["b", "a"]


def test_a_node_says_how_it_is_in_the_network() -> None:
    office, ready = network("office"), {"office": UplinkReport("eth1", 1500)}
    said = changes(node(), [office], ready)
    labels = {f"office.{MARK}/{about}": value for about, value in (("ready", "true"), ("interface", "eth1"), ("mtu", "1500"))}
    assert said == NodePatch(labels, {})
    there = node(labels=labels | {"rack": "a"})
    assert changes(there, [office], ready) is None, "nothing is written twice"
    assert changes(there, [office], {}) is None, "an agent that has just started knows nothing yet"
    gone = dict.fromkeys(labels)
    assert changes(there, [], {}) == NodePatch(gone, {}), "the network is deleted"
    failed = {"office": UplinkReport("eth1", error="the gateway does not answer")}
    assert changes(there, [office], failed) == NodePatch(gone, {f"office.{MARK}/err_mesg": "the gateway does not answer"})
    assert changes(node(**{f"office.{MARK}/err_mesg": "old"}), [office], ready) == NodePatch(labels, {f"office.{MARK}/err_mesg": None})
    degraded = {"office": UplinkReport("eth1", 9000, warning="nobody renews the lease")}
    assert (patch := changes(node(), [office], degraded)) and patch.annotations == {f"office.{MARK}/warning": "nobody renews the lease"}
    assert changes(node(**patch.annotations), [office], ready) == NodePatch(labels, {f"office.{MARK}/warning": None})


def test_a_dead_link_is_reported_and_the_labels_stay() -> None:
    office, key = network("office"), f"office.{MARK}/no_carrier"
    labels = {f"office.{MARK}/{about}": value for about, value in (("ready", "true"), ("interface", "eth1"), ("mtu", "1500"))}
    for lost_default_route, value in ((False, "true"), (True, "default-route")):
        report = UplinkReport("eth1", 1500, no_carrier=True, lost_default_route=lost_default_route)
        assert changes(node(labels=labels), [office], {"office": report}) == NodePatch({}, {key: value})
    assert changes(node("n1", labels, **{key: "true"}), [office], {"office": UplinkReport("eth1", 1500)}) == NodePatch({}, {key: None})


async def test_the_agent_of_a_node_takes_nics_once_it_knows_the_networks(monkeypatch: pytest.MonkeyPatch) -> None:
    """With all plugins that a node has."""
    agent = Agent(load(AGENT, Config()), Client(Access("http://127.0.0.1:1")), Options("n1"))
    agent.nodes.upsert(decode(agent.nodes.kind, json.dumps({"metadata": {"name": "n1"}}).encode()))
    agent.caches[PROVIDER_NETWORKS.resource].upsert(network("office"))
    agent._synced = agent.switch.connected = True
    driver = agent.drivers["uplinks"]
    monkeypatch.setattr(driver, "run", asyncio.Event().wait)  # this machine's NICs stay as they are
    running = asyncio.create_task(agent.drivers.run())
    agent._wanted()
    await agent.drivers.applied()
    assert driver.uplinks._wanted is None, "a NIC that the bridge has stays there"
    agent._plugin_kinds.unsynced.clear()
    agent.node_state.changed()
    agent._wanted()
    await agent.drivers.applied()
    running.cancel()
    assert driver.uplinks._wanted == {"office": Uplink("office", "eth1", "br-office", frozenset({0}))}
