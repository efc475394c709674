"""`ovnloom connectivity test` in a Vpc other than the default one."""

from __future__ import annotations

import pytest

from tests.e2e.cluster import Cluster, namespace_spec, subnet_spec
from tests.e2e.test_connectivity import ALWAYS, tried

NAME = "e2e-connectivity"


@pytest.mark.on_demand
def test_everything_but_the_nodes_is_reached(cluster: Cluster) -> None:
    vpc = {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": NAME}, "spec": {"namespaces": [NAME]}}
    blocks = ",".join(block for block in ("10.224.0.0/24", "fd00:224::/112") if ("6" if ":" in block else "4") in cluster.families)
    cluster.create(namespace_spec(NAME), vpc, subnet_spec(f"{NAME}-pods", blocks, vpc=NAME, namespaces=[NAME]))
    try:
        code, results = tried(cluster, f"--namespace={NAME}")
    finally:
        cluster.delete("namespace", NAME)
        cluster.delete("subnet", f"{NAME}-pods")
        cluster.delete("vpc", NAME, wait=False)
    assert code == 0, results
    assert {name for name, result in results.items() if not result["skipped"]} == ALWAYS - {"node", "node-port"}
