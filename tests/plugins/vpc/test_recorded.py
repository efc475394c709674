"""The ways that Kube-OVN's controller made of the same Vpcs. ``tests/plugins/underlay/test_recorded.py`` says what a scene is.

MAC addresses are left out, and so is what other tests are about: NAT rules and load balancers.
"""

from __future__ import annotations

import gzip
import json
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, TypeAlias

import msgspec
import pytest

from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import NODES
from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster

FOLDER = Path(__file__).parents[2] / "vectors/scenes"
OF_GATEWAYS = ("vpc-nat-gateway", "vpc-egress-gateway")  # the tests of their plugins compare these scenes
SCENES = sorted(
    path for start in ("vpc", "external") for path in FOLDER.glob(f"{start}-*.json.gz") if not path.name.startswith(OF_GATEWAYS)
)
Facts: TypeAlias = set[str]
TABLES = ("Logical_Switch_Port", "BFD", "Gateway_Chassis", *(f"Logical_Router_{what}" for what in ("Port", "Static_Route", "Policy")))
STATUS = ("standby", "default", "router", "subnets", "vpcPeerings", "enableExternal", "extraExternalSubnets", "enableBfd")

# Where we answer otherwise, on purpose: the scene, the step, how a fact begins, and why.
DIFFERENT: dict[tuple[str, str, str], str] = {
    ("external-extra-default", "The default Vpc joins it", "status ovn-cluster e"): "it does join",
    ("external-extra-default", "A pod", "status ovn-cluster e"): "it does join",
    ("external-extra-default", "The OvnFip", "status ovn-cluster e"): "it does join",
    **{
        ("external-gateway", step, "status ovn-cluster enableExternal"): "said at once"
        for step in ("The ConfigMap: centralized", "Pods with eip", "eip changes", "Other nodes")
    },
    ("external-gateway", "The pods go", "route src-ip 10.16.0.2"): "nothing stays behind",
    ("external-gateway-by-nic", "", "status ovn-cluster subnets"): "there is a Subnet outside, too",
    ("external-gateway-by-nic", "", "route src-ip 10.16.0."): "policies lead pods with external addresses, before and after a restart",
    ("external-gateway-by-nic", "The ConfigMap goes", ""): "nothing stays behind",
    ("vpc-external-bfd", "", "route src-ip 10.67.0.0/24 10.67.0.1"): "it would beat the route for everything",
    ("vpc-static-routes", "", "route src-ip 10.61."): "it would beat the routes for larger networks",
}


def text(value: Any) -> str:
    return " ".join(sorted(map(str, value))) if isinstance(value, list | set | frozenset | tuple) else str(value or "")


def row_facts(table: str, row: Mapping[str, Any]) -> Iterator[str]:
    match table:
        case "Logical_Router_Port":
            yield f"port {row['name']} {text(row['networks'])} {text(row.get('peer'))}".strip()
        case "Gateway_Chassis":
            yield f"gateway {row['name'].rpartition('-00000000')[0]} {row['chassis_name'][-1]} {text(row['priority'])}"
        case "Logical_Switch_Port" if row.get("type") == "router":
            yield f"switch port {row['name']} to {row['options']['router-port']}"
        case "BFD":
            yield f"bfd {row['logical_port']} {row['dst_ip']} {text(row['min_tx'])} {text(row['min_rx'])} {text(row['detect_mult'])}"
        case "Logical_Router_Static_Route":
            table_name = f" in {row['route_table']}" if row.get("route_table") else ""
            yield f"route {text(row.get('policy'))} {row['ip_prefix']} {row['nexthop']}{table_name}"
        case "Logical_Router_Policy" if row["priority"] < 29000 or row["priority"] > 31000:
            yield f"policy {row['priority']} {row['match']} {row['action']} {text(row.get('nexthops'))}".strip()


def status_facts(name: str, status: Mapping[str, Any]) -> Iterator[str]:
    yield from (f"status {name} {field} {text(status.get(field))}".strip() for field in STATUS)


def recorded_facts(step: Mapping[str, Any]) -> Facts:
    found = {fact for table, rows in step["northbound"].items() for row in rows for fact in row_facts(table, row)}
    vpcs = {key.partition("/")[2]: held for key, held in step["objects"].items() if key.startswith("Vpc/")}
    return found | {fact for name, held in vpcs.items() for fact in status_facts(name, held.get("status") or {})}


def own_facts(cluster: FakeCluster) -> Facts:
    tables = (
        "Logical_Router_Port",
        "Gateway_Chassis",
        "Logical_Switch_Port",
        "BFD",
        "Logical_Router_Static_Route",
        "Logical_Router_Policy",
    )
    found = {fact for table in tables for row in cluster.rows(table).values() for fact in row_facts(table, row)}
    statuses = {vpc.metadata.name: msgspec.json.decode(vpc.status) for vpc in cluster.engine.rendering.view().list(VPCS)}
    return found | {fact for name, status in statuses.items() for fact in status_facts(name, status)}


@pytest.mark.parametrize("scene", SCENES, ids=lambda path: path.name.partition(".")[0])
def test_a_scene(scene: Path) -> None:
    cluster, name = default_cluster(), scene.name.partition(".")[0]
    cluster.delete(NODES, "n1")
    kinds = {kind.kind: kind for kind in cluster.plugins.kinds}
    for step in json.loads(gzip.decompress(scene.read_bytes()))["steps"]:
        for target in step.get("delete") or ():
            kind, *place, named = target.split("/")
            if cluster.get(kinds[kind], named, *place):
                cluster.delete(kinds[kind], named, *place)
        for document in step.get("apply") or ():
            cluster.apply(document)
        missing = {fact for fact in recorded_facts(step) - own_facts(cluster) if not _on_purpose(name, step["note"], fact)}
        assert not missing, step["note"]


def _on_purpose(scene: str, note: str, fact: str) -> bool:
    return any(scene == where and note.startswith(step) and fact.startswith(start) for where, step, start in DIFFERENT)
