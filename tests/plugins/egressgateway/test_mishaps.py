"""What must not disturb a running gateway: restarts, refused edits of the objects around it, and other tenants."""

from __future__ import annotations

from functools import partialmethod
from typing import Any

import pytest

from ovnloom.core.engine.engine import Engine
from ovnloom.plugins.egressgateway.model import GatewaySpec
from ovnloom.plugins.egressgateway.validate import unsupported
from ovnloom.sdk import PODS
from ovnloom.sdk.names import ALLOW_ROUTES, APPLIED_SPEC, NIC
from ovnloom.sdk.testing import FakeCluster, pod
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.plugins.egressgateway.objects import (
    BFD,
    IMAGE,
    TEAM,
    address,
    answer,
    controller,
    deployment,
    gateway,
    hops,
    message,
    prepared,
    sources,
    start,
    status,
)
from tests.plugins.egressgateway.test_gateways import BGP, ROUTED, WEB, two_replicas
from tests.plugins.vpc.objects import Manifest, manifest


def annotated(document: Manifest, key: str, value: str) -> Manifest:
    return {**document, "metadata": {**document["metadata"], "annotations": {key: value}}}


def image(cluster: FakeCluster) -> str:
    return str(cluster.get(DEPLOYMENTS, "out", TEAM).spec.template.spec.containers[0].image)


