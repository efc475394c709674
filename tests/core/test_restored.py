"""The store of the API server was restored from a backup: objects are as they were, those that came since are gone, and some are back."""

from __future__ import annotations

from collections import Counter
from collections.abc import Mapping
from random import Random

import pytest

from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.names import IP_ADDRESS
from ovnloom.core.kube.resource import Object
from ovnloom.core.kube.wire import version_of
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.thorough import FULL

CLUSTER = """
apiVersion: v1
kind: Node
metadata: {name: n1}
---
apiVersion: kubeovn.io/v1
kind: Subnet
metadata: {name: blue}
spec: {cidrBlock: 10.20.0.0/28, namespaces: [team]}
---
apiVersion: apps/v1
kind: StatefulSet
metadata: {name: db, namespace: team, uid: u}
spec: {replicas: 3}
"""
OWNED = {"ownerReferences": [{"kind": "StatefulSet", "name": "db", "uid": "u", "controller": True}]}


def made(name: str) -> dict[str, object]:
    return pod(name, "team", **(OWNED if name.startswith("db") else {}))


def backup(world: FakeCluster) -> Mapping[str, list[Object]]:
    return {name: list(cache.all()) for name, cache in world.caches.items()}


def restore(world: FakeCluster, objects: Mapping[str, list[Object]], random: Random, *, works: bool) -> FakeCluster:
    """Each kind is listed anew by itself, in any order. The controller *works* on meanwhile, and what it writes is refused (the object
    has another version) and compared again; or it is started anew afterwards."""
    names = list(world.caches)
    random.shuffle(names)
    world.fails = lambda write: True
    for name in names:
        world.caches[name].replace(objects[name], max(map(version_of, objects[name]), default=0), reset=True)
        for _ in range(random.choice((0, 3)) if works else 0):
            world.step()
    world.fails = lambda write: False
    if not works:
        return world.restarted()
    world.settle()
    return world


def check(world: FakeCluster) -> None:
    """Books, ledger, annotations and ports say the same, and nobody shares an address."""
    leases = {lease.port: lease.text for lease in world.engine.ipam.leases("blue")}
    assert max(Counter(leases.values()).values(), default=0) <= 1
    pages = {page.metadata.name: page.spec.ip_address for page in world.caches["ips.kubeovn.io"].all() if page.spec.subnet == "blue"}  # type: ignore[attr-defined]
    assert pages == leases
    ports = {name: row["addresses"] for name, row in world.rows("Logical_Switch_Port").items() if name.endswith(".team")}
    assert {name: next(iter(addresses)).split()[1] for name, addresses in ports.items()} == leases
    for one in world.caches["pods"].all():
        assert one.metadata.annotations[IP_ADDRESS] == leases[f"{one.metadata.name}.team"]


@pytest.mark.parametrize("works", [True, False])
@pytest.mark.parametrize("seed", range(20 if FULL else 4))
def test_no_address_is_given_twice_and_no_page_is_lost(seed: int, works: bool) -> None:
    random = Random(seed)
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin)
    world.apply(CLUSTER)
    names = [f"db-{number}" for number in range(3)] + [f"p{number}" for number in range(7)]

    def live() -> None:
        for name in random.choices(names, k=12):
            if world.get(PODS, name, "team"):
                world.delete(PODS, name, "team")
            else:
                world.apply(made(name))

    live()
    before = backup(world)
    stood = {lease.port: lease.text for lease in world.engine.ipam.leases("blue")}
    live()
    check(world)
    world = restore(world, before, random, works=works)
    check(world)
    assert {lease.port: lease.text for lease in world.engine.ipam.leases("blue")} == stood
    live()
    check(world)
    check(world.restarted())
    assert world.get(IPS, "node-n1")
