"""What the API server's users hear of policies, and pods whose authors pretend."""

from __future__ import annotations

import json
import subprocess

from ovnloom.sandbox.cluster import ko_argv
from tests.e2e.cluster import AGNHOST, Cluster, Json, pod_spec
from tests.thorough import on_demand

NOTE = "ovn.kubernetes.io/"


def policy(namespace: str, name: str, blocks: int) -> Json:
    peers = [{"ipBlock": {"cidr": f"198.{18 + i // 65536}.{i // 256 % 256}.{i % 256}/32"}} for i in range(blocks)]
    meta = {"name": name, "namespace": namespace}
    return {
        "apiVersion": "networking.k8s.io/v1",
        "kind": "NetworkPolicy",
        "metadata": meta,
        "spec": {"podSelector": {}, "ingress": [{"from": peers}]},
    }


@on_demand
def test_a_dear_policy_is_a_warning_and_explain_says_what_it_costs(cluster: Cluster, namespace: str) -> None:
    """The author hears of it from the API server, by the webhook of the chart; the policy is stored all the same."""
    cluster.run_pods(namespace, pod_spec(namespace, "web"))

    def warned(name: str, blocks: int, *options: str) -> bool:
        argv, manifest = cluster.kubectl_argv("create", "-f", "-", *options), json.dumps(policy(namespace, name, blocks))
        said = subprocess.run(argv, input=manifest, capture_output=True, text=True, timeout=120, check=True).stderr
        return "Warning:" in said and "flows" in said

    assert not warned("cheap", 10)
    # the API server does not wait long for the webhook
    cluster.eventually(lambda: warned("dear", 6000, "--dry-run=server"), "a warning")
    warned("dear", 6000)
    explained = _ko(cluster, "explain", f"networkpolicy/{namespace}/cheap")
    assert f"selects 1 pod: {namespace}/web" in explained
    assert "flows on node" in explained


def test_a_pod_that_pretends_to_have_an_address(cluster: Cluster, namespace: str) -> None:
    """A wish for another's address is refused. A Pod that says it was served with it counts as restored, and gets its own."""
    nodes = cluster.plan.nodes
    honest, asker = cluster.run_pods(
        namespace, pod_spec(namespace, "honest", node=nodes[0], image=AGNHOST), pod_spec(namespace, "asker", node=nodes[0], image=AGNHOST)
    )
    notes = cluster.get("pod", "honest", namespace)["metadata"]["annotations"]
    pretended = {name: value for name, value in notes.items() if name.startswith(NOTE)}
    wish = {f"{NOTE}ip_address": notes[f"{NOTE}ip_address"]}
    cluster.create(pod_spec(namespace, "thief", node=nodes[-1], image=AGNHOST, notes=wish))
    held = f"is held by pods/{namespace}/honest; choose another address"
    assert f"{held} (AddressConflict)" in cluster.warning(namespace, "thief", "AcquireAddressFailed")
    explained = _ko(cluster, "explain", f"pod/{namespace}/thief")
    assert "blocked at address" in explained and held in explained, explained
    free = {name: value for name, value in pretended.items() if "address" not in name}
    copy, liar = cluster.run_pods(
        namespace,
        pod_spec(namespace, "copy", node=nodes[-1], image=AGNHOST, notes=pretended),
        pod_spec(namespace, "liar", node=nodes[-1], image=AGNHOST, notes=free),
    )
    cluster.settle()
    for pod in (honest, copy, liar):
        for address in pod.addresses.values():
            assert cluster.hostname(asker, address) == pod.name


def _ko(cluster: Cluster, *words: str) -> str:
    done = subprocess.run(ko_argv(cluster.plan, *words), capture_output=True, text=True, timeout=120, check=False)
    assert done.returncode in (0, 1), done.stderr
    return done.stdout
