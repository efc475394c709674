"""``kube-ovn-speaker`` on real nodes tells a router outside of the cluster where pods are, and traffic follows."""

from __future__ import annotations

import re
import subprocess
import time
from collections.abc import Callable
from functools import partial
from itertools import count

import pytest

from ovnloom.sandbox.command import run
from ovnloom.sdk.names import ALLOW_ROUTES
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Cluster, Json, pod_spec, subnet_spec
from tests.e2e.neighbor import BGP, router, up
from tests.functional.speaker.routers import Bird
from tests.thorough import on_demand

__all__ = ["router"]

APP = "app=kube-ovn-speaker"
NUMBERS = count(61)  # of Subnets: a block is free when the pods of the test before are gone, which takes a while


def ways(router: Bird, block: str) -> set[str]:
    """The next hops of *block*."""
    return set(re.findall(r"via (\S+)", router.birdc("show", "route", "for", block, "all")))


@pytest.fixture
def home(cluster: Cluster, namespace: str, own_subnet: Callable[[], str]) -> str:
    """A Subnet of the test's namespace."""
    name, number = own_subnet(), next(NUMBERS)
    cluster.create(subnet_spec(name, cluster.plan.families(f"10.{number}.0.0/16", f"fd00:10:{number}::/112"), namespace=namespace))
    cluster.wait("condition=Ready", f"subnet/{name}")
    return name


def block(address: str) -> str:
    return f"{address}/{128 if ':' in address else 32}"


def test_outsiders_reach_a_pod_by_its_node(cluster: Cluster, router: Bird, namespace: str, home: str, family: str) -> None:
    cluster.kubectl("annotate", "subnet", home, f"{BGP}=local")
    pods = cluster.run_pods(namespace, *(pod_spec(namespace, f"web-{node}", node=node, image=AGNHOST) for node in cluster.plan.nodes))
    cluster.settle()
    for web in pods:
        address = web.addresses[family]
        way = {cluster.node_address(web.node, family)}
        cluster.eventually(lambda address=address, way=way: ways(router, block(address)) == way, f"route to {address}")  # type: ignore[misc]
        assert cluster.hostname("out", address) == web.name


def test_a_subnet_is_announced_by_all_nodes(cluster: Cluster, router: Bird, namespace: str, home: str, family: str) -> None:
    everywhere = {cluster.node_address(node, family) for node in cluster.plan.nodes}
    whole = cluster.get("subnet", home)["spec"]["cidrBlock"].split(",")[cluster.families.index(family)]
    cluster.kubectl("annotate", "subnet", home, f"{BGP}=true")
    cluster.eventually(lambda: ways(router, whole) == everywhere, f"route to {whole}")
    [web] = cluster.run_pods(namespace, pod_spec(namespace, "web", image=AGNHOST))
    address = web.addresses[family]
    assert ways(router, block(address)) == everywhere
    cluster.settle()
    for way in sorted(everywhere):
        run(["ip", "-n", router.space, f"-{family}", "route", "replace", address, "via", way])
        assert cluster.hostname("out", address) == web.name, f"by way of {way}"
    run(["ip", "-n", router.space, f"-{family}", "route", "delete", address])
    cluster.kubectl("annotate", "subnet", home, f"{BGP}-")
    cluster.eventually(lambda: whole not in router.routes(), f"end of the route to {whole}")


@on_demand
def test_routes_are_quick(cluster: Cluster, router: Bird, namespace: str, home: str, record: Callable[[str, object], None]) -> None:
    """Measured, and not judged: from the pod's Ready condition to the route, and from its end in the API to that of the route."""
    cluster.kubectl("annotate", "subnet", home, f"{BGP}=local")
    came, went = [], []
    for number in range(5):
        [web] = cluster.run_pods(namespace, pod_spec(namespace, f"web{number}"))
        began = time.monotonic()
        cluster.eventually(lambda address=block(web.addresses[cluster.families[0]]): address in router.routes(), "route")  # type: ignore[misc]
        came.append(time.monotonic() - began)
        cluster.delete("pod", web.name, namespace=namespace)
        began = time.monotonic()
        cluster.eventually(lambda address=block(web.addresses[cluster.families[0]]): address not in router.routes(), "end of the route")  # type: ignore[misc]
        went.append(time.monotonic() - began)
    record("speaker: seconds from Ready to the route", [round(one, 3) for one in came])
    record("speaker: seconds from the pod's end to that of the route", [round(one, 3) for one in went])


def test_cluster_ips(cluster: Cluster, router: Bird, namespace: str, family: str) -> None:
    cluster.kubectl("annotate", "namespace", namespace, f"{ALLOW_ROUTES}=true")
    cluster.run_pods(namespace, pod_spec(namespace, "web", image=AGNHOST))
    policy = "PreferDualStack" if cluster.plan.dual else "SingleStack"
    spec: Json = {"selector": {"pod": "web"}, "ipFamilyPolicy": policy, "ports": [{"port": 80, "targetPort": PORT}]}
    meta = {"name": "web", "namespace": namespace, "annotations": {BGP: "true"}}
    cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": meta, "spec": spec})
    address = next(a for a in cluster.get("service", "web", namespace)["spec"]["clusterIPs"] if (":" in a) == (family == "6"))
    cluster.eventually(lambda: block(address) in router.routes(), f"route to {address}")
    cluster.settle(namespace)
    assert cluster.hostname("out", address, 80) == "web"


@on_demand  # tests/functional/speaker restarts it too
def test_a_restart_withdraws_nothing(cluster: Cluster, router: Bird, namespace: str, home: str) -> None:
    cluster.kubectl("annotate", "subnet", home, f"{BGP}=local")
    pods = [pod_spec(namespace, f"web-{node}", node=node) for node in cluster.plan.nodes]
    blocks = {block(web.addresses[cluster.families[0]]) for web in cluster.run_pods(namespace, *pods)}
    cluster.eventually(lambda: blocks <= router.routes().keys(), "routes to all pods")
    before = len(router.removed)
    cluster.kubectl("-n", SYSTEM, "delete", "pod", "-l", APP)
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-speaker", "--timeout=300s")
    for node in cluster.plan.nodes:
        cluster.eventually(partial(up, router, cluster.node_address(node, cluster.families[0])), f"session with {node}")
    [late] = cluster.run_pods(namespace, pod_spec(namespace, "late"))
    cluster.eventually(lambda: block(late.addresses[cluster.families[0]]) in router.routes(), "route to a new pod")
    assert blocks.isdisjoint(router.removed[before:])  # other tests take theirs away meanwhile
    assert blocks <= router.routes().keys()


def test_a_wrong_annotation_is_told(cluster: Cluster, home: str) -> None:
    words = cluster.kubectl_argv("annotate", "--dry-run=server", "subnet", home, f"{BGP}=klaster")
    sentence = "means nothing, and nothing is announced; write true, cluster, local or false"
    # the API server does not wait long for the webhook
    cluster.eventually(lambda: sentence in subprocess.run(words, capture_output=True, text=True, check=True).stderr, "a warning")
