"""`ovnloom connectivity test` as a user calls it, outside of the cluster."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tarfile
from pathlib import Path

import pytest

from ovnloom.sandbox.cluster import in_lan
from ovnloom.sandbox.plan import OUTSIDE
from tests.e2e.cluster import Cluster

ALWAYS = {"pod-same-node", "pod-other-node", "full-size", "node", "service", "node-port", "api-server", "dns", "policy"}


def tried(cluster: Cluster, *words: str) -> tuple[int, dict[str, dict[str, object]]]:
    """The exit code, and the results by scenario."""
    environment = [f"KUBECONFIG={cluster.plan.kubeconfig}", f"PATH={cluster.plan.bin}:{os.environ['PATH']}"]
    argv = in_lan(cluster.plan, "env", *environment, sys.executable, "-m", "ovnloom.cli.main", "connectivity", "test", "-o", "json", *words)
    done = subprocess.run(argv, capture_output=True, text=True, check=False, timeout=400)
    assert done.stdout, done.stderr
    return done.returncode, {result["scenario"]: result for result in json.loads(done.stdout)["scenarios"]}


@pytest.mark.on_demand
def test_everything_works(cluster: Cluster) -> None:
    target = f"tcp-{cluster.plan.address(OUTSIDE)}-1"
    code, found = tried(cluster, f"--outside={target}")
    assert found["outside"]["faults"] == [f"{target} does not answer a pod on node1: [Errno 111] Connection refused"]
    assert {name for name, result in found.items() if not result["faults"] and not result["skipped"]} == ALWAYS
    assert code == 1


@pytest.mark.on_demand
def test_what_does_not_work_comes_with_facts(cluster: Cluster, namespace: str, tmp_path: Path) -> None:
    """In a Namespace whose policy lets nobody out."""
    spec = {"podSelector": {}, "policyTypes": ["Egress"]}
    meta = {"name": "nobody-out", "namespace": namespace}
    cluster.create({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": meta, "spec": spec})
    bundle = tmp_path / "facts.tar.gz"
    code, found = tried(cluster, f"--namespace={namespace}", f"--bundle={bundle}")
    assert code == 1 and found["dns"]["faults"] and found["pod-other-node"]["faults"]
    with tarfile.open(bundle) as archive:
        names = archive.getnames()
    assert "facts/results.json" in names
    assert any(name.endswith("node1/openvswitch/flows.log") for name in names)
    cluster.eventually(lambda: not cluster.all("job", namespace), "the end of its Jobs")
