"""Mistakes in how a plugin writes a hook, or in what the hook returns, each with a message for the plugin's author."""

from __future__ import annotations

import inspect
from collections.abc import Callable, Collection, Iterable, Iterator, Mapping
from difflib import get_close_matches
from functools import cache
from typing import Any

from ovnloom.core.desired.hop import Hop
from ovnloom.core.desired.values import AddressLease, AddressRequest
from ovnloom.core.hooks import OLDER_NAMES
from ovnloom.core.kube.resource import Kind


def signature_problems(hooks: type, name: str, parameters: Iterable[str]) -> Iterator[str]:
    """Why a method with *parameters* cannot implement the hook *name* of the class *hooks*."""
    if name.startswith("_") or name not in vars(hooks):
        known = [hook for hook in vars(hooks) if not hook.startswith("_") and hook not in OLDER_NAMES]
        close = get_close_matches(name, known, 1)
        yield f"there is no hook {name}; " + (f"did you mean {close[0]}?" if close else f"there are {', '.join(known)}")
        return
    offered = _parameters(hooks, name)
    for parameter in parameters:
        if parameter not in offered:
            yield f"{name} has no parameter {parameter}; it has {', '.join(offered) or 'none'}"


@cache
def _parameters(hooks: type, name: str) -> Collection[str]:
    return list(inspect.signature(vars(hooks)[name]).parameters)[1:]


def check_answer(hook: str, answer: Any) -> None:
    """Raises ``TypeError`` if core cannot use *answer*. Iterables are tuples by now, and *answer* is not empty."""
    if not isinstance(answer, Mapping if hook == "status" else (tuple, Mapping)):
        if inspect.iscoroutine(answer):
            answer.close()  # else Python warns that it was never awaited
        raise TypeError(_wrong_type(hook, answer))
    if expected := _expected(hook):
        types, description = expected
        for element in answer.values() if hook == "commands" and isinstance(answer, Mapping) else answer:
            if not isinstance(element, types):
                raise TypeError(f"{hook} returned {_shown(element)}, which is not {description}")


def _wrong_type(hook: str, answer: object) -> str:
    if inspect.iscoroutine(answer) or inspect.isasyncgen(answer):
        return f"{hook} must not be async: write def, and wait in a worker"
    if hook == "status":
        return f"status returned {_shown(answer)}: return a dict with fields of the status, or None"
    if isinstance(answer, int | float):
        return f"{hook} returned {answer!r}: yield its results, or return a list of them"
    return f"the hook returned one {type(answer).__name__}: yield it, or return a list"


@cache
def _expected(hook: str) -> tuple[Any, str] | None:
    """The types of the elements that *hook* returns, and their name. ``None``: its caller checks them more closely."""
    match OLDER_NAMES.get(hook, hook):
        case "resource_kinds" | "node_kinds":
            return Kind, "a Kind, such as PODS"
        case "validate" | "validate_change" | "validate_deletion" | "admission_warnings" | "explain":
            return str, "a message (str)"
        case "trace":
            return Hop, "a Hop"
        case "address_request":
            return AddressRequest, "an AddressRequest"
        case "address_candidates":
            return (str, AddressLease), "the name of a Subnet or an AddressLease"
        case "workers" | "node_workers" | "commands":
            return Callable, "a function: name it without calling it"
        case "pod_routes":
            from ovnloom.core.desired.host import Route  # here: the controller does not need this module

            return Route, "a Route"
    return None


def _shown(value: object) -> str:
    return repr(value)[:80]
