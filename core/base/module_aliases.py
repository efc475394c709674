"""Lets a module that has moved be imported by its former name."""

from __future__ import annotations

import sys
from collections.abc import Mapping
from importlib import import_module
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec
from types import CodeType, ModuleType

from ovnloom.core.base.renamed import deprecated

ALIASES: dict[str, str] = {}  # former name -> today's
PACKAGES: set[str] = set()  # former packages that have nothing but aliases


def add(package: str, successors: Mapping[str, str]) -> None:
    """*successors* has, for each package of today, the names below *package* that its modules had. ``ovnloom.`` is left out."""
    for home, former_names in successors.items():
        for former in former_names.split():
            rename(f"{package}.{former}", f"{home}.{former.rpartition('.')[2]}")


def rename(former: str, today: str) -> None:
    ALIASES[f"ovnloom.{former}"] = f"ovnloom.{today}"


class _Finder(MetaPathFinder, Loader):
    def find_spec(self, fullname: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if fullname in PACKAGES:
            return ModuleSpec(fullname, None, is_package=True)
        return ModuleSpec(fullname, self) if fullname in ALIASES else None

    def get_code(self, fullname: str) -> CodeType:
        """Serves ``python -m``."""
        return compile(f"import runpy; runpy.run_module({ALIASES[fullname]!r}, run_name='__main__')", fullname, "exec")

    def exec_module(self, module: ModuleType) -> None:
        successor = ALIASES[module.__name__]
        deprecated(module.__name__, successor)
        sys.modules[module.__name__] = import_module(successor)  # the import returns this entry


sys.meta_path.insert(0, _Finder())
