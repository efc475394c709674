"""Loads the classes of the installed node drivers."""

from __future__ import annotations

from dataclasses import dataclass, field
from importlib.metadata import entry_points

from ovnloom.core.plugin_host import packages
from ovnloom.sdk.drivers import NodeDriver

GROUP = "ovnloom.node_drivers"


@dataclass
class DriverClasses:
    """*errors* has a message and its cause for each driver that is left out."""

    by_name: dict[str, type[NodeDriver]] = field(default_factory=dict)
    errors: dict[str, Exception] = field(default_factory=dict)

    def add(self, name: str, loaded: object) -> None:
        if not (isinstance(loaded, type) and issubclass(loaded, NodeDriver)):
            raise TypeError("its entry point must name a subclass of ovnloom.sdk.drivers.NodeDriver")
        for kind in loaded.applies:
            for other_name, other in self.by_name.items():
                if issubclass(kind, other.applies):
                    raise ValueError(f"the driver {other_name} applies {kind.__name__} already")
        self.by_name[name] = loaded


def load_drivers() -> DriverClasses:
    drivers = DriverClasses()
    for name, entry in packages.first_of_each_name(entry_points(group=GROUP)).items():
        try:
            drivers.add(name, entry.load())
        except Exception as error:  # whatever a package does when it is imported
            reason = f"node driver {name} ({entry.value}) cannot be used: {type(error).__name__}: {error}"
            drivers.errors[reason] = error
    return drivers
