"""What the API server makes of what this plugin writes: nothing that would have to be written again."""

from __future__ import annotations

import json
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest

from ovnloom.core.desired.publish import difference
from ovnloom.core.kube.resource import Metadata
from ovnloom.plugins.service import rows
from ovnloom.plugins.service.model import SERVICES, Service, ServicePort, SwitchLbRule, SwitchLbRuleSpec
from tests.functional.apiserver import ApiServer, crds, running

pytestmark = pytest.mark.kube


@pytest.fixture(scope="module")
def apiserver() -> Iterator[ApiServer]:
    yield from running()


@pytest.mark.parametrize(
    "spec",
    [
        {"selector": ["app:web"], "ports": [ServicePort("http", "TCP", 80, 8080), ServicePort("dns", "UDP", 53, 53)]},
        {"selector": ["app:web"], "ports": [ServicePort("", "TCP", 80, 8080)], "session_affinity": "ClientIP"},
        {"endpoints": ["10.0.0.9"], "ports": [ServicePort("", "SCTP", 80, 8080)], "session_affinity": "None"},
    ],
)
def test_the_service_of_a_rule_is_taken_as_it_is(apiserver: ApiServer, spec: dict[str, Any]) -> None:
    name = f"r{len(str(spec))}"
    rule = SwitchLbRule(Metadata(name=name, uid="7"), SwitchLbRuleSpec(vip="10.0.0.5", **spec))
    child = rows.rule_service(rule, "ovn-cluster")
    apiserver.request("POST", "/api/v1/namespaces/default/services", dict(child.manifest))
    held = apiserver.request("GET", f"/api/v1/namespaces/default/services/slr-{name}")
    assert difference(SERVICES, child, msgspec.json.decode(held, type=Service)) == {}


def test_the_crd_is_taken_and_keeps_every_field(apiserver: ApiServer) -> None:
    apiserver.install(*crds("switch-lb-rules"))
    ports = [{"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}]
    spec = {
        "vip": "10.0.0.5",
        "namespace": "shop",
        "selector": ["a:b"],
        "endpoints": ["10.0.0.9"],
        "sessionAffinity": "ClientIP",
        "ports": ports,
    }
    rule = {"apiVersion": "kubeovn.io/v1", "kind": "SwitchLBRule", "metadata": {"name": "front"}, "spec": spec}
    assert json.loads(apiserver.request("POST", "/apis/kubeovn.io/v1/switch-lb-rules", rule))["spec"] == spec
