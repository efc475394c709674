"""The rows and status that Kube-OVN's controller made of the same objects (``tests/vectors/scenes``).

Each scene has steps: objects that are applied or deleted, and then all rows and what the controller wrote to Kubernetes. What these say of
OvnEips and rules is compared, without MAC addresses.
"""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, TypeAlias

import msgspec
import pytest

from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.plugins.nat.rules import RULES
from ovnloom.plugins.nat.targets import VIPS
from ovnloom.sdk import CONFIG_MAPS, NODES, PODS
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster

FOLDER = Path(__file__).parents[2] / "vectors/scenes"
SCENES = ["ovn-eip", "ovn-fip", "ovn-snat", "ovn-dnat", "ovn-nat-dual", "router-lb-rule", "external-gateway", "external-gateway-by-nic"]
KINDS = {kind.kind: kind for kind in (PODS, VIPS, CONFIG_MAPS, OVN_EIPS, *RULES)}
Facts: TypeAlias = set[tuple[str, ...]]

AFTER_A_CHANGE = ("eip changes", "Other nodes", "Distributed", "A pod with eip under distributed", "The pods go, then")
# Where we answer otherwise, on purpose: the step, how a fact begins, and why.
DIFFERENT: dict[tuple[str, str], str] = {
    ("", "status OvnEip by-lsp ready"): "its port is there",
    ("It goes, and a spec is changed", ""): "a changed rule replaces the old one",
    ("An OvnEip is deleted while in use", ""): "a changed rule replaces the old one",
    ("A rule is edited", ""): "a changed rule replaces the old one",
    ("The OvnFips go", "status OvnEip e4 nat"): "nothing uses it any more",
    ("They go", "status OvnEip"): "nothing uses it any more",
    **{(step, "nat dnat_and_snat 10.5.204.110"): "a Pod that names another address has that one only" for step in AFTER_A_CHANGE},
    **{(step, "way out ip4.src == 10.16.0.3"): "a Pod without an address outside leaves as others do" for step in AFTER_A_CHANGE},
    ("The pods go, then", "status OvnEip ovn-cluster-external"): "the router has no address outside any more",
    ("The ConfigMap goes", "nat"): "rules without a way out are not in force",
    ("They go", "nat dnat_and_snat fd00"): "no row stays behind",
    ("The Vpc leaves the outside", ""): "rules without a way out are not in force, and say so",
    ("A port that is taken", "balancer late"): "the older rule keeps the port",
    ("A port that is taken", "status OvnDnatRule late"): "the older rule keeps the port",
}


def row_facts(table: str, row: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    match table:
        case "NAT":
            yield ("nat", row["type"], row["external_ip"], row["logical_ip"])
        case "Logical_Router_Policy" if row["priority"] == 29250:
            yield ("way out", row["match"], *row["nexthops"])
        case "Load_Balancer" if row.get("vips"):
            several = row["name"].startswith(("vpc-", "switch-lb-rule:"))  # of a RouterLBRule; Kube-OVN has one balancer for all rules
            yield from (("balancer", "" if several else row["name"], f"{vip} {backends}") for vip, backends in dict(row["vips"]).items())


def object_facts(kind: str, name: str, held: Mapping[str, Any]) -> Iterator[tuple[str, ...]]:
    fields = {key: value for key, value in (held.get("status") or {}).items() if key not in ("conditions", "macAddress")}
    yield from (("status", kind, name, key, str(value)) for key, value in fields.items() if value not in ("", None))


def recorded(step: Mapping[str, Any]) -> Facts:
    rows = {fact for table, rows in step["northbound"].items() for row in rows for fact in row_facts(table, row)}
    objects = [(*key.split("/"), held) for key, held in step["objects"].items() if key.startswith(("Ovn", "Router"))]
    return rows | {fact for kind, name, held in objects for fact in object_facts(kind, name, held)}


def own(cluster: FakeCluster) -> Facts:
    found = {
        fact
        for table in ("NAT", "Load_Balancer", "Logical_Router_Policy")
        for row in cluster.rows(table).values()
        for fact in row_facts(table, row)
    }
    for kind in (OVN_EIPS, *RULES):
        for obj in cluster.caches[kind.resource].all():
            found |= {*object_facts(kind.kind, obj.metadata.name, msgspec.json.decode(msgspec.json.encode(obj)))}
    return found


@pytest.mark.parametrize("scene", SCENES)
def test_a_scene(scene: str) -> None:
    cluster = default_cluster()
    cluster.delete(NODES, "n1")
    for step in json.loads(gzip.decompress((FOLDER / f"{scene}.json.gz").read_bytes()))["steps"]:
        for name in step.get("delete") or ():
            kind, *place, named = name.split("/")
            if cluster.get(KINDS[kind], named, *place):
                cluster.delete(KINDS[kind], named, *place)
        for document in step.get("apply") or ():
            cluster.apply(document)
            if document["kind"] == "ConfigMap":  # what nodes say once they are in the network that may follow from it
                for node in cluster.caches[NODES.resource].all():
                    labels = {"external.provider-network.kubernetes.io/ready": "true"}
                    cluster.apply({"apiVersion": "v1", "kind": "Node", "metadata": {"name": node.metadata.name, "labels": labels}})
        note = step["note"]
        missing = {
            fact
            for fact in recorded(step) - own(cluster)
            if not any(note.startswith(where) and " ".join(fact).startswith(start) for where, start in DIFFERENT)
        }
        assert not missing, note
