"""What plugins want of the node: the values of ``node_state``, merged with those of ``pod_state`` for its pods."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping, Set

import structlog

from ovnloom.agent.desired.plugin_kinds import PluginKinds
from ovnloom.agent.desired.pod_state import PodStates
from ovnloom.core.desired.host import HostState
from ovnloom.core.kube.kinds import Node
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.plugins import PluginSet
from ovnloom.core.reading.readers import ReadKey
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.host_values import checked, merge

log = structlog.get_logger()


class NodeState:
    """*hand_on* is called with the values, and whether all plugins have answered.

    *pods_alone*: there may be values for pods and none for the node.
    *of_pods* has the keys of values that exist only because of pods, *of_packages* of those that only packages return.
    """

    def __init__(
        self,
        plugins: Callable[[], PluginSet],
        plugin_kinds: PluginKinds,
        pod_states: PodStates,
        new_view: Callable[[], View],
        hand_on: Callable[[Mapping[str, HostState], bool], None],
        *,
        pods_alone: bool,
    ) -> None:
        self._plugins, self._plugin_kinds, self._pod_states, self._new_view = plugins, plugin_kinds, pod_states, new_view
        self._hand_on, self._pods_alone = hand_on, pods_alone
        self.of_pods: Set[str] = frozenset()
        self.of_packages: Set[str] = frozenset()
        self._brought_by_packages = frozenset(plugin.name for plugin in plugins().plugins if packages.brought_class(type(plugin)))
        self._values: dict[str, tuple[HostState, ...]] = {}  # by plugin, what its last successful call returned
        self._merged: Mapping[str, HostState] = {}
        self._unanswered: Set[str] = frozenset()  # plugins that have had no successful call yet
        self._read: Set[ReadKey] = frozenset()  # what the plugins read for that
        self._is_stale = self._is_unmerged = True
        self._errors: list[str] = []
        self._conflicts: list[str] = []
        self._package_errors: list[str] = []
        self._package_conflicts: list[str] = []  # those that a value of a package has lost

    @property
    def errors(self) -> list[str]:
        """Why the node is not ready."""
        return [*self._errors, *self._conflicts]

    @property
    def package_errors(self) -> list[str]:
        """Errors of plugins of packages, without which the node is ready."""
        return [*self._package_errors, *self._package_conflicts]

    def changed(self) -> None:
        """The node or a Subnet has changed: plugins are called again."""
        self._is_stale = True

    def pods_changed(self) -> None:
        """What plugins want because of pods has changed."""
        self._is_unmerged = True

    def has_read(self, read_keys: Iterable[ReadKey]) -> bool:
        """Whether plugins have read any of it."""
        return not self._read.isdisjoint(read_keys)

    def wanted(self, node: Node) -> Mapping[str, HostState]:
        """All values, by key."""
        if self._is_stale:
            self._is_stale = False
            self._is_unmerged = True
            self._ask_plugins(node)
        if self._is_unmerged:
            self._is_unmerged = False
            self._merge()
        return self._merged

    def _ask_plugins(self, node: Node) -> None:
        self._errors, self._package_errors = [], []
        failed, view = set(), self._new_view()
        for outcome in self._plugins().fan_out("node_state", refuse=self._plugin_kinds.missing, convert=checked, node=node, view=view):
            if outcome.error:
                failed.add(outcome.plugin.name)
                log.error("plugin.failed", plugin=outcome.plugin.name, hook="node_state", exc_info=outcome.error)
                tolerable = outcome.plugin.name in self._brought_by_packages or self._plugin_kinds.missing(outcome.plugin)
                (self._package_errors if tolerable else self._errors).append(f"plugin {outcome.plugin.name} failed: {outcome.error}")
            else:
                self._values[outcome.plugin.name] = outcome.result
        self._unanswered = failed - self._values.keys()
        self._read = view.reads.keys()

    def _merge(self) -> None:
        """Merges the values of all plugins. Conflicts with values for a pod do not keep the node from being ready."""
        of_node = [(plugin.name, self._values.get(plugin.name, ())) for plugin in self._plugins().plugins]
        self._merged, conflicts = merge(of_node)
        self._conflicts = [str(conflict) for conflict in conflicts if conflict.plugin not in self._brought_by_packages]
        self._package_conflicts = [str(conflict) for conflict in conflicts if conflict.plugin in self._brought_by_packages]
        needed = {value.key for plugin, values in of_node if plugin not in self._brought_by_packages for value in values}
        self.of_packages = self._merged.keys() - needed
        self.of_pods = frozenset()
        if (self._merged or self._pods_alone) and (of_pods := self._pod_states.by_plugin()):
            of_node_alone = self._merged.keys()
            self._merged, conflicts = merge([*of_node, *of_pods])
            self.of_pods = self._merged.keys() - of_node_alone
            for conflict in conflicts[len(self._conflicts) + len(self._package_conflicts) :]:
                log.warning("pod_state.conflict", reason=str(conflict))
        if self._merged or self._pods_alone:  # otherwise the Node has no address yet
            self._hand_on(self._merged, not self._unanswered)
