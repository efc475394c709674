"""What holds for every plugin, whoever wrote it. ``pytest --ovnloom-plugin NAME`` checks an installed one.

Each rule is a function that yields a message for each fault. Its docstring is the rule.
"""

from __future__ import annotations

import gc
import json
import sys
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import contextmanager
from copy import deepcopy
from dataclasses import dataclass
from functools import cached_property
from importlib.metadata import Distribution, EntryPoint, entry_points
from importlib.resources import files
from pathlib import Path
from random import Random
from types import FrameType
from typing import Any, TypeAlias
from unittest.mock import patch
from urllib.parse import unquote, urlsplit

import msgspec
import yaml

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config, Settings
from ovnloom.core.desired.values import MapEntries, SetElement
from ovnloom.core.kube.names import ANNOTATION
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.ops import Op
from ovnloom.core.plugin_host import loading, plugins
from ovnloom.sdk import laws, readme
from ovnloom.sdk.laws.manifests import identity
from ovnloom.sdk.replies import FIRST_EGRESS_PATH
from ovnloom.sdk.testing import FakeCluster, node, pod

SECTIONS = ("What it does", "Example", "Rows", "Configuration", "Errors")  # of a README in the form of 0.3, which needs them all
SEED, STEPS = 0, 40  # of the laws


@dataclass(frozen=True)
class Installed:
    """A plugin that is installed: what its package has."""

    name: str
    entries: Mapping[str, EntryPoint]  # by group: the controller's side, the nodes' side

    @cached_property
    def sides(self) -> dict[str, type[plugins.Plugin]]:
        """Raises ``ConfigError`` if one cannot be imported or is no plugin."""
        return {group: loading.class_of(entry) for group, entry in self.entries.items()}

    @property
    def controller(self) -> type[plugins.Plugin] | None:
        return self.sides.get(plugins.CONTROLLER)

    @cached_property
    def package(self) -> str:
        """The Python package that it is in."""
        return next(iter(self.entries.values())).module.rpartition(".")[0]

    @cached_property
    def readme(self) -> str:
        """``README.md`` beside its code, else that of the project."""
        if text := self._page("README.md"):
            return text
        found = next(iter(self.entries.values())).dist
        return str(found.metadata.json.get("description", "")) if found else ""

    def _page(self, name: str) -> str:
        """Returns the file *name* beside its code, else that of the project's checkout; nothing if there is neither."""
        beside = files(self.package) / name if self.package else None
        if beside is not None and beside.is_file():
            return beside.read_text()
        found = next(iter(self.entries.values())).dist
        return _checkout_page(found, name) if found else ""

    def part(self, section: str) -> str:
        """Returns a section of the README; nothing if it is left out. The section Rows may be in ``INTERNALS.md`` instead."""
        found = readme.sections(self.readme)
        if section == "Rows" and section not in found:
            found = readme.sections(self._page("INTERNALS.md"))
        return found.get(section, "")

    @cached_property
    def example(self) -> list[dict[str, Any]]:
        """Returns the objects of the section Example, and those of the section Test objects in ``INTERNALS.md``.

        The latter are what a cluster would add, such as a Node, and further cases. One of the same name is merged into the example's.
        """
        found = readme.documents(self.part("Example"))
        places = {identity(one): index for index, one in enumerate(found) if "name" in one.get("metadata", {})}
        for one in readme.documents(readme.sections(self._page("INTERNALS.md")).get("Test objects", "")):
            index = places.get(identity(one))
            if index is None:
                found.append(one)
            else:
                found[index] = merged(found[index], one)
        for one in found:
            if one["kind"] == "Pod":  # nobody here would schedule it
                one["spec"] = {"nodeName": "n1", **one.get("spec", {})}
        return found

    def enabled(self) -> list[plugins.Plugin]:
        """The plugins of the default configuration, those that it requires, and it, made again. Raises ``ConfigError``."""
        made = []
        for one in self._loaded:
            made.append(type(one)(one.config, one.cluster))
            made[-1].name = one.name
        return made

    @cached_property
    def _config(self) -> Config:
        names = [name for name in Config().plugins if isinstance(name, str)]
        for name in _required(self.name):
            names += [] if name in names else [name]
        return Config(plugins=tuple(names))

    @cached_property
    def _loaded(self) -> Sequence[plugins.Plugin]:
        return loading.load(plugins.CONTROLLER, self._config).plugins

    def cluster(self, *objects: Mapping[str, Any]) -> FakeCluster:
        """A cluster with the node ``n1`` and *objects*."""
        made = FakeCluster(*self.enabled())
        made.apply(node(address="192.168.0.2"))
        made.apply(*objects)
        return made

    def scenario(self) -> laws.Scenario:
        """Returns its example for the laws, in memory."""
        on_nodes = loading.load(plugins.AGENT, self._config).plugins
        return laws.Scenario(self.example, self.enabled, on_nodes, lambda: laws.InMemory(self.cluster(), self.enabled), SEED, STEPS)


