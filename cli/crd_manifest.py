"""Makes the CustomResourceDefinition of a kind from the class of its objects."""

from __future__ import annotations

from collections import abc
from collections.abc import Iterator
from copy import deepcopy
from typing import TYPE_CHECKING, Any, get_args, get_origin

import msgspec

from ovnloom.core.kube.fields import Field, declaration
from ovnloom.core.kube.schema import READY, TEXT, Crd, Schema, list_of

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Kind

LONGEST_WORD = 63  # of a field with allowed words: only with a bound does the API server know what a rule costs
_TYPES = {str: "string", int: "integer", bool: "boolean", float: "number"}
_SCALE: Schema = {
    "specReplicasPath": ".spec.replicas",
    "statusReplicasPath": ".status.replicas",
    "labelSelectorPath": ".status.labelSelector",
}
_ANYTHING: Schema = {"type": "object", "x-kubernetes-preserve-unknown-fields": True}


def crd(kind: Kind[Any]) -> Schema:
    """The CustomResourceDefinition of *kind*. Raises ``ValueError`` if it has no ``Crd``."""
    if (more := kind.crd) is None:
        raise ValueError(f"{kind.resource}: its Kind has no crd=Crd(…), so somebody else defines it")
    whole = _object_schema(kind.struct)
    fields = {"apiVersion": TEXT, "kind": TEXT, **whole["properties"], "metadata": {"type": "object"}}
    if more.status:
        fields["status"] = _object_schema(more.status)
    whole["properties"] = fields
    names = {"kind": kind.kind, "listKind": f"{kind.kind}List", "plural": kind.plural, "singular": more.singular or kind.plural[:-1]}
    version: Schema = {"name": kind.version, "served": True, "storage": True}
    if "status" in fields:
        version["subresources"] = {"status": {}, "scale": dict(_SCALE)} if more.scalable else {"status": {}}
    if columns := list(_columns(more, whole)):
        version["additionalPrinterColumns"] = columns
    version["schema"] = {"openAPIV3Schema": whole}
    return {
        "apiVersion": "apiextensions.k8s.io/v1",
        "kind": "CustomResourceDefinition",
        "metadata": {"name": kind.resource},
        "spec": {
            "group": kind.group,
            "scope": "Namespaced" if kind.namespaced else "Cluster",
            "names": {**names, "shortNames": list(more.short_names)} if more.short_names else names,
            "versions": [version],
        },
    }


def _columns(more: Crd, whole: Schema) -> Iterator[Schema]:
    listed = {*more.columns.values(), *more.wide_columns.values()}
    has_conditions = "conditions" in whole["properties"].get("status", {}).get("properties", {})
    ready = {"Ready": READY} if has_conditions and READY not in listed and "Ready" not in more.columns else {}
    for title, path in {**more.columns, **ready}.items():
        yield {"name": title, "type": _column_type(path, whole), "jsonPath": path}
    for title, path in more.wide_columns.items():
        yield {"name": title, "type": _column_type(path, whole), "jsonPath": path, "priority": 1}


def _column_type(path: str, schema: Schema) -> str:
    """A list is shown as text. Raises ``ValueError`` if there is no such field."""
    if path == ".metadata.creationTimestamp":
        return "date"
    for name in path.partition("[")[0].split(".")[1:]:
        if name not in schema.get("properties", {}):
            raise ValueError(f"column {path}: there is no field {name}")
        schema = schema["properties"][name]
    return str(schema["type"]) if schema["type"] in ("boolean", "integer", "number") else "string"


def _object_schema(struct: type[msgspec.Struct]) -> Schema:
    fields = msgspec.structs.fields(struct)
    schema: Schema = {"type": "object", "properties": {field.encode_name: _field_schema(field.type) for field in fields}}
    declared = {field.encode_name: declaration(field.type)[0] for field in fields}
    if required := [name for name, said in declared.items() if said.required and not said.stored_anyway]:
        schema["required"] = required
    return schema


def _field_schema(annotated: Any) -> Schema:
    said, type_ = declaration(annotated)
    if said.stored_anyway:
        said = Field(said.description, schema=said.schema)
    schema: Schema = {"description": said.description} if said.description else {}
    schema |= deepcopy(said.schema) or _schema_of(type_)
    of_values = schema["items"] if schema.get("type") == "array" else schema
    rules = list(_rules(said))
    if said.allowed and isinstance(said.allowed[-1], str):
        of_values["maxLength"] = LONGEST_WORD
    if said.max_length:
        of_values["maxLength"] = said.max_length
    if said.format and said.format.openapi:
        of_values["format"] = said.format.openapi
    if said.keys:
        schema |= {"x-kubernetes-list-type": "map", "x-kubernetes-list-map-keys": [*said.keys]}
    if said.pattern:
        of_values["pattern"] = said.pattern
    if rules:
        of_values["x-kubernetes-validations"] = rules
    if said.rules:
        schema["x-kubernetes-validations"] = [*schema.get("x-kubernetes-validations", ()), *(rule._asdict() for rule in said.rules)]
    return schema if said.default is None else {**schema, "default": said.default}


def _rules(said: Field) -> Iterator[Schema]:
    """In CEL, with the messages of ``field_errors``."""
    if said.allowed:
        words = " || ".join(f"self == {word!r}" for word in said.allowed)
        if isinstance(said.allowed[-1], str):
            yield {"rule": words, "messageExpression": f""""'" + self + "' {said.unknown}\""""}
        else:  # to the API server the text of a number costs too much: it may be of any length
            yield {"rule": words, "message": said.unknown}
    bounds = [f"{said.minimum} <= self"] if said.minimum is not None else []
    bounds += [f"self <= {said.maximum}"] if said.maximum is not None else []
    if bounds:
        yield {"rule": " && ".join(bounds), "message": said.out_of_range}


def _schema_of(type_: Any) -> Schema:
    """That of a value of *type_*, as JSON."""
    if isinstance(type_, type) and issubclass(type_, msgspec.Struct):
        return _object_schema(type_)
    if type_ in _TYPES:
        return {"type": _TYPES[type_]}
    match get_origin(type_), get_args(type_):
        case (list_type, (items, *_)) if list_type in (list, tuple, abc.Sequence):
            return list_of(_field_schema(items))
        case (map_type, (_, values)) if map_type in (dict, abc.Mapping) and values in _TYPES:
            return {"type": "object", "additionalProperties": _schema_of(values)}
    return dict(_ANYTHING)
