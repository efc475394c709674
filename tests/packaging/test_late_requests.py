"""An upgrade evicts nobody from a full node: the chart, `ovnloom central`, and Kubernetes' own scheduler and DaemonSet controller.

What the kubelet makes of it is in tests/e2e/test_full_node.py.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from ovnloom.central import late_requests
from ovnloom.central.late_requests import REQUESTS, next_resizes
from ovnloom.central.room import Amount, Pod, requested_by
from ovnloom.core.kube.client import Client
from tests.functional.apiserver import ApiServer, running
from tests.packaging.box import wait_for
from tests.packaging.chart import Manifest, container, find, render
from tests.packaging.control_plane import FOR_SCHEDULER, MERGE, SYSTEM, add_node, component, create, get, kubeconfig_of, pods_of, token_of

WANTED = {"cpu": "200m", "memory": "200Mi"}
NONE = {"cpu": "0", "memory": "0"}
NODE = Amount.of({"cpu": "1", "memory": "1Gi"})


def asking(cpu: str, **more: Any) -> Manifest:
    return {"name": "main", "image": "example.com/app", "resources": {"requests": {"cpu": cpu}}, **more}


def tenants(cpu: str, **metadata: Any) -> Pod:
    content = {"metadata": {"name": "app", "namespace": "shop", **metadata}, "spec": {"containers": [asking(cpu)]}}
    return msgspec.convert(content | {"status": {"phase": "Running"}}, Pod)


def switch(name: str, minute: int, requests: dict[str, str], phase: str = "Running", wanted: str = json.dumps(WANTED)) -> Pod:
    owner = {"apiVersion": "apps/v1", "kind": "DaemonSet", "name": "ovs-ovn", "uid": "1"}
    metadata = {"name": name, "namespace": "kube-system", "annotations": {REQUESTS: wanted}, "ownerReferences": [owner]}
    metadata["creationTimestamp"] = f"2027-01-01T00:0{minute}:00Z"
    spec = {"containers": [{"name": "openvswitch", "resources": {"requests": requests}}]}
    return msgspec.convert({"metadata": metadata, "spec": spec, "status": {"phase": phase}}, Pod)


def steps(*pods: Pod) -> list[tuple[str, Any]]:
    return [(pod.metadata.name, requests) for pod, requests in next_resizes("kube-system", pods, NODE)]


def test_where_there_is_room_the_old_pod_keeps_its_requests() -> None:
    assert steps(tenants("600m"), switch("old", 1, WANTED), switch("new", 2, NONE)) == [("new", WANTED)]


def test_on_a_full_node_the_new_pod_gets_its_requests_when_the_old_one_has_gone() -> None:
    assert steps(tenants("800m"), switch("old", 1, WANTED), switch("new", 2, NONE)) == []
    assert steps(tenants("800m"), switch("new", 2, NONE)) == [("new", WANTED)]
    assert steps(tenants("100m"), switch("old", 1, NONE), switch("new", 2, WANTED)) == []
    assert steps(tenants("800m"), switch("old", 1, NONE)) == [("old", WANTED)], "the new one has failed, and is gone"


def test_requests_that_do_not_fit_wait() -> None:
    """The kubelet would evict others for them."""
    assert steps(tenants("801m"), switch("old", 1, WANTED), switch("new", 2, NONE)) == []


def test_only_our_running_pods_with_valid_requests_are_resized() -> None:
    assert steps(switch("new", 2, NONE, phase="Pending")) == []
    assert steps(tenants("0", annotations={REQUESTS: json.dumps(WANTED)})) == []
    assert steps(switch("new", 2, NONE, wanted='{"cpu": "much"}')) == steps(switch("new", 2, NONE, wanted="[")) == []


@pytest.mark.parametrize(
    ("spec", "status", "cpu"),
    [
        ({"initContainers": [asking("300m")]}, {}, 300),
        ({"initContainers": [asking("50m", restartPolicy="Always"), asking("0.06")]}, {}, 150),
        ({"initContainers": [asking("50m", restartPolicy="Always"), asking("2e-1")]}, {}, 250),
        ({"overhead": {"cpu": "10m"}, "resources": {"requests": {"cpu": "1"}}}, {}, 1010),
        ({}, {"containerStatuses": [{"name": "main", "allocatedResources": {"cpu": "400m"}}]}, 400),
    ],
)
def test_a_pod_counts_as_for_the_kubelet(spec: Manifest, status: Manifest, cpu: int) -> None:
    pod = msgspec.convert({"spec": {"containers": [asking("100m")], **spec}, "status": status}, Pod)
    assert requested_by(pod).cpu == cpu


def late(manifests: list[Manifest], kind: str, name: str) -> Any:
    annotations = find(manifests, kind, name)["spec"]["template"]["metadata"].get("annotations", {})
    if REQUESTS not in annotations:
        return None
    assert NONE.items() <= container(manifests, kind, name)["resources"]["requests"].items()
    return json.loads(annotations[REQUESTS])


@pytest.mark.tools
def test_pods_that_start_while_their_predecessor_counts_get_their_requests_late() -> None:
    values = {"config": {"morePlugins": {"flows": {}, "page": {}}}, "workloads": {"page": {"requests": {"cpu": 1}}}}
    manifests = render(MASTER_NODES="10.0.0.1,10.0.0.2,10.0.0.3", **values)
    assert late(manifests, "DaemonSet", "ovs-ovn") == late(manifests, "Deployment", "kube-ovn-controller") == WANTED
    assert late(manifests, "Deployment", "kube-ovn-page") == {"cpu": 1, "memory": "100Mi"}
    assert late(manifests, "Deployment", "kube-ovn-flows") and late(manifests, "Deployment", "ovn-reader")
    assert not late(render(), "Deployment", "kube-ovn-controller"), "its successor waits for its place on the only master"


@pytest.mark.tools
@pytest.mark.parametrize("limits", [WANTED, {"memory": None}], ids=["Guaranteed", "BestEffort without them"])
def test_a_pod_whose_class_would_change_starts_with_its_requests(limits: Manifest) -> None:
    manifests = render(**{"ovs-ovn": {"limits": limits}})
    assert container(manifests, "DaemonSet", "ovs-ovn")["resources"]["requests"] == WANTED


@pytest.fixture
def api() -> Iterator[ApiServer]:
    yield from running(FOR_SCHEDULER)


def run(api: ApiServer, pod: Manifest, ready: bool) -> None:
    status = {"phase": "Running", "conditions": [{"type": "Ready", "status": str(ready)}]}
    api.request("PATCH", f"{SYSTEM}/pods/{pod['metadata']['name']}/status", {"status": status}, content_type=MERGE)


def requests_of(api: ApiServer, pod: Manifest) -> Any:
    return get(api, f"{SYSTEM}/pods/{pod['metadata']['name']}")["spec"]["containers"][0]["resources"]["requests"]


@pytest.mark.kube
@pytest.mark.on_demand
async def test_an_upgrade_from_a_pod_with_requests_evicts_nobody(api: ApiServer) -> None:
    manifests, daemon_set = render(), "/apis/apps/v1/namespaces/kube-system/daemonsets/ovs-ovn"
    create(
        api,
        [
            one
            for one in manifests
            if one["kind"] == "ServiceAccount" or ("ovn-central" in one["metadata"]["name"] and "Role" in one["kind"])
        ],
    )
    create(api, [one for one in manifests if one["metadata"]["name"] == "ovn-central-late-requests"])
    add_node(api, "n1")
    released = find(render(), "DaemonSet", "ovs-ovn")
    released["spec"]["template"]["metadata"].pop("annotations", None)
    released["spec"]["template"]["spec"]["containers"][0]["resources"]["requests"] = WANTED
    released["spec"]["template"]["spec"]["containers"][0]["image"] = "ovnloom:before"
    create(api, [released])
    for name, namespace, cpu in (("app", "default", "3800m"), ("dns", "kube-system", "0")):
        spec = {"nodeName": "n1", "containers": [asking(cpu)]}
        create(api, [{"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": namespace}, "spec": spec}])

    def scheduled() -> list[Manifest]:
        assert "deletionTimestamp" not in get(api, "/api/v1/namespaces/default/pods/app")["metadata"], "it was preempted"
        return [pod for pod in pods_of(api, "ovs") if pod["spec"].get("nodeName")]

    with component(api, "kube-controller-manager", "--controllers=daemonset"), component(api, "kube-scheduler"):
        wait_for(scheduled)
        [old] = scheduled()
        run(api, old, ready=True)
        api.request("PATCH", daemon_set, {"spec": find(manifests, "DaemonSet", "ovs-ovn")["spec"]}, content_type=MERGE)
        wait_for(lambda: len(scheduled()) == 2)
        [new] = [pod for pod in scheduled() if pod["metadata"]["uid"] != old["metadata"]["uid"]]
        async with Client.load(str(kubeconfig_of(api, "ovn-central"))) as client:
            central = asyncio.create_task(late_requests.keep(client, "kube-system"))
            run(api, new, ready=False)
            api.request("DELETE", f"{SYSTEM}/pods/{old['metadata']['name']}", {"gracePeriodSeconds": 0})  # no kubelet ends it
            await asyncio.to_thread(wait_for, lambda: central.done() or requests_of(api, new) == WANTED)
            assert central.cancel()
            await asyncio.gather(central, return_exceptions=True)
        assert len(scheduled()) == 1
    assert "may resize only Pods of ovnloom" in api.attempt(token_of(api, "ovn-central"), "PATCH", f"{SYSTEM}/pods/dns/resize", {})
