"""A ``Cluster`` for the laws with a real API server, a real northbound database and the real controller, which runs in a thread."""

from __future__ import annotations

import asyncio
import json
import threading
import urllib.error
from collections.abc import Callable, Coroutine, Mapping, Sequence
from contextlib import suppress
from itertools import count
from typing import Any, TypeVar

from prometheus_client import CollectorRegistry

from ovnloom.core.config import Config
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import IPS
from ovnloom.core.kube.resource import Kind, Object
from ovnloom.core.ovn.replica import Replica
from ovnloom.core.plugin_host.plugins import Plugin, PluginSet
from ovnloom.core.process.controller import Controller, Options
from ovnloom.sandbox.ready import until
from ovnloom.sdk.laws import Refused
from ovnloom.sdk.laws.manifests import Identity, Manifest, apply_patch, identity
from ovnloom.sdk.simulation.dry_run import merged
from tests.functional.apiserver import ApiServer
from tests.functional.controller.conftest import at_rest

T = TypeVar("T")
MERGE, APPLY = "application/merge-patch+json", "application/apply-patch+yaml"
AT_ONCE = {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0}
CONTAINERS = [{"name": "main", "image": "none"}]
_controllers = count()


class Served:
    """Namespaces are created on demand and never deleted, because no kube-controller-manager would finalize them."""

    def __init__(self, api: ApiServer, northbound: str, plugins: Callable[[], Sequence[Plugin]]) -> None:
        self._api, self._northbound, self._plugins = api, northbound, plugins
        self._kinds: dict[str, Kind[Any]] = {kind.kind: kind for kind in PluginSet(plugins()).kinds}
        self._applied: dict[Identity, Manifest] = {}
        self._loop = asyncio.new_event_loop()
        self._thread = threading.Thread(target=self._loop.run_forever, daemon=True)
        self._thread.start()
        self._running: asyncio.Task[None] | None = None
        self._controller: Controller

    @property
    def caches(self) -> Mapping[str, Cache[Object]]:
        return self._controller.caches

    @property
    def replica(self) -> Replica:
        return self._controller.session.replica

    def apply(self, manifest: Manifest, *, server_side: bool = False) -> Manifest:
        manifest = self._completed(manifest)
        before, self._applied[identity(manifest)] = self._applied.get(identity(manifest), {}), manifest
        if server_side:
            stored = self._write("PATCH", f"{self._path(manifest)}?fieldManager=git", manifest, APPLY)
        elif self.get(manifest):
            stored = self._write("PATCH", self._path(manifest), apply_patch(before, manifest), MERGE)
        else:
            stored = self._write("POST", self._path(manifest).rpartition("/")[0], manifest)
        if "status" in manifest:
            stored = self._write("PATCH", f"{self._path(manifest)}/status", {"status": manifest["status"]}, MERGE)
        return stored

    def replace(self, manifest: Manifest) -> Manifest:
        version = (self.get(manifest) or {})["metadata"]["resourceVersion"]
        try:
            return self._write("PUT", self._path(manifest), merged(manifest, {"metadata": {"resourceVersion": version}}))
        except Refused as refusal:
            if "has been modified" not in str(refusal):  # else a status came in between
                raise
            return self.replace(manifest)

    def delete(self, manifest: Manifest) -> None:
        """The object may be gone: the controller deletes IP objects with their owners, and releases what only waited for its users."""
        if manifest["kind"] == "Namespace":
            return
        try:
            self._api.request("DELETE", self._path(manifest), AT_ONCE)
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise

    def get(self, manifest: Manifest) -> Manifest | None:
        try:
            return dict(json.loads(self._api.request("GET", self._path(manifest))))
        except urllib.error.HTTPError as error:
            if error.code != 404:
                raise
            return None

    def stop(self) -> None:
        async def cancel(task: asyncio.Task[None]) -> None:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task

        if self._running:
            self._in_loop(cancel(self._running))
            self._running = None

    def settle(self) -> None:
        if not self._running:
            self._in_loop(self._start())
        until(lambda: self._in_loop(self._has_settled()), "the controller always has something to do", 120)

    def settle_statuses(self) -> None:
        async def are_written() -> bool:
            work = self._controller.publishing._status_work
            return await self._has_settled() and bool(work._waiters) and not work.is_set()

        until(lambda: self._in_loop(are_written()), "the controller always has statuses to write", 120)

    def expire_tombstones(self) -> None:
        """A controller that starts deletes them."""
        if any("/tombstones" in row.owner_tag for row in self.replica.owned()):
            self.stop()
            self.settle()

    def empty(self) -> None:
        """Deletes all that was applied, and stops the controller, so that the next one knows nothing of it."""
        if not self._applied:
            return
        for manifest in reversed(self._applied.values()):
            self.delete(manifest)
        self.settle()
        self._applied.clear()
        self.stop()

    def close(self) -> None:
        self.stop()
        self._loop.call_soon_threadsafe(self._loop.stop)
        self._thread.join()
        self._loop.close()

    async def _start(self) -> None:
        name = f"laws{next(_controllers)}"
        options = Options(nb=self._northbound, kubeconfig=str(self._api.kubeconfig), identity=name, registry=CollectorRegistry())
        self._controller = Controller(Config(), PluginSet(self._plugins()), options)
        self._running = asyncio.create_task(self._controller.run())

    async def _has_settled(self) -> bool:
        """Returns whether the controller is at rest, and has seen every write that the API server has stored."""
        if self._running and self._running.done():
            self._running.result()
        if not at_rest(self._controller):
            return False
        for name in {IPS.kind, *(kind for kind, _, _ in self._applied)}:
            kind = self._kinds[name]
            listed = json.loads(await asyncio.to_thread(self._api.request, "GET", kind.path(kind.namespace)))["items"]
            cached = self.caches[kind.resource].all()
            if {item["metadata"]["resourceVersion"] for item in listed} != {obj.metadata.resource_version for obj in cached}:
                return False
        return at_rest(self._controller)

    def _in_loop(self, coroutine: Coroutine[Any, Any, T]) -> T:
        return asyncio.run_coroutine_threadsafe(coroutine, self._loop).result()

    def _path(self, manifest: Manifest) -> str:
        kind, namespace, name = identity(manifest)
        return self._kinds[kind].path(namespace, name)

    def _completed(self, manifest: Manifest) -> Manifest:
        """Adds what the API server demands and the examples leave out."""
        if namespace := identity(manifest).namespace:
            with suppress(Refused):
                self._write("POST", "/api/v1/namespaces", {"metadata": {"name": namespace}})
        if manifest["kind"] == "Pod" and "schedulerName" not in manifest["spec"]:
            return merged(manifest, {"spec": {"containers": CONTAINERS}})
        return manifest

    def _write(self, verb: str, path: str, body: Manifest, content_type: str = "application/json") -> Manifest:
        try:
            return dict(json.loads(self._api.request(verb, path, body, content_type=content_type)))
        except urllib.error.HTTPError as error:
            raise Refused(json.load(error)["message"]) from None
