"""Loads plugins by their entry points (stevedore), with order and settings from the configuration file."""

from __future__ import annotations

import collections
from collections.abc import Collection, Iterable, Iterator, Mapping
from importlib.metadata import EntryPoint, entry_points
from typing import Any

import pluggy
from stevedore.named import NamedExtensionManager

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import ClusterConfig, Config, nearest, parse
from ovnloom.core.hooks import AgentHooks, ControllerHooks
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.plugins import (
    AGENT,
    CONTROLLER,
    Plugin,
    PluginSet,
    requires_problems,
)


def load(group: str, config: Config) -> PluginSet:
    """Loads the plugins that *config* enables, of entry point group *group*. Raises ``ConfigError`` with every problem at once.

    A plugin of the controller without a node side is no problem for the agent, and the other way round:
    its name must be known in one of the two groups.
    """
    sections = config.sections()
    installed = entry_points()  # reads the metadata of every distribution, so once for both
    entries_by_group = {side: packages.first_of_each_name(installed.select(group=side)) for side in (CONTROLLER, AGENT)}
    entries = entries_by_group[group]
    wanted = [name for name in sections if name in entries]
    problems = list(_unknown_names(sections, config.trace_hooks, entries_by_group[CONTROLLER] | entries_by_group[AGENT]))
    problems += _unmet_requirements(entries[name] for name in wanted)
    if group == CONTROLLER:  # only the controller refuses; agents use the first of the two
        problems += _shadowed_entries(installed.select(group=group), entries, wanted)

    def broken(_manager: object, entry: EntryPoint, error: BaseException) -> None:
        problems.append(_not_imported(entry, error))

    NamedExtensionManager.ENTRY_POINT_CACHE[group] = list(entries.values())  # its own list may be old, and of two it takes the last
    manager = NamedExtensionManager(group, wanted, name_order=True, on_load_failure_callback=broken, on_missing_entrypoints_callback=None)
    plugins = []
    earlier: set[str] = set()
    for extension in manager:
        try:
            plugins.append(_instantiate(extension.name, extension.plugin, sections[extension.name], config.cluster))
        except ConfigError as error:
            problems += error.problems
        problems += _order_problems(extension.name, getattr(extension.plugin, "requires", ()), earlier)
        earlier.add(extension.name)
    problems += _duplicate_names(plugins)
    if not problems:
        try:
            enabled = PluginSet(plugins, ControllerHooks if group == CONTROLLER else AgentHooks, installed=entries)
            enabled.trace_calls(config.trace_hooks)
            return enabled
        except pluggy.PluginValidationError as error:
            problems.append(f"plugins: {error}")
    raise ConfigError(problems)


def _unknown_names(enabled: Collection[str], traced: Iterable[str], installed: Collection[str]) -> Iterator[str]:
    for name in enabled:
        if name not in installed:
            yield f"plugins: {name} is not installed; {nearest(name, installed)}"
    for name in traced:
        if name not in enabled:
            yield f"traceHooks: {name} is not enabled; {nearest(name, enabled)}"


def _unmet_requirements(entries: Iterable[EntryPoint]) -> Iterator[str]:
    for entry in entries:
        if entry.dist:
            yield from packages.unmet(entry.dist)


def _shadowed_entries(installed: Iterable[EntryPoint], first_by_name: Mapping[str, EntryPoint], wanted: Collection[str]) -> Iterator[str]:
    """Yields a problem for each entry point that has the name of a *wanted* plugin, and is not the first of that name."""
    for entry in installed:
        if entry.name in wanted and entry != first_by_name[entry.name]:
            yield (
                f"plugins: {entry.name} is the name of two plugins, {first_by_name[entry.name].value} and {entry.value}: "
                "remove a package, or rename your plugin"
            )


def _order_problems(name: str, requires: Iterable[str], earlier: Collection[str]) -> list[str]:
    """Checks that all that the plugin *name* requires is listed before it."""
    if problems := requires_problems(name, requires):
        return problems
    return [f"plugins: {name} needs {other}; list {other} before it" for other in requires if other not in earlier]


def _duplicate_names(plugins: Iterable[Plugin]) -> list[str]:
    counts = collections.Counter(plugin.name for plugin in plugins)
    return [f"plugins: {name} is what two plugins call themselves: one needs another name" for name, count in counts.items() if count > 1]


def load_alone(name: str, config: Config) -> PluginSet:
    """The installed plugin *name* with its settings, enabled or not and without those that it requires. Raises ``ConfigError``."""
    entry = packages.first_of_each_name(entry_points(group=CONTROLLER))[name]
    problems = list(packages.unmet(entry.dist)) if entry.dist else []
    if problems:
        raise ConfigError(problems)
    return PluginSet([_instantiate(name, entry.load(), config.sections().get(name, {}), config.cluster)])


def class_of(entry: EntryPoint) -> type[Plugin]:
    """The plugin that *entry* names. Raises ``ConfigError`` if it names none."""
    try:
        loaded = entry.load()
    except Exception as error:
        raise ConfigError([_not_imported(entry, error)]) from error
    return _plugin_class(entry.name, loaded)


def _not_imported(entry: EntryPoint, error: BaseException) -> str:
    return f"plugins: {entry.name} ({entry.value}) cannot be imported: {type(error).__name__}: {error}"


def _plugin_class(name: str, loaded: Any) -> type[Plugin]:
    if not (isinstance(loaded, type) and issubclass(loaded, Plugin)):
        raise ConfigError([f"plugins: {name}: its entry point must name a subclass of ovnloom.sdk.Plugin"])
    return loaded


def _instantiate(name: str, factory: Any, section: Mapping[str, Any], cluster: ClusterConfig) -> Plugin:
    made_of = _plugin_class(name, factory)
    settings = parse(made_of.config_class, section, where=f"plugins.{name}")
    try:
        plugin = made_of(settings, cluster)
    except ConfigError:
        raise
    except Exception as error:
        raise ConfigError([f"plugins: {name} cannot start: {type(error).__name__}: {error}"]) from error
    plugin.name = plugin.name or name
    return plugin
