"""Keeps the gateway nodes through a takeover and a rollback.

Without the ConfigMap ovn-external-gw-config, Kube-OVN's controller clears their label when it starts. Since 1.17 it then removes the
gateways of all Vpcs. During a rollback, a second label remembers the nodes, also across an interruption.
"""

from __future__ import annotations

from collections.abc import Sequence

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.migrate.objects import Json
from ovnloom.core.kube.names import ANNOTATION, CHASSIS
from ovnloom.core.ovn.replica import Replica

GATEWAY_LABEL = ANNOTATION + "external-gw"
REMEMBERED = "ovnloom.io/was-external-gw"


def unlabelled_gateways(nodes: Sequence[Json], replica: Replica) -> list[str]:
    """Return the nodes that have lost the label, but that Kube-OVN's router ports still use as gateways."""
    if any(node["metadata"].get("labels", {}).get(GATEWAY_LABEL) == "true" for node in nodes):
        return []
    chassis = {row["chassis_name"] for row in replica.table("Gateway_Chassis").values() if row.is_inherited}
    return [node["metadata"]["name"] for node in nodes if node["metadata"].get("annotations", {}).get(CHASSIS) in chassis]


def remember(cluster: Cluster) -> None:
    _label(cluster, f"{GATEWAY_LABEL}=true", f"{REMEMBERED}=true")


def restore(cluster: Cluster) -> bool:
    """Label the remembered nodes again, and return whether any had lost its label."""
    return _label(cluster, f"{REMEMBERED},{GATEWAY_LABEL}!=true", f"{GATEWAY_LABEL}=true")


def forget(cluster: Cluster) -> None:
    _label(cluster, REMEMBERED, f"{REMEMBERED}-")


def _label(cluster: Cluster, selector: str, change: str) -> bool:
    names = [node["metadata"]["name"] for node in cluster.objects("nodes", "-l", selector)]
    if names:
        cluster.kubectl("label", "nodes", *names, "--overwrite", change)
    return bool(names)
