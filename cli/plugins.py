"""``ovnloom plugins``: what is installed, a package for a new one, and whether a configuration can be rolled out."""

from __future__ import annotations

import keyword
import re
import sys
from collections.abc import Collection, Iterable, Iterator, Mapping
from difflib import get_close_matches
from importlib.metadata import EntryPoint, entry_points
from importlib.resources import as_file, files
from importlib.util import find_spec
from pathlib import Path
from typing import Annotated, Any
from zlib import crc32

import typer

from ovnloom.core import config as configuration
from ovnloom.core.base.documents import BadDocument, documents, read
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import class_of, load
from ovnloom.core.plugin_host.packages import first_of_each_name
from ovnloom.core.plugin_host.plugins import AGENT, CONTROLLER, PluginSet

app = typer.Typer(add_completion=False, pretty_exceptions_enable=False)

SIDES = {CONTROLLER: "c", AGENT: "a"}
PLUGIN_VALUES = ("config", "packages", "manifests", "admission", "annotationDomains")  # the values of the chart that a plugin needs


def entries() -> dict[str, dict[str, EntryPoint]]:
    """Plugin -> entry point group -> its class. Of two packages with one name the first counts."""
    by_name: dict[str, dict[str, EntryPoint]] = {}
    for group in SIDES:
        for name, entry in first_of_each_name(entry_points(group=group)).items():
            by_name.setdefault(name, {})[group] = entry
    return dict(sorted(by_name.items()))


@app.callback(invoke_without_command=True)
def listed(context: typer.Context) -> None:
    """Lists the installed plugins and what each has: c = controller side, a = node side."""
    if context.invoked_subcommand is None:
        for name, sides in entries().items():
            print(f"{''.join(SIDES[group] for group in sides):2} {name}")


@app.command()
def new(
    name: Annotated[str, typer.Argument(help="Of the plugin and its package: rate-limit.")],
    folder: Annotated[Path, typer.Option(help="Where the package's folder is made.")] = Path(),
) -> None:
    """Writes a package with a plugin that works, for you to change."""
    made = folder / name
    if problems := [*name_faults(name), *([f"{made}: exists already; choose another name or --folder"] if made.exists() else [])]:
        raise ConfigError(problems)
    write(name, made)
    print(f"{made}/ has a plugin that works. Next:\n")
    print(f"  cd {made}\n  pip install -e '.[dev]'\n  pytest --ovnloom-plugin {name}\n")
    print(f"Then change {module_of(name)}/plugin.py.")


def module_of(name: str) -> str:
    return name.replace("-", "_")


def name_faults(name: str) -> Iterator[str]:
    """Why *name* cannot be that of a new plugin."""
    module = module_of(name)
    if not re.fullmatch(r"[a-z][a-z0-9]*(-[a-z0-9]+)*", name) or len(name) > 50:
        yield f"{name[:60]!r} cannot be a plugin's name: use lower-case letters, digits and single dashes, as in rate-limit"
    elif name in entries():
        yield f"{name}: a plugin of this name is installed already; choose another"
    elif name in own_commands():
        yield f"{name}: ovnloom has a command of this name, so the plugin's commands could not be called; choose another"
    elif keyword.iskeyword(module) or module in sys.stdlib_module_names or find_spec(module) is not None:
        yield f"{name}: Python has a module {module} already; choose another name, such as {name}-plugin"


def own_commands() -> set[str]:
    from ovnloom.cli.main import app as ovnloom

    named = {str(command.name or getattr(command.callback, "__name__", "")) for command in ovnloom.registered_commands}
    return named | {str(group.name) for group in ovnloom.registered_groups}


def write(name: str, folder: Path) -> None:
    """The skeleton under the new name. Its priority follows from the name, so that two new plugins hardly ever have the same."""
    words = {
        "example-plugin": name,
        "example_plugin": module_of(name),
        "ExamplePlugin": "".join(part.capitalize() for part in name.split("-")),
        "5000": str(5000 + crc32(name.encode()) % 10_000),
    }
    with as_file(files("ovnloom.sdk") / "skeleton") as skeleton:
        for file in sorted(skeleton.rglob("*")):
            if file.is_file() and "__pycache__" not in file.parts:
                target = folder / renamed(str(file.relative_to(skeleton)), words)
                target.parent.mkdir(parents=True, exist_ok=True)
                target.write_text(renamed(file.read_text(), words))