def installed(name: str) -> Installed:
    """Raises ``LookupError`` if no package has a plugin of this name."""
    groups = (plugins.CONTROLLER, plugins.AGENT)
    known = entry_points()  # reads the metadata of every distribution
    entries = {group: entry for group in groups for entry in known.select(group=group, name=name)}
    if not entries:
        there = sorted({entry.name for group in groups for entry in known.select(group=group)})
        raise LookupError(f"plugin {name} is not installed; there are {', '.join(there)}. Install its package: pip install -e FOLDER")
    return Installed(name, entries)


def _required(name: str) -> list[str]:
    """*name* behind all that it needs."""
    return [*(further for other in getattr(installed(name).controller, "requires", ()) for further in _required(other)), name]


def _checkout_page(found: Distribution, name: str) -> str:
    """Of a package that was installed with ``pip install -e`` the file as it is now."""
    origin = json.loads(found.read_text("direct_url.json") or "{}")
    if origin.get("dir_info", {}).get("editable"):
        folder = Path(unquote(urlsplit(origin["url"]).path))
    elif found.read_text("PKG-INFO"):  # NAME.egg-info, which setuptools may leave beside the code: ``python -m pytest`` finds that first
        folder = Path(str(found.locate_file("")))
    else:
        return ""
    file = folder / name
    return file.read_text() if file.is_file() else ""


# rules

Faults: TypeAlias = Iterator[str]
Rule: TypeAlias = Callable[[Installed], Faults]


def readme_has_its_sections(plugin: Installed) -> Faults:
    """The README starts with a title, an introduction that names the plugin in backticks, and the section Example. No section is empty.

    A README with a section What it does has the form of 0.3: its title is the plugin's name, and it has the sections Example, Rows,
    Configuration and Errors, in any order.
    """
    found = readme.sections(plugin.readme)
    if "What it does" in found:
        yield from _former_form_faults(plugin)
        return
    title, _, below = plugin.readme.partition("\n")
    if not title.startswith("# "):
        yield f"its first line must be a title, such as '# Rate limits', not {title[:60]!r}"
    introduction = f"\n{below}".partition("\n## ")[0]
    if f"`{plugin.name}`" not in introduction:
        yield f"the text below the title must say what the plugin is for, and name it: `{plugin.name}`"
    if next(iter(found), "") != "Example":
        yield "its first section must be ## Example"
    if empty := [section for section, text in found.items() if not text.strip()]:
        yield f"these sections are empty: {', '.join(f'## {section}' for section in empty)}"


def _former_form_faults(plugin: Installed) -> Faults:
    if not plugin.readme.startswith(f"# {plugin.name}\n"):
        yield f"its first line must be '# {plugin.name}', not {plugin.readme.partition(chr(10))[0][:60]!r}"
    found = readme.sections(plugin.readme)
    if missing := [section for section in SECTIONS if not found.get(section, "").strip()]:
        yield f"these sections are missing or empty: {', '.join(f'## {section}' for section in missing)}"


