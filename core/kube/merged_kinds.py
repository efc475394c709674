"""Plugins may read one kind with different structs. Each object is decoded once, to a merged struct that has the fields of all.

The merged struct is that of the plugin that defines the kind, else of the first one, or a subclass of it with further fields. For a plugin
with another struct ``as_struct`` converts the object.
"""

from __future__ import annotations

import builtins
from collections import abc
from collections.abc import Callable, Iterable, Mapping, Sized
from dataclasses import replace
from functools import cache
from types import NoneType, UnionType
from typing import Annotated, Any, TypeVar, Union, cast, get_args, get_origin

import msgspec
from msgspec import NODEFAULT, UNSET, Raw, Struct, UnsetType
from msgspec.structs import FieldInfo, fields

from ovnloom.core.kube.kinds import IPS, NAMESPACES, NODES, PODS, STATEFULSETS, SUBNETS, VPCS
from ovnloom.core.kube.resource import Kind, Object

T = TypeVar("T", bound=Object)

# Core reads objects of these kinds itself, as these structs.
_CORE: Mapping[str, type[Object]] = {kind.resource: kind.struct for kind in (IPS, NAMESPACES, NODES, PODS, STATEFULSETS, SUBNETS, VPCS)}
# By struct, the last object that was converted to it, and the result: several hooks in a row are called for one object.
_converted: dict[type[Object], tuple[Object, Object]] = {}


def merge_kinds(kinds: Iterable[Kind[Any]]) -> list[Kind[Any]]:
    """*kinds* with each kind once, in the order in which they first appear, with the fields and indexes of all.

    Raises ``ValueError`` for a struct that contradicts the one with which core itself reads the kind.
    """
    by_id: dict[str, list[Kind[Any]]] = {}
    for kind in kinds:
        by_id.setdefault(kind.resource, []).append(kind)
    return [_merge(kinds) for kinds in by_id.values()]


def _merge(kinds: list[Kind[Any]]) -> Kind[Any]:
    first = kinds[0]
    owner = next((kind for kind in kinds if kind.crd), first)  # its plugin defines the kind
    struct = common = _CORE.get(first.resource, owner.struct)
    for kind in kinds:
        struct = _merged_struct(struct, kind.struct)  # type: ignore[arg-type]  # classes have a hash
        if first.resource in _CORE and not issubclass(struct, common):
            named, ours = f"{kind.struct.__module__}.{kind.struct.__qualname__}", f"ovnloom.sdk.{common.__name__}"
            raise ValueError(f"{first.resource}: {named} has a field with another type or default than {ours}; make it a subclass of that")
    indexes = {name: _index(values, struct, kind.struct) for kind in kinds for name, values in kind.indexes.items()}
    selector = first.field_selector if len({kind.field_selector for kind in kinds}) == 1 else ""  # what one leaves out another may need
    namespace = first.namespace if len({kind.namespace for kind in kinds}) == 1 else ""
    render_if = first.render_if if first.resource in _CORE else _any_of([(kind.render_if, kind.struct) for kind in kinds], struct)
    defined = {name: getattr(owner, name) for name in ("crd", "optional", "invalid_reason", "ready_reason", "revise")}
    merged = replace(first, **defined, may_be_forbidden=all(kind.may_be_forbidden for kind in kinds))
    return replace(merged, struct=struct, indexes=indexes, field_selector=selector, namespace=namespace, render_if=render_if)


def _any_of(filters: list[tuple[Callable[[Any], bool] | None, type[Object]]], kept: type[Object]) -> Callable[[Any], bool] | None:
    """Objects for which one of *filters* is true, or all if somebody has none. Each gets its own struct."""
    if any(render_if is None for render_if, _ in filters):
        return None
    if len(filters) == 1 or len({render_if for render_if, _ in filters}) == 1:
        return filters[0][0]
    return lambda obj: any(
        render_if(obj if issubclass(kept, struct) else as_struct(obj, struct)) for render_if, struct in filters if render_if
    )


def _index(values: Callable[[Any], Iterable[str]], kept: type[Object], struct: type[Object]) -> Callable[[Any], Iterable[str]]:
    return values if issubclass(kept, struct) else lambda obj: values(as_struct(obj, struct))


def as_struct(obj: Object, struct: type[T]) -> T:
    """Converts *obj* to *struct*, if it is not one already. Raises ``msgspec.ValidationError`` if it does not fit."""
    if isinstance(obj, struct):
        return obj
    before = _converted.get(struct)
    if before is None or before[0] is not obj:
        before = _converted[struct] = obj, _decoder(struct).decode(msgspec.json.encode(obj))
    return cast("T", before[1])


