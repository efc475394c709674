"""etcd is restored from a backup under watches that go on. This API server is the test's own: what others made would go."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Iterator
from itertools import count

import pytest

from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import Client, RequestType
from ovnloom.core.kube.kinds import NAMESPACES, PODS
from ovnloom.core.kube.reflector import Reflector
from tests.functional.apiserver import ApiServer, running
from tests.functional.kube.balancer import balanced
from tests.functional.kube.watching import Ears, make_pods, pods_of, until
from tests.functional.kube.watching import running as reflecting

pytestmark = [pytest.mark.kube, pytest.mark.on_demand]

_numbers = count()
PATIENCE = 120.0  # seconds: a store and a server start, and retries pause, on a machine that may be busy


@pytest.fixture(scope="module")
def own() -> Iterator[ApiServer]:
    yield from running()


def served(server: ApiServer, namespace: str) -> dict[str, str]:
    """The version of each pod, by name."""
    items = json.loads(server.request("GET", PODS.path(namespace)))["items"]
    return {pod["metadata"]["name"]: pod["metadata"]["resourceVersion"] for pod in items}


@pytest.mark.parametrize(
    ("since", "behind_a_balancer"),
    [(0, False), (80, False), (80, True)],
    ids=["earlier than before", "further than before", "behind a balancer"],
)
async def test_a_cache_follows_the_restored_store(own: ApiServer, since: int, behind_a_balancer: bool) -> None:
    async with balanced(own) as kubeconfig:
        await follows(own, since, kubeconfig if behind_a_balancer else str(own.kubeconfig))


async def follows(own: ApiServer, since: int, kubeconfig: str) -> None:
    namespace, ears = own.namespace(f"shop-{next(_numbers)}"), Ears()
    async with Client.load(kubeconfig) as client, Client.load(str(own.kubeconfig)) as author:
        cache, reflector = pods_of(namespace, client, ears, pause=lambda failures: 0.5 if not since else 2.0)
        quiet: Cache = Cache(NAMESPACES)  # of which nothing changes after the restore
        async with reflecting(reflector), reflecting(Reflector(client, quiet)):
            await make_pods(author, namespace, "stays", "only-in-the-backup")
            await asyncio.to_thread(own.back_up)
            own.request("DELETE", PODS.path(namespace, "only-in-the-backup") + "?gracePeriodSeconds=0")
            own.namespace("lost")
            await make_pods(author, namespace, *(f"lost-{n}" for n in range(40)))
            await until(lambda: len(cache) == 41 and quiet.get("", "lost"), PATIENCE)
            ears.clear()
            await asyncio.to_thread(own.restore)
            await make_pods(author, namespace, "new", *(f"since-{n}" for n in range(since)))
            now = await asyncio.to_thread(served, own, namespace)
            await until(lambda: {pod.metadata.name: pod.metadata.resource_version for pod in cache.all()} == now, PATIENCE)
            await until(lambda: not quiet.get("", "lost"), PATIENCE)
            assert {"stays", "only-in-the-backup", "new"} <= now.keys() and "lost-1" not in now
            assert {"+only-in-the-backup", "-lost-1", "+new"} <= set(ears.names())
            asked = client.requests[RequestType("list", "pods")]
            await make_pods(author, namespace, "after")
            await until(lambda: cache.get(namespace, "after"), PATIENCE)
            assert client.requests[RequestType("list", "pods")] == asked  # it watches again