def example_gives_the_rows(plugin: Installed) -> Faults:
    """The objects of the section Example are valid, and make the rows that the section Rows lists, of all its tables.

    Rows is a section of the README or of ``INTERNALS.md``. A line of it is ``- `Table` `natural key`: what it is for``. That may be a row
    of another plugin which this one adds something to. A plugin that does neither leaves the section out, or says ``None.``
    """
    section = plugin.part("Rows")
    if section.strip() in ("", "None."):
        tables = _owned_tables(plugin.cluster(*plugin.example), plugin.name)
        if tables:
            yield f"the section Rows is missing or says None., but the plugin makes rows of {', '.join(sorted(tables))}"
        return
    listed = _listed_rows(section)
    if not listed:
        yield "the section Rows needs a line for each kind of row: - `Table` `natural key`: what it is for"
        return
    if not plugin.example:
        yield "the section Example has no object of Kubernetes in a yaml block"
        return
    cluster = plugin.cluster(*plugin.example)
    for failure in cluster.failures:
        if failure.reason != FIRST_EGRESS_PATH:
            yield f"the example is not valid: {failure.message}"
    yield from _listed_row_faults(cluster, plugin.name, listed)
    unlisted = _owned_tables(cluster, plugin.name) - {row.table for row in listed}
    if unlisted:
        yield f"the section Rows lists no row of {', '.join(sorted(unlisted))}"


def _listed_rows(section: str) -> list[RowKey]:
    """Returns the rows that the section Rows lists; none if one of its lines is malformed."""
    rows = []
    for line in section.splitlines():
        if not line.startswith("- "):
            continue
        match line.split("`"):
            case [_, table, " ", key, _, *_]:
                rows.append(RowKey(table, key))
            case _:
                return []
    return rows


def _owned_tables(cluster: FakeCluster, plugin_name: str) -> set[str]:
    return {row.table for row in cluster.database.replica.owned() if row.owner_tag.startswith(f"{plugin_name}/")}


def _listed_row_faults(cluster: FakeCluster, plugin_name: str, listed: Iterable[RowKey]) -> Faults:
    """Checks that each of the *listed* rows exists, and that the plugin owns it or adds something to it."""
    extended = _extended_rows(cluster, plugin_name)
    for table, key in listed:
        rows = cluster.rows(table)
        if key not in rows:
            existing = ", ".join(f"`{other}`" for other in sorted(rows))
            yield f"there is no {table} `{key}`; there are {existing or 'none'}"
        elif RowKey(table, key) not in extended:
            owner = _owner(cluster, table, key)
            if owner is not None and not owner.startswith(f"{plugin_name}/"):
                yield f"{table} `{key}` is a row of {owner or 'nobody'}"


def _extended_rows(cluster: FakeCluster, plugin_name: str) -> set[RowKey]:
    """Returns the rows to whose maps or sets the plugin adds something."""
    store = cluster.engine.store
    extended = set()
    for obj in store.objects():
        for contribution in store.contributions(obj).get(plugin_name, ()):
            if isinstance(contribution, MapEntries | SetElement):
                extended.add(contribution.target)
    return extended


def _owner(cluster: FakeCluster, table: str, key: str) -> str | None:
    """``None`` for a table whose rows cannot say it."""
    ids = cluster.rows(table)[key].get("external_ids")
    return str(ids.get("ovnloom", "")) if isinstance(ids, Mapping) else None


def errors_are_said(plugin: Installed) -> Faults:
    """The section Errors has a table with the columns Change and Message: a change of the example, and what its author is then told.

    A plugin without ``validate`` and ``address_request`` may leave the section out, or say ``None.``
    """
    section = plugin.part("Errors").strip()
    if not section or section.startswith("None"):
        if plugin.controller and (hooks := {"validate", "address_request"} & vars(plugin.controller).keys()):
            yield f"the section Errors is missing or says None., but the plugin has {' and '.join(sorted(hooks))}"
        return
    heading, *changes = readme.table(section) or [[]]
    if heading not in (["Change", "Message"], ["Change", "Sentence"]) or not changes:  # the second is the older heading
        yield "the section Errors needs a table: | Change | Message |"
        return
    for change, message in changes:
        cluster = plugin.cluster(*changed(plugin.example, yaml.safe_load(readme.code(change))))
        told = [failure.message for failure in cluster.failures]
        if not any(readme.code(message) in one for one in told):
            yield f"{change}: the author is told {told or 'nothing'}"


