"""The node driver for ``Uplink``. It also runs while the plugin is disabled, and then gives the NICs back."""

from __future__ import annotations

from ovnloom.plugins.underlay.uplink.uplinks import Uplinks
from ovnloom.sdk.drivers import DriverContext, NodeDriver, Wanted
from ovnloom.sdk.node import Uplink


class UplinkDriver(NodeDriver):
    applies = (Uplink,)

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self.uplinks = Uplinks(context.switch, context.run_folder / "uplinks", context.probe_api)
        context.workers.uplinks = self.uplinks.reports
        self.uplinks.changes.listen(context.workers.uplinks_changed)

    async def apply(self, wanted: Wanted) -> None:
        if wanted.is_complete:  # otherwise a plugin may still want a NIC that a bridge has
            self.uplinks.want(wanted.of(Uplink))

    async def run(self) -> None:
        await self.uplinks.run()
