"""Runs those parts of the agent that add to OVN's flows or read them, for the layout that the bridge has now."""

from __future__ import annotations

import asyncio
from collections.abc import Callable
from functools import partial
from itertools import count
from pathlib import Path

from ovnloom.agent.base.metrics import OVN_UNSUPPORTED
from ovnloom.agent.flows import affinity, broadcasts, external_arp, fragments, hairpin, neighbour_replies
from ovnloom.agent.flows.stale_connections import StaleConnections
from ovnloom.sdk import openflow
from ovnloom.sdk.openflow import Flow
from ovnloom.sdk.pipeline import Pipeline, PipelineWatch, Unsupported
from ovnloom.sdk.switch.flow_keeper import FlowKeeper
from ovnloom.sdk.switch.ovs import Switch
from ovnloom.sdk.switch.vswitchd import database_socket

_COOKIES = (affinity.COOKIE, external_arp.COOKIE, fragments.COOKIE, hairpin.COOKIE, neighbour_replies.COOKIE)
_TURNED_OFF = (
    "help for UDP fragments, first hairpin replies and ARP on VLANs, announcements of IPv6 NAT addresses and of gateway failovers, "
    "moving UDP flows to a new backend or NAT target, remembering clients with session affinity, "
    "gratuitous ARP and other broadcasts on a VLAN with many Vpcs, rules by DNS name, and the plugin flows"
)


class OvnFlows:
    """With an OVN that is not supported, it removes the agent's flows, and ``warning`` says what is off.

    *warn* takes the reason and the message of an Event of the Node.
    """

    def __init__(self, switch: Switch, ovn_folder: Path, warn: Callable[[str, str], None]) -> None:
        self._switch = switch
        self.watch = PipelineWatch(database_socket(switch).parent, ovn_folder)
        self.stale_connections = StaleConnections(switch)
        self.affinity = affinity.Affinity(switch, partial(warn, "AffinityMemoryFull"))

    @property
    def warning(self) -> str:
        """Empty unless OVN is known to be unsupported or faulty."""
        layout = self.watch.current
        if isinstance(layout, Unsupported):
            return f"{layout.reason}. Pods have their network, but these are off: {_TURNED_OFF}. Use an image with a supported OVN"
        if layout and layout.northd.northd_fault:
            return f"ovn-northd {layout.northd.series} {layout.northd.northd_fault}. Use ovnloom's default image, or complete the takeover"
        return ""

    async def run(self) -> None:
        """Runs until cancelled."""
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(self.watch.run())
            tasks.create_task(self.watch.keep(self._serve))

    async def _serve(self, layout: Pipeline | Unsupported) -> None:
        OVN_UNSUPPORTED.set(bool(self.warning))
        writes = count()
        keeper = FlowKeeper(self._switch, "additions to OVN", lambda: self._messages(layout, is_first=next(writes) == 0))
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(keeper.run())
            if isinstance(layout, Pipeline):
                tasks.create_task(self.stale_connections.run(layout))
                tasks.create_task(self.affinity.run(layout))
                tasks.create_task(broadcasts.Broadcasts(self._switch, layout).run())

    def _messages(self, layout: Pipeline | Unsupported, *, is_first: bool) -> bytes:
        """The first write also deletes the flows for another layout or of another release of ovnloom, in the same transaction."""
        changes = [openflow.delete(cookie, openflow.ALL_TABLES) for cookie in _COOKIES] if is_first else []
        if isinstance(layout, Unsupported):
            return b"".join([*changes, openflow.delete(broadcasts.COOKIE, openflow.ALL_TABLES)])
        changes += map(openflow.add, self._flows(layout))
        mode = openflow.match_ports_of_fragments() if self._switch.userspace else b""
        return mode + openflow.bundle(changes)

    def _flows(self, pipeline: Pipeline) -> list[Flow]:
        first, *others = fragments.flows(pipeline, userspace=self._switch.userspace)
        watched = first._replace(watched=True)  # ovn-controller deletes all flows when it starts
        flows = [watched, *others]
        for flows_for in (external_arp.flows, hairpin.flows, affinity.flows, neighbour_replies.flows):
            flows += flows_for(pipeline)
        return flows
