"""`kubectl ko trace`, as users call it: desired state, the southbound database and the flows of the nodes, side by side."""

from __future__ import annotations

import json
import subprocess
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from typing import Any

import pytest

from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.plan import bracketed
from tests.e2e.cluster import PORT, SYSTEM, Cluster, Json, Pod, namespace_spec, pod_spec
from tests.thorough import on_demand

NAMESPACE = "e2e-trace"


@dataclass(frozen=True, slots=True)
class Scene:
    """`here` and `beside` on node1, `away` on the last node. Whoever is not `here` may be asked by `here` only, on one port."""

    cluster: Cluster
    pods: Mapping[str, Pod]

    def ask(self, *words: str) -> tuple[int, str]:
        """Exit code and what was printed."""
        done = subprocess.run(ko_argv(self.cluster.plan, "trace", *words), capture_output=True, text=True, timeout=300, check=False)
        return done.returncode, done.stdout or done.stderr

    def judged(self, *words: str) -> tuple[int, Any]:
        """Exit code and the answer."""
        code, text = self.ask(*words, "-o", "json")
        return code, json.loads(text)


def service(name: str, pod: str) -> Json:
    spec = {"selector": {"pod": pod}, "ports": [{"port": 80, "targetPort": PORT}]}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec}


def policy(name: str, pod: str) -> Json:
    asked = [{"from": [{"podSelector": {"matchLabels": {"pod": "here"}}}], "ports": [{"port": PORT}]}]
    spec = {"podSelector": {"matchLabels": {"pod": pod}}, "ingress": asked}
    meta = {"name": name, "namespace": NAMESPACE}
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": meta, "spec": spec}


@pytest.fixture(scope="module")
def scene(cluster: Cluster) -> Iterator[Scene]:
    cluster.create(namespace_spec(NAMESPACE), service("web", "away"), service("empty", "nobody"), policy("guard", "beside"))
    cluster.create(policy("far", "away"))
    places = {"here": "node1", "beside": "node1", "away": cluster.plan.nodes[-1]}
    pods = cluster.run_pods(NAMESPACE, *(pod_spec(NAMESPACE, name, node=node) for name, node in places.items()))
    cluster.settle(NAMESPACE)
    yield Scene(cluster, {pod.name: pod for pod in pods})
    cluster.delete("namespace", NAMESPACE, wait=False)


def object_of(judgement: Json) -> str:
    return str(judgement["cause"]["object"])


def test_a_policy_allows_on_another_node(scene: Scene, family: str) -> None:
    """Both nodes are asked: the sender's sends it to the receiver's, where it is let in."""
    code, said = scene.judged(f"{NAMESPACE}/here", f"{NAMESPACE}/away:{PORT}", "--family", family)
    assert (code, said["agree"], said["desired"]["verdict"]) == (0, True, "allowed"), said
    nodes = ["flows on node1", f"flows on {scene.cluster.plan.nodes[-1]}"]
    assert [one["by"] for one in said["judgements"]] == ["ovn-trace", *nodes]
    assert said["judgements"][-1]["port"] == f"away.{NAMESPACE}"
    [entering] = [step for step in said["desired"]["steps"] if step["stage"] == "ingress"]
    assert entering["cause"]["name"] == f"np/far.{NAMESPACE}/ingress/IPv{family}/0"


@pytest.mark.parametrize(("target", "name"), [pytest.param("beside", "guard", marks=on_demand), ("away", "far")])
def test_a_policy_drops(scene: Scene, target: str, name: str) -> None:
    code, said = scene.judged(f"{NAMESPACE}/here", f"{NAMESPACE}/{target}:9")
    assert (code, said["agree"], said["desired"]["verdict"]) == (0, True, "dropped"), said
    owner = f"networkpolicies.networking.k8s.io/{NAMESPACE}/{name}"
    live, flows = said["judgements"][0], said["judgements"][-1]
    assert (live["verdict"], flows["verdict"]) == ("dropped", "dropped")
    assert object_of(live) == object_of(flows) == owner


@on_demand
def test_udp(scene: Scene) -> None:
    """Sent by a pod on another node to one that no policy shuts off."""
    code, said = scene.judged(f"{NAMESPACE}/away", f"{NAMESPACE}/here:53", "--proto", "udp")
    assert (code, said["agree"], said["desired"]["verdict"]) == (0, True, "allowed"), said
    assert [one["verdict"] for one in said["judgements"]] == ["allowed"] * 3


