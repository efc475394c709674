"""What the agents make of nodes and of the routes in pods. Their plugins are asked here as they are there, so no node is."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import cache, cached_property
from typing import Any

from ovnloom.cli.trace.host import Host
from ovnloom.core.base import net
from ovnloom.core.config import Config
from ovnloom.core.desired.host import Route
from ovnloom.core.kube.attachments import interfaces_of
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import NODES, PODS, Node, Pod
from ovnloom.core.kube.names import in_ovn, port_of
from ovnloom.core.kube.resource import Object
from ovnloom.core.plugin_host import loading, plugins
from ovnloom.core.plugin_host.plugins import PluginSet, about_attachment
from ovnloom.core.reading.objects import NotWatched
from ovnloom.core.reading.view import OwnStructs, View


class Nodes:
    """*failures*: a sentence for each plugin whose part of a node is missing."""

    def __init__(self, caches: Mapping[str, Cache[Object]], config: Config | None) -> None:
        self._caches, self._config = caches, config
        self._hosts: dict[str, Host] = {}
        self.failures: dict[str, None] = {}

    @cached_property
    def _plugins(self) -> PluginSet:
        return loading.load(plugins.AGENT, self._config) if self._config else _default_plugins()

    def host(self, name: str) -> Host:
        if name not in self._hosts:
            node = self._caches[NODES.resource].get("", name)
            assert isinstance(node, Node)
            state = list(self._ask("node_state", node=node))
            for pod in self.pods(name):
                for provider in filter(in_ovn, interfaces_of(pod).values()):
                    state += self._ask("pod_state", **about_attachment(pod, provider), port=port_of(pod.metadata, provider))
            self._hosts[name] = Host([net.address(text) for text in node.internal_ips], state)
        return self._hosts[name]

    def pods(self, node: str) -> list[Pod]:
        """Those that run on *node*, in a network of their own."""
        return self._pods.get(node, [])

    @cached_property
    def _pods(self) -> Mapping[str, list[Pod]]:
        by_node: dict[str, list[Pod]] = {}
        for pod in self._caches[PODS.resource].all():
            if isinstance(pod, Pod) and not pod.spec.host_network and not pod.finished:
                by_node.setdefault(pod.spec.node_name, []).append(pod)
        return by_node

    def routes(self, pod: Pod, interface: str, provider: str) -> list[Route]:
        """Those that plugins give an interface of *pod*."""
        return list(self._ask("pod_routes", **about_attachment(pod, provider), interface=interface))

    def _ask(self, hook: str, **arguments: Any) -> Iterator[Any]:
        for outcome in self._plugins.fan_out(hook, view=OwnStructs(View(self._caches), self._caches), **arguments):
            if outcome.error and not isinstance(outcome.error, NotWatched):
                self.failures[f"what plugin {outcome.plugin.name} does on nodes is left out: {outcome.error}"] = None
            yield from outcome.result or ()


@cache
def _default_plugins() -> PluginSet:
    return loading.load(plugins.AGENT, Config())
