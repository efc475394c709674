"""`ovnloom explain` in the controller's pod, about faults that take a kubelet, a runtime or a scheduler.

The others are in tests/functional/explain.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from ovnloom.sandbox.command import CommandFailed
from ovnloom.sandbox.ready import TooLate
from tests.e2e.cluster import AGNHOST, SYSTEM, Cluster, Json, pod_spec
from tests.thorough import on_demand

NODE = "node3"
AGENTS = "kube-ovn-cni"
CONFIGURATION = "/etc/cni/net.d/01-kube-ovn.conflist"
LONG = 180.0  # seconds


def explain(cluster: Cluster, what: str) -> Json:
    """The report."""
    argv = ("-n", SYSTEM, "exec", "deploy/kube-ovn-controller", "--", "ovnloom", "explain", what, "-o", "json")
    try:
        text = cluster.kubectl(*argv)
    except CommandFailed as failed:  # something is wrong, which is what it says
        text = failed.output
    found: Json = json.loads(text[text.index("{") : text.rindex("}") + 1])
    return found


def healthy(cluster: Cluster, what: str) -> Json:
    """The report, as soon as nothing is wrong."""
    found: Json = {}

    def seen() -> bool:
        found.clear()
        found.update(explain(cluster, what))
        return bool(found["healthy"])

    try:
        cluster.eventually(seen, f"{what} is healthy", LONG)
    except TooLate as late:
        raise AssertionError(f"the last report was {found}") from late
    return found


def blocked(cluster: Cluster, what: str) -> tuple[str, str]:
    """Stage and message."""
    found = explain(cluster, what)
    return next(((s["name"], s["message"]) for s in found["stages"] if s["state"] == "blocked"), ("", ""))


def says(cluster: Cluster, what: str, stage: str, *words: str, seconds: float = LONG) -> str:
    """Returns the message, as soon as *stage* blocks with all *words*."""
    last: list[tuple[str, str]] = []

    def seen() -> bool:
        last[:] = [blocked(cluster, what)]
        return last[0][0] == stage and all(word in last[0][1] for word in words)

    try:
        cluster.eventually(seen, f"{what} is blocked at {stage}", seconds)
    except TooLate as late:
        raise AssertionError(f"the last word was {last}") from late
    return last[0][1]


def changed(pod: Json, **container: Any) -> Json:
    pod["spec"]["containers"][0].update(container)
    return pod


@contextmanager
def moved(cluster: Cluster, node: str, path: str) -> Iterator[None]:
    cluster.on(node, "mv", path, "/tmp/moved")
    try:
        yield
    finally:
        cluster.on(node, "mv", "/tmp/moved", path)


def test_a_pod_that_runs(cluster: Cluster, namespace: str) -> None:
    cluster.run_pods(namespace, pod_spec(namespace, "web"))
    found = healthy(cluster, f"pod/{namespace}/web")
    assert [stage["state"] for stage in found["stages"]] == ["done"] * 7
    times = {stage["name"]: stage["at"] for stage in found["stages"]}
    assert all(times[name] for name in ("scheduled", "address", "published", "ready"))
    healthy(cluster, f"node/{NODE}")
    healthy(cluster, "subnet/ovn-default")


@on_demand
def test_what_is_not_the_networks(cluster: Cluster, namespace: str) -> None:
    """No node, no image, a probe that fails in spite of a policy that forbids everything: each is said to be somebody else's."""
    nowhere = pod_spec(namespace, "nowhere")
    nowhere["spec"]["nodeSelector"] = {"no-such": "label"}
    deny = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny", "namespace": namespace}}
    probe = {"httpGet": {"path": "/", "port": 1}, "periodSeconds": 1}
    cluster.create(
        {**deny, "spec": {"podSelector": {}, "policyTypes": ["Ingress"]}},
        nowhere,
        changed(pod_spec(namespace, "no-image"), image="example.com/no-such:1", imagePullPolicy="Never"),
        changed(pod_spec(namespace, "probed", image=AGNHOST), readinessProbe=probe),
    )
    says(cluster, f"pod/{namespace}/nowhere", "scheduled", "has no node", "node(s) didn't match Pod's node affinity/selector")
    says(
        cluster,
        f"pod/{namespace}/no-image",
        "ready",
        f"the network of pod {namespace}/no-image is ready; container c cannot pull its image",
    )
    says(cluster, f"pod/{namespace}/probed", "ready", "the network of pod", "its probe fails: Readiness probe failed", "connection refused")
    healthy(cluster, f"policy/{namespace}/deny")


