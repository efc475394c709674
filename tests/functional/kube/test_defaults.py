"""What is added to manifests is what the API server adds, as far as plugins read it."""

from __future__ import annotations

import json
from typing import Any

import msgspec
import pytest

from ovnloom.cli.plan.defaults import pod_labels, with_defaults
from ovnloom.core.kube.resource import Kind
from ovnloom.core.kube.wire import decode
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.service.model import SERVICES
from tests.functional.apiserver import ApiServer

pytestmark = pytest.mark.kube

EVERYBODY: dict[str, Any] = {"podSelector": {}}
PORTS = [{"port": 80}, {"name": "dns", "protocol": "UDP", "port": 53, "targetPort": 5353}]
POLICIES: dict[str, dict[str, Any]] = {
    "nothing": EVERYBODY,
    "no egress": {**EVERYBODY, "egress": []},
    "egress": {**EVERYBODY, "egress": [{"ports": [{"port": 53}, {"port": 53, "protocol": "UDP"}]}]},
    "types": {**EVERYBODY, "policyTypes": ["Egress"], "ingress": [{"ports": [{"port": "http"}]}]},
}
NAMED = [{**port, "name": port.get("name", "web")} for port in PORTS]
SPECS: dict[str, dict[str, Any]] = {
    "plain": {"ports": [{"port": 80}]},
    "ports": {"ports": NAMED, "selector": {"app": "web"}},
    "affinity": {"ports": NAMED, "sessionAffinity": "ClientIP"},
    "node ports": {"ports": NAMED, "type": "NodePort", "externalTrafficPolicy": "Local"},
    "balancer": {"ports": NAMED, "type": "LoadBalancer"},
    "external": {"ports": NAMED, "externalIPs": ["192.0.2.7"]},
    "headless": {"ports": NAMED, "clusterIP": "None"},
    "name": {"type": "ExternalName", "externalName": "example.com"},
}


def stored(apiserver: ApiServer, path: str, body: dict[str, Any]) -> Any:
    return json.loads(apiserver.request("POST", f"{path}?dryRun=All", body))


def spec(kind: Kind[Any], body: Any) -> Any:
    return decode(kind, json.dumps(body).encode()).spec


@pytest.mark.parametrize("words", POLICIES.values(), ids=POLICIES.keys())
def test_policies(apiserver: ApiServer, words: dict[str, Any]) -> None:
    body = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "a", "namespace": "default"}, "spec": words}
    answer = stored(apiserver, "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies", body)
    assert spec(NETWORK_POLICIES, with_defaults(body)) == spec(NETWORK_POLICIES, answer)


@pytest.mark.parametrize("words", SPECS.values(), ids=SPECS.keys())
def test_services(apiserver: ApiServer, words: dict[str, Any]) -> None:
    body = {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "a", "namespace": "default"}, "spec": words}
    answer = stored(apiserver, "/api/v1/namespaces/default/services", body)
    for port in answer["spec"].get("ports", ()):
        port.pop("nodePort", None)  # only the cluster can choose it, and the addresses
    addresses = {"cluster_ip": "", "cluster_ips": []}
    ours, theirs = (msgspec.structs.replace(spec(SERVICES, one), **addresses) for one in (with_defaults(body), answer))
    assert ours == theirs


def test_a_namespace_has_its_name_as_a_label(apiserver: ApiServer) -> None:
    body = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "shop", "labels": {"team": "a"}}}
    answer = stored(apiserver, "/api/v1/namespaces", body)
    assert with_defaults(body)["metadata"]["labels"] == answer["metadata"]["labels"]


def test_the_pods_of_a_job_have_labels(apiserver: ApiServer) -> None:
    pod = {"spec": {"restartPolicy": "Never", "containers": [{"name": "a", "image": "a"}]}}
    body = {"apiVersion": "batch/v1", "kind": "Job", "metadata": {"name": "migrate", "namespace": "default"}, "spec": {"template": pod}}
    labels = stored(apiserver, "/apis/batch/v1/namespaces/default/jobs", body)["spec"]["template"]["metadata"]["labels"]
    ours = pod_labels("Job", body, "migrate-1")
    assert ours.keys() == labels.keys()
    assert {name: value for name, value in ours.items() if value != "unknown"}.items() <= labels.items()
