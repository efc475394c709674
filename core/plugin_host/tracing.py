"""Logs hook calls, for the setting ``traceHooks``."""

from __future__ import annotations

import time
from collections.abc import Callable, Collection, Iterator
from contextlib import suppress
from itertools import islice
from typing import Any

import structlog

from ovnloom.core.kube.resource import Object

log = structlog.get_logger()

MAX_LOGGED = 50  # results of one call


def traced(plugin: str, hook: str, function: Callable[..., Any], most: int | None) -> Callable[..., Any]:
    """*function*, with a line in the log for each call. Of a generator it takes *most* results."""

    def call(*arguments: Any) -> Any:
        obj = next((argument for argument in arguments if isinstance(argument, Object)), None)
        name = "/".join(filter(None, (type(obj).__name__, obj.metadata.namespace, obj.metadata.name))) if obj else ""
        outcome, began = dict[str, object](), time.perf_counter()
        try:
            answer = function(*arguments)
            if isinstance(answer, Iterator):
                answer = tuple(islice(answer, most))
            if isinstance(answer, Collection):
                outcome = {"count": len(answer), "results": [_summary(result) for result in islice(answer, MAX_LOGGED)]}
        except Exception as error:
            outcome = {"error": f"{type(error).__name__}: {error}"}
            raise
        finally:
            log.info("hook.called", plugin=plugin, hook=hook, object=name, ms=round(1000 * (time.perf_counter() - began), 2), **outcome)
        return answer

    return call


def _summary(result: Any) -> str:
    """Without its values, which may be passwords."""
    with suppress(Exception):  # not every value has a key, and core reports a malformed one
        return result if isinstance(result, str) else f"{type(result).__name__} {getattr(result, 'target', None) or result.key}"
    return type(result).__name__
