from __future__ import annotations

import asyncio
import json
import time
from collections.abc import AsyncIterator, Callable, Iterable, Iterator
from contextlib import AsyncExitStack, asynccontextmanager, suppress
from itertools import count
from typing import Any, TypeAlias

import pytest
import yaml
from prometheus_client import CollectorRegistry

from ovnloom.cli.main import installed_crds
from ovnloom.core.config import Config
from ovnloom.core.plugin_host import loading, plugins
from ovnloom.core.plugin_host.plugins import Plugin, PluginSet
from ovnloom.core.process.controller import Controller, Options
from ovnloom.sandbox.ready import LONGEST, SHORTEST
from tests.functional.apiserver import ApiServer, running
from tests.functional.ovn_server import Ovn, nb

__all__ = ["nb"]

CRDS = "/apis/apiextensions.k8s.io/v1/customresourcedefinitions"
LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-ovn-controller"
_pods = count()


async def until(condition: Callable[[], Any], seconds: float = 60.0, what: str = "") -> Any:
    """The first true answer; *condition* may take its time (it runs in a thread)."""
    began = time.monotonic()
    while not (answer := await asyncio.to_thread(condition)):
        passed = time.monotonic() - began
        assert passed < seconds, what or "it did not come"
        await asyncio.sleep(min(SHORTEST + passed / 10, LONGEST))
    return answer


def at_rest(controller: Controller) -> bool:
    """Whether all that it knows of is committed and published, beside statuses: it waits for work."""
    engine, work = controller.engine, controller._work
    return engine.full_pass_done and not engine.busy and not controller._tasks and bool(work._waiters) and not work.is_set()


class Cluster:
    """An API server with one node, a northbound database, and controllers of this process."""

    def __init__(self, api: ApiServer, ovn: Ovn) -> None:
        self.api, self.ovn = api, ovn

    def get(self, path: str) -> Any:
        return json.loads(self.api.request("GET", path))

    def make(self, path: str, manifest: dict[str, Any]) -> Any:
        return json.loads(self.api.request("POST", path, manifest))

    def pod(self, **annotations: str) -> str:
        """The path of a new pod on the node."""
        name = f"p{next(_pods)}"
        metadata = {"name": name, "annotations": annotations}
        self.make(
            "/api/v1/namespaces/default/pods",
            {"metadata": metadata, "spec": {"nodeName": "n1", "containers": [{"name": "c", "image": "i"}]}},
        )
        return f"/api/v1/namespaces/default/pods/{name}"

    def annotation(self, path: str, name: str) -> str:
        return str(self.get(path)["metadata"].get("annotations", {}).get(name, ""))

    def routed(self, path: str) -> bool:
        return self.annotation(path, "ovn.kubernetes.io/routed") == "true"

    def events(self, reason: str) -> list[dict[str, Any]]:
        return [event for event in self.get("/api/v1/events")["items"] if event["reason"] == reason]

    def ports(self) -> set[str]:
        """The ports of pods in the database."""
        return {name for name in self.ovn.nbctl("--bare", "--columns=name", "list", "Logical_Switch_Port").split() if ".default" in name}

    @asynccontextmanager
    async def controller(self, *enabled: str | dict[str, Any], more: Iterable[Plugin] = ()) -> AsyncIterator[Controller]:
        """One that leads and has made its first pass; with *enabled* plugins, or the default ones, and *more* that no package has.

        It ends when it has done all that there is to do.
        """
        config = Config(plugins=enabled) if enabled else Config()
        options = Options(
            nb=self.ovn.remote("nb"), kubeconfig=str(self.api.kubeconfig), identity=f"c{next(_pods)}", registry=CollectorRegistry()
        )
        found = loading.load(plugins.CONTROLLER, config)
        controller = Controller(config, PluginSet([*found.plugins, *more], installed=found.installed) if more else found, options)
        task = asyncio.create_task(controller.run())
        try:
            await until(lambda: task.done() or at_rest(controller))
            assert not task.done(), task
            yield controller
            await until(lambda: task.done() or at_rest(controller), what="the controller always has something to do")
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


Start: TypeAlias = Callable[..., Any]


def prepared_server() -> Iterator[ApiServer]:
    """An API server of our own, with the kinds and a node."""
    for api in running():
        api.install(*(crd for text in installed_crds() for crd in yaml.safe_load_all(text) if crd))
        api.request("POST", "/api/v1/nodes", {"metadata": {"name": "n1", "annotations": {"ovn.kubernetes.io/chassis": "c1"}}})
        status = {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.11"}]}}
        api.request("PATCH", "/api/v1/nodes/n1/status", status, content_type="application/merge-patch+json")
        yield api


@pytest.fixture(scope="package")
def prepared() -> Iterator[ApiServer]:
    yield from prepared_server()


@pytest.fixture
async def cluster(prepared: ApiServer, nb: Ovn) -> AsyncIterator[Cluster]:
    cluster = Cluster(prepared, nb)
    async with AsyncExitStack() as stack:
        yield cluster
        await stack.aclose()
        for pod in cluster.get("/api/v1/pods")["items"]:
            path = f"/api/v1/namespaces/default/pods/{pod['metadata']['name']}"
            prepared.request("DELETE", path, {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0})
        for page in cluster.get("/apis/kubeovn.io/v1/ips")["items"]:
            prepared.request("DELETE", f"/apis/kubeovn.io/v1/ips/{page['metadata']['name']}")
        for event in cluster.get("/api/v1/events")["items"]:
            meta = event["metadata"]
            prepared.request("DELETE", f"/api/v1/namespaces/{meta['namespace']}/events/{meta['name']}")
