#!/usr/bin/env python3
"""Writes the reference: ``sdk.md`` and ``sdk-advanced.md`` from the docstrings of ``ovnloom.sdk``, ``values.md`` from the chart,
``kinds.md`` from the plugins' kinds, ``annotations.md`` from ``annotations.yaml``, the signatures in ``hooks.md``, the router
policies in ``routing.md`` from what plugins reserve, and the titles in ``README.md`` from the pages.

docs/generate.py           write
docs/generate.py --check   exit 1 and name what is not current
"""

from __future__ import annotations

import ast
import inspect
import re
import sys
import textwrap
from collections.abc import Iterator, Mapping
from enum import Enum
from functools import cache, partial
from importlib import import_module
from itertools import chain
from pathlib import Path
from types import UnionType
from typing import Any, get_type_hints

DOCS = Path(__file__).resolve().parent
sys.path[:0] = [str(DOCS.parent), str(DOCS)]  # the code of this checkout, whichever is installed

import annotation_reference  # noqa: E402  # as above
import chart_values  # noqa: E402
import kind_reference  # noqa: E402
import msgspec  # noqa: E402

from ovnloom.core import hooks  # noqa: E402
from ovnloom.core.kube.cluster import Cluster  # noqa: E402
from ovnloom.core.kube.fields import Field  # noqa: E402
from ovnloom.core.kube.resource import Kind, Object  # noqa: E402
from ovnloom.core.ovn import schema  # noqa: E402
from ovnloom.sandbox.manual import contents  # noqa: E402
from ovnloom.sdk import controller  # noqa: E402

HEADER = "<!-- Written by docs/generate.py from docstrings: change them there. -->\n\n"


