"""Parses manifests as ``kubectl`` does, and computes the patch of ``kubectl apply``. Pure.

An error is a message that names file, document and field.
"""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.base.documents import BadDocument, documents
from ovnloom.core.kube import naming

LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"
# what the API server writes, and gives back to who asks for YAML
_SERVERS = ("uid", "resourceVersion", "generation", "creationTimestamp", "deletionTimestamp", "managedFields", "selfLink")
_WORDS = {
    "str": "text",
    "int": "a whole number",
    "float": "a number",
    "bool": "true or false",
    "array": "a list",
    "object": "a mapping",
    "null": "nothing",
}
_WRONG_TYPE = re.compile(r"Expected `(.+?)`, got `(.+?)`(?: - at `\$\.?(.*?)`)?$")


class Manifest(NamedTuple):
    """*where* is ``web.yaml, document 2``; *body* holds ``apiVersion``, ``kind`` and ``metadata.name``, all text."""

    where: str
    body: Mapping[str, Any]

    def __str__(self) -> str:
        meta = self.body["metadata"]
        name = f"{meta['namespace']}/{meta['name']}" if meta.get("namespace") else meta["name"]
        return f"{self.body['kind']} {name}"


class BadManifest(ValueError):
    """A message for the file's author."""


def parse(text: str, file: str, faults: list[str] | None = None) -> Iterator[Manifest]:
    """The objects of *text*, those of a ``List`` one by one.

    Raises ``BadManifest`` at the first fault. With *faults* it adds those of an object there, and goes on with the next document.
    """
    try:
        for number, document in enumerate(documents(text), 1):
            if document is None:
                continue
            try:
                yield from _objects(document, f"{file}, document {number}")
            except BadManifest as bad:
                if faults is None:
                    raise
                faults.append(str(bad))
    except BadDocument as error:
        raise BadManifest(error.about(file)) from error


def _objects(document: object, where: str) -> Iterator[Manifest]:
    if not isinstance(document, Mapping):
        raise BadManifest(f"{where}: is no object of Kubernetes; it must be a mapping with apiVersion, kind and metadata")
    for field in ("apiVersion", "kind"):
        if not isinstance(document.get(field), str):
            raise BadManifest(
                f"{where}: {field}: missing, or no text; write for example {field}: {'v1' if field != 'kind' else 'Namespace'}"
            )
    if document["kind"].endswith("List") and "items" in document:
        items = [] if document["items"] is None else document["items"]
        if not isinstance(items, list):
            raise BadManifest(f"{where}: items: must be a list of objects")
        for number, item in enumerate(items, 1):
            yield from _objects(item, f"{where}, item {number}")
        return
    meta = document.get("metadata")
    if not isinstance(meta, Mapping) or not isinstance(meta.get("name"), str) or not meta["name"]:
        raise BadManifest(f"{where}: metadata.name: this {document['kind']} has none; an object is known by its name")
    if not isinstance(meta.get("namespace") or "", str):
        raise BadManifest(f"{where}: metadata.namespace: must be text")
    if not isinstance(meta.get("annotations") or {}, Mapping):
        raise BadManifest(f"{where}: metadata.annotations: must be a mapping of text to text")
    if errors := list(naming.errors(document)):
        raise BadManifest(f"{where}: {document['kind']}: the API server would refuse it: {'; '.join(errors)}")
    yield Manifest(where, document)


def applied(held: Mapping[str, Any] | None, body: Mapping[str, Any]) -> dict[str, Any]:
    """The merge patch (RFC 7386) that ``kubectl apply`` makes of *body*, given what exists.

    What the last ``apply`` said and *body* leaves out goes; what others wrote stays; lists are replaced. ``status`` and
    what else only the API server writes is left out.
    """
    meta = {name: value for name, value in body["metadata"].items() if name not in _SERVERS}
    meta["annotations"] = {name: value for name, value in (meta.get("annotations") or {}).items() if name != LAST_APPLIED}
    wanted = {**{name: value for name, value in body.items() if name != "status"}, "metadata": meta}
    patch = {**wanted, **_gone(_last_applied(held), wanted)} if held else dict(wanted)
    text = json.dumps(wanted, default=str, separators=(",", ":"))
    return {**patch, "metadata": {**patch["metadata"], "annotations": {**patch["metadata"]["annotations"], LAST_APPLIED: text}}}


def _last_applied(held: Mapping[str, Any] | None) -> Mapping[str, Any]:
    text = ((held or {}).get("metadata") or {}).get("annotations", {}).get(LAST_APPLIED, "{}")
    try:
        applied = json.loads(text)
    except json.JSONDecodeError:  # written by hand: kubectl would stop here, but a plan does not need it
        return {}
    if not isinstance(applied, dict):
        return {}
    # kubectl writes the namespace there also where the file leaves it out
    meta = {name: value for name, value in (applied.get("metadata") or {}).items() if name not in ("name", "namespace")}
    return {**applied, "metadata": meta}


def _gone(before: Mapping[str, Any], now: Mapping[str, Any]) -> dict[str, Any]:
    """What *now* has to say so that fields which are only in *before* go: ``None`` for each, at any depth."""
    result: dict[str, Any] = {}
    for name, value in before.items():
        if name not in now:
            result[name] = None
        elif isinstance(value, Mapping) and isinstance(now[name], Mapping):
            result[name] = {**now[name], **_gone(value, now[name])}
    return result


def wrong_type(error: msgspec.ValidationError) -> str:
    """``spec.cidrBlock: must be text, not a whole number``."""
    mistake = _WRONG_TYPE.match(str(error))
    if mistake is None:
        return str(error)
    expected, got, field = mistake.groups()
    words = [" or ".join(_WORDS.get(word.strip(), word.strip()) for word in side.split("|")) for side in (expected, got)]
    return f"{field or 'the object'}: must be {words[0]}, not {words[1]}"
