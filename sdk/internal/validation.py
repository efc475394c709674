"""Checks an object against what the ``Field`` annotations of its kind declare."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from functools import cache
from typing import TYPE_CHECKING, Any, NamedTuple, get_args

import msgspec

from ovnloom.core.base.limits import Limit
from ovnloom.core.kube.fields import Field, declaration

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Kind, Object


def field_errors(kind: Kind[Any], obj: Object, further: Iterable[str] = ()) -> Iterator[str]:
    """For ``validate``: what the declarations of the fields say against *obj*, a message each, and then what *further* yields.

    Of an object with a list that is too long only that is said, and *further* is not asked: it may look at every entry.
    """
    too_long = [message for limit, entries in _limited(kind, obj) for message in limit.exceeded_by(entries)]
    yield from too_long or (f"{path}: {message}" for path, message in _errors(kind.struct, obj, ""))
    if not too_long:
        yield from further


def declared_limits(kind: Kind[Any]) -> Iterator[Limit]:
    """The lengths of lists that the class of *kind* declares."""
    return (limit for limit, _ in _limited(kind, kind.struct()))


def _limited(kind: Kind[Any], obj: Object) -> Iterator[tuple[Limit, int]]:
    """The limit of each such list in ``spec``, and how many entries it has in *obj*."""
    for spec in (checked for checked in _checked(kind.struct) if checked.name == "spec" and checked.struct):  # type: ignore[arg-type]  # classes have a hash
        for checked in _checked(spec.struct):
            if checked.declared.max_entries:
                entries = getattr(getattr(obj, spec.attribute), checked.attribute)
                yield Limit(kind.kind, f"spec.{checked.name}", "entries", checked.declared.max_entries), len(entries or ())


def _errors(struct: type[msgspec.Struct], value: msgspec.Struct, path: str) -> Iterator[tuple[str, str]]:
    """The path of each wrong field of *value*, which is at *path*, and what is wrong with it, as *struct* declares it."""
    for attribute, name, declared, inner in _checked(struct):
        content, where = getattr(value, attribute), f"{path}{name}"
        if isinstance(content, list | tuple) and content:
            if inner:
                for index, entry in enumerate(content):
                    yield from _errors(inner, entry, f"{where}[{index}].")
            else:
                yield from ((where, message) for entry in content if (message := declared.error(entry, listed=True)))
        elif inner and isinstance(content, msgspec.Struct):
            yield from _errors(inner, content, f"{where}.")
        elif message := declared.error(content):
            yield where, message


class _Checked(NamedTuple):
    """A field about which something may be wrong. *struct*: the class of its value or of its entries, if these have fields."""

    attribute: str
    name: str
    declared: Field
    struct: type[msgspec.Struct] | None


@cache
def _checked(struct: type[msgspec.Struct]) -> tuple[_Checked, ...]:
    checked = []
    for struct_field in msgspec.structs.fields(struct):
        declared, type_ = declaration(struct_field.type)
        inner = _struct_in(type_)
        says = declared.required or declared.allowed or declared.format or declared.max_entries
        if says or declared.minimum is not None or declared.maximum is not None or (inner and _checked(inner)):
            checked.append(_Checked(struct_field.name, struct_field.encode_name, declared, inner))
    return tuple(checked)


def _struct_in(type_: Any) -> type[msgspec.Struct] | None:
    """The class of a value of *type_*, or of the entries of a list, if that has fields."""
    for candidate in (type_, *get_args(type_)):
        _, inner = declaration(candidate)
        if isinstance(inner, type) and issubclass(inner, msgspec.Struct):
            return inner
    return None
