"""What a version offers to plugins, scripts, values files and manifests, a line for each fact.

To record a release, run ``python -m tests.compat.snapshot FOLDER`` in its checkout. A recorded folder never changes.
"""

from __future__ import annotations

import ast
import inspect
import json
import sys
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from typing import Any

import typer
import yaml

from ovnloom import core
from ovnloom.cli.main import app
from tests.compat.surface import described

ROOT = Path(core.__file__).resolve().parents[1]
FOR_PEOPLE = ("description", "message", "messageExpression", "title")


def modules() -> Iterator[str]:
    """Plugins import only these. Earlier releases promised those of core too."""
    paths = (path.relative_to(ROOT) for path in sorted((ROOT / "sdk").rglob("[a-z]*.py")))
    return (
        ".".join(path.with_suffix("").parts) for path in paths if not {"renamed", "skeleton", "internal", "simulation"} & set(path.parts)
    )


def sdk() -> Iterator[str]:
    for name in modules():
        module = import_module(f"ovnloom.{name}")
        for one in sorted(_offered(module)):
            yield from described(name.removesuffix(".controller"), one, getattr(module, one), values=True)


def _offered(module: Any) -> set[str]:
    """What it lists, defines, or imports with ``*``."""
    names = set(getattr(module, "__all__", ()))
    for node in ast.parse(inspect.getsource(module)).body:
        match node:
            case ast.ImportFrom(module=str(source), names=[ast.alias(name="*")]):
                names |= _offered(import_module(source))
            case ast.FunctionDef() | ast.AsyncFunctionDef() | ast.ClassDef():
                names.add(node.name)
            case ast.Assign(targets=[target]) | ast.AnnAssign(target=target):
                names |= {part.id for part in ast.walk(target) if isinstance(part, ast.Name)}
    return {name for name in names if not name.startswith("_")}


def commands(command: Any = None, path: str = "ovnloom") -> Iterator[str]:
    command = command or typer.main.get_command(app)
    yield path
    for name, inner in getattr(command, "commands", {}).items():
        yield from commands(inner, f"{path} {name}")
    for one in command.params:
        yield from (f"{path} {word}" for word in (one.opts if one.param_type_name == "option" else [one.name.upper()]))


def values() -> Iterator[str]:
    """The keys that the chart's schema knows."""
    schema = json.loads((ROOT / "deploy/chart/values.schema.json").read_text())
    return (path for path, _ in _fields(schema, "values"))


def crds() -> Iterator[str]:
    """Names, columns, and each field with its type and constraints."""
    for crd in yaml.safe_load_all((ROOT / "deploy/chart/templates/crds.yaml").read_text().partition("{{-")[0]):
        spec = crd["spec"]
        for version in spec["versions"]:
            kind = f"{spec['names']['kind']}/{version['name']}"
            yield f"{kind} {crd['metadata']['name']} {spec['scope']} {_compact(version.get('subresources'))}"
            yield from (f"{kind} short name {name}" for name in spec["names"].get("shortNames", ()))
            yield from (f"{kind} column {one['name']} {one['jsonPath']}" for one in version.get("additionalPrinterColumns", ()))
            yield from (f"{path} {_compact(rest)}" for path, rest in _fields(version["schema"]["openAPIV3Schema"], kind))


def _fields(schema: dict[str, Any], path: str) -> Iterator[tuple[str, dict[str, Any]]]:
    rest = dict(schema)
    inner = {f"{path}.{name}": one for name, one in rest.pop("properties", {}).items()}
    inner |= {f"{path}[]": rest.pop(key) for key in ("items", "additionalProperties") if isinstance(rest.get(key), dict)}
    yield path, rest
    for name, one in inner.items():
        yield from _fields(one if isinstance(one, dict) else {}, name)


def _compact(value: Any) -> str:
    if isinstance(value, dict):
        return "{" + " ".join(f"{key}={_compact(one)}" for key, one in sorted(value.items()) if key not in FOR_PEOPLE) + "}"
    return f"[{' '.join(sorted(map(_compact, value)))}]" if isinstance(value, list) else " ".join(str(value).split())


if __name__ == "__main__":
    Path(sys.argv[1]).mkdir(exist_ok=True)
    for part in (modules, sdk, commands, values, crds):
        Path(sys.argv[1], f"{part.__name__}.golden").write_text("".join(f"{line}\n" for line in part()))