def renamed(text: str, words: Mapping[str, str]) -> str:
    return re.sub("|".join(words), lambda word: words[word[0]], text)


@app.command()
def check(
    config: Annotated[Path | None, typer.Option(help="The configuration file; without one, the defaults.")] = None,
    values: Annotated[
        list[Path] | None, typer.Option("--values", "-f", help="Values for the chart instead, as for helm; repeatable.")
    ] = None,
) -> None:
    """Says what a configuration would load from the packages that are installed here, and everything that is wrong with it."""
    from ovnloom.agent.node.driver_classes import load_drivers  # the controller should not import the node's code

    settings = config_from_values(values) if values else configuration.load(config)
    problems = dict.fromkeys(load_drivers().errors)
    loaded: dict[str, PluginSet] = {}
    for group in SIDES:
        try:
            loaded[group] = load(group, settings)
        except ConfigError as error:
            problems |= dict.fromkeys(error.problems)
    installed = entries()
    for name in settings.sections():
        sides = installed.get(name, {})
        entry = next(iter(sides.values()), None)
        package = f"{entry.dist.name} {entry.dist.version}" if entry and entry.dist else "not installed"
        print(f"{''.join(SIDES[group] for group in sides):2} {name:20} {package}")
    unmarked = [message for enabled in loaded.values() for message in enabled.unmarked_hooks()]
    for message in (*unmarked, *forgotten_agents({name: installed[name] for name in settings.sections() if name in installed})):
        print(message)
    if CONTROLLER in loaded:
        for message in needs(loaded[CONTROLLER], installed, allowed(values or ())):
            print(message)
    if missing := [name for name in Config().sections() if name not in settings.sections()]:
        print(f"left out, though enabled by default: {', '.join(missing)}; config.morePlugins adds plugins and keeps these")
    if problems:
        raise ConfigError(list(problems))


def forgotten_agents(enabled: Mapping[str, Mapping[str, EntryPoint]]) -> Iterator[str]:
    """A message for each plugin of another package that has an ``agent.py``, but no entry point for it."""
    for name, sides in enabled.items():
        if AGENT not in sides and not is_own(entry := sides[CONTROLLER]):
            package = entry.module.rpartition(".")[0]
            if package in sys.modules and find_spec(f"{package}.agent"):
                fix = f'name its class in pyproject.toml under [project.entry-points."{AGENT}"], and install the package again'
                yield f"{name}: no node runs {package}.agent: {fix}"


@app.command()
def values(
    name: Annotated[str, typer.Argument(help="Of an installed plugin.")],
    for_tenants: Annotated[bool, typer.Option("--for-tenants", help="The roles admin, edit and view get its namespaced kinds.")] = False,
) -> None:
    """Prints what the chart has to know of a plugin of yours: its package, its kinds, and what the controller may do with them."""
    from ovnloom.cli import definitions  # here: few commands need all that it imports

    installed = entries()
    if name not in installed:
        raise ConfigError([f"{name}: no plugin of this name is installed here; run pip install -e . in its folder"])
    sides = {group: class_of(entry) for group, entry in installed[name].items()}
    ours = [entry for one in installed.values() for group, entry in one.items() if group == CONTROLLER and is_own(entry)]
    granted = {kind.resource for entry in ours for kind in definitions.kinds_read_by(class_of(entry))}
    package = next(iter(installed[name].values())).module.rpartition(".")[0]
    option = " --for-tenants" if for_tenants else ""
    print(f"# For ovnloom's chart: helm upgrade ovnloom … -f values.yaml. Written by: ovnloom plugins values {name}{option}")
    content = definitions.chart_values(name, sides.get(CONTROLLER), sides.get(AGENT), package, granted, for_tenants=for_tenants)
    print(definitions.as_yaml(content), end="")


def is_own(entry: EntryPoint) -> bool:
    """Whether the plugin is one of ovnloom itself."""
    return entry.dist is not None and entry.dist.name == "ovnloom"