def merged(document: Mapping[str, Any], change: Mapping[str, Any]) -> dict[str, Any]:
    """*change* laid over *document*, mapping by mapping."""
    result = deepcopy(dict(document))
    for name, value in change.items():
        held = result.get(name)
        result[name] = merged(held, value) if isinstance(held, Mapping) and isinstance(value, Mapping) else value
    return result


def changed(documents: Iterable[dict[str, Any]], change: Mapping[str, Any]) -> list[dict[str, Any]]:
    """*documents* with *change* in the one of its ``kind``, or in the first that is no Namespace or Pod, or in the first."""
    listed = list(documents)
    kind = change.get("kind")
    fitting = [i for i, d in enumerate(listed) if (d["kind"] == kind if kind else d["kind"] not in ("Namespace", "Pod"))]
    index = fitting[0] if fitting else 0
    listed[index] = merged(listed[index], change)
    return listed


def configuration_is_complete(plugin: Installed) -> Faults:
    """The section Configuration has a table with every key, its default and its meaning.

    A plugin without settings leaves the section out, or says ``None.``
    """
    models = {side.config_class for side in plugin.sides.values()}
    if len(models) > 1:
        yield "the controller's side and the nodes' side get the same section of the configuration: give both the same config_class"
        return
    yield from settings_faults(plugin.part("Configuration"), models.pop())


def settings_faults(markdown: str, model: type[Settings]) -> Faults:
    """What the first table of *markdown* does not say of the keys of *model*, or says otherwise."""
    if not model.model_fields:
        if markdown.strip() not in ("", "None."):
            yield "the plugin has no settings: leave the section Configuration out"
        return
    heading, *rows = readme.table(markdown) or [[]]
    if heading[:2] != ["Key", "Default"]:
        yield "there must be a table: | Key | Default | Meaning |"
        return
    try:
        defaults = model().model_dump(by_alias=True, mode="json")
    except ValueError as error:
        yield f"every key needs a default, so that the plugin can be enabled by its name alone: {error}"
        return
    written = [(readme.code(row[0]), yaml.safe_load(readme.code(row[1]))) for row in rows]
    if written != list(defaults.items()):
        yield f"the table must have these keys with these defaults, in this order: {defaults}"
    if not all(row[2] for row in rows):
        yield "each key needs a meaning"


def crds_have_the_fields(plugin: Installed) -> Faults:
    """Each kind of the plugin's own has a ``Crd``, or a file in the folder ``crds`` with all fields that the plugin reads.

    The API server drops fields that a CRD does not have, without a word.
    """
    if plugin.controller is None:
        return
    others = [other for other in plugin.enabled() if other.name != plugin.name]
    resources_of_others = {kind.resource for kind in _resource_kinds(others)}
    own_kinds = _resource_kinds([plugin.enabled()[-1]])
    crds = _crds_in_files(plugin.package)
    for kind in own_kinds:
        if kind.crd:  # it follows from the class
            continue
        if kind.resource in crds:
            for fault in _crd_faults(crds[kind.resource], kind):
                yield f"crds: {kind.resource}: {fault}"
        elif kind.resource not in resources_of_others and _needs_crd(kind):
            yield f"crds: nobody defines {kind.resource}; give its Kind crd=Crd()"


def _resource_kinds(enabled: Sequence[plugins.Plugin]) -> list[Kind[Any]]:
    kinds: list[Kind[Any]] = []
    for outcome in plugins.PluginSet(enabled).fan_out("resource_kinds"):
        kinds += outcome.result or ()
    return kinds


def _crds_in_files(package: str) -> dict[str, Mapping[str, Any]]:
    """Returns the ``spec`` of each CRD in the folder ``crds`` of *package*, by its name."""
    folder = files(package) / "crds"
    if not folder.is_dir():
        return {}
    specs = {}
    for file in folder.iterdir():
        if file.name.endswith(".yaml"):
            for crd in yaml.safe_load_all(file.read_text()):
                specs[crd["metadata"]["name"]] = crd["spec"]
    return specs