def test_a_controller_that_starts_in_many_steps_writes_nothing(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, _, _ = two_replicas(bfd=BFD, selectors=WEB, policies=ROUTED, trafficPolicy="Local")
    answer(cluster, "a")
    answer(cluster, "b")
    monkeypatch.setattr(Engine, "step", partialmethod(Engine.step, limit=1))
    restarted = cluster.restarted()
    assert not [op for unit in restarted.units for op in unit.ops] and not restarted.writes


def test_a_wrong_default_subnet_of_the_vpc_does_not_remove_the_gateway() -> None:
    cluster = prepared(manifest("Vpc", "blue", defaultSubnet="inside"), gateway(internalSubnet=""))
    start(cluster, "a", "n1")
    cluster.apply(manifest("Vpc", "blue", defaultSubnet="nowhere"))
    assert hops(cluster) == [{address(cluster, "a")}] and "there is no Subnet 'nowhere'" in message(cluster)


def test_an_invalid_gateway_stays_if_its_external_subnet_is_invalid_too_when_the_controller_starts() -> None:
    cluster, a, b = two_replicas()
    cluster.apply(manifest("Subnet", "wire", gateway="nonsense"), gateway(replicas=2, bandwidth={"egress": "0.001M"}))
    cluster = cluster.restarted()
    assert hops(cluster) == [{a, b}] and cluster.get(DEPLOYMENTS, "out", TEAM)


def test_a_source_stays_if_its_subnet_is_refused_another_vpc() -> None:
    cluster, _, _ = two_replicas()
    cluster.apply(manifest("Subnet", "inside", vpc="nowhere"))
    assert sources(cluster) == {"10.84.0.0/24"}


def test_a_gateway_fails_over_while_the_name_of_the_nic_is_wrong() -> None:
    cluster, a, _ = two_replicas()
    cluster.apply(annotated(manifest("Subnet", "wire"), NIC, "eth 1"))
    cluster.delete(PODS, "b", TEAM)
    assert hops(cluster) == [{a}] and cluster.pod_config("a", TEAM) and "'eth 1' is not the name of a network device" in message(cluster)


def test_the_older_gateway_keeps_its_sources_while_it_names_a_wrong_vpc() -> None:
    cluster = prepared(gateway())
    cluster.apply(gateway("second"))
    cluster.apply(gateway(vpc="bleu"))
    assert sources(cluster) == {"10.84.0.0/24"} and not sources(cluster, "second")


@pytest.mark.parametrize(
    ("wrong", "said"),
    [
        ({"externalIPs": ["172.18.0.1"]}, "spec.externalIPs: 172.18.0.1 is the gateway of"),
        ({"bfd": {**BFD, "minTX": 1}}, "spec.bfd.minTX: 1 ms is too short"),
    ],
)
def test_an_edit_that_cannot_work_leaves_the_replica_alone(wrong: dict[str, Any], said: str) -> None:
    cluster = prepared(gateway(externalIPs=["172.18.0.77"]))
    before = deployment(cluster)
    cluster.apply(gateway(**wrong))
    assert deployment(cluster) == before and said in message(cluster)


def test_replicas_get_a_new_image_only_when_the_controller_runs_with_it() -> None:
    cluster = prepared(gateway())
    stuck = {"observedGeneration": 99, "replicas": 2, "updatedReplicas": 1}
    cluster.apply({**controller("example.com/typo:2"), "status": stuck})
    assert image(cluster) == IMAGE
    cluster.apply({**controller("example.com/ovnloom:2"), "status": {**stuck, "replicas": 1}})
    assert image(cluster) == "example.com/ovnloom:2"
    cluster.delete(DEPLOYMENTS, "kube-ovn-controller", "kube-system")
    assert image(cluster) == "example.com/ovnloom:2"


def test_a_namespace_that_may_no_longer_speak_bgp_stops() -> None:
    cluster = prepared(BGP, gateway(policies=ROUTED, bgpConf="fabric"))
    cluster.apply(annotated({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": TEAM}}, ALLOW_ROUTES, "false"))
    assert "may not announce routes" in message(cluster) and cluster.get(DEPLOYMENTS, "out", TEAM) is None


def test_a_hold_time_of_zero_is_the_default_as_clients_in_go_send_it() -> None:
    assert not prepared().refused({**BGP, "spec": {**BGP["spec"], "holdTime": "0s", "keepaliveTime": "30s"}})


VALID = '"vpc": "blue", "internalSubnet": "inside", "externalSubnet": "wire", "policies": [{"subnets": ["inside"]}]'


@pytest.mark.parametrize(
    "garbage",
    [
        '"selectors": [{"podSelector": {"matchExpressions": ["app"]}}]',
        '"selectors": [{"podSelector": {"matchLabels": 5}}]',
        '"resources": {"a": ' + "[" * 50_000 + "]" * 50_000 + "}",
    ],
    ids=["expression", "labels", "deep"],
)
def test_garbage_as_last_valid_spec_stops_no_other_gateway(garbage: str) -> None:
    cluster = prepared(annotated(gateway("bad", externalSubnet="nowhere"), APPLIED_SPEC, f"{{{VALID}, {garbage}}}"))
    cluster.apply(gateway())
    assert sources(cluster) == {"10.84.0.0/24"} and cluster.get(DEPLOYMENTS, "bad", TEAM) is None


def test_deeply_nested_observability_raises_nothing() -> None:
    """Younger gateways check it too. From Python 3.12 on, JSON may be nested more deeply than calls."""
    nested: dict[str, Any] = {}
    for _ in range(2000):
        nested = {"a": nested}
    assert not list(unsupported(GatewaySpec(observability=nested)))


def test_copies_of_a_replica_get_only_so_many_sessions_and_addresses() -> None:
    cluster = prepared(gateway(bfd=BFD))
    template = deployment(cluster)["spec"]["template"]["metadata"]
    cluster.apply(*({**pod(f"copy{number:02}", TEAM, **template), "status": {"phase": "Running"}} for number in range(32)))
    assert len(cluster.rows("BFD")) == 30 and cluster.pod_config("copy31", TEAM) is None


def test_it_is_not_ready_before_the_spare_replicas_are_gone() -> None:
    cluster, _, _ = two_replicas()
    cluster.apply(gateway(replicas=1))
    assert message(cluster).startswith("2 Pods run, and spec.replicas is 1; connections with SNAT that move to another replica")
    cluster.delete(PODS, "b", TEAM)
    assert status(cluster)["ready"]


@pytest.mark.parametrize(
    ("toleration", "said"), [({"operator": "exists"}, "operator: 'exists' is unknown"), ({"key": 5}, "Expected `str`")]
)
def test_a_toleration_that_the_api_server_would_refuse_is_named(toleration: dict[str, object], said: str) -> None:
    cluster = prepared(gateway())
    start(cluster, "a", "n1")
    cluster.apply(gateway(tolerations=[toleration]))
    assert "spec.tolerations[0]" in message(cluster) and said in message(cluster)
    assert hops(cluster) == [{address(cluster, "a")}]
