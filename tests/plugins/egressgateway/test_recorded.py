"""The policies, sets, status and Deployment that Kube-OVN's controller made of the same objects (``tests/vectors/scenes``).

Policies for selectors differ by design: they name core's sets of Pods. So do the matches for a node's Pods, and the rows for BFD,
which there need a patch to OVN.
"""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterable, Mapping
from pathlib import Path
from typing import Any

import pytest

from ovnloom.plugins.egressgateway.model import GATEWAYS
from ovnloom.sdk import PODS
from ovnloom.sdk.names import TENANTS
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.plugins.egressgateway.objects import controller, empty, status

FOLDER = Path(__file__).parents[2] / "vectors/scenes"
KINDS = {kind.kind: kind for kind in (PODS, DEPLOYMENTS, GATEWAYS)}


def policies(rows: Iterable[Mapping[str, Any]]) -> set[tuple[object, ...]]:
    by_address = (row for row in rows if row["match"].endswith(".ipv4"))
    return {(row["priority"], row["match"].rpartition("&& ")[2], row["action"], *sorted(row.get("nexthops", ()))) for row in by_address}


def sources(rows: Iterable[Mapping[str, Any]]) -> dict[str, set[str]]:
    return {row["name"]: set(row.get("addresses", ())) for row in rows if row["name"].startswith("VEG.") and row["name"].endswith(".ipv4")}


@pytest.mark.parametrize("scene", ["vpc-egress-gateway", "vpc-egress-gateway-plain"])
def test_a_scene(scene: str) -> None:
    cluster = empty()
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system", "annotations": {TENANTS: "trusting"}}})
    cluster.apply(controller())
    for step in json.loads(gzip.decompress((FOLDER / f"{scene}.json.gz").read_bytes()))["steps"]:
        for kind, namespace, name in (key.split("/") for key in step.get("delete") or ()):
            cluster.delete(KINDS[kind], name, namespace)
        for document in step.get("apply") or ():
            cluster.apply({**document, "status": {"phase": "Running"}} if document["kind"] == "Pod" else document)
        for table, facts in (("Logical_Router_Policy", policies), ("Address_Set", sources)):
            assert facts(cluster.rows(table).values()) == facts(step["northbound"].get(table, ())), step["note"]
        for key, recorded in step["objects"].items():
            kind, *place = key.split("/")
            if kind == GATEWAYS.kind:
                ours, theirs = status(cluster, place[1], place[0]), recorded["status"]
                fields = ("labelSelector", "replicas", "internalIPs", "externalIPs")
                assert {field: ours.get(field) or None for field in fields} == {field: theirs.get(field) for field in fields}, step["note"]
                assert {field: value for field, value in ours["workload"].items() if value} == theirs["workload"]
                assert ours["ready"] or not theirs["ready"], step["note"]
            elif kind == DEPLOYMENTS.kind and (made := cluster.get(DEPLOYMENTS, place[1], place[0])):
                assert made.metadata.labels == recorded["metadata"]["labels"] | {"velero.io/exclude-from-backup": "true"}
                assert made.spec.replicas == recorded["spec"]["replicas"]
