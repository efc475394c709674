"""After etcd is restored, the controller's caches follow it one by one. Pods of the backup keep their addresses in either order."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any

import pytest

from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.reflector import Reflector
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, MAC_ADDRESS
from tests.functional.apiserver import ApiServer
from tests.functional.controller.conftest import Cluster, at_rest, prepared_server, until
from tests.functional.ovn_server import Ovn

pytestmark = [pytest.mark.ovn, pytest.mark.kube, pytest.mark.on_demand]

SUBNET = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "small"}, "spec": {"cidrBlock": "10.40.0.0/29"}}
CAPACITY = 5
HEAD_START = 2.0  # seconds in which the controller could act on one new cache and one old one


@pytest.fixture
def own_server() -> Iterator[ApiServer]:
    yield from prepared_server()


def new_pod(cluster: Cluster) -> str:
    return cluster.pod(**{LOGICAL_SWITCH: "small"})


async def routed_pods(cluster: Cluster, count: int) -> list[str]:
    pods = [new_pod(cluster) for _ in range(count)]
    await until(lambda: all(map(cluster.routed, pods)) and len(ip_objects(cluster)) == count)
    return pods


def ip_objects(cluster: Cluster) -> dict[str, str]:
    """Returns the uid of each IP object in the Subnet."""
    items = cluster.get(IPS.path())["items"]
    return {ip["metadata"]["name"]: ip["metadata"]["uid"] for ip in items if ip["spec"]["subnet"] == "small"}


def addresses(cluster: Cluster, pods: list[str]) -> dict[str, tuple[str, str]]:
    return {pod: (cluster.annotation(pod, IP_ADDRESS), cluster.annotation(pod, MAC_ADDRESS)) for pod in pods}


def hold_lists(reflector: Reflector[Any], monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """Delays the lists of *reflector* until the returned event is set, as a busy API server does."""
    released, ask = asyncio.Event(), reflector._ask

    async def ask_later(*arguments: Any, **keywords: Any) -> Any:
        await released.wait()
        return await ask(*arguments, **keywords)

    monkeypatch.setattr(reflector, "_ask", ask_later)
    return released


@pytest.mark.parametrize(("first", "second"), [(PODS.resource, IPS.resource), (IPS.resource, PODS.resource)])
async def test_pods_of_the_backup_keep_their_addresses(
    own_server: ApiServer, nb: Ovn, monkeypatch: pytest.MonkeyPatch, first: str, second: str
) -> None:
    cluster = Cluster(own_server, nb)
    cluster.make("/apis/kubeovn.io/v1/subnets", SUBNET)
    async with cluster.controller() as controller:
        in_backup = await routed_pods(cluster, CAPACITY)
        addresses_before, ips_before = addresses(cluster, in_backup), ip_objects(cluster)
        await asyncio.to_thread(own_server.back_up)

        for pod in in_backup:
            own_server.request("DELETE", f"{pod}?gracePeriodSeconds=0")
        await until(lambda: not ip_objects(cluster))
        await routed_pods(cluster, CAPACITY - 2)  # these are lost in the restore, and two addresses are free until then

        released = {resource: hold_lists(controller.reflectors[resource], monkeypatch) for resource in (first, second)}
        await asyncio.to_thread(own_server.restore)
        latecomer = new_pod(cluster)
        await until(lambda: controller._leading)
        cached = set(controller.caches[first])
        released[first].set()
        await until(lambda: set(controller.caches[first]) != cached)
        await asyncio.sleep(HEAD_START)
        released[second].set()

        await until(lambda: cluster.ports() == ips_before.keys() and at_rest(controller), what="the ports are not those of the backup")
        assert addresses(cluster, in_backup) == addresses_before
        assert ip_objects(cluster) == ips_before
        assert not cluster.routed(latecomer)

        own_server.request("DELETE", f"{in_backup[0]}?gracePeriodSeconds=0")
        await until(lambda: cluster.routed(latecomer), what="the freed address goes to nobody")