def _needs_crd(kind: Kind[Any]) -> bool:
    is_of_kubernetes = "." not in kind.group or kind.group.endswith(".k8s.io")
    return not is_of_kubernetes and not kind.optional


def _crd_faults(crd: Mapping[str, Any], kind: Kind[Any]) -> Faults:
    version = next((one for one in crd["versions"] if one["name"] == kind.version), None)
    if version is None:
        yield f"has no version {kind.version}"
        return
    if crd["names"]["kind"] != kind.kind:
        yield f"names.kind is {crd['names']['kind']}, in the plugin it is {kind.kind}"
    if (crd["scope"] == "Namespaced") != kind.namespaced:
        yield f"scope is {crd['scope']}, in the plugin the kind has namespaced={kind.namespaced}"
    written = {field.name for field in msgspec.structs.fields(kind.struct)}
    if "status" in written and "status" not in version.get("subresources", {}):
        yield "needs 'subresources: {status: {}}', or status cannot be written"
    yield from _missing(version["schema"]["openAPIV3Schema"], kind.struct, "")


def _missing(schema: Mapping[str, Any], struct: type[msgspec.Struct], path: str) -> Faults:
    if schema.get("x-kubernetes-preserve-unknown-fields"):
        return
    for field in msgspec.structs.fields(struct):
        name, kind = field.encode_name, field.type
        if struct is not Object and name == "metadata" and not path:
            continue
        if (inner := schema.get("properties", {}).get(name)) is None:
            yield f"has no field {path}{name}"
        else:
            yield from _differing(inner, msgspec.inspect.type_info(kind), f"{path}{name}")


_JSON_TYPES = {
    msgspec.inspect.StrType: "string",
    msgspec.inspect.IntType: "integer",
    msgspec.inspect.BoolType: "boolean",
    msgspec.inspect.FloatType: "number",
}


def _differing(schema: Mapping[str, Any], kind: msgspec.inspect.Type, path: str) -> Faults:
    """Fields that *schema* lacks inside of the value at *path*, also in a list of objects, and types that the plugin cannot read."""
    if isinstance(kind, msgspec.inspect.UnionType):
        [kind, *others] = [one for one in kind.types if not isinstance(one, msgspec.inspect.NoneType)]
        if others:
            return
    match kind:
        case msgspec.inspect.StructType(cls=struct):
            yield from _missing(schema, struct, f"{path}.")
        case msgspec.inspect.ListType(item_type=item) | msgspec.inspect.VarTupleType(item_type=item):
            if schema.get("type") not in (None, "array"):
                yield f"{path} is {schema['type']}, and the plugin reads a list"
            elif "items" in schema:
                yield from _differing(schema["items"], item, f"{path}[]")
        case msgspec.inspect.DictType(value_type=value) if isinstance(schema.get("additionalProperties"), Mapping):
            yield from _differing(schema["additionalProperties"], value, f"{path}{{}}")
        case _:
            read, written = _JSON_TYPES.get(type(kind)), schema.get("type")
            if read and written and read != written and (read, written) != ("number", "integer"):
                yield f"{path} is {written}, and the plugin reads {read}"


def hooks_only_return_data(plugin: Installed) -> Faults:
    """Hooks read no clock, no file and no network, and draw no random numbers: they get everything by their parameters.

    What has to ask somebody or to wait belongs into a worker.
    """
    cluster = plugin.cluster()
    with _watched(plugin.package) as calls:
        cluster.apply(*plugin.example)
        cluster.apply(pod("another"))
    yield from (f"{where} calls {what}" for what, where in sorted(calls.items()))


_IMPURE = {
    "time": {"time", "time_ns", "monotonic", "monotonic_ns", "perf_counter", "perf_counter_ns", "sleep", "localtime"},
    "datetime": {"now", "utcnow", "today"},
    "io": {"open"},
    "_io": {"open"},
    "posix": {
        "open",
        "stat",
        "lstat",
        "listdir",
        "scandir",
        "urandom",
        "getrandom",
        "remove",
        "unlink",
        "rename",
        "mkdir",
        "system",
        "fork",
    },
    "_socket": {"getaddrinfo", "gethostbyname", "gethostname", "connect", "sendto", "send", "sendall"},
    "_posixsubprocess": {"fork_exec"},
}


