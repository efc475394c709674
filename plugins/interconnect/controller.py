"""The program of ``ovn-ic-controller``: joins and leaves the shared databases, runs ovn-ic, and writes what they say to ``ovn-ic-status``.

It makes no ports or routes. kube-ovn-controller makes them from that ConfigMap, so it needs no connection to other clusters.
"""

from __future__ import annotations

import asyncio
import base64
import json
import ssl
from collections.abc import Mapping
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import NamedTuple

import msgspec
import structlog

from ovnloom.plugins.interconnect import leaving, model, shared
from ovnloom.plugins.interconnect.link import Link, LocalOvn, remote_of
from ovnloom.plugins.interconnect.model import CONFIG_NAME, SECRET_NAME, STATUS_KEY, STATUS_NAME, Membership, Status
from ovnloom.sdk import CONFIG_MAPS, ConfigMap, Object
from ovnloom.sdk.commands import configure_log, run_until_signal
from ovnloom.sdk.kubernetes import ApiError, Cache, Client, Kind, Reflector
from ovnloom.sdk.ovn import Tls
from ovnloom.sdk.programs import delay

log = structlog.get_logger()

SECRETS: Kind[ConfigMap] = Kind("", "v1", "secrets", "Secret", ConfigMap)
SERVICE_ACCOUNTS: Kind[Object] = Kind("", "v1", "serviceaccounts", "ServiceAccount", Object)
ACCOUNT_NAME = "ovn-ic-controller"
SECRET_KEYS = ("tls.key", "tls.crt", "ca.crt")  # in the order of ``Tls``
ATTEMPTS_TO_LEAVE = 3  # when moving to other databases: the old ones may be gone
FORGET_COMMAND = "kubectl -n kube-system exec deploy/ovn-ic-server -- ovnloom interconnect forget"


class NoCertificate(ConnectionError):
    """The Secret is missing or wrong. The message says what to do."""


class _RunningLink(NamedTuple):
    link: Link
    task: asyncio.Task[None]
    secret: Mapping[str, str] | None  # the data that it was started with


