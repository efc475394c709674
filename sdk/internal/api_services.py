"""Keeps an APIService registered only while its server answers.

Kubernetes deletes no Namespace while the discovery of any APIService fails. So the nodes delete one that is unavailable, and its server
creates it again. To remove only ``spec.service`` would not do: the API server keeps such a group as stale.
"""

from __future__ import annotations

import asyncio
import json
import random
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from typing import Any

import msgspec
import structlog

from ovnloom.core.kube.backoff import delay
from ovnloom.core.kube.client import APPLY_PATCH, MERGE_PATCH, ApiError, Client
from ovnloom.core.kube.resource import Fields, Kind, Object
from ovnloom.sdk.internal.caches import Caches

log = structlog.get_logger()

GRACE = 5.0  # seconds in which a new server becomes ready. Each node waits up to as long again, so that few ask at once
FIRST_PAUSE, LONGEST_PAUSE = 2.0, 120.0  # seconds until a server registers again. Namespaces are deleted in between
PATCH_PAUSE = 2.0  # seconds, in case a patch failed, or somebody else writes another bundle
_RBAC = "rbac.authorization.k8s.io/v1"


class Reference(Fields):
    name: str = ""
    namespace: str = ""


class _Spec(Fields):
    service: Reference = Reference()
    ca_bundle: str = ""


class _Condition(Fields):
    type: str = ""
    status: str = ""
    message: str = ""


class _Status(Fields):
    conditions: tuple[_Condition, ...] = ()


class ApiService(Object):
    spec: _Spec = _Spec()
    status: _Status = _Status()

    @property
    def problem(self) -> str:
        """Says why the API server does not pass requests on; empty if it does."""
        for condition in self.status.conditions:
            if condition.type == "Available":
                return "" if condition.status == "True" else condition.message or "no reason is given"
        return "the API server has not reached it yet"


API_SERVICES = Kind("apiregistration.k8s.io", "v1", "apiservices", "APIService", ApiService, namespaced=False)


class _Watched:
    def __init__(self, client: Client, group: str) -> None:
        self._client = client
        self._name = f"v1.{group}"
        self._path = API_SERVICES.path(name=self._name)
        self._caches = Caches([replace(API_SERVICES, field_selector=f"metadata.name={self._name}")])
        self._changes = self._caches.changes

    async def watch(self, tasks: asyncio.TaskGroup) -> None:
        await self._caches.watch(self._client, tasks)

    def _current(self) -> ApiService | None:
        return self._caches[API_SERVICES].get("", self._name)


class Registration(_Watched):
    """The server's side. Without a *manifest* it waits for somebody else to create the APIService.

    The ClusterRole *owner* owns an APIService that is created here. So one that is created during an uninstallation does not stay.
    """

    def __init__(self, client: Client, group: str, manifest: Mapping[str, Any], owner: str) -> None:
        super().__init__(client, group)
        self._manifest = manifest
        self._owner = owner
        self._withdrawals = 0  # since it was last available
        self._problem = ""
        self._changes.listen(self._note_problem)

    async def service(self) -> Reference:
        """Returns the Service by which the API server calls."""
        if self._manifest:
            return msgspec.convert(self._manifest["spec"]["service"], Reference)
        registered = await self._changes.wait_for(self._current)
        return registered.spec.service

    async def keep(self, bundle: str) -> None:
        """Keeps the APIService there, with the certificate *bundle* in base64. Never returns."""
        while True:
            await self._changes.wait_until(lambda: self._is_due(bundle))
            try:
                if self._current():
                    await self._patch(bundle)
                else:
                    await self._create(bundle)
            except ApiError as error:
                log.warning("apiservice.not_patched", name=self._name, reason=str(error))
            await asyncio.sleep(PATCH_PAUSE)

    def _note_problem(self) -> None:
        if registered := self._current():
            self._problem = registered.problem
            if not self._problem:
                self._withdrawals = 0

    def _is_due(self, bundle: str) -> bool:
        registered = self._current()
        return registered.spec.ca_bundle != bundle if registered else bool(self._manifest)

    async def _patch(self, bundle: str) -> None:
        patch = msgspec.json.encode({"spec": {"caBundle": bundle}})
        await self._client.request("PATCH", self._path, body=patch, content_type=MERGE_PATCH)

    async def _create(self, bundle: str) -> None:
        """Pauses longer each time, because a server that the API server cannot reach would hold Namespaces up again and again."""
        if self._withdrawals:
            pause = delay(self._withdrawals, first=FIRST_PAUSE, most=LONGEST_PAUSE)
            log.warning("apiservice.withdrawn", name=self._name, reason=self._problem, next_attempt_in=round(pause))
            with suppress(TimeoutError):
                await asyncio.wait_for(self._changes.wait_for(self._current), pause)
                return
        self._withdrawals += 1
        role = json.loads(await self._client.request("GET", f"/apis/{_RBAC}/clusterroles/{self._owner}"))
        owner = {"apiVersion": _RBAC, "kind": "ClusterRole", "name": self._owner, "uid": role["metadata"]["uid"]}
        metadata = {**self._manifest["metadata"], "ownerReferences": [owner]}
        spec = {**self._manifest["spec"], "caBundle": bundle}
        body = msgspec.json.encode({**self._manifest, "metadata": metadata, "spec": spec})
        # RBAC can bind the creation by an apply to a name, but not that by a POST.
        await self._client.request("PATCH", self._path, params={"fieldManager": "ovnloom"}, body=body, content_type=APPLY_PATCH)


class _Withdrawal(_Watched):
    async def run(self) -> None:
        while True:
            unavailable = await self._changes.wait_for(self._unavailable)
            await self._wait_for_recovery(unavailable.metadata.uid)
            latest = self._unavailable()
            if latest and latest.metadata.uid == unavailable.metadata.uid:
                await self._delete(latest)

    def _unavailable(self) -> ApiService | None:
        registered = self._current()
        return registered if registered and registered.problem else None

    async def _wait_for_recovery(self, uid: str) -> None:
        def is_over() -> bool:
            unavailable = self._unavailable()
            return unavailable is None or unavailable.metadata.uid != uid

        with suppress(TimeoutError):
            await asyncio.wait_for(self._changes.wait_until(is_over), random.uniform(GRACE, 2 * GRACE))

    async def _delete(self, unavailable: ApiService) -> None:
        options = msgspec.json.encode({"preconditions": {"uid": unavailable.metadata.uid}})
        try:
            await self._client.request("DELETE", self._path, body=options)
        except ApiError as error:
            if not (error.not_found or error.conflict):  # another node was quicker
                log.warning("apiservice.not_withdrawn", name=self._name, reason=str(error))
        else:
            log.warning("apiservice.withdrawn", name=self._name, reason=unavailable.problem)


async def withdraw_while_unavailable(client: Client, group: str) -> None:
    """Deletes the APIService of *group* whenever it has been unavailable for 5 to 10 s, so that Namespaces can be deleted. Never returns.

    Run it in a node worker, and give the chart's template ``withdrawn: true``. The server then registers again when it is back.
    """
    withdrawal = _Withdrawal(client, group)
    async with asyncio.TaskGroup() as tasks:
        await withdrawal.watch(tasks)
        await withdrawal.run()
