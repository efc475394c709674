"""Keeps the gateway nodes through a rollback.

Without the ConfigMap ovn-external-gw-config, Kube-OVN's controller clears their label when it starts. Since 1.17 it then removes the
gateways of all Vpcs. A second label remembers the nodes, also across an interruption.
"""

from __future__ import annotations

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.migrate.adjustments import GATEWAY_LABEL

REMEMBERED = "ovnloom.io/was-external-gw"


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
