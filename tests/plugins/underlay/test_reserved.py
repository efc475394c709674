"""Addresses of a Subnet that somebody else answers at: nobody gets one, whichever way he asks."""

from __future__ import annotations

from collections.abc import Callable, Iterable
from typing import Any

import pytest

from ovnloom.core.kube.kinds import PODS
from ovnloom.sdk.names import ANNOTATION
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster
from tests.plugins.underlay.objects import in_network, manifest, network, subnet, vlan

FREE = "10.70.0.77"
RESERVED = {
    "10.70.0.1": "the gateway of subnet wire",
    "10.70.0.2": "the address of node n1",
    "10.70.0.50": "kept for service wire/lb",
    "10.70.0.60": "shared by pods (spec.vips of subnet wire)",
}
BALANCED = {
    "apiVersion": "v1",
    "kind": "Service",
    "metadata": {"name": "lb", "namespace": "wire"},
    "spec": {"type": "LoadBalancer", "clusterIP": "10.96.0.9", "clusterIPs": ["10.96.0.9"], "ports": [{"port": 80}]},
    "status": {"loadBalancer": {"ingress": [{"ip": "10.70.0.50"}]}},
}


def asking(name: str = "p", **notes: str) -> dict[str, Any]:
    return pod(name, "wire", annotations={ANNOTATION + key: value for key, value in notes.items()})


ASKERS: dict[str, Callable[[str], dict[str, Any]]] = {
    "ip_address": lambda address: asking(ip_address=address),
    "ip_pool": lambda address: asking(ip_pool=address),
    "a Vip": lambda address: manifest("Vip", "v", subnet="wire", v4ip=address),
    "a reservation": lambda address: manifest("IP", "p.wire", subnet="wire", v4IpAddress=address),
    "the router": lambda address: wire(u2oInterconnection=True, u2oInterconnectionIP=address),
}


def wire(**spec: Any) -> dict[str, Any]:
    return subnet(gateway="10.70.0.1", vips=["10.70.0.60"], enableExternalLBAddress=True, **spec)


def held(world: FakeCluster) -> Iterable[str]:
    return [lease.text for lease in world.engine.ipam.leases("wire")]


@pytest.fixture
@built_once
def world() -> FakeCluster:
    made = default_cluster()
    made.apply(network(), vlan("office", 10), in_network("n1", "10.70.0.2"), wire(), BALANCED)
    made.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "wire"}})
    return made


@pytest.mark.parametrize("address", RESERVED)
@pytest.mark.parametrize("asker", ASKERS)
def test_nobody_gets_them(world: FakeCluster, asker: str, address: str) -> None:
    world.apply(ASKERS[asker](address))
    assert address not in held(world)
    said = " ".join(failure.message for failure in world.failures)
    assert f"{address} is {RESERVED[address]}; choose another address" in said or (asker, address) == ("the router", "10.70.0.1"), said


@pytest.mark.parametrize("address", RESERVED)
@pytest.mark.parametrize("asker", ASKERS)
def test_nor_does_who_waits_while_the_controller_starts(world: FakeCluster, asker: str, address: str) -> None:
    world.put(ASKERS[asker](address))
    assert address not in held(world.restarted())


@pytest.mark.parametrize("asker", ASKERS)
def test_others_they_get(world: FakeCluster, asker: str) -> None:
    world.apply(ASKERS[asker](FREE))
    assert held(world) == [FREE]


def test_the_next_of_a_list_is_taken(world: FakeCluster) -> None:
    world.apply(asking(ip_pool=",".join(["10.99.0.1", *RESERVED, FREE])))
    assert held(world) == [FREE]


def test_pods_send_only_with_those_that_they_share(world: FakeCluster) -> None:
    world.apply(asking(ip_address=FREE, port_vips=",".join(RESERVED)))
    [allowed] = world.rows("Logical_Switch_Port")["p.wire"]["port_security"]  # type: ignore[misc]
    assert allowed.split()[1:] == [FREE, "10.70.0.60"]
    assert "'10.70.0.2' is left out: it is the address of node n1" in " ".join(failure.message for failure in world.failures)


def test_the_webhook_says_so(world: FakeCluster) -> None:
    for address, what in RESERVED.items():
        assert f"{address} is {what}; choose another address" in " ".join(world.refused(asking(ip_address=address)))


def test_a_pod_that_had_it_before_keeps_it_and_the_next_one_gets_another(world: FakeCluster) -> None:
    owner = [{"apiVersion": "apps/v1", "kind": "StatefulSet", "name": "db", "uid": "db", "controller": True}]
    first = asking("db-0")
    first["metadata"]["ownerReferences"] = owner
    world.apply(first)
    [address] = held(world)
    world.apply(in_network("n2", address))
    assert held(world) == [address]
    second = asking("db-0") | {"spec": {**first["spec"]}}
    second["metadata"] |= {"ownerReferences": owner, "uid": "another"}
    world.delete(PODS, "db-0", "wire")
    world.apply(second)
    assert held(world) and address not in held(world)


def test_an_address_is_free_again(world: FakeCluster) -> None:
    """A pod that asked for it waits, and gets it."""
    world.apply(asking(ip_address="10.70.0.50"))
    assert not held(world)
    world.delete(world.kind_of(BALANCED), "lb", "wire")
    assert held(world) == ["10.70.0.50"]


def test_excluded_addresses_are_for_who_asks(world: FakeCluster) -> None:
    world.apply(wire(excludeIps=[FREE]), asking(ip_address=FREE))
    assert held(world) == [FREE]
