"""What a cluster does with packets, as facts that can be compared: its rows, and the desired state of its nodes."""

from __future__ import annotations

import dataclasses
from collections.abc import Collection, Iterable, Iterator, Mapping, Sequence, Set
from typing import TYPE_CHECKING, Any, NamedTuple, TypeAlias

import msgspec

from ovnloom.core.kube.attachments import interface_addresses, recorded_providers
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import NODES, PODS
from ovnloom.core.kube.pod_config import POD_CONFIGS
from ovnloom.core.kube.status import MAX_EXACT
from ovnloom.core.ovn.schema import OWNER_TAG
from ovnloom.core.plugin_host.plugins import about_attachment
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.pod_configs import config_of
from ovnloom.sdk.laws.manifests import Identity, identity
from ovnloom.sdk.simulation.dry_run import plain

if TYPE_CHECKING:
    from ovnloom.core.kube.kinds import Node, Pod
    from ovnloom.core.kube.resource import Object
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.ovn.rows import ReplicaRow
    from ovnloom.core.plugin_host.plugins import PluginSet
    from ovnloom.sdk.laws.manifests import Manifest

Objects: TypeAlias = Mapping[str, Sequence["Object"]]  # by resource

MOST_SHOWN = 4  # differences in a message
OF_KUBERNETES = ("Namespace", "Node", "Pod")  # kinds whose status its own components write
OF_THE_MOMENT = ("Time", "Generation")  # endings of fields in a status


class Fact(NamedTuple):
    """One value or element at a *place*: in a row, on a node or in a Pod."""

    place: str
    text: str

    def __str__(self) -> str:
        return f"{self.place}: {self.text:.200}"


def differences(expected: Set[Fact], found: Set[Fact]) -> list[str]:
    """Returns the first few, in words."""
    missing = [f"lacks {fact}" for fact in sorted(expected - found)]
    extra = [f"has {fact}" for fact in sorted(found - expected)]
    return [*missing[:MOST_SHOWN], *extra[:MOST_SHOWN]]


def row_facts(replica: Replica, owners: Collection[str] | None = None) -> set[Fact]:
    """Returns the facts of all rows, or of those that the objects with the uids *owners* own."""
    facts = set()
    for table in replica.tables:
        for row in replica.table(table).values():
            if owners is None or _owner_uid(row) in owners:
                place = f"{table} `{_name(replica, table, row.uuid)}`"
                facts |= {Fact(place, text) for text in _columns(replica, row)}
    return facts


def _owner_uid(row: ReplicaRow) -> str:
    external_ids = dict(row.get("external_ids") or {})
    _, _, uid = external_ids.get(OWNER_TAG, "").partition("/")
    return str(uid)


def _name(replica: Replica, table: str, uuid: str) -> str:
    key = replica.key_of(table, uuid)
    return key.key if key else uuid


def _columns(replica: Replica, row: ReplicaRow) -> Iterator[str]:
    """Yields each value, with references by their natural keys. Of several objects that share a row, any may be in its owner tag."""
    yield "exists"
    for column, value in row.columns.items():
        references = replica.columns(row.table)[column].references
        if isinstance(value, Mapping):
            yield from (f"{column}:{key}={entry}" for key, entry in value.items() if key != OWNER_TAG)
            continue
        for element in value if isinstance(value, Set | tuple) else [value]:
            yield f"{column}={_name(replica, references, str(element)) if references else element}"


def status_facts(caches: Mapping[str, Cache[Object]], manifests: Iterable[Manifest]) -> set[Fact]:
    """Returns what the controller reports in the objects of *manifests*, without times and generations."""
    wanted = {identity(manifest) for manifest in manifests if "status" not in manifest}
    facts = set()
    for cache in caches.values():
        for obj in cache.all():
            name = Identity(cache.kind.kind, obj.metadata.namespace, obj.metadata.name)
            if name in wanted and name.kind not in OF_KUBERNETES:
                facts |= {Fact(str(name), text) for text in _leaves("status", plain(obj).get("status"))}
    return facts


