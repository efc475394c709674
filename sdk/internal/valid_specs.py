"""Keeps the last valid ``spec`` of an object in an annotation."""

from __future__ import annotations

from functools import lru_cache
from typing import Any, TypeVar, cast

import msgspec

from ovnloom.core.desired.values import Annotations
from ovnloom.core.kube.resource import Key, Object
from ovnloom.sdk.names import APPLIED_SPEC

S = TypeVar("S", bound=msgspec.Struct)


def keep_valid_spec(key: Key, spec: msgspec.Struct) -> Annotations:
    """Stores *spec* on the object *key*, for as long as ``desired_state`` returns this. See ``non_blocking``."""
    values = {name: getattr(spec, attribute) for attribute, name, default in _fields(type(spec)) if getattr(spec, attribute) != default}
    return Annotations(key, {APPLIED_SPEC: msgspec.json.encode(values).decode()})


def last_valid_spec(obj: Object, struct: type[S]) -> S | None:
    """What ``keep_valid_spec`` has stored on *obj*, also after a restart. Its author can overwrite that, so check it like any ``spec``."""
    text = obj.metadata.annotations.get(APPLIED_SPEC)
    return cast("S | None", _decoded(text, struct)) if text else None


@lru_cache
def _fields(struct: Any) -> list[tuple[str, str, object]]:
    fields = msgspec.structs.fields(struct)
    return [(one.name, one.encode_name, one.default_factory() if callable(one.default_factory) else one.default) for one in fields]


@lru_cache(256)
def _decoded(text: str, struct: Any) -> object:
    try:
        return msgspec.json.decode(text, type=struct)
    except (msgspec.DecodeError, RecursionError):
        return None
