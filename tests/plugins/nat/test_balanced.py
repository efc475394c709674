"""RouterLBRules: one address outside for several Pods."""

from __future__ import annotations

from typing import Any

import msgspec
import pytest

from ovnloom.plugins.nat.rules import ROUTER_LB_RULES
from ovnloom.plugins.service.model import SERVICES, SWITCH_LB_RULES
from ovnloom.sdk.names import REMEMBERS_CLIENTS
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.copies import built_once
from tests.plugins.nat.test_rules import E1, NAT, A, B, dnat
from tests.plugins.nat.test_rules import why as why_of
from tests.plugins.nat.words import eip, outside
from tests.plugins.service.words import endpoint, piece
from tests.plugins.underlay.objects import manifest

HTTP = {"name": "http", "port": 80, "targetPort": 8080, "protocol": "TCP"}
DNS = {"name": "dns", "port": 53, "targetPort": 5353, "protocol": "UDP"}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = outside(*NAT)
    made.apply(pod("a", "shop", labels={"app": "web"}), pod("b", "shop", labels={"app": "web"}), eip("e1"), eip("e2"))
    return made


def rule(name: str = "web", **spec: Any) -> dict[str, Any]:
    wanted = {"vpc": "blue", "ovnEip": "e1", "namespace": "shop", "selector": ["app:web"], "ports": [HTTP], **spec}
    return manifest("RouterLBRule", name, **wanted)


def balanced(cluster: FakeCluster) -> dict[str, dict[str, str]]:
    """By balancer, of those that the router of the Vpc has."""
    [router] = [row for name, row in cluster.rows("Logical_Router").items() if name == "blue"]
    return {name: dict(row["vips"]) for name, row in cluster.rows("Load_Balancer").items() if row.uuid in router["load_balancer"]}


def status(cluster: FakeCluster, name: str = "web") -> dict[str, Any]:
    return dict(msgspec.json.decode(cluster.get(ROUTER_LB_RULES, name).status))


def test_pods_are_found_by_their_labels(cluster: FakeCluster) -> None:
    cluster.apply(node("n1", annotations={REMEMBERS_CLIENTS: "true"}), rule(ports=[HTTP, DNS], sessionAffinity="ClientIP"))
    made = cluster.get(SERVICES, "rlr-web", "shop")
    assert made.spec.selector == {"app": "web"} and made.metadata.annotations["ovn.kubernetes.io/router_lb_vip"] == E1
    ports = [{"name": "http", "protocol": "TCP", "port": 8080}, {"name": "dns", "protocol": "UDP", "port": 5353}]
    found = piece(endpoint(A), endpoint(B), name="rlr-web-1", ports=ports)
    found["metadata"] |= {"namespace": "shop", "labels": {"kubernetes.io/service-name": "rlr-web"}}
    cluster.apply(found)
    for now in (cluster, cluster.restarted()):
        vips = {vip: {*backends.split(",")} for one in balanced(now).values() for vip, backends in one.items()}
        assert vips == {f"{E1}:80": {f"{A}:8080", f"{B}:8080"}, f"{E1}:53": {f"{A}:5353", f"{B}:5353"}}
        assert status(now).items() >= {"ports": "80/TCP,53/UDP", "service": "shop/rlr-web"}.items()
        assert not now.failures
    cluster.delete(ROUTER_LB_RULES, "web")
    assert not balanced(cluster) and cluster.get(SWITCH_LB_RULES, "rlr-web") is None


def test_addresses_can_be_listed(cluster: FakeCluster) -> None:
    cluster.apply(rule(selector=[], endpoints=[A]))
    assert balanced(cluster) == {"switch-lb-rule:rlr-web:tcp": {f"{E1}:80": f"{A}:8080"}}
    cluster.apply(rule(selector=[], endpoints=[A], ovnEip="nowhere"))
    assert balanced(cluster) == {"switch-lb-rule:rlr-web:tcp": {f"{E1}:80": f"{A}:8080"}}
    [ready] = status(cluster)["conditions"]
    assert "there is no OvnEip 'nowhere'" in ready["message"] and f"stays in effect, for {E1}" in ready["message"]


def test_a_port_is_for_one_rule_of_any_kind(cluster: FakeCluster) -> None:
    cluster.apply(rule(selector=[], endpoints=[A], ports=[HTTP, DNS]), dnat("late"), dnat("free", externalPort="81"))
    assert "port 80/tcp of e1 is taken by RouterLBRule web" in why_of(cluster, "late") and not why_of(cluster, "free")
    cluster.apply(rule("second", selector=[], endpoints=[B], ports=[DNS]))
    assert "port 53/udp of e1 is taken by RouterLBRule web" in status(cluster, "second")["conditions"][0]["message"]


def test_answers_of_the_default_vpc_leave_as_they_came(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), pod("c", labels={"app": "web"}))
    cluster.apply(rule(vpc="ovn-cluster", namespace="default"))
    policies = {row["match"]: row for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 29260}
    [match] = [match for match in policies if match.startswith("ip4")]
    name = match.split("$")[1].split("_v4")[0]
    assert match.endswith("_v4 && tcp.src == 8080") and cluster.rows("Address_Set")[f"{name}_v4"]["addresses"] == {"10.16.0.2"}
