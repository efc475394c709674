"""Addresses out of a list, of one family."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS
from ovnloom.sdk.testing import FakeCluster, pod

PREFIX = "ovn.kubernetes.io/"
DUAL = {
    "apiVersion": "kubeovn.io/v1",
    "kind": "Subnet",
    "metadata": {"name": "net"},
    "spec": {"cidrBlock": "10.1.0.0/24,fd01::/112", "namespaces": ["shop"]},
}


@pytest.fixture
def shop(world: FakeCluster) -> FakeCluster:
    world.apply(DUAL)
    return world


def asking(name: str, owner: str = "", **notes: str) -> dict[str, Any]:
    owners = [{"kind": "StatefulSet", "name": owner, "uid": "u", "controller": True}] if owner else []
    return pod(name, "shop", annotations={PREFIX + key: value for key, value in notes.items()}, ownerReferences=owners)


def address(world: FakeCluster, name: str) -> str | None:
    found: str | None = world.get(PODS, name, "shop").metadata.annotations.get(PREFIX + "ip_address")
    return found


def test_pods_take_the_first_free_address_of_the_list_and_wait_for_one(shop: FakeCluster) -> None:
    pool = "10.1.0.100,10.1.0.101"
    shop.apply(asking("unlike", ip_address="10.1.0.9"), *(asking(name, ip_pool=pool, ip_family="ipv4") for name in "abc"))
    assert [address(shop, name) for name in "abc"] == ["10.1.0.100", "10.1.0.101", None]
    assert shop.failures[-1].reason == "AcquireAddressFailed" and "all 2 addresses are held; add one" in shop.failures[-1].message
    shop.delete(PODS, "unlike", "shop")
    assert address(shop, "c") is None
    shop.delete(PODS, "b", "shop")
    assert address(shop, "c") == "10.1.0.101"


def test_each_that_waits_for_an_address_by_its_name_gets_it(shop: FakeCluster) -> None:
    """Also if another waits longer, for another address."""
    shop.apply(*(asking(f"holds{n}", ip_address=f"10.1.0.{n}") for n in (5, 6)))
    shop.apply(*(asking(f"waits{n}", ip_address=f"10.1.0.{n}") for n in (5, 6)))
    shop.delete(PODS, "holds6", "shop")
    assert (address(shop, "waits6") or "").startswith("10.1.0.6,")


def test_a_statefulsets_pods_have_the_entry_of_their_ordinal(shop: FakeCluster) -> None:
    pool = "10.1.0.100,fd01::100;10.1.0.101,fd01::101"
    shop.apply(*(asking(f"db-{n}", "db", ip_pool=pool) for n in (1, 0, 2)))
    assert [address(shop, f"db-{n}") for n in range(3)] == ["10.1.0.100,fd01::100", "10.1.0.101,fd01::101", None]
    assert "has 2 entries, and none for pod db-2" in shop.failures[-1].message


def test_one_pair_is_no_list_of_two(shop: FakeCluster) -> None:
    shop.apply(asking("web", ip_pool="10.1.0.100,FD01::100"))
    assert address(shop, "web") == "10.1.0.100,fd01::100"


@pytest.mark.parametrize(("family", "start"), [("ipv4", "10.1.0."), ("IPv6", "fd01::")])
def test_one_family_of_a_subnet_with_both_also_after_a_restart(shop: FakeCluster, family: str, start: str) -> None:
    shop.apply(asking("web", ip_family=family))
    given = address(shop, "web")
    assert given and given.startswith(start) and "," not in given
    again = shop.restarted()
    assert address(again, "web") == given and not again.writes and not again.units


def test_a_family_that_the_subnet_lacks(world: FakeCluster) -> None:
    world.apply(pod("web", annotations={PREFIX + "ip_family": "ipv6"}))
    assert "requested ip family IPv6 does not match subnet ovn-default protocol IPv4" in world.failures[-1].message
