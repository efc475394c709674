"""Keeps flows of the agent in the bridge: ovn-controller deletes all flows when it starts, and the switch forgets them."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Collection
from contextlib import closing
from functools import partial
from pathlib import Path

import structlog

from ovnloom.agent.switch.ovs import Switch
from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.kube import backoff
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import Listener, Pattern, Send, follow

log = structlog.get_logger()

_LONGEST_PAUSE = 10.0  # seconds between two connections


async def stay_connected(switch: Switch, name: str, serve: Callable[[asyncio.StreamReader, asyncio.StreamWriter], Awaitable[None]]) -> None:
    """Calls *serve* with an OpenFlow connection to the bridge, and with a new one whenever that ends. *name* is for the log."""
    path, failures = Path(switch.endpoint.removeprefix("unix:")).with_name(f"{BRIDGE}.mgmt"), 0
    loop = asyncio.get_running_loop()
    while True:
        await switch.changes.wait_until(lambda: switch.connected and BRIDGE in switch.bridges)
        began = loop.time()
        try:
            reader, writer = await asyncio.open_unix_connection(path)
            with closing(writer):
                await serve(reader, writer)
        except (OSError, asyncio.IncompleteReadError) as error:
            log.warning("flows.interrupted", flows=name, socket=str(path), reason=str(error))
        except Exception:  # pods come and go all the same
            log.exception("flows.failed", flows=name)
        failures = 1 if loop.time() - began > _LONGEST_PAUSE else failures + 1
        await asyncio.sleep(backoff.delay(failures, first=0.2, most=_LONGEST_PAUSE))


async def monitor_flows(switch: Switch, name: str, patterns: Collection[Pattern], listener: Callable[[Send], Listener]) -> None:
    """Runs until cancelled. Each connection gets a new *listener*. *name* is for the log."""
    await stay_connected(switch, name, partial(follow, name, patterns, listener))


class FlowKeeper:
    """Sends *messages* on each new connection, and whenever a flow that is ``watched`` has been deleted. *name* is for the log."""

    def __init__(self, switch: Switch, name: str, messages: Callable[[], bytes]) -> None:
        self._switch, self._name, self._messages = switch, name, messages
        self._writer: asyncio.StreamWriter | None = None

    async def run(self) -> None:
        """Runs until cancelled."""
        await stay_connected(self._switch, self._name, self._listen)

    def write(self) -> None:
        """Sends the messages now, if there is a connection."""
        if self._writer and not self._writer.is_closing():
            self._writer.write(self._messages())

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._writer = writer
        writer.write(openflow.message(openflow.HELLO) + openflow.hear_of_removed_flows())
        self.write()
        while True:
            kind, body = await openflow.receive(reader, writer)
            if kind == openflow.FLOW_REMOVED:
                self.write()
            elif kind == openflow.ERROR:
                log.error("flows.refused", flows=self._name, error=body[:4].hex())
