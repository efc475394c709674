"""The rows and annotations that Kube-OVN's controller made of the same objects (``tests/vectors/scenes/underlay*.json.gz``).

Each scene has steps: objects that are applied or deleted, and then all rows and what the controller wrote to Kubernetes. Of the rows those
are compared by which pods on a VLAN reach others; MAC addresses, and what other tests are about, are left out.
"""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, TypeAlias

import msgspec
import pytest

from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, VLANS
from ovnloom.sdk import NODES, PODS, SUBNETS
from ovnloom.sdk.names import ANNOTATION
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster

SCENES = sorted((Path(__file__).parents[2] / "vectors/scenes").glob("underlay*.json.gz"))
KINDS = {kind.kind: kind for kind in (PODS, SUBNETS, VLANS, PROVIDER_NETWORKS)}
Facts: TypeAlias = set[tuple[str, ...]]

# Where we answer otherwise, on purpose: the step, how a fact begins, and why.
DIFFERENT: dict[tuple[str, str], str] = {
    ("", "set ovn.cluster.u2o_overlay_cidrs"): "a set that no policy names is not made",
    ("", "set trio.u2o_overlay_cidrs"): "a set that no policy names is not made",
    ("The gateway becomes physical", "policy 31000"): "no policies stay behind",
    **{(step, "policy 31000 ip4.dst == 10.74."): "no policies stay behind" for step in ("It moves", "enableLb", "A pod on it")},
    ("The gateway becomes physical", "annotation"): "the pod is told that it has no logical_router",
    ("Off.", "annotation later logical_router"): "the pod is told that it has no logical_router",
    ("The Vlan gets another id", "annotation"): "the pod is told of its new vlan_id",
    ("A pod goes, the Subnet", "annotation b vlan_id"): "the pod is told of its new vlan_id",
    ("The last pod goes", ""): "the Subnet can be deleted with its Vlan",
    ("A third node comes", "set uno.u2o_exclude_ip"): "it has the new node",
    ("A third node comes", "network"): "it has the new node",
    ("A pod that came after it", "set uno.u2o_exclude_ip"): "it has the new node",
    **{
        ("", start): "in another Vpc the router has another address, and the next pod the next one"
        for start in (
            "address of the router trio-under 10.74.0.2 ovn-cluster",
            "router port ovn-cluster-trio-under",
            "pod a.trio",
            "annotation a ip_address 10.74.0.4",
        )
    },
    ("A pod on it", "policy 29400 ip4.src == $trio.under.node"): "one jump to the chain home, not a policy for each node",
    ("enableLb off", "policy 29400 ip4.src"): "one jump to the chain home, not a policy for each node",
}


def text(value: Any) -> str:
    return json.dumps(sorted(value) if isinstance(value, list | set | frozenset | tuple) else value)


def row_facts(table: str, row: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    ids = row.get("external_ids") or {}
    match table:
        case "Logical_Switch_Port" if row.get("type") == "localnet":
            blocks = {key: value for key, value in ids.items() if key.endswith("_network")}
            tag = row.get("tag") or 0
            yield ("localnet", row["name"], row["options"]["network_name"], text(tag if isinstance(tag, int) else max(tag)), text(blocks))
        case "Logical_Switch_Port" if ids.get("pod"):
            [(_, *addresses)] = [one.split() for one in row["addresses"]]
            yield ("pod", row["name"], text(addresses))
        case "Logical_Router_Port":
            yield ("router port", row["name"], text(row["networks"]))
        case "Logical_Router_Policy" if ids.get("isU2ORoutePolicy") or ("dst" in row["match"] and "subnet" in ids):
            yield ("policy", f"{row['priority']} {row['match']}", row["action"], text(row.get("nexthops") or []))
        case "Address_Set" if ids.get("isU2ORoutePolicy") or (ids.get("isU2OOverlayCIDRs") and row.get("addresses")):
            yield ("set", row["name"], text(row.get("addresses") or []))


def object_facts(kind: str, name: str, held: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    status = held.get("status") or {}
    match kind:
        case "Pod":
            notes = held["metadata"].get("annotations") or {}
            told = {key: value for key, value in notes.items() if key.startswith(ANNOTATION) and not key.endswith("mac_address")}
            yield from (("annotation", name, key.removeprefix(ANNOTATION), value) for key, value in told.items())
        case "Subnet":
            yield ("address of the router", name, status.get("u2oInterconnectionIP") or "", status.get("u2oInterconnectionVPC") or "")
        case "Vlan":
            yield ("vlan", name, text(status.get("subnets") or []), text(bool(status.get("conflict"))))
        case "ProviderNetwork":
            yield ("network", name, *(text(status.get(key) or []) for key in ("readyNodes", "notReadyNodes", "vlans")))


def recorded_facts(step: Mapping[str, Any]) -> Facts:
    rows = {fact for table, rows in step["northbound"].items() for row in rows for fact in row_facts(table, row)}
    objects = {fact for key, held in step["objects"].items() for fact in object_facts(key.split("/")[0], key.split("/")[-1], held)}
    return rows | objects


def own_facts(cluster: FakeCluster) -> Facts:
    tables = ("Logical_Switch_Port", "Logical_Router_Port", "Logical_Router_Policy", "Address_Set")
    found = {fact for table in tables for row in cluster.rows(table).values() for fact in row_facts(table, row)}
    for name, kind in KINDS.items():
        for obj in cluster.caches[kind.resource].all():
            found |= {*object_facts(name, obj.metadata.name, msgspec.json.decode(msgspec.json.encode(obj)))}
    return found


def expected(fact: tuple[str, ...], note: str) -> bool:
    return not any(note.startswith(step) and " ".join(fact).startswith(start) for step, start in DIFFERENT)


@pytest.mark.parametrize("scene", SCENES, ids=lambda path: path.name.partition(".")[0])
def test_a_scene(scene: Path) -> None:
    cluster = default_cluster()
    cluster.delete(NODES, "n1")
    for step in json.loads(gzip.decompress(scene.read_bytes()))["steps"]:
        for name in step.get("delete") or ():
            kind, *place, named = name.split("/")
            if cluster.get(KINDS[kind], named, *place):
                cluster.delete(KINDS[kind], named, *place)
        for document in step.get("apply") or ():
            cluster.apply(document)
        missing = {fact for fact in recorded_facts(step) - own_facts(cluster) if expected(fact, step["note"])}
        assert not missing, step["note"]
