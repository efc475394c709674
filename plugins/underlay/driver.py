"""The node driver for ``Uplink``. It also runs while the plugin is disabled, and then gives the NICs back."""

from __future__ import annotations

import asyncio

from ovnloom.plugins.underlay.uplink.uplinks import Uplinks
from ovnloom.sdk import NODES
from ovnloom.sdk.drivers import DriverContext, NodeDriver, Wanted
from ovnloom.sdk.node import Uplink


class UplinkDriver(NodeDriver):
    applies = (Uplink,)

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self._moved: asyncio.Queue[str] = asyncio.Queue()
        self.uplinks = Uplinks(context.switch, context.run_folder / "uplinks", context.probe_api, on_moved=self._moved.put_nowait)
        context.workers.uplinks = self.uplinks.reports
        self.uplinks.changes.listen(context.workers.uplinks_changed)

    async def apply(self, wanted: Wanted) -> None:
        if wanted.is_complete:  # otherwise a plugin may still want a NIC that a bridge has
            self.uplinks.want(wanted.of(Uplink))

    async def run(self) -> None:
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self._tell_of_moves())
            await self.uplinks.run()

    async def _tell_of_moves(self) -> None:
        workers = self.context.workers
        while True:
            nic = await self._moved.get()
            node = await workers.wait_for(NODES, lambda view: view.get(NODES, workers.node))
            message = (
                f"the addresses of {nic} have moved to a bridge, which ends the connections that the node masqueraded to them. "
                "If MetalLB already announces IPv6 addresses there, restart its speaker on this node"
            )
            workers.warn(NODES, node, message, "AddressesMoved")
