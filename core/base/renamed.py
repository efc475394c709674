"""Keeps names and parameters of earlier releases working. Each warns once of what to use instead."""

from __future__ import annotations

import inspect
import sys
import warnings
from collections.abc import Callable
from functools import cache, partial, wraps
from importlib import import_module
from operator import attrgetter
from typing import Any, TypeVar, cast

C = TypeVar("C", bound=type)
F = TypeVar("F", bound=Callable[..., Any])


@cache
def deprecated(old: str, new: str) -> None:
    warnings.warn(f"{old} is deprecated; use {new}", DeprecationWarning, stacklevel=3)


def keep_older_names(module: str, **names: str) -> None:
    """*module* keeps answering to these *names* (older name = today's, with its module if that is another one)."""

    def lookup(name: str) -> Any:
        if name not in names:
            raise AttributeError(f"module {module!r} has no attribute {name!r}")
        home, _, today = names[name].rpartition(".")
        deprecated(f"{module}.{name}", names[name])
        return getattr(import_module(home or module), today)

    vars(sys.modules[module])["__getattr__"] = lookup


def moved(module: str, names: str) -> dict[str, str]:
    """For ``keep_older_names``: *names* are in *module* today."""
    return {name: f"ovnloom.{module}.{name}" for name in names.split()}


def older_name(name: str, today: F) -> F:
    """The method *today* under its older *name*."""

    @wraps(today)
    def call(*args: Any, **named: Any) -> Any:
        deprecated(name, today.__qualname__)
        return today(*args, **named)

    return cast("F", call)


class _Renamed(type):
    """The type of classes under older names: calling one makes, and ``isinstance`` recognizes, what the class is today."""

    today: type
    fields: dict[str, str]  # older name -> today's

    def __call__(cls, *args: Any, **named: Any) -> Any:
        return cls.today(*args, **{cls.fields.get(name, name): value for name, value in named.items()})

    def __getitem__(cls, parameters: Any) -> Any:
        return cls

    def __instancecheck__(cls, instance: object) -> bool:
        return isinstance(instance, cls.today)


def also_named(**fields: str) -> Callable[[C], C]:
    """For a dataclass: its *fields* (older name = today's) can be read, given and replaced by the older names, too."""

    def decorate(today: C) -> C:
        _readable(today, fields)
        made = vars(today)["__init__"]

        @wraps(made)
        def by_either_name(self: Any, *args: Any, **named: Any) -> None:
            for name in fields.keys() & named.keys():
                deprecated(f"the parameter {name} of {today.__name__}", fields[name])
            older = {fields[name]: named.pop(name) for name in fields.keys() & named.keys()}
            made(self, *args, **named | older)  # ``replace`` gives what is there by today's names

        type.__setattr__(today, "__init__", by_either_name)
        return today

    return decorate


def parameters_also_named(**names: str) -> Callable[[F], F]:
    """For a function: its parameters can be given by these *names* (older name = today's), too.

    ``inspect.signature`` shows the older ones: every version takes these.
    """

    def decorate(today: F) -> F:
        @wraps(today)
        def by_either_name(*args: Any, **named: Any) -> Any:
            for name in names.keys() & named.keys() if named else ():
                deprecated(f"the parameter {name} of {today.__qualname__}", names[name])
                named[names[name]] = named.pop(name)
            return today(*args, **named)

        older, signature = {new: old for old, new in names.items()}, inspect.signature(today)
        parameters = [one.replace(name=older.get(one.name, one.name)) for one in signature.parameters.values()]
        by_either_name.__signature__ = signature.replace(parameters=parameters)  # type: ignore[attr-defined]  # inspect's own protocol
        return cast("F", by_either_name)

    return decorate


def _read(old: str, new: str, value: object) -> Any:
    deprecated(f"{type(value).__name__}.{old}", new)
    return attrgetter(new)(value)


def _readable(today: type, fields: dict[str, str]) -> None:
    for old, new in fields.items():
        if not hasattr(today, old):
            setattr(today, old, property(partial(_read, old, new)))


def renamed(today: type, **fields: str) -> Any:
    """*today* as it was called before, with *fields* (older name = today's) as they were called.

    From then on values of *today* can be read by both names.
    """
    _readable(today, fields)
    older = {new: old for old, new in fields.items()}
    signature = inspect.signature(today)
    parameters = [one.replace(name=older.get(one.name, one.name)) for one in signature.parameters.values()]
    body: dict[str, Any] = {older.get(name, name): getattr(today, name) for name in dir(today) if not name.startswith("_")}
    body |= {"today": today, "fields": fields, "__signature__": signature.replace(parameters=parameters), "__doc__": today.__doc__}
    body["__match_args__"] = getattr(today, "__match_args__", ())
    return _Renamed(today.__name__, (), body)
