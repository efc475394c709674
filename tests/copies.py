"""Builds a ``FakeCluster`` once and gives each test a copy of its own, which costs a fraction of rendering the same objects again.

With ``OVNLOOM_TESTS=full`` nothing is copied, so a test that passes only with a copy is found.
"""

from __future__ import annotations

import gc
import io
import pickle
import re
import sys
from collections.abc import Callable
from enum import Enum
from functools import cache, wraps
from itertools import count
from types import CellType, CodeType, FunctionType, MappingProxyType, MethodType, ModuleType
from typing import Any, ParamSpec, TypeVar

import msgspec

from ovnloom.core.kube.resource import Key, Kind
from ovnloom.core.ovn.columns import Column, Schema, TableSchema
from ovnloom.core.ovn.keys import RowKey
from ovnloom.sdk.testing import FakeCluster, cluster_with
from tests.thorough import FULL

P = ParamSpec("P")
T = TypeVar("T")

# What never changes: all copies have the same one.
OF_PYTHON = (type, ModuleType, CodeType, MappingProxyType, Enum, re.Pattern, msgspec.json.Decoder)
SHARED = (*OF_PYTHON, Kind, Key, RowKey, Schema, TableSchema, Column)
KEYS_OF_DICT = type(dict[str, str]().keys())


def built_once(build: Callable[P, T]) -> Callable[P, T]:
    """Makes *build* run once for the same arguments, and return a deep copy at each call. Call it before you patch the product."""
    if FULL:
        return build

    @cache
    def original(*args: Any, **kwargs: Any) -> Snapshot:
        return Snapshot(build(*args, **kwargs))

    @wraps(build)
    def copy(*args: Any, **kwargs: Any) -> Any:
        return original(*args, **kwargs).copy()

    return copy


class Snapshot(pickle.Pickler):
    """The state of *value*, with that of its closures: ``deepcopy`` would leave these bound to the original, and is much slower."""

    def __init__(self, value: object) -> None:
        self._pickled = io.BytesIO()
        self._shared: list[object] = []
        self._constants = _constants()
        super().__init__(self._pickled, pickle.HIGHEST_PROTOCOL)
        self.dump(value)

    def copy(self) -> Any:
        """Returns a new value that has only functions, constants and what is ``SHARED`` in common with the others."""
        reader = _Reader(io.BytesIO(self._pickled.getvalue()))
        reader.shared = self._shared
        return reader.load()

    def persistent_id(self, value: object) -> int | None:
        is_plain_function = isinstance(value, FunctionType) and not value.__closure__
        if not (is_plain_function or id(value) in self._constants or isinstance(value, SHARED)):
            return None
        self._shared.append(value)
        return len(self._shared) - 1

    def reducer_override(self, value: Any) -> Any:
        if isinstance(value, FunctionType):
            module = sys.modules[value.__globals__["__name__"]]
            return _closure, (value.__code__, module, value.__defaults__, value.__kwdefaults__, value.__closure__)
        if isinstance(value, CellType):  # filled afterwards: what it holds may refer to its function
            return CellType, (), [value.cell_contents], None, None, _fill
        if isinstance(value, MethodType):
            return MethodType, (value.__func__, value.__self__)
        if isinstance(value, KEYS_OF_DICT):  # it stays a view of the dict's copy
            return dict.keys, tuple(gc.get_referents(value))
        if isinstance(value, count):  # Python 3.14 cannot pickle it
            start = repr(value).removeprefix("count(").removesuffix(")")
            return count, (int(start),)
        return NotImplemented


class _Reader(pickle.Unpickler):
    shared: list[object]

    def persistent_load(self, place: int) -> object:
        return self.shared[place]


def _constants() -> set[int]:
    """Returns the identities of what the product's modules define: it compares some of these with ``is``."""
    found: set[int] = set()
    for name, module in list(sys.modules.items()):
        if name.startswith("ovnloom."):
            found.update(id(value) for value in vars(module).values() if not isinstance(value, str | int | None))
    return found


def _closure(code: CodeType, module: ModuleType, defaults: Any, keyword_defaults: Any, cells: tuple[CellType, ...]) -> FunctionType:
    function = FunctionType(code, vars(module), None, defaults, cells)
    function.__kwdefaults__ = keyword_defaults
    return function


def _fill(cell: CellType, contents: list[object]) -> None:
    [cell.cell_contents] = contents


@built_once
def default_cluster() -> FakeCluster:
    """Returns a cluster with the default plugins and the Node ``n1``."""
    return cluster_with()


default_cluster()  # now, while no test has patched anything
