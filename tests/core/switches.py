"""Small plugins that do one thing, or fail at it when told."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from copy import copy
from typing import Any

from ovnloom.core.desired.values import Annotations, Contribution, Row
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, Namespace
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.sdk.testing import FakeCluster


class Switches(Plugin):
    """A switch for each Namespace."""

    name = "switches"
    prefix = ""
    fails: Exception | None = None
    fails_for: Callable[[str], bool] = staticmethod(lambda name: True)
    calls = 0

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Namespace):
            self.calls += 1
            yield Row("Logical_Switch", {"name": self.prefix + obj.metadata.name})
            yield Annotations(Key("namespaces", "", obj.metadata.name), {f"{self.name}.example/done": "yes"})
            if self.fails and self.fails_for(obj.metadata.name):
                raise copy(self.fails)  # a new one: an exception that is raised again grows


class Others(Switches):
    name, prefix = "others", "other-"


class Critical(Switches):
    name, prefix, critical = "critical", "critical-", True


def namespace(name: str, **labels: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def key(name: str) -> Key:
    return Key("namespaces", "", name)


def switches(world: FakeCluster) -> set[str]:
    return set(world.rows("Logical_Switch"))


def made(*classes: type[Plugin]) -> tuple[FakeCluster, list[Any]]:
    world = FakeCluster(*classes)
    return world, list(world.plugins.plugins)
