"""The kinds that plugins read on a node (the hook ``node_kinds``), beside those that every agent watches."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import replace
from typing import Any

from ovnloom.core.base.errors import Retry
from ovnloom.core.kube.merged_kinds import merge_kinds
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.plugin_host.plugins import Plugin, PluginSet


class PluginKinds:
    """``own`` has the kinds that every agent watches, ``kinds`` the others, by resource. Each has the fields that any plugin reads.

    A plugin whose ``node_kinds`` fails, or contradicts others, is left out; ``problems`` has the reasons. ``unsynced`` are the kinds
    whose caches are not filled yet.
    """

    def __init__(self, plugins: PluginSet, own: Iterable[Kind[Any]]) -> None:
        self.problems: list[str] = []
        self._of: dict[str, set[str]] = {}
        named, structs = list(own), dict[str, dict[str, type[Object]]]()
        selectors = {kind.resource: kind.field_selector for kind in named}
        common = {kind.resource: kind.struct for kind in named}  # every plugin reads these

        def with_selectors(kinds: Iterable[Kind[Any]]) -> Iterable[Kind[Any]]:
            narrowed = [replace(kind, field_selector=selectors.get(kind.resource, kind.field_selector)) for kind in kinds]
            merge_kinds([*named, *narrowed])
            return narrowed

        for outcome in plugins.fan_out("node_kinds", convert=with_selectors):
            name = outcome.plugin.name
            if outcome.error:
                self.problems.append(f"plugin {name} is not used on this node: node_kinds: {outcome.error}")
                plugins.leave_out(name)
                continue
            structs[name] = common | {kind.resource: kind.struct for kind in outcome.result or ()}
            self._of[name] = structs[name].keys() - common.keys()
            named += outcome.result or ()
        merged = merge_kinds(named)
        plugins.read_as(merged, structs)
        self.own = {kind.resource: kind for kind in merged if kind.resource in common}
        self.kinds = {kind.resource: kind for kind in merged if kind.resource not in common}
        self.unsynced = set(self.kinds)

    def missing(self, plugin: Plugin) -> Exception | None:
        """Why the hooks of *plugin* cannot be called yet: missing objects would look deleted to it."""
        lacking = self.unsynced & self._of.get(plugin.name, set()) if self.unsynced else None
        if not lacking:
            return None
        return Retry(f"the API server has not told of {', '.join(sorted(lacking))} yet; the agent needs the right to list and watch that")
