"""The page ``kinds.md``: every CustomResourceDefinition, from the ``Kind`` and the ``Field`` declarations of the plugins."""

from __future__ import annotations

import inspect
import json
import re
from collections.abc import Iterator, Mapping, Sequence
from functools import cache
from importlib import import_module
from pathlib import Path
from typing import Any, NamedTuple, get_args, get_origin

import msgspec

from ovnloom.cli import definitions
from ovnloom.core.kube.fields import Field, declaration
from ovnloom.core.kube.resource import Kind
from ovnloom.core.kube.schema import LabelSelector
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.sdk.workloads import Toleration

PLUGINS = Path(__file__).resolve().parent.parent / "plugins"
HEADER = "<!-- Written by docs/generate.py from the plugins' kinds and the descriptions of their fields: change them there. -->\n\n"
INTRODUCTION = """# Kinds (CRDs)

These are the custom resources that the chart installs. `kubectl explain subnet.spec` shows the same descriptions in a cluster.

You write `spec`, and ovnloom writes `status`. Where a kind has `status.conditions`, they say whether the object is in effect and why not.
`[]` marks the entries of a list. A kind works while its plugin is [enabled](configuration.md#plugins). [Limits](limits.md) says how long
lists may be, and [Annotations and labels](annotations.md) what you can set beside the fields.
"""
TYPE_NAMES = {str: "string", int: "integer", bool: "boolean", float: "number"}
SELECTOR_SCHEMA = declaration(LabelSelector)[0].schema


class Row(NamedTuple):
    """A field at any depth. *default* is ``None`` if the field is empty by default."""

    path: str
    type_name: str
    default: object
    declared: Field


@cache
def plugin_classes() -> dict[str, type[Plugin]]:
    """Returns the plugins of this checkout by name."""
    classes = {}
    for path in sorted(PLUGINS.glob("*/plugin.py")):
        module = import_module(f"ovnloom.plugins.{path.parent.name}.plugin")
        for _, member in inspect.getmembers(module, inspect.isclass):
            if issubclass(member, Plugin) and member.__module__ == module.__name__:
                classes[path.parent.name] = member
    return classes


def kinds() -> list[tuple[Kind[Any], str]]:
    """Returns each kind with the name of the plugin that defines it, in alphabetical order."""
    found = []
    for name, plugin in plugin_classes().items():
        found += [(kind, name) for kind in definitions.defined_by(plugin)]
    return sorted(found, key=lambda pair: pair[0].kind.lower())


def plugin_link(name: str) -> str:
    return f"[{name}](../plugins/{name}/README.md)"


def rows_of(kind: Kind[Any], part: str) -> list[Row]:
    """Returns the fields of *part*, which is ``spec`` or ``status``."""
    types = {field.encode_name: declaration(field.type)[1] for field in msgspec.structs.fields(kind.struct)}
    if kind.crd and kind.crd.status:
        types["status"] = kind.crd.status
    return list(_rows(types[part], "")) if _is_struct(types.get(part)) else []


def _rows(struct: type[msgspec.Struct], prefix: str) -> Iterator[Row]:
    for field in msgspec.structs.fields(struct):
        if field.encode_name == "conditions":  # the same in all of Kubernetes
            continue
        declared, type_ = declaration(field.type)
        default = declared.default
        if default is None and type(field.default) in TYPE_NAMES and field.default:
            default = field.default
        path = prefix + field.encode_name
        yield Row(path, _type_name(field.type), default, declared)
        if entry := _entry_type(type_):
            path, type_ = f"{path}[]", declaration(entry)[1]
        if _is_struct(type_) and type_ is not Toleration:
            yield from _rows(type_, f"{path}.")


def _is_struct(type_: Any) -> bool:
    return isinstance(type_, type) and issubclass(type_, msgspec.Struct)


def _entry_type(type_: Any) -> Any:
    """Returns the type of the entries of a list, or ``None``."""
    return get_args(type_)[0] if get_origin(type_) in (list, tuple, Sequence) else None


def _type_name(annotated: Any) -> str:
    declared, type_ = declaration(annotated)
    if declared.schema == SELECTOR_SCHEMA:
        return "label selector"
    if entry := _entry_type(type_):
        return f"list of {_type_name(entry)}s"
    if get_origin(type_) in (dict, Mapping) and get_args(type_)[1] is str:
        return "map of strings"
    return str(declared.schema.get("type") or TYPE_NAMES.get(type_, "object"))


def _allowed_values(declared: Field) -> str:
    if declared.allowed:
        return ", ".join(f"`{value}`" for value in declared.allowed if value != "")
    if declared.maximum is not None:
        return f"{declared.minimum or 0} to {declared.maximum}"
    if declared.minimum is not None:
        return f"{declared.minimum} or more"
    return declared.format.what if declared.format else ""


def _sentences(row: Row) -> Iterator[str]:
    """Yields the description of a field, then what its declaration adds."""
    yield re.sub(r"([|<*])", r"\\\1", row.declared.description).removesuffix(".") + "."
    if values := _allowed_values(row.declared):
        yield f"Values: {values}."
    if row.declared.required:
        yield "**Required.**"
    elif row.default is not None:
        yield f"Default: `{row.default if isinstance(row.default, str) else json.dumps(row.default)}`."


def _table(kind: Kind[Any], part: str, plugin: str) -> str:
    lines = [f"| field of `{part}` | type | description |", "|---|---|---|"]
    for row in rows_of(kind, part):
        sentences = list(_sentences(row))
        for name, other in plugin_classes().items():
            if name != plugin and f"{kind.kind}.{part}.{row.path}" in other.supported_fields:
                sentences.append(f"Plugin: {plugin_link(name)}.")
        lines.append(f"| `{row.path}` | {row.type_name} | {' '.join(sentences)} |")
    return "\n".join(lines)


def summary(kind: Kind[Any]) -> str:
    """Returns the first paragraph of the docstring of the kind's class."""
    paragraph = inspect.cleandoc(kind.struct.__doc__ or "").partition("\n\n")[0]
    return paragraph.replace("\n", " ").replace("``", "`")


def _short_names(kind: Kind[Any]) -> str:
    return ", ".join(f"`{name}`" for name in kind.crd.short_names) if kind.crd else ""


def _scope(kind: Kind[Any]) -> str:
    return "Namespace" if kind.namespaced else "cluster"


def _section(kind: Kind[Any], plugin: str) -> Iterator[str]:
    yield f"## {kind.kind}"
    yield f"{summary(kind)} The page of the plugin {plugin_link(plugin)} explains it."
    names = ", ".join(filter(None, (f"`{kind.plural}`", _short_names(kind))))
    yield f"API version: `{kind.api_version}`. Scope: {_scope(kind)}. Names for `kubectl`: {names}."
    for part in ("spec", "status"):
        if rows_of(kind, part):
            yield _table(kind, part, plugin)


def page() -> str:
    overview = ["| kind | API version | scope | short names | plugin |\n|---|---|---|---|---|"]
    sections: list[str] = []
    for kind, plugin in kinds():
        link = f"[{kind.kind}](#{kind.kind.lower()})"
        overview.append(f"| {link} | `{kind.api_version}` | {_scope(kind)} | {_short_names(kind)} | {plugin_link(plugin)} |")
        sections += _section(kind, plugin)
    return HEADER + INTRODUCTION + "\n" + "\n\n".join(["\n".join(overview), *sections]) + "\n"
