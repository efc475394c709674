"""The objects of which Kube-OVN's controller was recorded (``tests/vectors/scenes``) give the same workloads, statuses and policies."""

from __future__ import annotations

import gzip
import json
from pathlib import Path
from typing import Any

import msgspec
import pytest

from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS, QOS_POLICIES
from ovnloom.plugins.natgateway.rules import RULES
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster
from tests.plugins.natgateway.objects import apply, written

FOLDER = Path(__file__).parents[2] / "vectors/scenes"
KINDS = {kind.kind: kind for kind in (GATEWAYS, EIPS, QOS_POLICIES, *RULES.values())}
NEEDS_A_NODE = {"ready"}  # in the scenes no node runs the gateway


def compare_object(cluster: FakeCluster, key: str, recorded: dict[str, Any]) -> None:
    kind, _, name = key.partition("/")
    if kind in KINDS and not recorded.get("deleting"):
        ours = json.loads(msgspec.json.encode(cluster.get(KINDS[kind], name).status))
        for field in recorded.get("status", {}).keys() - NEEDS_A_NODE:
            theirs = recorded["status"][field]
            assert ours[field] == ({"nodes": [], **theirs} if field == "workload" else theirs), f"{key}: {field}"
    elif kind in ("StatefulSet", "Deployment"):
        ours, theirs = written(cluster, name.partition("/")[2]), recorded["spec"]
        assert (ours["replicas"], ours["selector"]) == (theirs["replicas"], theirs["selector"])
        template, their_template = ours["template"], theirs["template"]
        for annotation in (IP_ADDRESS, LOGICAL_SWITCH, "ovn.kubernetes.io/vpc_nat_gw"):
            assert template["metadata"]["annotations"].get(annotation) == their_template["metadata"]["annotations"].get(annotation)
        affinity = dict(template["spec"]["affinity"])
        if kind == "StatefulSet":
            del affinity["podAntiAffinity"]  # ours has one for the scheduler's sake: see workload.py
        assert affinity == their_template["spec"]["affinity"]
        assert all(toleration in template["spec"]["tolerations"] for toleration in their_template["spec"].get("tolerations", ()))


@pytest.mark.parametrize("scene", ["vpc-nat-gateway", "vpc-nat-gateway-ha"])
def test_scene(scene: str) -> None:
    cluster = default_cluster()
    for step in json.loads(gzip.decompress((FOLDER / f"{scene}.json.gz").read_bytes()))["steps"]:
        apply(cluster, *step.get("apply", ()))
        for key in step.get("delete") or ():
            cluster.delete(KINDS[key.partition("/")[0]], key.partition("/")[2])
        for key, recorded in step["objects"].items():
            compare_object(cluster, key, recorded)
        ours, theirs = (
            {(row["priority"], row["match"], row["action"]) for row in rows if "vpc-nat-gateway" in row.get("external_ids", {})}
            for rows in (cluster.rows("Logical_Router_Policy").values(), step["northbound"]["Logical_Router_Policy"])
        )
        ours = {policy for policy in ours if not policy[1].startswith("pkt.mark")}  # Kube-OVN has none for replies
        assert ours == theirs or (not theirs and step.get("apply") and {action for *_, action in ours} == {"drop"}), "also before any Pod"
    assert not [key for kind in KINDS.values() for key in cluster.caches[kind.resource]]