class IcController:
    """*use_tls*: whether connections to the shared databases use TLS. *tunnel_type*: that of this cluster."""

    def __init__(self, client: Client, namespace: str, local: LocalOvn, *, use_tls: bool, tunnel_type: str) -> None:
        self._client, self._namespace, self._local, self._use_tls = client, namespace, local, use_tls
        self._tunnel_type, self._changed = tunnel_type, asyncio.Event()
        kinds = {CONFIG_NAME: CONFIG_MAPS, STATUS_NAME: CONFIG_MAPS, SECRET_NAME: SECRETS}
        self._caches = {
            name: Cache(replace(kind, field_selector=f"metadata.name={name}"), lambda *_: self._changed.set())
            for name, kind in kinds.items()
        }
        self._status = Status()
        self._running: _RunningLink | None = None
        self._leave_warnings: tuple[str, ...] = ()  # a message about databases that could not be left
        self._failures = 0

    async def run(self) -> None:
        """Runs until it is cancelled, which does not make the cluster leave."""
        reflectors = [Reflector(self._client, cache, namespace=self._namespace) for cache in self._caches.values()]
        async with asyncio.TaskGroup() as group:
            for reflector in reflectors:
                group.create_task(reflector.run())
            for reflector in reflectors:
                await reflector.synced()
            with suppress(ValueError):  # a damaged status is overwritten
                self._status = model.read_status(self._object(STATUS_NAME))
            while True:
                self._changed.clear()
                pause = None
                await self._adopt_secret()
                try:
                    await self._reconcile(group)
                    self._failures = 0
                except (ApiError, ConnectionError) as error:
                    self._failures += 1
                    pause = delay(self._failures, first=1.0, most=30.0)
                    log.warning("interconnect.failed", reason=str(error))
                with suppress(TimeoutError):
                    async with asyncio.timeout(pause):
                        await self._changed.wait()

    def _object(self, name: str) -> ConfigMap | None:
        return self._caches[name].get(self._namespace, name)

    def _wanted_membership(self) -> Membership | None:
        """While the ConfigMap is invalid, the cluster stays where it is."""
        config_map = self._object(CONFIG_NAME)
        if config_map is None or not model.is_enabled(config_map.data):
            return None
        if any(model.errors(config_map.data, self._tunnel_type)):
            return self._status.membership
        return model.parse(config_map.data).membership

    async def _reconcile(self, group: asyncio.TaskGroup) -> None:
        wanted, joined = self._wanted_membership(), self._status.membership
        secret = found.data if (found := self._object(SECRET_NAME)) and self._use_tls else None
        if self._running and (self._running.link.membership, self._running.secret) != (wanted, secret):
            task, self._running = self._running.task, None
            task.cancel()
            await asyncio.wait([task])
        if joined and not (wanted and wanted.is_same_zone(joined)):
            await self._leave(joined, permanently=wanted is None)
        if wanted is None:
            await self._publish(Status())
            return
        if self._running is None:
            try:
                link = Link(wanted, self._write_certificate(), self._local, self._changed.set)
            except NoCertificate as error:
                await self._report(str(error))
                return
            self._running = _RunningLink(link, group.create_task(link.run()), secret)
        await self._sync(self._running.link)

    async def _sync(self, link: Link) -> None:
        """Publishes what the shared databases say, and joins them unless the name is taken."""
        zone, tables = link.membership.zone, link.tables
        if tables is None:
            await (self._report(*sorted(link.problems.values())) if link.problems else self._publish(self._status))
            return
        has_zone_name = any(row["name"] == zone for row in tables["NB_Global"].values())
        if not has_zone_name and self._status.membership is None and zone in shared.zone_names(tables).values():
            await self._report(
                f"data.az-name: another cluster is called {zone}; choose another name. If that cluster is gone, run this where the shared "
                f"databases are: {FORGET_COMMAND} {zone}"
            )
            return
        status = shared.status_of(tables, link.membership, self._status)
        problems = (*status.problems, *link.problems.values(), *self._leave_warnings)
        await self._publish(msgspec.structs.replace(status, problems=problems))  # before joining: without it the cluster could not leave
        if not has_zone_name:
            await leaving.set_zone_name(self._local, zone)
        link.start_ovn_ic()

    async def _leave(self, joined: Membership, *, permanently: bool) -> None:
        await leaving.clean_local_databases(self._local, clear_options=permanently)
        self._leave_warnings = ()
        try:
            tls = self._write_certificate()
            await leaving.forget_zone(remote_of(joined, shared.SOUTHBOUND, tls), joined.zone, tls)
        except ConnectionError as error:
            message = f"{joined.zone} could not be removed from the shared databases at {', '.join(joined.hosts)}"
            if permanently or self._failures + 1 < ATTEMPTS_TO_LEAVE:
                await self._publish(Status(joined, problems=(f"{message} yet: {error}",)))
                raise
            self._leave_warnings = (f"{message}; if they still exist, run this there: {FORGET_COMMAND} {joined.zone}",)
        log.info("interconnect.left", zone=joined.zone)
        await self._publish(Status())

    async def _adopt_secret(self) -> None:
        """Makes this program's ServiceAccount the owner of the Secret, so that Kubernetes deletes it when the chart removes the plugin.

        Only a Secret that ``ovnloom interconnect certificate`` has printed. After a failure, the next change tries again.
        """
        secret = self._object(SECRET_NAME)
        if not secret or secret.metadata.owner_references or not model.SECRET_LABELS.items() <= secret.metadata.labels.items():
            return
        try:
            account = json.loads(await self._client.request("GET", SERVICE_ACCOUNTS.path(self._namespace, ACCOUNT_NAME)))
            owner = {"apiVersion": "v1", "kind": SERVICE_ACCOUNTS.kind, "name": ACCOUNT_NAME, "uid": account["metadata"]["uid"]}
            metadata = {"resourceVersion": secret.metadata.resource_version, "ownerReferences": [owner]}
            await self._patch(SECRETS, SECRET_NAME, {"metadata": metadata})
        except ApiError as error:
            log.warning("interconnect.secret_not_adopted", reason=str(error))

    async def _patch(self, kind: Kind[ConfigMap], name: str, patch: Mapping[str, object]) -> None:
        path, body = kind.path(self._namespace, name), msgspec.json.encode(patch)
        answer = await self._client.request("PATCH", path, body=body, content_type="application/merge-patch+json")
        self._caches[name].upsert(msgspec.json.decode(answer, type=ConfigMap))

    def _write_certificate(self) -> Tls | None:
        """Writes the Secret to files. Raises ``NoCertificate``."""
        if not self._use_tls:
            return None
        advice = "`ovnloom interconnect certificate NAME` in a Pod of ovn-ic-server prints one"
        if (secret := self._object(SECRET_NAME)) is None:
            raise NoCertificate(f"the Secret {SECRET_NAME}, with this cluster's certificate for the shared databases, is missing; {advice}")
        if missing := [key for key in SECRET_KEYS if not secret.data.get(key)]:
            raise NoCertificate(f"the Secret {SECRET_NAME} has no {', '.join(missing)}; {advice}")
        for key in SECRET_KEYS:
            (self._local.run_dir / key).touch(0o600)
            (self._local.run_dir / key).write_bytes(base64.b64decode(secret.data[key]))
        tls = Tls(*(str(self._local.run_dir / key) for key in SECRET_KEYS))
        try:
            ssl.create_default_context(cafile=tls.ca).load_cert_chain(tls.certificate, tls.key, password="")
        except ssl.SSLError:
            raise NoCertificate(f"the Secret {SECRET_NAME} does not hold valid PEM certificates and a matching key; {advice}") from None
        return tls

    async def _report(self, *problems: str) -> None:
        await self._publish(msgspec.structs.replace(self._status, problems=problems))

    async def _publish(self, status: Status) -> None:
        """Raises ``ApiError``."""
        text = "" if status == Status() else msgspec.json.format(msgspec.json.encode(status), indent=0).decode()
        stored = self._object(STATUS_NAME)
        if stored is None or stored.data.get(STATUS_KEY, "") != text:
            await self._patch(CONFIG_MAPS, STATUS_NAME, {"data": {STATUS_KEY: text or None}})
            log.info("interconnect.status", routes=len(status.routes), gateways=len(status.gateways), problems=status.problems)
        self._status = status


def main(text: str) -> None:
    """*text*: the options of the command, as JSON."""
    options = json.loads(text)
    configure_log(options["log_level"])
    keys = options["tls_folder"]
    local = LocalOvn(
        options["nb"], options["sb"], Tls(f"{keys}/key", f"{keys}/cert", f"{keys}/cacert") if keys else None, Path(options["run"])
    )

    async def run() -> None:
        async with Client.load(options["kubeconfig"]) as client:
            await IcController(client, options["namespace"], local, use_tls=options["use_tls"], tunnel_type=options["tunnel_type"]).run()

    run_until_signal(run())
