"""An IP object that somebody made keeps an address for the pod of its name."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.engine import render
from ovnloom.sdk import IPS, PODS
from ovnloom.sdk.names import IP_ADDRESS, OWNER_UID, RESERVED_LABEL
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster


def page(name: str = "web.shop", **spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": name}, "spec": {"subnet": "ovn-default", **spec}}


def address(cluster: FakeCluster, name: str, space: str = "shop") -> str:
    lease = cluster.engine.ipam.lease(f"{name}.{space}")
    return lease.text if lease and cluster.get(PODS, name, space) else ""


def told(cluster: FakeCluster, name: str) -> str:
    return next((failure.message for failure in reversed(cluster.failures) if failure.key.name == name), "")


@pytest.fixture
def cluster() -> FakeCluster:
    return default_cluster()


def test_a_reservation_waits_for_its_pod_and_outlives_it(cluster: FakeCluster) -> None:
    cluster.apply(page(v4IpAddress="10.16.0.2", macAddress="02:00:00:00:00:09"))
    assert cluster.get(IPS, "web.shop").metadata.labels[RESERVED_LABEL] == "true"
    cluster.apply(pod("other", "shop"), pod("thief", "shop", annotations={IP_ADDRESS: "10.16.0.2"}))
    assert address(cluster, "other") == "10.16.0.3" and not address(cluster, "thief")
    again = cluster.restarted()
    assert not again.writes and not again.units
    for _ in range(2):
        again.apply(pod("web", "shop"))
        assert address(again, "web") == "10.16.0.2"
        assert again.get(PODS, "web", "shop").metadata.annotations["ovn.kubernetes.io/mac_address"] == "02:00:00:00:00:09"
        ip = again.get(IPS, "web.shop")
        assert ip.metadata.annotations[OWNER_UID] == again.get(PODS, "web", "shop").metadata.uid and ip.reserved
        again = again.restarted()
        assert not again.writes
        again.delete(PODS, "web", "shop")
        assert again.get(IPS, "web.shop").spec.v4_ip_address == "10.16.0.2"
    again.delete(IPS, "web.shop")
    assert address(again, "thief") == "10.16.0.2", "given back with the object"


def test_a_busy_controller_deletes_no_reservation(cluster: FakeCluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """It hears of the pod's end, and looks at the IP object only later."""
    cluster.apply(page(v4IpAddress="10.16.0.9"), pod("web", "shop"))
    monkeypatch.setattr(render, "MAX_CHANGES_PER_STEP", 1)
    uid = cluster.get(IPS, "web.shop").metadata.uid
    cluster.delete(PODS, "web", "shop")
    assert cluster.get(IPS, "web.shop").metadata.uid == uid
    cluster.apply(pod("other", "shop"), pod("web", "shop"))
    assert address(cluster, "web") == "10.16.0.9"


def test_a_reservation_without_an_address_gets_one(cluster: FakeCluster) -> None:
    cluster.apply(page())
    assert cluster.get(IPS, "web.shop").spec.v4_ip_address == "10.16.0.2"
    cluster.apply(pod("other", "shop"), pod("web", "shop"))
    assert (address(cluster, "web"), address(cluster, "other")) == ("10.16.0.2", "10.16.0.3")


def test_a_pod_that_is_seen_with_its_reservation_gets_it(cluster: FakeCluster) -> None:
    cluster.put(pod("web", "shop"))
    cluster.put(page(v4IpAddress="10.16.0.77"))
    cluster.settle()
    assert address(cluster, "web") == "10.16.0.77"


def test_a_deleted_reservation_of_a_living_pod_is_none_any_more(cluster: FakeCluster) -> None:
    cluster.apply(page(v4IpAddress="10.16.0.9"), pod("web", "shop"))
    cluster.delete(IPS, "web.shop")
    assert not cluster.get(IPS, "web.shop").reserved and address(cluster, "web") == "10.16.0.9"
    cluster.delete(PODS, "web", "shop")
    assert cluster.get(IPS, "web.shop") is None


def test_the_label_keeps_the_address_of_a_running_pod(cluster: FakeCluster) -> None:
    """As users of Kube-OVN do it."""
    cluster.apply(pod("web", "shop"))
    held = address(cluster, "web")
    cluster.apply({"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": {"name": "web.shop", "labels": {RESERVED_LABEL: "true"}}})
    cluster.delete(PODS, "web", "shop")
    cluster.apply(pod("other", "shop"), pod("web", "shop"))
    assert address(cluster, "web") == held


@pytest.mark.parametrize(
    ("made", "message"),
    [
        (page(subnet=""), "spec.subnet: is missing"),
        (page(subnet="nowhere"), "there is no Subnet 'nowhere'"),
        (page(v4IpAddress="10.99.0.1"), "10.99.0.1 is not in 10.16.0.0/16 of Subnet ovn-default"),
        (page(v4IpAddress="10.16.0.9 || 1"), "'10.16.0.9 || 1' is not an address"),
        (page(v4IpAddress="x" * 10_000), "is not an address"),
        (page(v6IpAddress="fd00::1"), "fd00::1 is not in 10.16.0.0/16"),
        (page(v4IpAddress="10.16.0.1"), "10.16.0.1 is the gateway"),
        (page(v4IpAddress="10.16.0.2"), "10.16.0.2 of subnet ovn-default is held by pods/shop/first"),
        (page(macAddress="mine"), "'mine' is not a MAC address"),
        (page(podType="Robot"), "spec.podType: 'Robot' is unknown"),
        (page("web"), "metadata.name: web is not <pod>.<namespace>"),
        (page("web.shop", podName="other"), "metadata.name: web.shop is not <pod>.<namespace>"),
    ],
)
def test_a_slip_is_told(cluster: FakeCluster, made: dict[str, Any], message: str) -> None:
    cluster.apply(pod("first", "shop"))
    cluster.apply(made)
    assert message in told(cluster, made["metadata"]["name"]) and len(told(cluster, made["metadata"]["name"])) < 300


@pytest.mark.parametrize("spelled", ["10.16.0.9/16", " 10.16.0.9", "010.16.0.9"])
def test_a_pod_that_asks_for_its_reserved_address_gets_it(cluster: FakeCluster, spelled: str) -> None:
    cluster.apply(page(v4IpAddress="10.16.0.9"), pod("web", "shop", annotations={IP_ADDRESS: spelled}))
    assert ("web.shop" in cluster.rows("Logical_Switch_Port")) == (spelled != "010.16.0.9")


def test_a_pod_that_asks_for_another_address_than_its_own_hears_of_the_reservation(cluster: FakeCluster) -> None:
    cluster.apply(page(v4IpAddress="10.16.0.9"), pod("web", "shop", annotations={IP_ADDRESS: "10.16.0.10"}))
    assert "10.16.0.9 is reserved for this pod by the IP object web.shop" in told(cluster, "web")
    assert "web.shop" not in cluster.rows("Logical_Switch_Port")


def test_a_reservation_in_a_further_network_says_whose_it_is(cluster: FakeCluster) -> None:
    """By its name alone it could be for a pod ``web.shop.storage.default`` in a Namespace ``ovn``."""
    cluster.apply(page("web.shop.storage.default.ovn", v4IpAddress="10.16.0.9"))
    assert "spec.namespace, spec.podName: are missing" in told(cluster, "web.shop.storage.default.ovn")
    cluster.apply(page("web.shop.storage.default.ovn", v4IpAddress="10.16.0.9", namespace="shop", podName="web"))
    assert cluster.get(IPS, "web.shop.storage.default.ovn").metadata.labels[RESERVED_LABEL] == "true"
