"""Finds the fields of Kube-OVN's objects that our CRDs lack. The API server would drop them without a word, also for a rollback."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.cli.migrate.objects import Json


def dropped_fields(obj: Json, their_crd: Json, our_crd: Json) -> list[str]:
    """Return the paths in the spec of *obj* that ask for something, and that only *their_crd* has."""
    return list(_dropped(obj.get("spec"), _spec_schema(their_crd), _spec_schema(our_crd), "spec"))


def _spec_schema(crd: Json) -> Json:
    [stored] = [version for version in crd["spec"]["versions"] if version["storage"]]
    return _field_schema(stored["schema"]["openAPIV3Schema"], "spec")


def _field_schema(schema: Json, name: str) -> Json:
    return dict(schema.get("properties", {}).get(name, {}))


def _dropped(value: object, theirs: Json, ours: Json, path: str) -> Iterator[str]:
    if isinstance(value, list):
        for number, element in enumerate(value):
            yield from _dropped(element, theirs.get("items", {}), ours.get("items", {}), f"{path}[{number}]")
    elif isinstance(value, dict) and _prunes(ours):
        for name, inner in value.items():
            schema = _field_schema(theirs, name)
            if name in ours["properties"]:
                yield from _dropped(inner, schema, _field_schema(ours, name), f"{path}.{name}")
            elif _asks_for_something(inner, schema):
                yield f"{path}.{name}"


def _prunes(schema: Json) -> bool:
    return "properties" in schema and not schema.get("x-kubernetes-preserve-unknown-fields")


def _asks_for_something(value: object, schema: Json) -> bool:
    """Tell a user's choice from the default of *schema*, and from the zero values that Kube-OVN's controller writes."""
    if isinstance(value, dict):
        return any(_asks_for_something(inner, _field_schema(schema, name)) for name, inner in value.items())
    if "default" in schema:
        return bool(value != schema["default"])
    return bool(value)
