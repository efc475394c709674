"""After etcd is restored, the controller's caches follow it one by one. Pods of the backup keep their addresses in either order."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator
from typing import Any, NamedTuple

import pytest

from ovnloom.core.kube.kinds import IPS, PODS
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.process.controller import Controller
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, MAC_ADDRESS
from tests.functional.apiserver import ApiServer
from tests.functional.controller.conftest import Cluster, at_rest, prepared_server, until
from tests.functional.ovn_server import Ovn

pytestmark = [pytest.mark.ovn, pytest.mark.kube, pytest.mark.on_demand]

SUBNET = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "small"}, "spec": {"cidrBlock": "10.40.0.0/29"}}
VIPS, VIP_RESOURCE = "/apis/kubeovn.io/v1/vips", "vips.kubeovn.io"
VIP = {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "front"}, "spec": {"subnet": "small"}}
CAPACITY = 5
HEAD_START = 2.0  # seconds in which the controller could act on one new cache and one old one
SHORT_PAUSE = 15.0  # seconds: enough to list all other kinds


class Backup(NamedTuple):
    pods: list[str]
    addresses: dict[str, tuple[str, str]]
    ips: dict[str, str]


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


def vip_address(cluster: Cluster) -> str:
    return cluster.get(f"{VIPS}/front").get("status", {}).get("v4ip", "")


def hold_lists(reflector: Reflector[Any], monkeypatch: pytest.MonkeyPatch) -> asyncio.Event:
    """Delays the lists of *reflector* until the returned event is set, as a busy API server does."""
    released, ask = asyncio.Event(), reflector._ask

    async def ask_later(*arguments: Any, **keywords: Any) -> Any:
        await released.wait()
        return await ask(*arguments, **keywords)

    monkeypatch.setattr(reflector, "_ask", ask_later)
    return released


async def back_up_and_replace_pods(cluster: Cluster) -> Backup:
    """Backs up a full Subnet, and replaces its Pods by fewer. These are lost in a restore, and two addresses are free until then."""
    cluster.make("/apis/kubeovn.io/v1/subnets", SUBNET)
    pods = await routed_pods(cluster, CAPACITY)
    backup = Backup(pods, addresses(cluster, pods), ip_objects(cluster))
    await asyncio.to_thread(cluster.api.back_up)

    for pod in pods:
        cluster.api.request("DELETE", f"{pod}?gracePeriodSeconds=0")
    await until(lambda: not ip_objects(cluster))
    await routed_pods(cluster, CAPACITY - 2)
    return backup


async def check_restored(cluster: Cluster, controller: Controller, backup: Backup, latecomer: str) -> None:
    """Checks that the Pods of *backup* have their addresses, and that *latecomer* has to wait for a free one."""
    await until(lambda: cluster.ports() == backup.ips.keys() and at_rest(controller), what="the ports are not those of the backup")
    assert addresses(cluster, backup.pods) == backup.addresses
    assert ip_objects(cluster) == backup.ips
    assert not cluster.routed(latecomer)

    cluster.api.request("DELETE", f"{backup.pods[0]}?gracePeriodSeconds=0")
    await until(lambda: cluster.routed(latecomer), what="the freed address goes to nobody")


@pytest.mark.parametrize(("first", "second"), [(PODS.resource, IPS.resource), (IPS.resource, PODS.resource)])
async def test_pods_of_the_backup_keep_their_addresses(
    own_server: ApiServer, nb: Ovn, monkeypatch: pytest.MonkeyPatch, first: str, second: str
) -> None:
    cluster = Cluster(own_server, nb)
    async with cluster.controller() as controller:
        backup = await back_up_and_replace_pods(cluster)

        released = {resource: hold_lists(controller.reflectors[resource], monkeypatch) for resource in (first, second)}
        await asyncio.to_thread(own_server.restore)
        latecomer = new_pod(cluster)
        await until(lambda: controller._leading)
        cached = set(controller.caches[first])
        released[first].set()
        await until(lambda: set(controller.caches[first]) != cached)
        await asyncio.sleep(HEAD_START)
        released[second].set()

        await check_restored(cluster, controller, backup, latecomer)


async def test_a_bumped_revision_and_a_list_in_pages(own_server: ApiServer, nb: Ovn, monkeypatch: pytest.MonkeyPatch) -> None:
    """The first page has a new Pod, and no sign of the restore."""
    cluster = Cluster(own_server, nb)
    async with cluster.controller() as controller:
        backup = await back_up_and_replace_pods(cluster)

        pods = controller.reflectors[PODS.resource]
        ask = pods._ask

        async def ask_for_one(continue_token: str, limit: int = 0) -> Any:
            await asyncio.sleep(HEAD_START if continue_token else 0)
            return await ask(continue_token, limit=1)

        monkeypatch.setattr(pods, "_ask", ask_for_one)
        pods_released, ips_released = hold_lists(pods, monkeypatch), hold_lists(controller.reflectors[IPS.resource], monkeypatch)
        await asyncio.to_thread(own_server.restore, bump_revision=True)
        metadata = {"name": "first-in-the-list", "annotations": {LOGICAL_SWITCH: "small"}}
        spec = {"nodeName": "n1", "containers": [{"name": "c", "image": "i"}]}
        cluster.make(PODS.path("default"), {"metadata": metadata, "spec": spec})
        await until(lambda: controller._leading)
        pods_released.set()
        await until(lambda: len(controller.caches[PODS.resource]) > CAPACITY)
        ips_released.set()

        await check_restored(cluster, controller, backup, f"{PODS.path('default')}/{metadata['name']}")


async def test_a_bumped_revision_that_only_the_vips_show(own_server: ApiServer, nb: Ovn, monkeypatch: pytest.MonkeyPatch) -> None:
    """No Pod has changed since the backup. The only address that seems free is that of a restored Vip."""
    cluster = Cluster(own_server, nb)
    async with cluster.controller("vpc", "subnet", "node", "vip") as controller:
        cluster.make("/apis/kubeovn.io/v1/subnets", SUBNET)
        cluster.make(VIPS, VIP)
        address = await until(lambda: vip_address(cluster))
        pods = [new_pod(cluster) for _ in range(CAPACITY - 1)]
        await until(lambda: all(map(cluster.routed, pods)) and at_rest(controller))
        await asyncio.to_thread(own_server.back_up)
        own_server.request("DELETE", f"{VIPS}/front")
        await until(lambda: not len(controller.caches[VIP_RESOURCE]) and at_rest(controller))

        others = [reflector for resource, reflector in controller.reflectors.items() if resource != PODS.resource]
        released = [hold_lists(reflector, monkeypatch) for reflector in others]
        await asyncio.to_thread(own_server.restore, bump_revision=True)
        latecomer = new_pod(cluster)
        await until(lambda: controller._leading and len(controller.caches[PODS.resource]) == CAPACITY)
        await asyncio.sleep(HEAD_START)
        for lists in released:
            lists.set()

        await until(lambda: len(controller.caches[VIP_RESOURCE]) and at_rest(controller))
        assert not cluster.routed(latecomer)
        assert vip_address(cluster) == address
        own_server.request("DELETE", f"{VIPS}/front")
        await until(lambda: cluster.routed(latecomer), what="the freed address goes to nobody")


async def test_a_kind_that_cannot_be_listed_is_named_in_an_event(own_server: ApiServer, nb: Ovn, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = Cluster(own_server, nb)
    async with cluster.controller() as controller:
        monkeypatch.setattr(controller._restore, "_max_pause", SHORT_PAUSE)
        released = hold_lists(controller.reflectors[IPS.resource], monkeypatch)
        controller._restore.notice()

        [event] = await until(lambda: cluster.events("RelistFailed"))
        assert event["involvedObject"]["kind"] == "Lease"
        assert f"did not list {IPS.resource} in time" in event["message"]
        released.set()
