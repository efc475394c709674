"""Helm 3 patches objects; Helm 4 applies them server-side. On a real API server, the chart works with both and from one to the other."""

from __future__ import annotations

import json
import urllib.error
from pathlib import Path

import pytest

from tests.conventions import repository
from tests.packaging.chart import CHART, UNVALIDATED_HELM, helm3
from tests.packaging.control_plane import get
from tests.packaging.test_chart_manual import run
from tests.packaging.test_install import MERGE, SYSTEM, Cluster, cluster

__all__ = ["cluster"]

AGENTS = "/apis/apps/v1/namespaces/kube-system/daemonsets/kube-ovn-cni"
SUBNETS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions/subnets.kubeovn.io"
INSTALL = ("install", "ovnloom", str(CHART), "--set", "MASTER_NODES=10.1.0.1")
UPGRADE = ("upgrade", "ovnloom", str(CHART), "--reset-then-reuse-values")
TAG = "--set=global.images.kubeovn.tag="


def tag(cluster: Cluster) -> str:
    return str(cluster.get(AGENTS)["spec"]["template"]["spec"]["containers"][0]["image"]).rpartition(":")[2]


def operations(cluster: Cluster) -> set[str]:
    """How Helm has written the agents' DaemonSet."""
    return {entry["operation"] for entry in cluster.get(AGENTS)["metadata"]["managedFields"] if entry["manager"] == "helm"}


@pytest.mark.kube
@pytest.mark.on_demand
def test_helm_4_upgrades_what_helm_3_installed(cluster: Cluster) -> None:
    cluster.helm(*INSTALL, program=helm3())
    keys = cluster.get(f"{SYSTEM}/secrets/kube-ovn-tls")["data"]
    cluster.helm(*UPGRADE, f"{TAG}by-3", program=helm3())
    assert tag(cluster) == "by-3"
    cluster.helm(*UPGRADE, f"{TAG}by-4")
    assert (tag(cluster), operations(cluster)) == ("by-4", {"Update"})
    assert cluster.get(f"{SYSTEM}/secrets/kube-ovn-tls")["data"] == keys
    cluster.helm("uninstall", "ovnloom", "--no-hooks", program=helm3())
    with pytest.raises(urllib.error.HTTPError, match="404"):
        cluster.get(AGENTS)

    # The definitions stay. Helm 4 installs over them, also when they are of an older version.
    wanted = cluster.get(SUBNETS)["spec"]["versions"]
    older = [version | {"additionalPrinterColumns": []} for version in wanted]
    cluster.request("PATCH", f"{SUBNETS}?fieldManager=helm", {"spec": {"versions": older}}, content_type=MERGE)
    assert cluster.get(SUBNETS)["spec"]["versions"] != wanted
    cluster.helm(*INSTALL)
    assert (cluster.get(SUBNETS)["spec"]["versions"], operations(cluster)) == (wanted, {"Apply"})


@pytest.mark.kube
@pytest.mark.on_demand
def test_the_manual_resolves_a_conflict_with_kubectl(cluster: Cluster, tmp_path: Path) -> None:
    """`set image` leaves the same owner of fields as `rollout undo`, which needs a controller manager."""
    cluster.helm("upgrade", "--install", *INSTALL[1:])
    before = tag(cluster)
    run(cluster, "kubectl -n kube-system set image daemonset/kube-ovn-cni '*=ovnloom:former'", tmp_path)
    assert "conflict occurred while applying object kube-system/kube-ovn-cni" in cluster.helm(*UPGRADE, check=False)
    blocks = repository.blocks(repository.text("docs/upgrade.md"), "sh")
    [command] = [block for block in blocks if block.startswith("helm upgrade") and "--force-conflicts" in block]
    run(cluster, UNVALIDATED_HELM + command, tmp_path)
    assert tag(cluster) == before


@pytest.mark.kube
@pytest.mark.on_demand
@pytest.mark.parametrize("version", [3, 4])
def test_helm_takes_an_api_service_that_was_withdrawn_or_created_by_its_server(cluster: Cluster, version: int) -> None:
    program, path = helm3() if version == 3 else None, "/apis/apiregistration.k8s.io/v1/apiservices/v1.page.ovnloom.io"
    cluster.helm("uninstall", "ovnloom", "--no-hooks", "--ignore-not-found")
    cluster.helm(*INSTALL, "--set-json=config.morePlugins.page={}", program=program)
    key = cluster.get(f"{SYSTEM}/secrets/kube-ovn-reader-tls")["data"]
    [server] = cluster.get("/apis/apps/v1/namespaces/kube-system/deployments/kube-ovn-page")["spec"]["template"]["spec"]["containers"]
    [registration] = [json.loads(one["value"]) for one in server["env"] if one["name"] == "OVNLOOM_API_SERVICE"]

    cluster.request("DELETE", path)
    cluster.request("PATCH", f"{path}?fieldManager=ovnloom", registration, content_type="application/apply-patch+yaml")
    cluster.helm(*UPGRADE, program=program)
    assert cluster.get(f"{SYSTEM}/secrets/kube-ovn-reader-tls")["data"] == key
    cluster.request("DELETE", path)
    cluster.helm("rollback", "ovnloom", program=program)
    assert get(cluster, path)
    cluster.helm("uninstall", "ovnloom", "--no-hooks", program=program)
    assert not get(cluster, path)
