"""A name of the API as lines of a golden file: how it is called, and what it has. ``surface.golden`` has those of f68783b."""

from __future__ import annotations

import inspect
import re
from collections.abc import Iterable, Iterator
from importlib import import_module
from typing import Any


def parameters(function: Any) -> str:
    """Each as ``name``, with ``?`` if it may be left out and behind ``*`` if it is given by name only."""
    try:
        found = list(inspect.signature(function).parameters.values())
    except (TypeError, ValueError):
        return ""
    words, keyword = [], False
    for one in found:
        if one.kind in (one.VAR_POSITIONAL, one.VAR_KEYWORD):
            continue
        if one.kind is one.KEYWORD_ONLY and not keyword:
            words, keyword = [*words, "*"], True
        words.append(one.name + ("" if one.default is one.empty else "?"))
    return ", ".join(words)


def members(thing: type) -> Iterator[str]:
    for name in dir(thing):
        if name.startswith("_") or not any(name in vars(c) and c.__module__.startswith("ovnloom.") for c in thing.__mro__):
            continue
        one = inspect.getattr_static(thing, name)
        yield f"{name}({parameters(one)})" if inspect.isfunction(one) else name


def described(module: str, name: str, thing: object, *, values: bool = False) -> Iterator[str]:
    """With *values*, a text constant shows its value: keys of annotations are stored in clusters."""
    is_callable = inspect.isclass(thing) or inspect.isfunction(thing)
    yield f"{module} {name}" + (f"({parameters(thing)})" if is_callable else "")
    if inspect.isclass(thing):
        yield from (f"{module} {name}.{member}" for member in members(thing))
    if values and isinstance(thing, str) and "(" not in thing:
        yield f"{module} {name} = {thing!r}"


def as_of_today(package: str, golden: Iterable[str]) -> Iterator[str]:
    """Today's lines for the names that *golden* lists."""
    for module, name in dict.fromkeys((words[0], re.split(r"\W", words[1])[0]) for words in map(str.split, golden)):
        if hasattr(found := import_module(f"{package}.{module}"), name):
            yield from described(module, name, getattr(found, name), values=True)