@contextmanager
def _watched(package: str) -> Iterator[dict[str, str]]:
    """What code of *package* calls meanwhile that is no pure function, and where. Imports may do what they like.

    The garbage collector waits: what others run at its start would count as a call of the line that it interrupts.
    """
    found: dict[str, str] = {}

    def seen(frame: FrameType, event: str, called: Any) -> None:
        if event != "c_call":
            return
        owner = getattr(called, "__self__", None)
        kind = owner if isinstance(owner, type) else type(owner)
        module = getattr(owner, "__name__", "") if type(owner).__name__ == "module" else kind.__module__
        dice = isinstance(owner, Random) and owner is getattr(sys.modules["random"].random, "__self__", None)
        if (dice or called.__name__ in _IMPURE.get(module, ())) and (where := _place(frame, package)):
            found[f"{module.lstrip('_')}.{called.__name__}"] = where

    before, collects = sys.getprofile(), gc.isenabled()
    gc.disable()
    sys.setprofile(seen)
    try:
        yield found
    finally:
        sys.setprofile(before)
        if collects:
            gc.enable()


def _place(frame: FrameType | None, package: str) -> str:
    """The line of *package* from which a call comes; empty if it comes from elsewhere or from an import."""
    while frame is not None:
        module = str(frame.f_globals.get("__name__", ""))
        if module.startswith("importlib._bootstrap"):
            return ""
        if module == package or module.startswith(f"{package}."):
            return f"{module}, line {frame.f_lineno}"
        frame = frame.f_back
    return ""


def restart_changes_nothing(plugin: Installed) -> Faults:
    """A controller that starts again returns the same for the same objects: the plugin keeps nothing in mind.

    What it has to know later belongs into an object, or into OVN.
    """
    cluster = plugin.cluster(*plugin.example)
    again = cluster.restarted(*plugin.enabled())
    for unit in again.units:
        for op in unit.ops:
            yield f"after a restart {type(op).__name__.lower()} of a row of {op.table}"
    yield from (f"after a restart a {write.verb} of {write.key}" for write in again.writes)


FEW, MANY = 20, 120  # pods


def another_pod_costs_the_same(plugin: Installed) -> Faults:
    """What happens when one pod comes does not grow with the number of pods that are there.

    ``view.list(PODS)`` in ``desired_state`` is the usual reason: it is then called again for every pod. Use ``view.address_set``,
    ``view.port_group`` or an index.
    """
    cluster = plugin.cluster(*plugin.example)
    template = next((one for one in plugin.example if one["kind"] == "Pod"), pod("any"))
    costs = []
    for there, most in ((0, FEW), (FEW + 1, MANY)):
        for number in range(there, most):
            cluster.put(_copy(template, number))
        cluster.settle()
        with _counted(cluster) as calls:
            cluster.apply(_copy(template, most))
        costs.append(calls[0])
    if costs[1] - costs[0] >= MANY - FEW:
        yield f"one more pod takes {costs[0]} calls of functions beside {FEW} pods, and {costs[1]} beside {MANY}"


def _copy(template: Mapping[str, Any], number: int) -> dict[str, Any]:
    metadata = template["metadata"]
    notes = {key: value for key, value in metadata.get("annotations", {}).items() if not key.startswith(ANNOTATION)}
    return {**template, "metadata": {**metadata, "annotations": notes, "name": f"copy-{number}"}}


@contextmanager
def _counted(cluster: FakeCluster) -> Iterator[list[int]]:
    """How many functions are called meanwhile, but for the database in memory, which looks at all its rows."""
    calls, commit, before = [0], cluster.database.commit, sys.getprofile()

    def seen(frame: FrameType, event: str, called: Any) -> None:
        calls[0] += event in ("call", "c_call")

    def uncounted(ops: Iterable[Op]) -> None:
        sys.setprofile(None)
        commit(ops)
        sys.setprofile(seen)

    with patch.object(cluster.database, "commit", uncounted):
        sys.setprofile(seen)
        try:
            yield calls
        finally:
            sys.setprofile(before)


