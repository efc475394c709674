"""Gives our Pods the requests that they have started without, so that an upgrade evicts nobody.

Scheduler and kubelet make room for a critical Pod by evicting others, also when it is resized. So the chart starts a Pod without
requests if its predecessor still counts, and writes them into the annotation ``ovnloom.io/requests``. Here they are set in place as soon
as they fit the node. On a full node that is when the old Pod has gone. To shrink that one first would not do: the kubelet counts its
requests until the container has followed, and by then the scheduler may have given the room away.

Each member of ovn-central does this. They come to the same result.
"""

from __future__ import annotations

import asyncio
from collections.abc import Sequence
from dataclasses import replace
from typing import NamedTuple

import msgspec
import structlog

from ovnloom.central.room import Amount, Pod, Quantities, fit, requested_by
from ovnloom.core.kube.backoff import delay
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.resource import Fields, Kind, Object
from ovnloom.sdk.internal.caches import Caches

log = structlog.get_logger()

REQUESTS = "ovnloom.io/requests"
SCHEDULER_FIRST = 2.0  # seconds. If a pending Pod took room that has become free at the same moment, the kubelet would evict one
STRATEGIC_PATCH = "application/strategic-merge-patch+json"


class _NodeStatus(Fields):
    allocatable: Quantities = {}


class _Node(Object):
    status: _NodeStatus = _NodeStatus()


_PODS = Kind("", "v1", "pods", "Pod", Pod)
_NODES = Kind("", "v1", "nodes", "Node", _Node, namespaced=False)


class Resize(NamedTuple):
    """New *requests* for the first container of *pod*."""

    pod: Pod
    requests: Quantities

    @property
    def patch(self) -> bytes:
        """The strategic merge patch for the Pod's subresource ``resize``."""
        container = {"name": self.pod.spec.containers[0].name, "resources": {"requests": self.requests}}
        return msgspec.json.encode({"spec": {"containers": [container]}})


def lacking_requests(pod: Pod) -> Quantities:
    """Returns the requests that *pod* is still to get. The kubelet would not resize the cgroup of a Pod that does not run yet."""
    written = pod.metadata.annotations.get(REQUESTS)
    if not written or pod.status.phase != "Running" or pod.metadata.deletion_timestamp:
        return {}
    try:
        wanted = msgspec.json.decode(written, type=Quantities)
        has_them = Amount.of(wanted).fits(Amount.of(pod.spec.containers[0].resources.requests))
    except (msgspec.DecodeError, ValueError) as error:
        log.warning("requests.invalid", pod=pod.metadata.name, annotation=REQUESTS, reason=str(error))
        return {}
    return {} if has_them else wanted


def next_resizes(namespace: str, pods: Sequence[Pod], allocatable: Amount) -> list[Resize]:
    """Returns the resize that gives one more of our Pods its requests, if one fits. *pods* are all those of a node."""
    ours = [pod for pod in pods if pod.metadata.namespace == namespace]
    for pod in sorted(ours, key=_order_of_need):
        wanted = lacking_requests(pod)
        siblings = [other for other in ours if other is not pod and _daemon_set(pod) and _daemon_set(other) == _daemon_set(pod)]
        if not wanted or any(_generation(sibling) > _generation(pod) for sibling in siblings):
            continue
        needed = requested_by(_resized(pod, wanted))
        others = [other for other in pods if other is not pod]
        if fit(needed, others, allocatable):
            return [Resize(pod, wanted)]
    return []


def _order_of_need(pod: Pod) -> tuple[bool, str]:
    return not _daemon_set(pod), pod.metadata.name


def _daemon_set(pod: Pod) -> str:
    return next((owner.uid for owner in pod.metadata.owner_references if owner.kind == "DaemonSet"), "")


def _generation(pod: Pod) -> tuple[str, str]:
    return pod.metadata.creation_timestamp or "", pod.metadata.labels.get("pod-template-generation", "").zfill(20)


def _resized(pod: Pod, requests: Quantities) -> Pod:
    first, *further = pod.spec.containers
    first = msgspec.structs.replace(first, resources=msgspec.structs.replace(first.resources, requests=requests))
    return msgspec.structs.replace(pod, spec=msgspec.structs.replace(pod.spec, containers=(first, *further)))


async def keep(client: Client, namespace: str) -> None:
    """Watches the Pods of *namespace*, and all Pods of each node on which one of them lacks its requests. Never returns."""
    own_pods = replace(_PODS, namespace=namespace, indexes={"in need": _in_need})
    caches = Caches([own_pods])
    followers: dict[str, asyncio.Task[None]] = {}

    def nodes_in_need() -> set[str]:
        return {pod.spec.node_name for pod in caches[own_pods].select("in need", "yes")}

    async with asyncio.TaskGroup() as tasks:
        await caches.watch(client, tasks)
        while True:
            await caches.changes.wait_until(lambda: nodes_in_need() != followers.keys())
            nodes = nodes_in_need()
            for node in followers.keys() - nodes:
                followers.pop(node).cancel()
            for node in nodes - followers.keys():
                followers[node] = tasks.create_task(_follow(client, namespace, node))


def _in_need(pod: Pod) -> list[str]:
    return ["yes"] if lacking_requests(pod) else []


async def _follow(client: Client, namespace: str, node: str) -> None:
    nodes = replace(_NODES, field_selector=f"metadata.name={node}")
    pods = replace(_PODS, field_selector=f"spec.nodeName={node},status.phase!=Succeeded,status.phase!=Failed")
    caches = Caches([nodes, pods])

    def due() -> list[Resize] | None:
        found = caches[nodes].get("", node)
        if found is None:
            return None
        return next_resizes(namespace, caches[pods].all(), Amount.of(found.status.allocatable)) or None

    async with asyncio.TaskGroup() as tasks:
        await caches.watch(client, tasks)
        failures = 0
        while True:
            await caches.changes.wait_for(due)
            await asyncio.sleep(SCHEDULER_FIRST)
            failures = 0 if await _apply(client, due() or ()) else failures + 1
            await asyncio.sleep(delay(failures + 1, first=1.0, most=60.0))  # the watch has to show the result first


async def _apply(client: Client, resizes: Sequence[Resize]) -> bool:
    for resize in resizes:
        pod, requests = resize
        path = _PODS.path(pod.metadata.namespace, pod.metadata.name, "resize")
        try:
            await client.request("PATCH", path, body=resize.patch, content_type=STRATEGIC_PATCH)
        except ApiError as error:
            log.warning("requests.not_set", pod=pod.metadata.name, reason=str(error))
            return False
        log.info("requests.set", pod=pod.metadata.name, requests=requests)
    return True
