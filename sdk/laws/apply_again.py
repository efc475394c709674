"""The law for GitOps: an unchanged manifest changes nothing, however it is applied."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import TYPE_CHECKING, Any

import msgspec

from ovnloom.sdk.laws.clusters import Cluster, Refused
from ovnloom.sdk.laws.manifests import Manifest, identity
from ovnloom.sdk.laws.state import MOST_SHOWN, differences, node_facts, objects_in

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Kind
    from ovnloom.core.ovn.rows import ReplicaRow
    from ovnloom.sdk.laws.scenario import Scenario

NEVER_REPLACED = ("Node", "Pod", "Service")  # the kubelet, the scheduler and the API server add fields that a manifest cannot drop


def apply_again(scenario: Scenario) -> Iterator[str]:
    """Yields each conflict, drift, written row and change on a node that comes of applying the example a second time."""
    cluster = scenario.cluster_with(scenario.example, server_side=True)
    for manifest in scenario.example:
        yield from _drift(manifest, cluster, scenario.kinds[manifest["kind"]])
    written_rows: list[str] = []
    cluster.replica.listen(lambda table, uuid, old, new: written_rows.append(_row_name(old or new)))
    ways: dict[str, Callable[[Manifest], Manifest]] = {
        "server-side apply": partial(cluster.apply, server_side=True),
        "apply": cluster.apply,
        "replace": cluster.replace,
        "apply with empty strings": partial(_apply_with_empty_strings, cluster),
    }
    for way, write in ways.items():
        for manifest in scenario.example:
            if way != "replace" or manifest["kind"] not in NEVER_REPLACED:
                written_rows.clear()
                faults = list(_effects(scenario, cluster, partial(write, manifest)))
                faults += [f"the controller writes {row}" for row in written_rows[:MOST_SHOWN]]
                yield from (f"{way} of the unchanged {identity(manifest)}: {fault}" for fault in faults)


def _apply_with_empty_strings(cluster: Cluster, manifest: Manifest) -> Manifest:
    """Empties the fields that the controller has filled in, as a template does that renders unset values."""
    if manifest["kind"] in NEVER_REPLACED or "spec" not in manifest:
        return cluster.apply(manifest)
    stored = _at(cluster.get(manifest) or {}, ("spec",))
    empty = {field: "" for field, value in stored.items() if isinstance(value, str)}
    return cluster.apply({**manifest, "spec": empty | manifest["spec"]})


def _row_name(row: ReplicaRow | None) -> str:
    if row is None:
        return ""
    name = row.key.key if row.key else row.uuid
    return f"{row.table} `{name}`"


def _drift(manifest: Manifest, cluster: Cluster, kind: Kind[Any]) -> Iterator[str]:
    """Yields the labels, annotations and fields of ``spec`` that the author wrote and the controller has changed."""
    written, stored = _normalized(manifest, kind), _normalized(cluster.get(manifest) or {}, kind)
    for path in (("spec",), ("metadata", "labels"), ("metadata", "annotations")):
        for name in _at(manifest, path):
            before, now = _at(written, path).get(name), _at(stored, path).get(name)
            if before != now:
                yield f"{identity(manifest)} drifts: its author wrote {'.'.join(path)}.{name}: {before}, and now it is {now}"


def _normalized(document: Manifest, kind: Kind[Any]) -> Manifest:
    """Returns the fields that plugins read, with their defaults."""
    obj = msgspec.json.decode(msgspec.json.encode(document), type=kind.struct)
    return msgspec.json.decode(msgspec.json.encode(obj), type=dict)


def _at(document: Manifest, path: tuple[str, ...]) -> Mapping[str, Any]:
    for name in path:
        document = document.get(name, {})
    return document


def _effects(scenario: Scenario, cluster: Cluster, write: Callable[[], Manifest]) -> Iterator[str]:
    objects = objects_in(cluster.caches)
    before = node_facts(scenario.agent, objects)
    try:
        stored = write()
    except Refused as refusal:
        yield str(refusal)
        return
    meanwhile = differences(before, node_facts(scenario.agent, objects, stored))
    yield from (f"until the controller has seen it, the cluster {difference}" for difference in meanwhile)
    cluster.settle()
    afterwards = differences(before, node_facts(scenario.agent, objects_in(cluster.caches)))
    yield from (f"the cluster {difference}" for difference in afterwards)
