"""Whether ovs-vswitchd works. Its database does not show that, and the kernel's datapath keeps its devices and cached flows without it."""

from __future__ import annotations

import asyncio
import math
import socket
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import structlog

from ovnloom.core.ovn import remote
from ovnloom.sdk import openflow
from ovnloom.sdk.internal import patience
from ovnloom.sdk.switch.ovs import Switch, SwitchError

log = structlog.get_logger()

MAX_AWAY = 10.0  # seconds without ovs-vswitchd or its database, after which it counts as lost
MAX_SILENT = 30.0  # the same if it is connected and does not answer: it may only be starved
MAX_HANDOVER = 120.0  # the same while one ovs-ovn Pod hands over to the next
HANDOVER = "handover"  # the file beside the database's socket by which start-ovs.sh says so
KEEPALIVE = 2.0  # seconds between echo requests
_REVALIDATOR_TRIES, _REVALIDATOR_PAUSE = 4, 0.5  # seconds after each
_DATABASE = _TABLE = "Open_vSwitch"


class SwitchAway(SwitchError):
    """ovs-vswitchd or its database does not run, or does not answer."""


def database_socket(switch: Switch) -> Path:
    return Path(switch.endpoint.removeprefix("unix:"))


async def until_lost(switch: Switch, bridge: str) -> None:
    """Returns when the switch has been away for too long. Its end closes the connection to *bridge*; echo requests show if it hangs."""

    async def needs_database() -> None:
        if not switch.connected:  # a starved agent may be slow to connect to one that runs
            with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as database:
                database.connect(str(database_socket(switch)))

    away = 0.0
    while away < (MAX_HANDOVER if database_socket(switch).with_name(HANDOVER).exists() else MAX_AWAY):
        try:
            async with _connection(switch, bridge) as (reader, writer):
                while True:
                    await needs_database()
                    await patience.within(MAX_SILENT, _echo(reader, writer), needs_database)
                    away = 0.0
                    with suppress(TimeoutError):
                        await asyncio.wait_for(_receive(reader), KEEPALIVE)
        except TimeoutError:
            away += MAX_SILENT
        except (OSError, EOFError):
            await asyncio.sleep(patience.TICK)
            away += patience.TICK


async def answers(switch: Switch, bridge: str) -> None:
    """Returns when ovs-vswitchd has answered a request about *bridge*. Raises ``SwitchAway``."""
    try:
        async with _connection(switch, bridge) as (reader, writer):
            await patience.within(MAX_SILENT, _echo(reader, writer))
    except (OSError, EOFError):
        raise SwitchAway("ovs-vswitchd does not answer: check the Pod ovs-ovn of this node") from None


@asynccontextmanager
async def _connection(switch: Switch, bridge: str) -> AsyncIterator[tuple[asyncio.StreamReader, asyncio.StreamWriter]]:
    reader, writer = await asyncio.open_unix_connection(database_socket(switch).with_name(f"{bridge}.mgmt"))
    try:
        writer.write(openflow.message(openflow.HELLO))
        yield reader, writer
    finally:
        writer.close()


async def _echo(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(openflow.message(openflow.ECHO_REQUEST))
    while await _receive(reader) != openflow.ECHO_REPLY:
        pass


async def _receive(reader: asyncio.StreamReader) -> int:
    """The type of the next message."""
    _, kind, length, _ = openflow.HEADER.unpack(await reader.readexactly(openflow.HEADER.size))
    await reader.readexactly(length - openflow.HEADER.size)
    return int(kind)


async def wait_until_current(endpoint: str, seconds: float) -> None:
    """Waits until ovs-vswitchd has applied its database at *endpoint*, as ``ovs-vsctl`` does (``next_cfg`` in ovs-vswitchd.conf.db(5)).

    It does not use the connection of ``Switch``: the server holds the answer back, and the ports of pods must not wait behind it.
    Raises ``SwitchAway`` after about *seconds*, or at once if the database is down.
    """
    select = {"op": "select", "table": _TABLE, "where": [], "columns": ["next_cfg", "external_ids"]}
    for _ in range(math.ceil(seconds / remote.TIMEOUT)):  # a request is given up after that time
        with suppress(ConnectionError):
            [selected] = await remote.transact(endpoint, _DATABASE, [select], None)
            applied = _conditions_of_a_current_switch(selected["rows"])
            wait = {"op": "wait", "table": _TABLE, "where": applied, "columns": [], "until": "!=", "rows": []}
            await remote.transact(endpoint, _DATABASE, [wait], None)
            return
    raise SwitchAway("the switch does not apply its database: are ovs-vswitchd and ovsdb-server running?")


def _conditions_of_a_current_switch(rows: list[dict[str, Any]]) -> list[list[Any]]:
    conditions: list[list[Any]] = [["cur_cfg", ">=", row["next_cfg"]] for row in rows]
    # A switch that starts with flow-restore-wait passes no new flow. On gateway nodes, ovn-controller 25.03.3 and 26.03.1 set it again
    # afterwards, for the next start.
    if not any(["ovn-managed-flow-restore-wait", "true"] in row["external_ids"][1] for row in rows):
        conditions.append(["other_config", "excludes", ["map", [["flow-restore-wait", "true"]]]])
    return conditions


async def wait_for_revalidator(switch: Switch) -> None:
    """Waits until ovs-vswitchd next completes a pass over its cached flows.

    If it cannot tell, as with bridges on two datapaths, this takes two seconds, which is enough unless it is overloaded.
    """
    folder = database_socket(switch).parent
    reason = ""
    for _ in range(_REVALIDATOR_TRIES):
        try:
            pid = int((folder / "ovs-vswitchd.pid").read_text())
            await remote.control(f"{folder}/ovs-vswitchd.{pid}.ctl", "revalidator/wait")
            return
        except (OSError, ValueError) as error:
            reason = str(error)
        await asyncio.sleep(_REVALIDATOR_PAUSE)
    log.warning("switch.revalidation_unknown", reason=reason)