@on_demand
def test_a_service(scene: Scene) -> None:
    away = f"{bracketed(scene.pods['away'].addresses[scene.cluster.families[0]])}:{PORT}"
    code, said = scene.judged(f"{NAMESPACE}/here", f"svc/{NAMESPACE}/web")
    assert (code, said["agree"], said["desired"]["backend"]) == (0, True, away), said
    assert f"balanced to {away}" in said["judgements"][1]["note"]
    code, text = scene.ask(f"pod/{NAMESPACE}/beside", f"svc/{NAMESPACE}/web:80")
    assert code == 0, text
    assert f"dropped by networkpolicies.networking.k8s.io/{NAMESPACE}/far" in text
    code, said = scene.judged(f"{NAMESPACE}/here", f"svc/{NAMESPACE}/empty")
    assert (code, said["agree"], said["desired"]["verdict"]) == (0, True, "rejected"), said
    assert {object_of(one) for one in said["judgements"]} == {f"services/{NAMESPACE}/empty"}


@on_demand  # tests/e2e/paths asks these kinds of ends too
def test_nodes_and_addresses(scene: Scene) -> None:
    gateway = scene.cluster.get("subnet", "ovn-default")["spec"]["gateway"].split(",")[0]
    for source, target in (
        (f"{NAMESPACE}/here", gateway),  # which answers pings itself
        ("node/node1", f"{NAMESPACE}/here"),
        (f"{NAMESPACE}/here", "node/node1:10250"),
        (f"{NAMESPACE}/here", {"4": "192.0.2.1:443", "6": "[2001:db8::1]:443"}[scene.cluster.families[0]]),
    ):
        code, said = scene.judged(source, target)
        assert (code, said["agree"], said["desired"]["verdict"]) == (0, True, "allowed"), said


def test_a_flow_that_was_taken_away_is_found(scene: Scene) -> None:
    """By hand, on the receiver's node: the flow of the policy's drop."""
    question = f"{NAMESPACE}/here", f"{NAMESPACE}/beside:9"
    _, said = scene.judged(*question)
    [flow] = {one["flow"] for one in said["judgements"]}
    [switch] = [
        pod["metadata"]["name"] for pod in scene.cluster.all("pod", SYSTEM, "-l", "app=ovs", "--field-selector=spec.nodeName=node1")
    ]
    for _ in range(3):  # ovn-controller may write the flow again, because of another test's change
        scene.cluster.kubectl("-n", SYSTEM, "exec", switch, "--", "ovs-ofctl", "del-flows", "br-int", f"cookie=0x{flow}/-1")
        code, text = scene.ask(*question)
        if code:
            break
    assert code == 1, text
    assert "desired: dropped" in text
    assert f"flows on node1: allowed, reaches beside.{NAMESPACE}   <- DISAGREES" in text
    assert "agree: NO" in text
    scene.cluster.delete("networkpolicy", "guard", namespace=NAMESPACE)


@pytest.mark.parametrize(
    ("words", "fault"),
    [
        pytest.param((f"{NAMESPACE}/here", f"{NAMESPACE}/gone:80"), f"pod/{NAMESPACE}/gone: there is no such pod", marks=on_demand),
        pytest.param((f"{NAMESPACE}/here", f"svc/{NAMESPACE}/web:81"), "it has 80/tcp", marks=on_demand),
        ((f"{NAMESPACE}/here", f"{NAMESPACE}/away:$(reboot)"), "is not a number from 1 to 65535"),
        (("a; reboot/b", f"{NAMESPACE}/away:80"), "is no name that Kubernetes gives"),
    ],
)
def test_a_wrong_question_is_answered_by_a_message(scene: Scene, words: tuple[str, ...], fault: str) -> None:
    code, text = scene.ask(*words)
    assert code == 2
    assert fault in text
    assert "Traceback" not in text


def test_an_unknown_verb_says_which_there_are(cluster: Cluster) -> None:
    done = subprocess.run(ko_argv(cluster.plan, "frobnicate"), capture_output=True, text=True, timeout=30, check=False)
    assert done.returncode == 2
    assert "kubectl ko trace SRC DST" in done.stderr