# What ``ovnloom.sdk`` has, in the order in which somebody needs it.
TOPICS: Mapping[str, tuple[str, ...]] = {
    "A plugin": ("Plugin", "Settings", "ClusterConfig"),
    "Objects of Kubernetes": (
        "Kind",
        "Object",
        "Metadata",
        "Fields",
        "Status",
        "Cluster",
        "Key",
        "key_of",
        "kind_id",
        "older_first",
        "readable",
    ),
    "A kind of your own": ("Crd", "Field", "CelRule", "field_errors", "LabelSelector", "Conditions", "READY"),
    "Reading other objects": ("View", "Stale"),
    "Rows in OVN": (
        "Row",
        "RowKey",
        "ParentColumn",
        "MapEntries",
        "SetElement",
        "Tombstone",
        "Value",
        "reserve_priority",
        "Table",
        "ParentTable",
    ),
    "Changes in Kubernetes": (
        "Annotations",
        "Labels",
        "SpecDefault",
        "Finalizer",
        "ManagedObject",
        "Contribution",
        "condition",
        "IN_PART",
        "replacing",
    ),
    "Addresses": (
        "AddressRequest",
        "AddressLease",
        "SubnetAddresses",
        "AddressPool",
        "AddressUsage",
        "ip_object",
        "recorded_ip_object",
        "with_recorded_addresses",
        "address_record",
        "with_restored_addresses",
    ),
    "Pods that route": (
        "pod_config",
        "ExtraInterface",
        "interface_provider",
        "config_of",
        "is_forwarding",
        "PodConfig",
        "why_no_pod_config",
    ),
    "The last valid spec": ("non_blocking", "keep_valid_spec", "last_valid_spec"),
    "Problems": (
        "Problem",
        "Invalid",
        "Warn",
        "NotYet",
        "Wrong",
        "Retry",
        "shown",
        "Limit",
        "register_limit",
        "match_problems",
        "dropping_match",
        "rows_for_missing_sets",
    ),
    "Fields that no plugin supports": ("FieldRule", "FieldRules", "UnsupportedFields"),
    "Traces": ("Arrival", "Hop"),
    "Metrics": ("Metric", "GaugeMetricFamily", "CounterMetricFamily"),
    "Workers": ("Worker", "WorkerContext", "delay"),
}
# On the first page of the reference. The second has all other names.
EVERYDAY = {
    *("Plugin", "Settings", "Kind", "Object", "Metadata", "Fields", "Status", "Key", "key_of", "Crd", "Field", "field_errors", "View"),
    *("PODS", "Pod", "NODES", "Node", "NAMESPACES", "Namespace", "SUBNETS", "Subnet", "AddressLease"),
    *("Row", "RowKey", "MapEntries", "SetElement", "reserve_priority", "Annotations", "Labels", "Finalizer", "ManagedObject", "condition"),
    *("Problem", "Invalid", "Warn", "NotYet", "shown", "WorkerContext"),
}
EVERYDAY_READS = {"get", "list", "select", "address_of", "applied_subnet", "address_set", "port_group", "warn", "errors_of", "warnings_of"}
MODULES = {
    "Tests: `ovnloom.sdk.testing`": "testing",
    "The nodes' side: `ovnloom.sdk.node`": "node",
    "The kernel in a node worker: `ovnloom.sdk.kernel`": "kernel",
    "Node drivers: `ovnloom.sdk.drivers`": "drivers",
    "Open vSwitch in a node driver: `ovnloom.sdk.switch`": "switch",
    "Raw netlink: `ovnloom.sdk.netlink`": "netlink",
    "Announcements of addresses: `ovnloom.sdk.frames`": "frames",
    "DNS responses: `ovnloom.sdk.dns`": "dns",
    "OpenFlow in a node worker: `ovnloom.sdk.openflow`": "openflow",
    "Changes of a bridge's flows: `ovnloom.sdk.flow_monitor`": "flow_monitor",
    "Where OVN's stages are in a bridge: `ovnloom.sdk.pipeline`": "pipeline",
    "Addresses and blocks as text: `ovnloom.sdk.net`": "net",
    "How texts in fields are written: `ovnloom.sdk.formats`": "formats",
    "Names that several plugins share: `ovnloom.sdk.names`": "names",
    "Pods in several networks: `ovnloom.sdk.attachments`": "attachments",
    "Deployments that a plugin makes: `ovnloom.sdk.workloads`": "workloads",
    "Rules that compete: `ovnloom.sdk.rules`": "rules",
    "The static routes of a Vpc: `ovnloom.sdk.routes`": "routes",
    "Addresses that BGP announces, and routes that Vpcs learn: `ovnloom.sdk.bgp`": "bgp",
    "Replies that go back the way the request came: `ovnloom.sdk.replies`": "replies",
    "Inner addresses when a translation goes: `ovnloom.sdk.translated`": "translated",
    "The ranges of ClusterIPs: `ovnloom.sdk.service_ranges`": "service_ranges",
    "Forwarded ports that get no reply: `ovnloom.sdk.forwarded`": "forwarded",
    "Whether a node reaches a physical network: `ovnloom.sdk.uplinks`": "uplinks",
    "Label selectors: `ovnloom.sdk.selectors`": "selectors",
    "Clusters whose users distrust each other: `ovnloom.sdk.tenants`": "tenants",
    "OVN's databases in a worker: `ovnloom.sdk.ovn`": "ovn",
    "The API server in a program of your own: `ovnloom.sdk.kubernetes`": "kubernetes",
    "An API of your own, with the rights of its callers: `ovnloom.sdk.aggregation`": "aggregation",
    "Keys and certificates: `ovnloom.sdk.pki`": "pki",
    "Commands: `ovnloom.sdk.commands`": "commands",
    "Health and metrics of a program of your own: `ovnloom.sdk.programs`": "programs",
}


def markdown(docstring: str | None) -> str:
    """Our docstrings are Markdown but for doubled backticks."""
    text = inspect.cleandoc(docstring or "")
    parts = re.split(r"(?ms)(^```python\n.*?^```$)", text)
    return "".join(part if part.startswith("```python") else part.replace("``", "`") for part in parts).strip()


TABLES = """### Tables

Core knows these tables. *Parent* is the column of the row that theirs live in; without one a row stands alone. The natural key tells a row
from the others: it is what `RowKey` takes and what `FakeCluster.rows` lists, its parts with `|` between them.
[ovn-nb(5)](https://www.ovn.org/support/dist-docs/ovn-nb.5.html) describes the tables and their columns.

"""


PRIORITIES = """### Priorities

OVN asks the ACLs of tier 0 first, then those of 1, 2 and 3. In a tier the highest priority that matches decides; `pass` leaves it to the
next tier.

| tier | ACLs of ovnloom |
|---|---|
| 0 | none. A row without `tier` is here, so it wins against every policy |
| 1 | administrator's policies |
| 2 | NetworkPolicies, security groups, Subnets, and what a node and its pods may always do |
| 3 | baseline policies, and security groups of their tier 1 |

So a `drop` without `tier` closes what a NetworkPolicy allows, and an `allow` opens what it keeps out. With `"tier": 2` and a priority below
2000 NetworkPolicies win. Policies look at what leaves a pod after load balancing: an `allow` with the direction `from-lport` wins
only with `"options": {"apply-after-lb": "true"}`.

`pass` also skips lower rows of the same tier, those of other plugins too. What it leaves to nobody gets through, but OVN does not
remember the connection, and answers may be lost: add an `allow-related` for it in tier 3. With `ct.new` in the match a row spares
connections that there are already. What rows with `"log": True` log is in `kubectl -n kube-system logs -l app=ovs`, in lines with
`acl_log`.

These are taken:

"""
RESERVED = re.compile(r'reserve_priority\(\s*"(\w+)",\s*(\d+),\s*"([^"]+)"')


