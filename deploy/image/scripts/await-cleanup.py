#!/opt/ovnloom/bin/python
"""Waits until the clean-up has ended on every node: until all pods of the DaemonSet NAMESPACE/NAME are Ready. Prints who is missing.

A node whose kubelet does not take its pod within a minute is dead. It is named, and nobody waits for it. Then the terminating pods of
plugins are deleted by force: without the CNI plugin, their kubelets cannot finish them.

Usage: await-cleanup.py NAMESPACE NAME [--encryption]. The option then removes that plugin's label and annotations from all Nodes."""

from __future__ import annotations

import asyncio
import sys
import time

import msgspec

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.resource import Metadata
from ovnloom.plugins.encryption.remove import unmark_all_nodes

INTERVAL = 1.0  # seconds; a hook that runs once needs no watch
PATIENCE = 60.0  # seconds


class Status(msgspec.Struct, rename="camel"):
    desired_number_scheduled: int = 0
    number_ready: int = 0
    observed_generation: int = 0


class DaemonSet(msgspec.Struct):
    status: Status = msgspec.field(default_factory=Status)


class PodSpec(msgspec.Struct, rename="camel"):
    node_name: str = ""


class PodStatus(msgspec.Struct, rename="camel"):
    start_time: str = ""  # set by the kubelet when it sees the pod


class Pod(msgspec.Struct):
    metadata: Metadata = msgspec.field(default_factory=Metadata)
    spec: PodSpec = msgspec.field(default_factory=PodSpec)
    status: PodStatus = msgspec.field(default_factory=PodStatus)


class Pods(msgspec.Struct):
    items: list[Pod] = []


async def untaken(client: Client, namespace: str, name: str) -> set[str]:
    """The nodes whose kubelet has not seen its pod."""
    answer = await client.request("GET", f"/api/v1/namespaces/{namespace}/pods", params={"labelSelector": f"app={name}"})
    pods = msgspec.json.decode(answer, type=Pods).items
    return {pod.spec.node_name for pod in pods if pod.spec.node_name and not pod.status.start_time}


async def ready(client: Client, namespace: str, name: str) -> None:
    """Returns when every pod is Ready but those of dead nodes. Raises ``ApiError`` if the DaemonSet cannot be read."""
    told = ""
    since: dict[str, float] = {}
    while True:
        answer = await client.request("GET", f"/apis/apps/v1/namespaces/{namespace}/daemonsets/{name}")
        status = msgspec.json.decode(answer, type=DaemonSet).status
        now = time.monotonic()
        since = {node: since.get(node, now) for node in await untaken(client, namespace, name)}
        dead = sorted(node for node, began in since.items() if now - began > PATIENCE)
        say = f"{status.number_ready} of {status.desired_number_scheduled} nodes are clean"
        if dead:
            say += f"; not cleaned, because they do not answer: {', '.join(dead)}"
        if say != told:
            print(say, flush=True)
            told = say
        if status.observed_generation and status.number_ready + len(dead) >= status.desired_number_scheduled:
            return
        await asyncio.sleep(INTERVAL)


async def delete_terminating_pods(client: Client, namespace: str) -> None:
    """Those of plugins. Raises ``ApiError``."""
    path = f"/api/v1/namespaces/{namespace}/pods"
    answer = await client.request("GET", path, params={"labelSelector": "ovnloom.io/plugin"})
    for pod in msgspec.json.decode(answer, type=Pods).items:
        if pod.metadata.deletion_timestamp:
            print(f"deleting pod {pod.metadata.name}", flush=True)
            try:
                await client.request("DELETE", f"{path}/{pod.metadata.name}", params={"gracePeriodSeconds": "0"})
            except ApiError as error:
                if not error.not_found:
                    raise


async def main(namespace: str, name: str, *, with_encryption: bool) -> None:
    async with Client.load() as client:
        await ready(client, namespace, name)
        await delete_terminating_pods(client, namespace)
        if with_encryption:  # not earlier: an agent that still runs would mark its Node again
            await unmark_all_nodes(client)


if __name__ == "__main__":
    if len(sys.argv) < 3 or sys.argv[3:] not in ([], ["--encryption"]):
        sys.exit(__doc__)
    try:
        asyncio.run(main(sys.argv[1], sys.argv[2], with_encryption="--encryption" in sys.argv))
    except (ApiError, ConfigError) as error:
        sys.exit(str(error))
