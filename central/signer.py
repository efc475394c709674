"""`ovnloom signer`: signs the certificates of nodes, beside OVN's databases, where the authority's key is.

A request is granted if the token that it was made with is of a pod of ovs-ovn, and the chassis that it names is that of the pod's node.
So a node that is lost can ask for its own certificate only. Each member of ovn-central answers; who comes first counts.
"""

from __future__ import annotations

import asyncio
import base64
import os
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path

import msgspec
import structlog

from ovnloom.central import certificates
from ovnloom.central.certificates import REQUESTS, SigningRequest
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import MERGE_PATCH, ApiError, Client
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.ovn.remote import transact

log = structlog.get_logger()

RETRY = 2.0  # seconds until a request that could not be answered is looked at again
ACCOUNT = "ovn-ovs"  # of the pods of ovs-ovn


class Signer:
    """*hostname_of* tells which node a chassis registered as, "" if there is none of that name. It may raise ``ConnectionError``."""

    def __init__(self, client: Client, authority: Path, namespace: str, hostname_of: Callable[[str], Awaitable[str]]) -> None:
        self._client, self._authority, self._hostname_of = client, authority, hostname_of
        self._account = f"system:serviceaccount:{namespace}:{ACCOUNT}"
        self._cache = Cache(REQUESTS, self._changed)
        self._due: asyncio.Queue[Key] = asyncio.Queue()

    def _changed(self, kind: Kind[Object], key: Key, old: Object | None, new: Object | None) -> None:
        if new:
            self._due.put_nowait(key)

    async def run(self) -> None:
        """Never returns."""
        async with asyncio.TaskGroup() as group:
            group.create_task(Reflector(self._client, self._cache).run())
            while True:
                key = await self._due.get()
                request = self._cache.by_key(key)
                if request is None or request.status.certificate or request.condition("Denied", "Failed"):
                    continue
                try:
                    await self._answer(request)
                except (ApiError, ConnectionError) as error:
                    if not (isinstance(error, ApiError) and (error.conflict or error.not_found)):  # another member was quicker
                        log.warning("certificate.unanswered", request=key.name, reason=str(error))
                        asyncio.get_running_loop().call_later(RETRY, self._due.put_nowait, key)

    async def _answer(self, request: SigningRequest) -> None:
        name, pem = request.metadata.name, base64.b64decode(request.spec.request)
        if not request.condition("Approved"):
            refusal = await self.refusal(request, pem)
            if refusal:
                log.warning("certificate.denied", request=name, reason=refusal)
            condition = {
                "type": "Denied" if refusal else "Approved",
                "status": "True",
                "reason": "OtherChassis" if refusal else "OwnChassis",
                "message": refusal or "the chassis belongs to the node of the requesting Pod",
            }
            await self._patch(request, "approval", {"conditions": [condition]})  # what comes back by the watch is signed then
            return
        try:
            signed = await asyncio.to_thread(certificates.sign, self._authority, pem)
        except ValueError as error:
            log.error("certificate.unsigned", request=name, reason=str(error))
            return
        await self._patch(request, "status", {"certificate": base64.b64encode(signed).decode()})
        log.info("certificate.signed", request=name)

    async def refusal(self, request: SigningRequest, pem: bytes) -> str:
        """Why *request* is not granted; empty: it is. Raises ``ConnectionError``."""
        if request.spec.username != self._account:
            return f"only pods of ovs-ovn, {self._account}, may ask for a certificate of a node, not {request.spec.username}"
        nodes = request.spec.extra.get(certificates.NODE_OF_TOKEN, [])
        if len(nodes) != 1:
            return "the token that asks names no node: it must be the one that the kubelet gives the pod"
        try:
            chassis = await asyncio.to_thread(certificates.asked_chassis, pem)
        except ValueError as error:
            return str(error)
        derived = certificates.chassis_of_node(nodes[0], os.environ.get("CLUSTER_NAME", ""))
        if chassis == derived or await self._hostname_of(chassis) == nodes[0]:
            return ""
        mend = "delete system-id.conf beside the switch's database there, then its pod of ovs-ovn"
        return f"the chassis {chassis} does not belong to node {nodes[0]}: {mend}"

    async def _patch(self, request: SigningRequest, subresource: str, status: object) -> None:
        body = msgspec.json.encode({"metadata": {"resourceVersion": request.metadata.resource_version}, "status": status})
        await self._client.request("PATCH", REQUESTS.path("", request.metadata.name, subresource), body=body, content_type=MERGE_PATCH)


async def serve(authority: Path, sb: str, namespace: str, kubeconfig: str = "") -> None:
    """The command. Never returns. Raises ``ConfigError`` without the authority's files."""
    if missing := [str(authority / name) for name in ("ca.crt", "ca.key") if not (authority / name).is_file()]:
        raise ConfigError([f"--authority: {', '.join(missing)} must be there: the Secret kube-ovn-node-ca has them"])

    async with Client.load(kubeconfig) as client:
        await Signer(client, authority, namespace, partial(hostname, sb)).run()


async def hostname(sb: str, chassis: str) -> str:
    """The node that *chassis* registered as; OVN's role lets each register under the name in its certificate only."""
    select = {"op": "select", "table": "Chassis", "where": [["name", "==", chassis]], "columns": ["hostname"]}
    [answer] = await transact(sb, "OVN_Southbound", [select], None)
    return next((str(row["hostname"]) for row in answer["rows"]), "")
