"""Finds misspelt fields in manifests, by the API server's OpenAPI documents. A plan without such a field is not the one that was meant."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping, Sequence
from difflib import get_close_matches
from typing import Any

import msgspec

from ovnloom.cli.plan.manifests import Manifest
from ovnloom.core.kube.client import ApiError, Client

Schema = Mapping[str, Any]


async def unknown_fields(client: Client, manifests: Sequence[Manifest]) -> list[str]:
    """A message for each. Kinds that the API server does not describe are not checked."""
    messages = []
    for api_version in dict.fromkeys(manifest.body["apiVersion"] for manifest in manifests):
        schemas = await _schemas(client, api_version)
        by_kind = {named["kind"]: schema for schema in schemas.values() for named in schema.get("x-kubernetes-group-version-kind", ())}
        for manifest in manifests:
            if manifest.body["apiVersion"] == api_version and (schema := by_kind.get(manifest.body["kind"])):
                body = {name: value for name, value in manifest.body.items() if name != "status"}
                messages += [f"{manifest.where}: {manifest}: {message}" for message in _unknown(body, schema, schemas, "")]
    return messages


async def _schemas(client: Client, api_version: str) -> Mapping[str, Schema]:
    if not re.fullmatch(r"([a-z0-9][a-z0-9.-]*/)?v[a-z0-9]+", api_version):
        return {}
    try:
        document = await client.request("GET", f"/openapi/v3/{'apis' if '/' in api_version else 'api'}/{api_version}")
        return dict(msgspec.json.decode(document)["components"]["schemas"])
    except (ApiError, ValueError, KeyError):
        return {}


def _unknown(value: object, schema: Schema, schemas: Mapping[str, Schema], path: str) -> Iterator[str]:
    if reference := (schema.get("allOf") or [schema])[0].get("$ref"):
        schema = schemas.get(reference.rpartition("/")[2], {})
    if isinstance(value, list) and "items" in schema:
        for number, element in enumerate(value):
            yield from _unknown(element, schema["items"], schemas, f"{path}[{number}]")
    elif isinstance(value, Mapping) and (known := schema.get("properties")):
        for name, inner in value.items():
            field = f"{path}.{name}" if path else str(name)
            if name in known:
                yield from _unknown(inner, known[name], schemas, field)
            elif not schema.get("x-kubernetes-preserve-unknown-fields"):
                close = get_close_matches(str(name)[:100], known, 1)
                yield f"{field}: unknown field, which `kubectl apply` refuses; {f'did you mean {close[0]}?' if close else 'remove it'}"
