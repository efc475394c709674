"""The chart lets the controller follow a live migration. KubeVirt itself does not run here: the test writes its objects, by the contract
in ``tests/plugins/subnet/kubevirt.py`` and under its CRDs, and plain pods stand for those of the machine.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from ovnloom.sdk.names import MACHINE_PODS
from tests.e2e.cluster import Cluster, Json, pod_spec
from tests.e2e.test_explain import explain
from tests.functional.kubevirt import crds
from tests.plugins.subnet import kubevirt

KINDS = {kind: plural for kind, plural in kubevirt.PLURALS.items() if kind != "VirtualMachine"}  # test_subnets.py installs that one
MAC = "02:00:00:e2:e0:01"


@pytest.fixture
def kinds(cluster: Cluster) -> Iterator[None]:
    names = [f"{plural}.kubevirt.io" for plural in KINDS.values()]
    cluster.create(*(crd for kind, crd in crds.definitions().items() if kind in KINDS))
    yield
    cluster.delete("crd", *names)


def test_a_migration_moves_the_port_and_no_other_pod_gets_it(cluster: Cluster, kinds: None, namespace: str) -> None:
    here, there, port = cluster.plan.nodes[0], cluster.plan.nodes[-1], f"vm.{namespace}"

    def created(manifest: Json) -> Json:
        cluster.create(manifest)
        return cluster.get(manifest["kind"].lower(), manifest["metadata"]["name"], namespace)

    def launcher(name: str, node: str, job: Json | None = None) -> Json:
        return pod_spec(namespace, name, node=node) | {"metadata": kubevirt.launcher(name, node, instance, job)["metadata"]}

    def bound() -> tuple[set[str], str]:
        """The options of the port, and the pods that may use it."""
        options = cluster.northbound("--columns=options", "list", "Logical_Switch_Port", port).split()
        return set(options), cluster.get("ips.kubeovn.io", port)["metadata"]["annotations"][MACHINE_PODS]

    instance = created(kubevirt.instance("vm", namespace, mac=MAC) | {"status": kubevirt.running_on(here)})
    [source] = cluster.run_pods(namespace, launcher("source", here))
    assert source.mac == MAC, "the controller has read the instance"

    job = created(kubevirt.migration("job", namespace, "vm"))
    [target] = cluster.run_pods(namespace, launcher("target", there, job))
    assert (target.addresses, target.mac) == (source.addresses, source.mac)
    assert bound() == ({f"requested-chassis={here},{there}", "activation-strategy=rarp"}, f"{source.uid},{target.uid}")
    facts = [fact["message"] for fact in explain(cluster, f"vmi/{namespace}/vm")["facts"]]
    assert [fact.partition(" on node")[0] for fact in facts[:2]] == ["runs in pod source", "is migrating to pod target"]

    status = kubevirt.handed_over(job, launcher("source", here), launcher("target", there))
    status["migrationState"]["completed"] = True
    patch = json.dumps({"status": status | kubevirt.running_on(there)})
    cluster.kubectl("-n", namespace, "patch", "virtualmachineinstances.kubevirt.io", "vm", "--type=merge", "-p", patch)
    cluster.eventually(lambda: bound() == ({f"requested-chassis={there}"}, target.uid), "the port on the new node only")

    cluster.create(launcher("other", there))
    assert "runs in pod target" in cluster.warning(namespace, "other", "NotPodOfVirtualMachine")
    cluster.delete("pod", "--all", namespace=namespace)
    cluster.eventually(lambda: not cluster.ports(namespace), "the end of the port")
