"""`helm uninstall` on a cluster that runs, and the product once more after it."""

from __future__ import annotations

from collections.abc import Iterator

import pytest

from ovnloom.sandbox import install
from ovnloom.sandbox.cluster import in_lan, kubectl, kubernetes_environment
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import Plan, load_plan
from ovnloom.sandbox.ready import until
from tests.conventions.repository import blocks
from tests.packaging.chart import UNVALIDATED_HELM, helm3
from tests.sandbox.test_life import finish, loom, plan, pytestmark

__all__ = ["plan", "pytestmark"]

# A ProviderNetwork has a finalizer while a Vlan is in it.
NETWORK = """---
{apiVersion: kubeovn.io/v1, kind: ProviderNetwork, metadata: {name: net1}, spec: {defaultInterface: eth2, excludeNodes: [node1]}}
---
{apiVersion: kubeovn.io/v1, kind: Vlan, metadata: {name: office}, spec: {id: 10, provider: net1}}
"""


@pytest.fixture
def bed(plan: Plan) -> Iterator[Plan]:
    try:
        finish(loom("up", "--nodes", "1", "--name", plan.name))
        saved = load_plan(plan.cache, plan.name)
        assert saved
        yield saved[0]
    finally:
        finish(loom("down", "--name", plan.name))


def links(bed: Plan, node: str) -> set[str]:
    """The interfaces of the node, but those of pods."""
    names = {line.split()[0].partition("@")[0] for line in run(["ip", "-n", bed.space(node), "-br", "link"]).splitlines()}
    return {name for name in names if not name.endswith("_h")}


def ledger(bed: Plan) -> list[list[str]]:
    """Name, addresses and MAC of each IP object, but those of the product's own pods, which go and come anew."""
    columns = "custom-columns=NAME:.metadata.name,IP:.spec.ipAddress,MAC:.spec.macAddress"
    lines = kubectl(bed, "get", "ips", "-o", columns, "--sort-by=.metadata.name").splitlines()
    return [line.split() for line in lines if not line.startswith("kube-ovn-")]


@pytest.mark.on_demand
def test_it_goes_and_comes_again(bed: Plan) -> None:
    """What docs/uninstall.md says, done: first with Helm 4, then with Helm 3."""
    uninstall, _, new_wires, everything = blocks((CHECKOUT / "docs/uninstall.md").read_text(), "sh")
    upgrade = blocks((CHECKOUT / "docs/upgrade.md").read_text(), "sh")[0].partition("#")[0] + "--wait"
    with_helm_3 = f"PATH={helm3().parent}:$PATH\n"

    def shell(block: str) -> str:
        argv = in_lan(bed, "bash", "-euo", "pipefail", "-c", UNVALIDATED_HELM + block)
        return run(argv, env=kubernetes_environment(bed), cwd=CHECKOUT)

    assert "br-int" in links(bed, "node1")
    assert "STATUS: deployed" in shell(upgrade), "nothing of ours writes a field that Helm 4 owns"
    before = ledger(bed)
    assert "uninstalled" in shell(uninstall)
    assert [links(bed, node) for node in bed.nodes] == [{"lo", "eth0", "eth1", "eth2"}]
    kinds = "pod,daemonset,deployment,job,service,configmap,secret,serviceaccount,role,rolebinding"
    until(lambda: "ovn" not in kubectl(bed, "-n", install.NAMESPACE, "get", kinds, "-o", "name"), "the end of all objects", 30)

    shell(f"{with_helm_3}helm install ovnloom deploy/chart -n kube-system -f {bed.folder}/values.yaml")
    install.wait_nodes(bed)
    until(lambda: ledger(bed) == before, "the same addresses as before", 120)
    shell(new_wires)
    kubectl(bed, "apply", "-f", "-", stdin=install.manifests(bed))
    install.wait_pods(bed)
    install.check_pods(bed)

    kubectl(bed, "apply", "-f", "-", stdin=NETWORK)
    until(lambda: kubectl(bed, "get", "provider-network", "net1", "-o", "jsonpath={.metadata.finalizers}"), "a finalizer", 30)
    assert "STATUS: deployed" in shell(with_helm_3 + upgrade)
    shell(with_helm_3 + uninstall)
    shell(everything)
    assert "kubeovn" not in kubectl(bed, "get", "crds", "-o", "name")
    assert "ovn.kubernetes.io/" not in kubectl(bed, "get", "nodes,namespaces", "-o", "json")