def source(value: Any) -> ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef:
    found = ast.parse(textwrap.dedent(inspect.getsource(value))).body[0]
    assert isinstance(found, ast.ClassDef | ast.FunctionDef | ast.AsyncFunctionDef)
    return found


def call(name: str, node: ast.FunctionDef | ast.AsyncFunctionDef) -> str:
    """``name(parameter: type = default) -> type``, as it is written."""
    arguments = node.args
    if arguments.args and arguments.args[0].arg in ("self", "cls"):
        arguments.args = arguments.args[1:]
    returned = f" -> {ast.unparse(node.returns)}" if node.returns else ""
    return f"{name}({ast.unparse(arguments)}){returned}"


def fields(value: type) -> Iterator[tuple[str, str, str]]:
    """Name, type and default of each field of a class of values."""
    for node in source(value).body:
        if isinstance(node, ast.AnnAssign) and isinstance(node.target, ast.Name) and "init=False" not in ast.unparse(node):
            if node.target.id.startswith("_"):
                continue
            default = ast.unparse(node.value) if node.value else ""
            default = {"field(default_factory=dict)": "{}", "field(default_factory=dict, compare=False)": "{}"}.get(default, default)
            default = re.sub(r"^(?:msgspec\.)?field\(default=(.*?)(?:, \w+=.*)?\)$", r"\1", default)
            yield node.target.id, ast.unparse(node.annotation), re.sub(r"^msgspec\.field\(default_factory=(\w+)\)$", r"\1()", default)


def has_fields(value: type) -> bool:
    return hasattr(value, "__struct_fields__") or hasattr(value, "_fields") or hasattr(value, "__dataclass_fields__")


def members(value: type, *, everyday: bool = True) -> Iterator[str]:
    """Methods and properties that have something to say."""
    parts = [part for part in reversed(value.__mro__) if part is value or part.__module__.startswith("ovnloom.core.reading.")]
    for name, member in chain.from_iterable(vars(part).items() for part in parts):
        function = member.fget if isinstance(member, property) else getattr(member, "__func__", member)
        if name.startswith("_") or not inspect.isfunction(function) or not function.__doc__ or function.__name__ != name:
            continue
        if function.__doc__.startswith(("For core", "The older name")):
            continue
        if value is controller.View and (name in EVERYDAY_READS) != everyday:
            continue
        node = source(function)
        assert not isinstance(node, ast.ClassDef)
        signature = f"{name}: {ast.unparse(node.returns)}" if isinstance(member, property) and node.returns else call(name, node)
        waits = "async " if isinstance(node, ast.AsyncFunctionDef) else ""
        yield f"- `{waits}{signature}`\n\n{textwrap.indent(markdown(function.__doc__), '  ')}\n"


def entry(name: str, value: Any) -> str:
    """One name of the surface: its call, what it is, and what it can do."""
    if isinstance(value, type) and issubclass(value, Object) and value not in (Object, Cluster):
        lines = "\n".join(attributes(value, name.lower()))
        return "\n".join([f"### {name}\n", f"{markdown(value.__doc__)}\n", f"```\n{lines}\n```\n", *members(value)])
    if isinstance(value, type) and not issubclass(value, Enum):
        written = [f"{field}: {kind}" + (f" = {default}" if default else "") for field, kind, default in fields(value)]
        own = f"({', '.join(written)})" if has_fields(value) else ""
        if not own and issubclass(value, Exception) and "__init__" in vars(value):
            own = call("", source(value.__init__)).removesuffix(" -> None")  # type: ignore[arg-type, misc]  # a function
        parts = [f"### {name}\n", f"`{name}{own}`\n" if own else "", f"{markdown(value.__doc__)}\n", *members(value)]
    elif inspect.isfunction(value):
        parts = [f"### {name}\n", f"`{call(name, source(value))}`\n", f"{markdown(value.__doc__)}\n"]  # type: ignore[arg-type]
    else:
        return ""
    return "\n".join(part for part in parts if part)


