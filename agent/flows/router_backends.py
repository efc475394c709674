"""Follows the TCP backends whose replies a router translates on this node.

When a backend loses its flow in ``lr_out_undnat``, its connections through that router hang: requests still arrive, and no reply does.
A backend that is draining keeps the flow.
"""

from __future__ import annotations

import socket
from typing import NamedTuple

from ovnloom.sdk.flow_monitor import REMOVED, Pattern, Update
from ovnloom.sdk.openflow import Bits
from ovnloom.sdk.pipeline import Pipeline, actions
from ovnloom.sdk.pipeline.actions import SetField
from ovnloom.sdk.pipeline.releases import DATAPATH, DNAT_ZONE, MULTICAST_GROUP, OUTPORT

_ETHERTYPES = (0x0800, 0x86DD)
_UNICAST = Bits(0, MULTICAST_GROUP)


class RouterBackend(NamedTuple):
    """*router_port* identifies the port through which its replies leave. Address and port are in network order."""

    router_port: bytes
    address: bytes
    port: bytes


class RouterBackends:
    """Has the current backends, and the conntrack zones of their routers."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._reply_table = pipeline.table("lr_out_undnat")
        self._zone_table = pipeline.tables.local_output
        self._current: set[RouterBackend] = set()
        self._removed: set[RouterBackend] = set()
        self._zones: dict[bytes, int] = {}  # by logical port

    def __contains__(self, backend: RouterBackend) -> bool:
        return backend in self._current

    def update(self, flow: Update) -> None:
        if flow.table == self._reply_table:
            self._update_backend(flow)
        elif flow.table == self._zone_table:
            self._update_zone(flow)

    def take_removed(self) -> set[RouterBackend]:
        """Returns the backends that have gone since the last call."""
        removed = self._removed - self._current
        self._removed = set()
        return removed

    def zone_of(self, backend: RouterBackend) -> int | None:
        """Returns the zone of its connections; ``None`` if the router has left this node."""
        return self._zones.get(backend.router_port)

    def _update_backend(self, flow: Update) -> None:
        backend = RouterBackend(_outport(flow), flow.exact("ipv4_src", "ipv6_src"), flow.exact("tcp_src"))
        if not backend.address or not backend.port:
            return
        if flow.event == REMOVED:
            self._current.discard(backend)
            self._removed.add(backend)
        else:
            self._current.add(backend)

    def _update_zone(self, flow: Update) -> None:
        if flow.event == REMOVED:
            self._zones.pop(_outport(flow), None)
            return
        for action in actions.decode(flow.instructions):
            if isinstance(action, SetField) and action.field == DNAT_ZONE:
                self._zones[_outport(flow)] = action.value


def patterns(pipeline: Pipeline) -> list[Pattern]:
    """Returns the flows that ``RouterBackends`` needs."""
    wanted = [Pattern({OUTPORT: _UNICAST}, table=pipeline.tables.local_output)]
    for ethertype in _ETHERTYPES:
        tcp = {"eth_type": ethertype, "ip_proto": socket.IPPROTO_TCP}
        wanted.append(Pattern({**tcp, OUTPORT: _UNICAST}, instructions=False, table=pipeline.table("lr_out_undnat")))
    return wanted


def _outport(flow: Update) -> bytes:
    return flow.exact(DATAPATH) + flow.exact(OUTPORT)