@on_demand
def test_a_node_without_an_agent_and_without_configuration(cluster: Cluster, namespace: str) -> None:
    with without_agent(cluster, NODE):
        cluster.create(pod_spec(namespace, "alone", node=NODE))
        says(cluster, f"pod/{namespace}/alone", "bound", f"node {NODE} has no pod of DaemonSet {SYSTEM}/kube-ovn-cni")
        says(cluster, f"node/{NODE}", "agent", f"node {NODE} has no pod of DaemonSet")
    cluster.pod(namespace, "alone")
    cluster.steady()
    with moved(cluster, NODE, CONFIGURATION):
        cluster.create(pod_spec(namespace, "unplugged", node=NODE))
        cluster.wait("condition=Ready=False", f"node/{NODE}")
        message = says(cluster, f"node/{NODE}", "ready", f"node {NODE} has no CNI configuration", "cni plugin not initialized")
        assert "writes it into /etc/cni/net.d when it can serve" in message
        says(cluster, f"pod/{namespace}/unplugged", "bound", f"is not attached on node {NODE}: node {NODE} has no CNI configuration")
    cluster.pod(namespace, "unplugged")


@on_demand  # tests/functional/explain has this fault too
def test_an_ovn_controller_that_hangs(cluster: Cluster, namespace: str) -> None:
    def signal(name: str) -> None:
        cluster.on(NODE, "sh", "-c", f"kill -{name} $(cat /run/ovn/ovn-controller.pid)")

    signal("STOP")
    try:
        cluster.create(pod_spec(namespace, "stuck", node=NODE))
        [switch] = cluster.all("pod", SYSTEM, "--selector=app=ovs", f"--field-selector=spec.nodeName={NODE}")
        cluster.wait("condition=Ready=False", f"pod/{switch['metadata']['name']}", namespace=SYSTEM)  # cheaper than explaining meanwhile
        says(cluster, f"pod/{namespace}/stuck", "bound", "pod kube-system/ovs-ovn-", f"on node {NODE} is not ready")
    finally:
        signal("CONT")
    cluster.pod(namespace, "stuck")
    cluster.pod(SYSTEM, switch["metadata"]["name"])
    healthy(cluster, f"pod/{namespace}/stuck")


@contextmanager
def without_agent(cluster: Cluster, node: str) -> Iterator[None]:
    """The DaemonSet leaves *node* out; the agents of the others stay as they are."""
    elsewhere = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "NotIn", "values": [node]}]}
    affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [elsewhere]}}}
    strategy = cluster.get("daemonset", AGENTS, SYSTEM)["spec"]["updateStrategy"]
    _patch(cluster, {"type": "OnDelete", "rollingUpdate": None}, affinity)
    try:
        there = ("pod", f"--selector=app={AGENTS}", f"--field-selector=spec.nodeName={node}")
        cluster.kubectl("-n", SYSTEM, "wait", "--for=delete", *there, f"--timeout={LONG:.0f}s")
        yield
    finally:
        _patch(cluster, strategy, None)


def _patch(cluster: Cluster, strategy: Json, affinity: Json | None) -> None:
    spec = {"updateStrategy": strategy, "template": {"spec": {"affinity": affinity}}}
    cluster.kubectl("-n", SYSTEM, "patch", "daemonset", AGENTS, "-p", json.dumps({"spec": spec}))
