"""Plugins on a node that read one kind with different fields, or what the agent reads itself with further ones."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterable
from dataclasses import replace
from typing import Any

import msgspec
import pytest
from aiohttp import web

from ovnloom.agent.main import START_TIMEOUT, Agent, Options
from ovnloom.agent.pods.attachment import PublishedAttachment
from ovnloom.core.config import ClusterConfig
from ovnloom.core.hooks import AgentHooks
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.resource import Metadata
from ovnloom.core.kube.wire import decode
from ovnloom.core.plugin_host.plugins import NoSettings, PluginSet
from ovnloom.sdk import NAMESPACES, PODS, Kind, Object, Plugin, Pod, PodSpec, View, hookimpl
from ovnloom.sdk.node import HostState, NodeContext, Route, Sysctl
from tests.core.kube.test_misbehaving import serving


class HostedSpec(PodSpec):
    hostname: str = ""


class Hosted(Pod):
    spec: HostedSpec = msgspec.field(default_factory=HostedSpec)

    @property
    def shouted(self) -> str:
        return self.spec.hostname.upper()


class Team(Object):
    """A Namespace, as somebody else reads it."""

    kind: str = ""


class Reading(Plugin):
    name = "reading"

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Any]]:
        return [NAMESPACES]

    @hookimpl
    def node_state(self, view: View) -> Iterable[HostState]:
        return [Sysctl(f"net/{one.metadata.name}", "1") for one in view.list(NAMESPACES)]

    @hookimpl
    def pod_routes(self, pod: Pod) -> Iterable[Route]:
        return [Route(f"{pod.metadata.name}/32", "eth0")]


class Hosts(Plugin):
    """Reads further fields of what every agent watches, and the kind of ``Reading`` as another class."""

    name = "hosts"
    pods, teams = replace(PODS, struct=Hosted), replace(NAMESPACES, struct=Team)

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Any]]:
        return [self.pods, self.teams]

    @hookimpl
    def node_state(self, view: View) -> Iterable[HostState]:
        kinds = [team.kind for team in view.list(self.teams)]
        return [Sysctl(f"net/{pod.shouted}", *kinds) for pod in view.list(self.pods)]  # type: ignore[attr-defined]

    @hookimpl
    def pod_routes(self, pod: Hosted) -> Iterable[Route]:
        return [Route(f"{pod.shouted}/32", "eth0")]


class Contrary(Plugin):
    name = "contrary"

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Any]]:
        class Odd(Object):
            spec: str = "nothing"

        return [replace(PODS, struct=Odd)]

    @hookimpl
    def pod_routes(self) -> Iterable[Route]:
        raise AssertionError("nobody asks it")


async def test_plugins_and_the_agent_read_one_kind_with_different_fields() -> None:
    plugins = [plugin(NoSettings(), ClusterConfig()) for plugin in (Reading, Hosts, Contrary)]
    agent = Agent(PluginSet(plugins, AgentHooks), Client(Access("http://127.0.0.1:1")), Options("node1"))
    [problem] = agent._plugin_kinds.problems
    assert problem.startswith("plugin contrary is not used on this node: node_kinds: pods: ") and "make it a subclass" in problem
    agent._synced = True
    agent._plugin_kinds.unsynced.clear()
    pods, names, nodes = (agent.caches[name] for name in ("pods", "namespaces", "nodes"))
    assert pods.kind.field_selector == "spec.nodeName=node1"
    meta = {"name": "p", "namespace": "d", "resourceVersion": "1"}
    pods.upsert(decode(pods.kind, json.dumps({"metadata": meta, "spec": {"hostname": "web", "nodeName": "node1"}}).encode()))
    names.upsert(decode(names.kind, json.dumps({"metadata": {**meta, "namespace": ""}, "kind": "Namespace"}).encode()))
    nodes.upsert(decode(nodes.kind, json.dumps({"metadata": {**meta, "name": "node1", "namespace": ""}}).encode()))
    assert agent._wanted() == {one.key: one for one in (Sysctl("net/p", "1"), Sysctl("net/WEB", "Namespace"))}
    [pod] = agent.pods.all()
    assert pod.spec.node_name == "node1"
    assert agent._routes(PublishedAttachment(pod), "eth0") == (Route("p/32", "eth0"), Route("WEB/32", "eth0"))
    context = NodeContext(agent.caches, agent.context._writer, agent.events, "node1")
    assert await context.wait_for(Hosts.pods, lambda view: next((one.shouted for one in view.list(Hosts.pods)), None)) == "WEB"


@pytest.mark.parametrize("status", [403, 404])
async def test_a_kind_whose_definition_or_right_comes_later_holds_no_pod_up(status: int) -> None:
    """As when nodes are upgraded before the definitions."""

    async def refuse(request: web.Request) -> web.Response:
        return web.json_response({"kind": "Status", "code": status}, status=status)

    async with serving(refuse) as client:
        agent = Agent(PluginSet([Reading(NoSettings(), ClusterConfig())], AgentHooks), client, Options("node1"))
        started = asyncio.create_task(_start(agent))
        done, _ = await asyncio.wait({started}, timeout=START_TIMEOUT / 2)
        started.cancel()
        assert done, "it waits for the kind"
        assert agent._plugin_kinds.missing(next(iter(agent._plugins.plugins))), "the plugin does not take it for an empty one"


async def _start(agent: Agent) -> None:
    async with asyncio.TaskGroup() as tasks:
        before = asyncio.all_tasks()
        await agent._wait_for_plugin_kinds(tasks)
        for task in asyncio.all_tasks() - before:
            task.cancel()


class Changing(Plugin):
    name = "changing"
    answer: Any = Sysctl("net/a", "1")

    @hookimpl
    def node_state(self) -> Iterable[HostState]:
        return [self.answer]

    @hookimpl
    def pod_state(self) -> Iterable[HostState]:
        return [self.answer]


def test_after_a_value_that_no_node_could_apply_the_last_good_answer_stays() -> None:
    plugin = Changing(NoSettings(), ClusterConfig())
    agent = Agent(PluginSet([plugin], AgentHooks), Client(Access("http://127.0.0.1:1")), Options("node1"))
    agent._synced = True
    agent.nodes.upsert(agent.nodes.kind.struct(metadata=Metadata(name="node1", resource_version="1")))
    pod = Pod(metadata=Metadata(name="web", namespace="shop", uid="1"))
    before = agent.pod_states._answers(PublishedAttachment(pod), "web_h", {})
    assert list(agent._wanted().values()) == [plugin.answer] == list(before["changing"])
    plugin.answer = "up"
    agent.node_state.changed()
    assert [value.key for value in agent._wanted().values()] == ["sysctl net/a"]
    assert "plugin changing failed: 'up' is no value of ovnloom.sdk.node" in agent.unready()
    assert agent.pod_states._answers(PublishedAttachment(pod), "web_h", before) == before
