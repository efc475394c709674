"""Lets a program of OVN read only some rows of a database. It monitors whole tables, so a relay adds conditions to its request."""

from __future__ import annotations

import asyncio
import tempfile
from collections.abc import AsyncIterator, Mapping, Sequence
from contextlib import asynccontextmanager, suppress
from functools import partial
from typing import Any, TypeAlias

from ovnloom.core.ovn.jsonrpc import READ, BadMessage, Frames
from ovnloom.core.ovn.remote import TIMEOUT, Tls, connect, endpoints, send

Conditions: TypeAlias = Mapping[str, Sequence[object]]  # by table. A row has to meet one of them (ovsdb-server(7), 4.1.12)
_MONITORS = ("monitor_cond", "monitor_cond_since")


@asynccontextmanager
async def relayed(remote: str, tls: Tls | None, conditions: Conditions, parent: str | None = None) -> AsyncIterator[str]:
    """Yields a remote that leads to *remote*. Its socket is in a new folder in *parent*, which only this user can enter.

    Raises ``OSError``.
    """
    with tempfile.TemporaryDirectory(prefix="ovnloom-", dir=parent) as folder:
        path = f"{folder}/db.sock"
        serve = partial(_relay, remote, tls, conditions)
        async with await asyncio.start_unix_server(serve, path):
            yield f"unix:{path}"


async def _relay(
    remote: str, tls: Tls | None, conditions: Conditions, from_client: asyncio.StreamReader, to_client: asyncio.StreamWriter
) -> None:
    """Serves one connection. If anything fails it is closed, and the program says so."""
    try:
        with suppress(OSError, BadMessage):
            from_server, to_server = await _connect(remote, tls)
            answering = asyncio.create_task(_pass_answers(from_server, to_client))
            try:
                await _pass_requests(from_client, to_server, conditions)
            finally:
                answering.cancel()
                to_server.close()
    finally:
        to_client.close()


async def _connect(remote: str, tls: Tls | None) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Connects to the first server that answers. Raises ``ConnectionError``."""
    for endpoint in endpoints(remote):
        with suppress(OSError):
            async with asyncio.timeout(TIMEOUT):
                return await connect(endpoint, tls)
    raise ConnectionError(f"no server of {remote} answers")


async def _pass_requests(from_client: asyncio.StreamReader, to_server: asyncio.StreamWriter, conditions: Conditions) -> None:
    frames = Frames()
    while received := await from_client.read(READ):
        frames.feed(received)
        while (message := frames.next()) is not None:
            if message.get("method") in _MONITORS:
                _add_conditions(message["params"][2], conditions)
            send(to_server, **message)


def _add_conditions(requests: Mapping[str, list[dict[str, Any]]], conditions: Conditions) -> None:
    for table in requests.keys() & conditions.keys():
        for request in requests[table]:
            request["where"] = conditions[table] or [False]  # an empty list would mean all rows


async def _pass_answers(from_server: asyncio.StreamReader, to_client: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while received := await from_server.read(READ):
            to_client.write(received)
            await to_client.drain()
    to_client.close()
