"""What KubeVirt 1.9.0 wrote in ``tests/addons/test_kubevirt_itself.py``, replayed one change at a time."""

from __future__ import annotations

import gzip
import json
from pathlib import Path
from typing import Any

import pytest

from ovnloom.sdk import IPS
from ovnloom.sdk.testing import FakeCluster, node
from tests.copies import default_cluster
from tests.e2e.interfaces import definition
from tests.plugins.subnet.test_live_migration import complaints
from tests.plugins.vpc.objects import manifest

RECORDINGS = sorted((Path(__file__).parents[2] / "vectors/kubevirt").glob("*.json.gz"))


def prepared(namespace: str) -> FakeCluster:
    cluster = default_cluster()
    cluster.apply(*(node(f"node{number}", f"192.0.2.{10 + number}") for number in (1, 2, 3)))
    cluster.apply(definition("blue", namespace), manifest("Subnet", "blue", cidrBlock="10.30.0.0/24", provider=f"blue.{namespace}.ovn"))
    return cluster


def as_merge_patch(old: Any, new: Any) -> Any:
    """Returns *new* with a null for each field that only *old* has."""
    if not (isinstance(old, dict) and isinstance(new, dict)):
        return new
    return dict.fromkeys(old) | {key: as_merge_patch(old.get(key), value) for key, value in new.items()}


def nodes_of_guest(status: dict[str, Any], deleted_pods: set[str]) -> set[str]:
    """Returns the nodes on which the guest runs or may resume at any moment, according to its instance."""
    state = status.get("migrationState", {})
    if not state or state.get("failed") or state.get("completed") or state["targetPod"] in deleted_pods:
        return {status["nodeName"]}
    if state.get("targetNodeDomainReadyTimestamp") or status["nodeName"] == state["targetNode"]:
        return {state["targetNode"]}
    return {status["nodeName"], state["targetNode"]}


@pytest.mark.parametrize("recording", RECORDINGS, ids=lambda path: path.name.partition(".")[0])
def test_the_port_is_where_the_guest_is_and_keeps_its_address(recording: Path) -> None:
    steps = json.loads(gzip.decompress(recording.read_bytes()))
    namespace = steps[0]["object"]["metadata"]["namespace"]
    cluster, port = prepared(namespace), f"db.{namespace}"
    instance: dict[str, Any] = {}
    stored: dict[str, Any] = {}
    migrations: dict[str, str] = {}
    addresses, bindings, deleted_pods = set(), set(), set()
    for number, step in enumerate(steps):
        obj, is_deleted = step["object"], step["type"] == "DELETED"
        name, status = obj["metadata"]["name"], obj.get("status", {})
        obj["metadata"].pop("finalizers", None)
        if is_deleted:
            cluster.delete(cluster.kind_of(obj), name, namespace)
        else:
            cluster.apply(as_merge_patch(stored.get(obj["metadata"]["uid"]), obj))
            stored[obj["metadata"]["uid"]] = obj
        if obj["kind"] == "Pod" and "deletionTimestamp" in obj["metadata"]:
            deleted_pods.add(name)
        if obj["kind"] == "VirtualMachineInstance":
            instance = {} if is_deleted or "deletionTimestamp" in obj["metadata"] else status
        if obj["kind"] == "VirtualMachineInstanceMigration":
            migrations[name] = "Failed" if is_deleted else status.get("phase", "")
        if instance.get("phase") != "Running":
            continue

        bound = set(cluster.rows("Logical_Switch_Port")[port]["options"]["requested-chassis"].split(","))
        if set(migrations.values()) <= {"Succeeded", "Failed"}:
            assert len(bound) == 1, number
        assert bound >= nodes_of_guest(instance, deleted_pods), number
        bindings.add(frozenset(bound))
        addresses.add((cluster.get(IPS, port).spec.ip_address, cluster.get(IPS, port).spec.mac_address))

    assert len(addresses) == 1
    assert any(len(bound) == 2 for bound in bindings)
    assert not complaints(cluster)
    assert not [name for name in cluster.rows("Logical_Switch_Port") if name.startswith(port)]
