"""Labels this ovn-central Pod with whether its servers lead the databases, and whether its ovn-northd is active.

The labels `ovn-nb-leader`, `ovn-sb-leader` and `ovn-northd-leader` ("true" or "false") are what the Services `ovn-nb`, `ovn-sb`
and `ovn-northd` select. The databases tell by themselves: a monitor (RFC 7047) on `_Server.Database` of the local server. Who of
several northds is active is in no database, only northd itself knows (`ovn-appctl status`), so it is asked every two seconds, and
at once when a database's leader changed.
"""

from __future__ import annotations

import asyncio
import random
from collections.abc import AsyncIterator
from pathlib import Path
from typing import Any

import msgspec
import structlog

from ovnloom.central.local_database import RETRY, connected, follow, socket_path
from ovnloom.core.kube.client import MERGE_PATCH, ApiError, Client
from ovnloom.core.ovn.jsonrpc import BadMessage
from ovnloom.core.ovn.remote import messages, send
from ovnloom.sdk.internal.ovn.monitor import Tables

log = structlog.get_logger()

NB, SB, NORTHD = "ovn-nb-leader", "ovn-sb-leader", "ovn-northd-leader"
NORTHD_INTERVAL = 2.0  # s between two questions to northd
ANSWER = 5.0  # s that northd may take to answer


async def northd_active(reader: AsyncIterator[dict[str, Any]], writer: asyncio.StreamWriter) -> bool:
    """Asks northd by its control socket (`unixctl`, a JSON-RPC server). Raises ``OSError`` and ``BadMessage``."""
    send(writer, method="status", id=0, params=[])
    async with asyncio.timeout(ANSWER):
        answer = await anext(reader)
    if answer.get("error") is not None:
        raise ConnectionError(str(answer["error"]))
    return str(answer.get("result", "")).strip() == "Status: active"


class Labels:
    """What is known; writes it to the Pod when that is not what was written last."""

    def __init__(self, client: Client, namespace: str, pod: str) -> None:
        self._client, self._path = client, f"/api/v1/namespaces/{namespace}/pods/{pod}"
        self._known: dict[str, bool] = {NB: False, SB: False, NORTHD: False}
        self._written: dict[str, bool] = {}
        self._changed = asyncio.Event()
        self._changed.set()
        self.northd_due = asyncio.Event()
        """Set when a database's leader changed: northd's may have changed with it."""

    def set(self, label: str, value: bool) -> None:
        if self._known[label] == value:
            return
        self._known[label] = value
        self._changed.set()
        if label != NORTHD:
            self.northd_due.set()

    async def write(self) -> None:
        """Writes each change, for ever. What could not be written is tried again."""
        while True:
            await self._changed.wait()
            self._changed.clear()
            wanted = {k: v for k, v in self._known.items() if self._written.get(k) is not v}
            if not wanted:
                continue
            body = msgspec.json.encode({"metadata": {"labels": {k: "true" if v else "false" for k, v in wanted.items()}}})
            try:
                await self._client.request("PATCH", self._path, body=body, content_type=MERGE_PATCH)
            except ApiError as error:
                log.warning("leader.unlabelled", labels=wanted, reason=str(error))
                await asyncio.sleep(max(error.retry_after, RETRY * (0.5 + random.random())))
                self._changed.set()
                continue
            self._written |= wanted
            log.info("leader.labelled", labels=wanted)


async def watch_database(path: Path, database: str, labels: Labels, label: str) -> None:
    """Keeps *label* true while the server at *path* leads *database*. A standalone one always does (man ovsdb-server, section 5.1)."""

    async def report(tables: Tables) -> None:
        labels.set(label, any(row.get("leader") and row.get("connected") for row in tables["Database"].values()))

    await follow(path, "_Server", {"Database": ["leader", "connected"]}, lambda _: {"Database": [["name", "==", database]]}, report)


async def watch_northd(path: Path, labels: Labels) -> None:
    while True:
        try:
            async with connected(path) as (reader, writer):
                answers = messages(reader, writer)
                while True:
                    labels.northd_due.clear()
                    labels.set(NORTHD, await northd_active(answers, writer))
                    try:
                        async with asyncio.timeout(NORTHD_INTERVAL):
                            await labels.northd_due.wait()
                    except TimeoutError:
                        pass
        except (OSError, BadMessage) as error:  # TimeoutError is an OSError
            log.info("leader.northd_away", reason=str(error))
        labels.set(NORTHD, False)
        await asyncio.sleep(RETRY)


async def keep(client: Client, nb: str, sb: str, northd: str, *, namespace: str, pod: str) -> None:
    """Keeps the labels of *namespace*/*pod* true. Never returns. Raises ``ConfigError`` for a remote that is not here."""
    paths = socket_path(nb), socket_path(sb), socket_path(northd)
    labels = Labels(client, namespace, pod)
    async with asyncio.TaskGroup() as group:
        group.create_task(labels.write())
        group.create_task(watch_database(paths[0], "OVN_Northbound", labels, NB))
        group.create_task(watch_database(paths[1], "OVN_Southbound", labels, SB))
        group.create_task(watch_northd(paths[2], labels))