def config_from_values(paths: Iterable[Path]) -> Config:
    """The configuration that the chart would write for these files. Raises ``ConfigError``."""
    from ovnloom.sdk.conventions import merged  # here: few commands need all that it imports

    settings: dict[str, Any] = {}
    for path in paths:
        try:
            values = next(documents(read(path)), None) or {}
        except BadDocument as error:
            raise ConfigError([error.about(path)]) from error
        if isinstance(values, dict) and (problems := [f"{path}: {problem}" for problem in values_problems(values)]):
            raise ConfigError(problems)
        section = values.get("config") if isinstance(values, dict) else None
        if section is not None and not isinstance(section, dict):
            raise ConfigError([f"{path}: config must be a section with the keys cluster and plugins"])
        settings = merged(settings, section or {})
    if misspelt := [key for key in settings if key != "morePlugins" and key.casefold().replace("_", "") == "moreplugins"]:
        raise ConfigError([f"config.{misspelt[0]}: unknown key; did you mean morePlugins?"])
    if isinstance(more := settings.pop("morePlugins", None), dict):
        settings["plugins"] = list(with_more(settings.get("plugins", Config().plugins), more))
    elif more is not None:
        raise ConfigError(["config.morePlugins must be a section with the names of plugins: {rate-limit: {}}"])
    return configuration.parse(Config, settings, where="config")


def values_problems(values: Mapping[Any, Any]) -> Iterator[str]:
    """Mistakes in the values that plugins need. The chart checks all others."""
    for key in values:
        if key not in PLUGIN_VALUES and (close := get_close_matches(str(key), PLUGIN_VALUES, 1, cutoff=0.85)):
            yield f"{key}: unknown key; did you mean {close[0]}?"
    manifests = values.get("manifests") or {}
    if not isinstance(manifests, dict) or not all(
        isinstance(listed or [], list) and all(isinstance(manifest, dict) for manifest in listed or ()) for listed in manifests.values()
    ):
        yield "manifests must be a section with a list of objects for each package: {rate-limit: [{apiVersion: …}]}"


def with_more(listed: Iterable[Any], more: Mapping[str, Any]) -> Iterator[Any]:
    """As the chart joins ``config.plugins`` and ``config.morePlugins``: settings of *more* go first, and ``null`` there is off."""
    from ovnloom.sdk.conventions import merged

    names = set()
    for entry in listed:
        [(name, section)] = entry.items() if isinstance(entry, dict) and len(entry) == 1 else [(str(entry), None)]
        names.add(name)
        if name not in more:
            yield entry
        elif more[name] is not None:
            yield {name: merged(section or {}, more[name]) if isinstance(more[name], dict) else more[name]}
    yield from ({name: section} for name, section in sorted(more.items()) if name not in names and section is not None)


def allowed(paths: Iterable[Path]) -> set[str]:
    """The resources, as ``sites.example.com``, that a ClusterRole in the value ``manifests`` of these files allows to watch."""
    resources = set()
    for path in paths:
        values = next(documents(read(path)), None)
        manifests = values.get("manifests") if isinstance(values, dict) else None
        roles = [manifest for listed in (manifests or {}).values() for manifest in listed or () if manifest.get("kind") == "ClusterRole"]
        for role in roles:
            for rule in role.get("rules") or ():
                if {"get", "list", "watch"} <= set(rule.get("verbs", ())) or "*" in rule.get("verbs", ()):
                    resources |= {f"{name}.{group}" for name in rule.get("resources", ()) for group in rule.get("apiGroups", ())}
    return resources


def needs(enabled: PluginSet, installed: Mapping[str, Mapping[str, EntryPoint]], watched: Collection[str] = ()) -> Iterator[str]:
    """What plugins of other packages ask of the cluster, which nobody can see here. *watched*: kinds that they have the right to read."""
    kinds = {outcome.plugin.name: {kind.resource: kind for kind in outcome.result or ()} for outcome in enabled.fan_out("resource_kinds")}
    own = {name for name, sides in installed.items() if any(map(is_own, sides.values()))}
    known = {kind for name in own for kind in kinds.get(name, ())}
    for name, wanted in kinds.items():
        if name not in own and (further := [kind for kind in wanted if kind not in known and kind not in watched]):
            statuses = [f"{wanted[kind].plural}/status" for kind in further if "status" in wanted[kind].struct.__struct_fields__]
            more = f", and to patch {', '.join(statuses)} if it writes their status" if statuses else ""
            yield f"{name} reads {', '.join(further)}: the controller's service account must be allowed to get, list and watch them{more}"
