"""Keeps flows of the agent in the bridge: ovn-controller deletes all flows when it starts, and the switch forgets them."""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection
from functools import partial

import structlog

from ovnloom.core.desired.host import BRIDGE
from ovnloom.sdk import flow_monitor, openflow
from ovnloom.sdk.flow_monitor import Listener, Pattern, Send, Serve, follow
from ovnloom.sdk.switch.ovs import Switch
from ovnloom.sdk.switch.vswitchd import database_socket

log = structlog.get_logger()


async def stay_connected(switch: Switch, name: str, serve: Serve, *, bridge: str = BRIDGE) -> None:
    """Like ``flow_monitor.stay_connected``, but connects as soon as the switch's database has the bridge."""
    has_bridge = partial(switch.changes.wait_until, lambda: switch.connected and bridge in switch.bridges)
    await flow_monitor.stay_connected(database_socket(switch).parent, name, serve, has_bridge, bridge=bridge)


async def monitor_flows(switch: Switch, name: str, patterns: Collection[Pattern], listener: Callable[[Send], Listener]) -> None:
    """Runs until cancelled. Each connection gets a new *listener*. *name* is for the log."""
    await stay_connected(switch, name, partial(follow, name, patterns, listener))


class FlowKeeper:
    """Sends *messages* on each new connection, and whenever a flow that is ``watched`` has been deleted. *name* is for the log."""

    def __init__(self, switch: Switch, name: str, messages: Callable[[], bytes], *, bridge: str = BRIDGE) -> None:
        self._switch, self._name, self._messages, self._bridge = switch, name, messages, bridge
        self._writer: asyncio.StreamWriter | None = None

    async def run(self) -> None:
        """Runs until cancelled."""
        await stay_connected(self._switch, self._name, self._listen, bridge=self._bridge)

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