def others_rows_stay(plugin: Installed) -> Faults:
    """Rows of others get at most further elements. When the example's objects are gone, everything is as before."""
    cluster = plugin.cluster()
    before = _rows(cluster)
    cluster.apply(*plugin.example)
    for (table, key, column), (old, new) in _differences(before, _rows(cluster)).items():
        if not _extended(old, new):
            yield f"{table} `{key}`: {column} was {old!r:.80} and is {new!r:.80}"
    for document in reversed(plugin.example):
        kind, metadata = cluster.kind_of(document), document["metadata"]
        cluster.delete(kind, metadata["name"], metadata.get("namespace", "default") if kind.namespaced else "")
    cluster.elapse(3600)  # tombstones
    after = _rows(cluster)
    for (table, key, column), (old, new) in _differences(before, after).items():
        yield f"{table} `{key}`: {column} was {old!r:.80}, and without the example's objects it is {new!r:.80}"
    yield from (
        f"{table} `{key}` is still there when the example's objects are gone" for table, key in sorted(after.keys() - before.keys())
    )


Rows: TypeAlias = dict[tuple[str, str], Mapping[str, Any]]


def _rows(cluster: FakeCluster) -> Rows:
    tables = {row.table for row in cluster.database.replica.owned()}
    return {(table, key): row for table in tables for key, row in cluster.rows(table).items()}


def _differences(before: Rows, after: Rows) -> dict[tuple[str, str, str], tuple[Any, Any]]:
    """Columns of the rows of *before* that are otherwise in *after*; a row that is gone has none."""
    found: dict[tuple[str, str, str], tuple[Any, Any]] = {}
    for place, row in before.items():
        now = after.get(place, {})
        found |= {
            (*place, column): (row.get(column), now.get(column)) for column in row.keys() | now.keys() if row.get(column) != now.get(column)
        }
    return found


def _extended(old: Any, new: Any) -> bool:
    """Whether *new* has all that *old* has."""
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        return old.items() <= new.items()
    collections = (set, frozenset, tuple, list)
    return not old or (isinstance(old, collections) and isinstance(new, collections) and set(old) <= set(new))


def applying_again_changes_nothing(plugin: Installed) -> Faults:
    """Applying or replacing an unchanged object changes no row and no node. The controller changes nothing that an author wrote.

    Return a ``SpecDefault`` only for a missing field. ``kubectl replace`` drops defaults and annotations until the controller writes them
    again, so the nodes' side may not depend on them.
    """
    return laws.apply_again(plugin.scenario())


def restore_keeps_addresses(plugin: Installed) -> Faults:
    """Objects that are exported and created again, in any order, with new uids and without status, get the same addresses.

    Request them through ``with_recorded_addresses``, and return ``address_record`` from ``desired_state``.
    """
    return laws.restore(plugin.scenario())


def history_does_not_matter(plugin: Installed) -> Faults:
    """After edits, deletions and restarts, the rows and the nodes' state are those of a cluster that was given the final objects."""
    return laws.history(plugin.scenario())


def bystanders_notice_nothing(plugin: Installed) -> Faults:
    """While the example is edited and deleted, other tenants lose nothing of their rows or of their state on the nodes."""
    return laws.bystanders(plugin.scenario())


RULES: Sequence[Rule] = (
    readme_has_its_sections,
    example_gives_the_rows,
    errors_are_said,
    configuration_is_complete,
    crds_have_the_fields,
    hooks_only_return_data,
    restart_changes_nothing,
    another_pod_costs_the_same,
    others_rows_stay,
    applying_again_changes_nothing,
    restore_keeps_addresses,
    history_does_not_matter,
    bystanders_notice_nothing,
)


def faults(rule: Rule, plugin: Installed) -> list[str]:
    """What *plugin* does against *rule*. One that does not load with the default configuration breaks them all."""
    try:
        return list(rule(plugin))
    except ConfigError as error:
        return error.problems


__all__ = ["RULES", "Installed", "Rule", "faults", "installed"]
