"""Keeps flows of the agent in the bridge: ovn-controller deletes all flows when it starts, and the switch forgets them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from pathlib import Path

import structlog

from ovnloom.agent import openflow
from ovnloom.agent.ovs import Switch
from ovnloom.core.desired.host import BRIDGE
from ovnloom.core.kube import backoff

log = structlog.get_logger()

_LONGEST_PAUSE = 10.0  # seconds between two connections


class FlowKeeper:
    """Sends *messages* on each new connection, and whenever a flow that is ``watched`` has been deleted. *name* is for the log."""

    def __init__(self, switch: Switch, name: str, messages: Callable[[], bytes]) -> None:
        self._switch, self._messages, self._log = switch, messages, log.bind(flows=name)
        self._path = Path(switch.endpoint.removeprefix("unix:")).with_name(f"{BRIDGE}.mgmt")
        self._writer: asyncio.StreamWriter | None = None

    async def run(self) -> None:
        """Runs until cancelled."""
        failures, loop = 0, asyncio.get_running_loop()
        while True:
            await self._switch.changes.wait_until(lambda: self._switch.connected and BRIDGE in self._switch.bridges)
            try:
                began = loop.time()
                reader, self._writer = await asyncio.open_unix_connection(self._path)
                try:
                    self._writer.write(openflow.message(openflow.HELLO) + openflow.hear_of_removed_flows())
                    self.write()
                    await self._listen(reader, self._writer)
                finally:
                    if loop.time() - began > _LONGEST_PAUSE:  # it was of use: a switch that hangs up at once is no better than none
                        failures = 0
                    self._writer.close()
                    self._writer = None
            except (OSError, asyncio.IncompleteReadError) as error:
                failures += 1
                self._log.warning("flows.interrupted", socket=str(self._path), reason=str(error))
            except Exception:  # pods come and go all the same
                failures += 1
                self._log.exception("flows.failed")
            await asyncio.sleep(backoff.delay(failures, first=0.2, most=_LONGEST_PAUSE))

    def write(self) -> None:
        """Sends the messages now, if there is a connection."""
        if self._writer:
            self._writer.write(self._messages())

    async def _listen(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        while True:
            _, kind, length, number = openflow.HEADER.unpack(await reader.readexactly(openflow.HEADER.size))
            body = await reader.readexactly(length - openflow.HEADER.size)
            if kind == openflow.ECHO_REQUEST:
                writer.write(openflow.message(openflow.ECHO_REPLY, body, number))
            elif kind == openflow.FLOW_REMOVED:
                self.write()
            elif kind == openflow.ERROR:
                self._log.error("flows.refused", error=body[:4].hex())
