"""Pods that leave a Service keep their external connections: the router still translates their replies."""

from __future__ import annotations

from dataclasses import replace

import pytest

from ovnloom.cli.trace.walk import Verdict
from ovnloom.plugins.loadbalancer import former
from ovnloom.plugins.loadbalancer.model import SERVICES
from ovnloom.sdk import IPS, PODS
from ovnloom.sdk.names import EXTERNAL_SUBNET, IP_ADDRESS, external_lease_name
from ovnloom.sdk.testing import FakeCluster, counts, pod
from tests.plugins.events import complaints
from tests.plugins.loadbalancer.test_serving import FAR, traced
from tests.plugins.loadbalancer.words import DUAL, FIRST, FIRST6, balanced, connected, ingress, on_router, told
from tests.plugins.service.words import endpoint, piece
from tests.plugins.vpc.objects import gateway, manifest, physical

OLD, NEW = "10.16.0.2", "10.16.0.3"
TO_NEW = piece(endpoint(NEW, "new"))
ONLY_NEW = {f"{FIRST}:80": f"{NEW}:8080"}
SWITCHED = {**ONLY_NEW, f"{FIRST}:65534": f"{OLD}:8080"}


@pytest.fixture
def cluster() -> FakeCluster:
    return connected(pod("new"), balanced(selector={"app": "web"}))


def test_a_former_endpoint_stays_until_its_pod_ends(cluster: FakeCluster) -> None:
    cluster.apply(TO_NEW)
    assert on_router(cluster) == SWITCHED
    [replying] = (row for name, row in cluster.rows("Address_Set").items() if name.startswith("lb."))
    assert replying["addresses"] == {OLD, NEW}
    assert traced(cluster, FAR, f"{FIRST}:65534").verdict is Verdict.DROPPED
    assert f"no longer endpoints, but their external connections go on: {OLD}:8080" in cluster.ask("explain", SERVICES, "web", "default")
    cluster.delete(PODS, "web", "default")
    assert on_router(cluster) == ONLY_NEW
    assert not complaints(cluster)


def test_it_changes_places_in_one_transaction(cluster: FakeCluster) -> None:
    before = cluster.database.transactions
    cluster.apply(TO_NEW)
    assert cluster.database.transactions == before + 1


def test_a_restart_keeps_it_without_a_write(cluster: FakeCluster) -> None:
    cluster.apply(TO_NEW)
    before = cluster.database.transactions
    restarted = cluster.restarted()
    assert (on_router(restarted), restarted.database.transactions, restarted.writes) == (SWITCHED, before, [])


def test_it_may_leave_while_no_controller_runs(cluster: FakeCluster) -> None:
    cluster.put(TO_NEW)
    assert on_router(cluster.restarted()) == SWITCHED


def test_it_is_kept_while_no_router_serves_the_address(cluster: FakeCluster) -> None:
    cluster.apply(TO_NEW)
    cluster.apply(gateway(1, label="false"))
    cluster.apply(gateway(1))
    assert on_router(cluster) == SWITCHED


def test_another_pod_with_its_address_is_no_former_endpoint(cluster: FakeCluster) -> None:
    cluster.apply(TO_NEW)
    cluster.remove(PODS, "web", "default")
    cluster.put(pod("web", annotations={IP_ADDRESS: OLD}))
    assert on_router(cluster.restarted()) == ONLY_NEW


def test_a_former_target_port_stays(cluster: FakeCluster) -> None:
    cluster.apply(piece(endpoint(OLD, "web"), ports=[{"name": "", "protocol": "TCP", "port": 9090}]))
    assert on_router(cluster) == {f"{FIRST}:80": f"{OLD}:9090", f"{FIRST}:65534": f"{OLD}:8080"}


def test_both_families_beside_an_unready_endpoint() -> None:
    cluster = connected(pod("new", "blue"), balanced("web", "blue", clusterIPs=DUAL))
    cluster.apply(piece(endpoint("10.66.0.3", "new", ready=False), namespace="blue"), piece(namespace="blue", name="web-6"))
    assert {vip: backends for vip, backends in on_router(cluster, "blue").items() if backends} == {
        f"{FIRST}:65535": "10.66.0.3:8080",
        f"{FIRST}:65534": "10.66.0.2:8080",
        f"[{FIRST6}]:65534": "[fd00:66::2]:8080",
    }


def test_udp_flows_move() -> None:
    ports = [{"name": "", "protocol": "UDP", "port": 8080}]
    cluster = connected(pod("new"), piece(endpoint(OLD, "web"), ports=ports), balanced(ports=[{"port": 80, "protocol": "UDP"}]))
    cluster.apply(piece(endpoint(NEW, "new"), ports=ports))
    assert on_router(cluster) == ONLY_NEW


def test_it_gives_way_to_a_service_in_another_subnet(cluster: FakeCluster) -> None:
    cluster.apply(*physical("dmz", "10.7.0.0/24", tag=7), manifest("Vpc", "ovn-cluster", extraExternalSubnets=["dmz"]))
    cluster.apply(TO_NEW)
    cluster.apply(piece(endpoint(OLD, "web"), of="second"))
    cluster.apply(balanced("second", annotations={EXTERNAL_SUBNET: "dmz"}, selector={"app": "web"}, clusterIP="10.96.0.21"))
    assert on_router(cluster) == {**ONLY_NEW, "10.7.0.3:80": f"{OLD}:8080"}
    assert ingress(cluster, "second") == ["10.7.0.3"]
    assert not told(cluster, "second")


def test_a_new_endpoint_costs_one_write_and_its_readiness_none(cluster: FakeCluster) -> None:
    cluster.writes.clear()
    cluster.apply(piece(endpoint(OLD, "web"), endpoint(NEW, "new", ready=False)))
    cluster.apply(piece(endpoint(OLD, "web"), endpoint(NEW, "new")))
    assert sum(counts(cluster.writes).values()) == 1


@pytest.mark.parametrize("text", ["", "[]", '{"80": {}}', '{"0/tcp": {"10.16.0.3": "a/b"}}', '{"80/tcp": {"x": "y"}}'])
def test_a_damaged_record_is_written_again(cluster: FakeCluster, text: str) -> None:
    name = external_lease_name("default", "web")
    good = cluster.get(IPS, name).metadata.annotations[former.RECORD]
    cluster.apply({"apiVersion": IPS.api_version, "kind": IPS.kind, "metadata": {"name": name, "annotations": {former.RECORD: text}}})
    assert cluster.get(IPS, name).metadata.annotations[former.RECORD] == good
    assert not complaints(cluster)


def test_too_many_endpoints_are_reported(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(former, "MAX_RECORD", replace(former.MAX_RECORD, most=10))
    cluster.apply(TO_NEW)
    assert "has too many endpoints to record" in told(cluster)
