"""A ``FakeCluster`` with all built-in plugins and one node."""

from __future__ import annotations

from ovnloom.core.config import Config
from ovnloom.core.plugin_host import plugins as core_plugins
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.sdk.testing import FakeCluster
from tests.conventions import repository

NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "n1"},
    "status": {"addresses": [{"type": "InternalIP", "address": "192.168.0.2"}]},
}


def built_in() -> list[Plugin]:
    """All plugins of this repository with their defaults, in the order of the default configuration, then by name."""
    usual = [name for name in Config().plugins if isinstance(name, str)]
    names = [*usual, *(name for name in repository.plugins() if name not in usual)]
    return list(load(core_plugins.CONTROLLER, Config(plugins=tuple(names))).plugins)


def world(*further: type[Plugin] | Plugin) -> FakeCluster:
    made = FakeCluster(*built_in(), *further)
    made.apply(NODE)
    return made
