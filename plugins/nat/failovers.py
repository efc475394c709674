"""Emits an Event of the Node when it takes over gateway ports from a node that has failed. One Event stands for all routers."""

from __future__ import annotations

import asyncio
import time
from collections.abc import Set

from ovnloom.sdk import NODES
from ovnloom.sdk.node import NodeContext

_SETTLING = 1.0  # seconds; the agent may hear of the claim before it hears of the BFD session
_LONGEST_FAILOVER = 60.0  # seconds from the end of a BFD session to the last claim that it causes
_MESSAGE = (
    "this node has taken over gateway ports from one that no longer answers BFD; external clients with session affinity may get another "
    "endpoint. If that node is frozen, reboot it: on resuming, it would attract their traffic for a few seconds"
)


class Failovers:
    """Counts a claim as a failover if a BFD session has just gone down, and still is."""

    def __init__(self, workers: NodeContext) -> None:
        self._workers = workers
        self._unreported: dict[str, float] = {}  # when each tunnel went down
        self._claimed = asyncio.Event()

    def tunnels_changed(self, down_before: Set[str], down: Set[str]) -> None:
        for tunnel in down_before - down:
            self._unreported.pop(tunnel, None)
        for tunnel in down - down_before:
            self._unreported[tunnel] = time.monotonic()

    def port_claimed(self) -> None:
        self._claimed.set()

    async def run(self) -> None:
        """Runs until cancelled."""
        while True:
            await self._claimed.wait()
            await asyncio.sleep(_SETTLING)
            self._claimed.clear()
            failures, self._unreported = self._unreported, {}
            if any(time.monotonic() - moment < _LONGEST_FAILOVER for moment in failures.values()):
                await self._report()

    async def _report(self) -> None:
        workers = self._workers
        node = await workers.wait_for(NODES, lambda view: view.get(NODES, workers.node))
        workers.warn(NODES, node, _MESSAGE, "GatewayFailover")