def constants(found: Mapping[str, Any]) -> str:
    """A table of what is neither a class nor a function."""
    listed = {name: value for name, value in found.items() if not entry(name, value) and not inspect.ismodule(value)}
    lines = [f"| `{name}` | {described(value)} |\n" for name, value in listed.items()]
    return "| name | is |\n|---|---|\n" + "".join(lines) if lines else ""


def described(value: Any) -> str:
    if isinstance(value, Kind):
        indexes = f"; `view.select` finds it by {', '.join(f'`{name}`' for name in value.indexes)}" if value.indexes else ""
        return f"the kind `{value.kind}` (`{value.api_version}`); its objects are of the class `{value.struct.__name__}`{indexes}"
    if options := getattr(value, "__metadata__", None):  # of a command
        return "the type of a field, with its schema" if isinstance(options[0], Field) else f"an option: {options[0].help}"
    if type(value).__module__.startswith("ovnloom."):
        return f"`{value}`" if "__str__" in vars(type(value)) else markdown(type(value).__doc__)
    text = plain(value).replace("|", "\\|")
    return f"`{text if len(text) < 200 or isinstance(value, Mapping) else text[:100] + '…'}`"


def plain(value: Any) -> str:
    """A type or a value as people write it."""
    if isinstance(value, str | Mapping):
        return repr(value)  # it may have dots of its own
    text = (
        value.__name__
        if isinstance(value, type) and not hasattr(value, "__args__")
        else str(value)
        if hasattr(value, "__args__")
        else repr(value)
    )
    return re.sub(r"\b(?:\w+\.)+(?=[A-Za-z])", "", text)


def public(module: Any) -> dict[str, Any]:
    return {name: value for name, value in vars(module).items() if name in module.__all__}


def topic(title: str, introduction: str, found: Mapping[str, Any]) -> str:
    found = {name: value for name, value in found.items() if not (value.__doc__ or "").startswith("The older name")}
    entries = [text for name, value in found.items() if (text := entry(name, value))]
    return "\n".join(part for part in (f"## {title}\n", introduction, constants(found), *entries) if part)


def hooks_page() -> str:
    """The page as it is, with the signature of each hook."""
    functions = {**vars(hooks.ControllerHooks), **vars(hooks.AgentHooks)}

    def signature(heading: re.Match[str]) -> str:
        return f"## {heading[1]}\n\n`{call(heading[1], source(functions[heading[1]]))}`"  # type: ignore[arg-type]

    return re.sub(r"(?m)^## (\w+)\n\n`.*`", signature, (DOCS / "hooks.md").read_text())


def sdk_page(name: str) -> str:
    """A link to a heading of the other page gets that page's name."""
    pages = sdk_pages()
    homes = {heading.lower(): page for page, text in pages.items() if page != name for heading in re.findall(r"(?m)^### (\w+)$", text)}
    return re.sub(r"\]\(#(\w+)\)", lambda link: f"]({homes.get(link[1], '')}#{link[1]})", pages[name])


@cache
def sdk_pages() -> dict[str, str]:
    from ovnloom import sdk

    first = [HEADER + f"# SDK reference\n\n{markdown(sdk.__doc__)}\n"]
    parts = [HEADER + "# Advanced SDK reference\n\nAll names beyond the [everyday ones](sdk.md), and the submodules.\n"]
    kinds = {name: value for name in controller.__all__ if isinstance(value := getattr(controller, name), Kind)}
    for title, names in TOPICS.items():
        found = {name: getattr(controller, name) for name in names}
        if title == "Objects of Kubernetes":
            found |= kinds | {kind.struct.__name__: kind.struct for kind in kinds.values()}
        for page in (first, parts):
            if some := {name: value for name, value in found.items() if (name in EVERYDAY) == (page is first)}:
                page.append(topic(title, "", some))
        if "View" in names:
            first.append("[More of View](sdk-advanced.md#more-of-view) has its other methods.\n")
            parts += ["### More of View\n", *members(controller.View, everyday=False)]
        if title == "Rows in OVN":
            parts += [priorities(), tables()]
    for title, name in MODULES.items():
        module = import_module(f"ovnloom.sdk.{name}")
        found = public(module)
        again = [f"`{one}`" for one in found if one in controller.__all__ and found[one] is getattr(controller, one)]
        more = f" It also has {', '.join(again)} of `ovnloom.sdk`." if again else ""
        text = f"{markdown(module.__doc__)}{more}\n"
        page = first if name == "testing" else parts
        page.append(topic(title, text, {one: value for one, value in found.items() if f"`{one}`" not in again}))
    return {"sdk.md": "\n".join(first), "sdk-advanced.md": "\n".join(parts)}


