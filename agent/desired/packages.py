"""Loads plugins on a node. A plugin of an installed package that cannot be used is left out, because the
node needs its network without it.
"""

from __future__ import annotations

from collections.abc import Collection
from importlib.metadata import entry_points

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT, CONTROLLER, PluginSet


def load_usable(config: Config) -> tuple[PluginSet, list[str]]:
    """The plugins that *config* enables, and why some of them are left out, a message each.

    Raises ``ConfigError`` when the reason is not in a package.
    """
    try:
        return load(AGENT, config), []
    except Exception:  # whatever a package does when it is imported
        if not packages.folders():
            raise
    reasons = packages.missing()
    installed = [entry for group in (CONTROLLER, AGENT) for entry in entry_points(group=group)]
    in_image = {entry.name for entry in installed if entry.dist and not packages.brought(entry.dist)}
    usable = in_image.intersection(config.sections())
    plugins = load(AGENT, only(config, usable))
    for name in config.sections():
        if name in in_image:
            continue
        try:
            plugins = load(AGENT, only(config, usable | {name}))
        except ConfigError as error:
            reasons += error.problems
        except Exception as error:
            reasons.append(f"plugins: {name} cannot be used: {type(error).__name__}: {error}")
        else:
            usable.add(name)
    return plugins, reasons


def only(config: Config, names: Collection[str]) -> Config:
    """*config* with no other plugins than *names*."""
    kept = tuple({name: section} for name, section in config.sections().items() if name in names)
    return config.model_copy(update={"plugins": kept})
