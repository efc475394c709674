"""The fields that ovnloom reads are in KubeVirt's CRDs. ``tests/functional/kubevirt/test_crds.py`` asks the API server, on demand."""

from __future__ import annotations

from collections.abc import Iterator
from typing import Any

from msgspec import inspect

from ovnloom.plugins.subnet.kubevirt import INSTANCES, MIGRATIONS, VIRTUAL_MACHINES
from tests.functional.kubevirt import crds

SCHEMA_TYPES = {inspect.StrType: "string", inspect.BoolType: "boolean", inspect.DictType: "object"}


def mismatches(read: inspect.Type, schema: dict[str, Any], path: str) -> Iterator[str]:
    match read:
        case inspect.StructType(fields=fields):
            for field in (one for one in fields if one.name != "metadata"):
                yield from mismatches(field.type, schema.get("properties", {}).get(field.encode_name, {}), f"{path}.{field.encode_name}")
        case inspect.UnionType(types=(optional, inspect.NoneType())):
            yield from mismatches(optional, schema, path)
        case inspect.VarTupleType(item_type=item_type):
            yield from mismatches(item_type, schema.get("items", {}), f"{path}[]")
        case _ if schema.get("type") != SCHEMA_TYPES[type(read)]:
            yield path


def test_each_field_has_kubevirts_name_and_type() -> None:
    definitions = crds.definitions()
    for kind in (VIRTUAL_MACHINES, INSTANCES, MIGRATIONS):
        crd = definitions[kind.kind]
        [version] = crd["spec"]["versions"]
        assert (crd["metadata"]["name"], version["name"]) == (f"{kind.plural}.{kind.group}", kind.version)
        assert not list(mismatches(inspect.type_info(kind.struct), version["schema"]["openAPIV3Schema"], kind.kind))