def attributes(struct: type, path: str) -> Iterator[str]:
    """What the objects of a kind have, a line for each field that holds a value."""
    types = get_type_hints(struct)  # without what is said of the fields
    for field in msgspec.structs.fields(struct):
        kind, suffix = types[field.name], ""
        while arguments := [one for one in getattr(kind, "__args__", ()) if one is not type(None)]:
            if getattr(kind, "__origin__", None) is not list and not isinstance(kind, UnionType):
                break
            kind, suffix = arguments[0], suffix + ("[…]" if getattr(kind, "__origin__", None) is list else "")
        if field.name == "metadata":
            yield f"{path}.metadata: Metadata"
        elif isinstance(kind, type) and issubclass(kind, msgspec.Struct):
            if kind.__name__ in controller.__all__:
                yield f"{path}.{field.name}{suffix}: {kind.__name__}"
            yield from attributes(kind, f"{path}.{field.name}{suffix}")
        else:
            yield f"{path}.{field.name}: {plain(types[field.name])}"


def tables() -> str:
    lines = []
    for name, table in sorted(schema.TABLES.items()):
        parents = " or ".join(f"`{parent.table}.{parent.column}`" for parent in table.parents)
        key = [*(["parent"] if table.by_parent else []), *(f"`{column}`" for column in table.key)]
        lines.append(f"| `{name}` | {parents} | {', '.join(key)} |\n")
    return TABLES + "| table | parent | natural key |\n|---|---|---|\n" + "".join(lines)


def reserved() -> dict[tuple[str, int, str], list[str]]:
    """Table, priority and purpose, with the plugins that reserve it. From their text: what else is imported does not count."""
    texts = [(path.relative_to(DOCS.parent).parts[1], path.read_text()) for path in (DOCS.parent / "plugins").rglob("*.py")]
    for path in (DOCS.parent / "sdk").glob("*.py"):  # for the plugins that import it
        texts += [(plugin, path.read_text()) for plugin in {plugin for plugin, text in texts if f"ovnloom.sdk.{path.stem} import" in text}]
    found: dict[tuple[str, int, str], set[str]] = {}
    for plugin, text in texts:
        for table, number, purpose in RESERVED.findall(text):
            found.setdefault((table, int(number), purpose), set()).add(plugin)
    return {key: sorted(found[key]) for key in sorted(found, key=lambda key: (key[0], -key[1]))}


def priorities() -> str:
    lines = [f"| `{table}` | {number} | {purpose} |\n" for table, number, purpose in reserved()]
    return PRIORITIES + "| table | priority | for |\n|---|---|---|\n" + "".join(lines)


def routing_page() -> str:
    """The page as it is, with new lines for the policies."""
    policies = ((number, purpose, by) for (table, number, purpose), by in reserved().items() if table == "Logical_Router_Policy")
    lines = "".join(f"| policy | {number} | {purpose} | {', '.join(by)} |\n" for number, purpose, by in policies)
    return re.sub(r"(?m)(^\| policy \|.*\n)+", lambda _: lines, (DOCS / "routing.md").read_text(), count=1)


def index_page() -> str:
    """The index as it is, with the title that each page has."""

    def retitled(row: re.Match[str]) -> str:
        page = DOCS / row["target"]
        return row[0].replace(f"[{row['title']}]", f"[{contents.title_of(page)}]", 1) if page.is_file() else row[0]

    return contents.ROW.sub(retitled, (DOCS / "README.md").read_text())


PAGES = {
    "hooks.md": hooks_page,
    **{name: partial(sdk_page, name) for name in ("sdk.md", "sdk-advanced.md")},
    "values.md": chart_values.page,
    "kinds.md": kind_reference.page,
    "annotations.md": annotation_reference.page,
    "routing.md": routing_page,
    "README.md": index_page,  # last, because it has the titles of the others
}


def main() -> int:
    stale = [name for name, page in PAGES.items() if not (DOCS / name).exists() or page() != (DOCS / name).read_text()]
    if "--check" in sys.argv[1:]:
        print(*(f"docs/{name} is not current: run docs/generate.py" for name in stale), sep="\n", end="\n" if stale else "")
        return 1 if stale else 0
    for name in stale:
        (DOCS / name).write_text(PAGES[name]())
    return 0


if __name__ == "__main__":
    sys.exit(main())
