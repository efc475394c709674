"""docs/plugins.md, on the bed: a plugin that somebody has just written closes a port."""

from __future__ import annotations

import shlex
from pathlib import Path

from ovnloom.sandbox.cluster import in_lan
from tests.e2e.cluster import Cluster
from tests.packaging.chart import CHART, UNVALIDATED_HELM
from tests.thorough import on_demand
from tests.workshop import Workshop


@on_demand
def test_a_new_plugin_changes_a_pod(cluster: Cluster, tmp_path: Path) -> None:
    plan = cluster.plan
    kubeconfig = f"--kubeconfig={plan.kubeconfig}"
    programs = {name: shlex.join(in_lan(plan, str(plan.bin / name), kubeconfig)) for name in ("kubectl", "helm")}
    workshop = Workshop(tmp_path, programs)
    workshop.run("Make the package")
    chart = f"CHART={shlex.quote(str(CHART))}\n"
    try:
        workshop.run("Ask what would be loaded", "Bring it into a cluster", folder="closed-port", before=chart)
        assert workshop.run("See it work", folder="closed-port").endswith("\nweb\nclosure.example.com/web created\nclosed\n")
    finally:
        workshop.run("Uninstall", folder="closed-port", before=chart + UNVALIDATED_HELM)
    cluster.steady()
    assert "closed-port" not in cluster.northbound("--columns=external_ids", "list", "ACL")
