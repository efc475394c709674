"""Follows a database on a unix socket of this ovn-central Pod, whether its server leads or not."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Awaitable, Callable, Mapping, Sequence
from contextlib import asynccontextmanager
from pathlib import Path

import structlog

from ovnloom.core.base.errors import ConfigError
from ovnloom.sdk.internal.ovn.monitor import Conditions, Tables, monitor

log = structlog.get_logger()

RETRY = 1.0  # seconds before reconnecting


@asynccontextmanager
async def connected(path: Path) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    """A JSON-RPC connection to the unix socket *path*. Raises ``OSError``."""
    reader, writer = await asyncio.open_unix_connection(path)
    try:
        yield reader, writer
    finally:
        writer.close()


def socket_path(remote: str) -> Path:
    """`unix:PATH` or `PATH`. Raises ``ConfigError``: it must be a server in this Pod."""
    kind, colon, rest = remote.partition(":")
    if colon and kind != "unix":
        raise ConfigError([f"{remote}: must be the local server's socket, unix:PATH"])
    return Path(rest if colon else remote)


async def follow(
    path: Path,
    database: str,
    columns: Mapping[str, Sequence[str]],
    where: Callable[[Tables], Conditions],
    changed: Callable[[Tables], Awaitable[None]],
) -> None:
    """Calls *changed* with the rows, now and after each change; with no rows while the server is down. Never returns.

    The arguments are those of ``monitor``. If *changed* raises ``OSError``, it reconnects.
    """
    while True:
        try:
            async for tables in monitor(f"unix:{path}", database, columns, None, where=where, failover=False):
                await changed(tables)
        except OSError as error:
            log.info("central.database_away", socket=path.name, reason=str(error))
        await changed({table: {} for table in columns})
        await asyncio.sleep(RETRY)