def original(obj: Object) -> Object:
    """The cached object that ``as_struct`` last converted to *obj*."""
    before = _converted.get(type(obj))
    return before[0] if before and before[1] is obj else obj


@cache
def _decoder(struct: type[T]) -> msgspec.json.Decoder[T]:
    return msgspec.json.Decoder(struct)


@cache
def _merged_struct(first: type[Any], other: type[Any]) -> type[Any]:
    """A struct with the fields of both. It is a subclass of *first* if the fields that both have are compatible.

    ``as_struct`` encodes objects without fields that have their default, so the other struct's default applies. Where the two defaults mean
    different things, a field that the object does not have is ``UNSET`` instead.
    """
    if issubclass(first, other) or issubclass(other, first):
        return first if issubclass(first, other) else other
    theirs = {field.encode_name: field for field in fields(other)}
    extended, independent, all_compatible = list[Any](), list[Any](), True
    for mine in fields(first):
        its = theirs.pop(mine.encode_name, mine)
        found, compatible = _merged_type(mine.type, its.type)
        same_default = _same_default(_default_value(mine), _default_value(its))
        all_compatible = all_compatible and compatible and same_default
        independent.append(_field_definition(mine, found, unset=not same_default))
        if found != mine.type:
            extended.append(independent[-1])
    taken = {field.name for field in fields(first)}
    further = [_field_definition(its, its.type, "_" * (its.name in taken), unset=its.required) for its in theirs.values()]
    if all_compatible:
        return msgspec.defstruct(first.__name__, [*extended, *further], bases=(first,), omit_defaults=True)
    bases = (Object,) if issubclass(first, Object) else ()
    return msgspec.defstruct(first.__name__, [*independent, *further], bases=bases, omit_defaults=True)


def _field_definition(field: FieldInfo, type_: Any, suffix: str = "", *, unset: bool) -> tuple[str, Any, Any]:
    """*field* with the type *type_*, for ``defstruct``."""
    given = {"default": field.default, "default_factory": field.default_factory}
    if unset:
        type_, given = type_ | UnsetType, {"default": UNSET}
    elif isinstance(_default_value(field), Struct) and type_ != field.type:  # it has further fields now
        given = {"default_factory": type_}
    return field.name + suffix, type_, msgspec.field(name=field.encode_name, **given)


def _default_value(field: FieldInfo) -> Any:
    return field.default if field.default_factory is NODEFAULT else field.default_factory()


def _same_default(mine: Any, its: Any) -> bool:
    """Whether the default *mine* means the same as the default *its*, for a field that an object does not have."""
    if mine is None or isinstance(mine, Raw) or (isinstance(mine, Struct) and isinstance(its, Struct)):
        return True
    if isinstance(mine, Sized) and not mine:  # to Kubernetes an empty text or list is the same as none
        return its is None or (isinstance(its, Sized) and not its)
    return type(mine) is type(its) and bool(mine == its)


def _merged_type(mine: Any, its: Any) -> tuple[Any, bool]:
    """A type for the values of both, and whether it is compatible with *mine*."""
    if Raw in (mine, its):
        return Raw, mine is Raw
    plain = _without_annotation(mine)
    my_type, its_type = _without_none(plain), _without_none(_without_annotation(its))
    (container, element), (other_container, other_element) = _container(my_type), _container(its_type)
    if my_type == its_type:
        return mine, True
    if isinstance(my_type, type) and isinstance(its_type, type) and issubclass(my_type, Struct) and issubclass(its_type, Struct):
        merged = _merged_struct(my_type, its_type)
        compatible = issubclass(merged, my_type)
    elif container and container is other_container:
        element_type, compatible = _merged_type(element, other_element)
        merged = get_origin(my_type)[tuple(element_type if part is element else part for part in get_args(my_type))]
    else:
        return Any, False  # the value as it is in JSON
    return (merged if my_type is plain else merged | None), compatible


def _without_annotation(type_: Any) -> Any:
    """*type_* without the ``Field`` that declares what may be written."""
    return get_args(type_)[0] if get_origin(type_) is Annotated else type_


def _without_none(type_: Any) -> Any:
    """*type_* without ``None``."""
    left = [member for member in get_args(type_) if member is not NoneType] if get_origin(type_) in (Union, UnionType) else []
    return left[0] if len(left) == 1 else type_


def _container(type_: Any) -> tuple[type | None, Any]:
    """``list`` or ``dict`` for a type that is one in JSON, and the type of its elements."""
    match get_origin(type_), get_args(type_):
        case (builtins.list | abc.Sequence, (element,)) | (builtins.tuple, (element, builtins.Ellipsis)):
            return list, element
        case (builtins.dict | abc.Mapping, (_, element)):
            return dict, element
    return None, None