def _leaves(path: str, value: Any) -> Iterator[str]:
    """Yields each value that is not empty, with its path. Conditions are named by their type."""
    if isinstance(value, Mapping):
        for key, inner in value.items():
            if not key.endswith(OF_THE_MOMENT):
                yield from _leaves(f"{path}.{key}", inner)
    elif isinstance(value, list):
        for element in value:
            name = element.get("type", "") if isinstance(element, Mapping) else ""
            yield from _leaves(f"{path}[{name}]", element)
    elif isinstance(value, int) and value > MAX_EXACT:
        yield f"{path}={float(value)}"  # as the API server stores it
    elif value:
        yield f"{path}={value}"


def objects_in(caches: Mapping[str, Cache[Object]]) -> Objects:
    return {resource: cache.all() for resource, cache in caches.items()}


def node_facts(agent: PluginSet, objects: Objects, just_written: Manifest | None = None) -> set[Fact]:
    """Returns what the plugins of *agent* want on each node and in its Pods.

    *just_written* comes after *objects*: nodes see a change before the controller has answered it.
    """
    facts = set()
    for name in [node.metadata.name for node in objects[NODES.resource]]:
        view = View(_caches_of_node(agent, objects, name, just_written))
        node: Node | None = view.get(NODES, name)
        facts |= _facts(f"node {name}", _answers(agent, "node_state", node=node, view=view))
        for pod in view.list(PODS):
            facts |= _pod_facts(agent, pod, view)
    return facts


def _caches_of_node(agent: PluginSet, objects: Objects, node: str, just_written: Manifest | None) -> dict[str, Cache[Object]]:
    """Copies the objects that the agent of *node* watches: of Pods, only its own."""
    copies = {}
    for kind in agent.kinds:
        documents: list[Any] = [*objects.get(kind.resource, ())]
        if just_written and just_written["kind"] == kind.kind:
            documents.append(just_written)
        cache: Cache[Any] = Cache(kind)
        copies[kind.resource] = cache
        for document in documents:
            obj: Any = msgspec.json.decode(msgspec.json.encode(document), type=kind.struct)
            if kind.resource != PODS.resource or obj.spec.node_name == node:
                cache.upsert(obj)
    return copies


def _pod_facts(agent: PluginSet, pod: Pod, view: View) -> set[Fact]:
    name = f"{pod.metadata.namespace}/{pod.metadata.name}"
    facts = set()
    for provider in recorded_providers(pod.metadata.annotations):
        about = about_attachment(pod, provider)
        facts |= _facts(f"node {pod.spec.node_name}, for Pod {name}", _answers(agent, "pod_state", port="veth", view=view, **about))
        facts |= _facts(f"Pod {name}", _answers(agent, "pod_routes", interface="eth0", view=view, **about))
    if view.watches(POD_CONFIGS) and (config := config_of(pod, view)):
        interfaces = interface_addresses(pod, config)
        facts |= _facts(f"Pod {name}", _answers(agent, "pod_network", pod=pod, entries=config.spec.entries, interfaces=interfaces))
    return facts


def _answers(agent: PluginSet, hook: str, **arguments: Any) -> list[Any]:
    values: list[Any] = []
    for outcome in agent.fan_out(hook, **arguments):
        values += [f"plugin {outcome.plugin.name} fails: {outcome.error}"] if outcome.error else outcome.result or ()
    return values


def _facts(place: str, values: Iterable[Any]) -> set[Fact]:
    facts = set()
    for value in values:
        facts |= {Fact(place, text) for text in _spelled(value)}
    return facts


def _spelled(value: Any) -> Iterator[str]:
    """Yields a value without its sets, and then each of their elements, so that a set that grows loses no fact."""
    if isinstance(value, msgspec.Struct):
        fields = msgspec.structs.asdict(value)
    elif dataclasses.is_dataclass(value):
        fields = {field.name: getattr(value, field.name) for field in dataclasses.fields(value)}
    else:
        yield str(value)
        return
    plain = ", ".join(f"{name}={field!r}" for name, field in fields.items() if field and not isinstance(field, Set))
    head = f"{type(value).__name__}({plain})"
    yield head
    for field in fields.values():
        if isinstance(field, Set):
            yield from (f"{head} with {element}" for element in field)
