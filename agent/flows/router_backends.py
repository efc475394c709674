"""Follows the TCP backends whose replies a router translates on this node.

When a backend loses its flow in ``lr_out_undnat``, its connections through that router hang: requests still arrive, and no reply does.
A backend that is draining keeps the flow, and so does one that another VIP has too. Then only the connections to the address that it
has left are stale. OVN's hairpin flows tell which addresses lead to a backend; a draining one stays at another port of its VIP.
"""

from __future__ import annotations

import socket
from collections import Counter
from typing import NamedTuple

from ovnloom.sdk.flow_monitor import MODIFIED, REMOVED, Pattern, Update
from ovnloom.sdk.openflow import Bits
from ovnloom.sdk.pipeline import Pipeline, actions
from ovnloom.sdk.pipeline.actions import SetField
from ovnloom.sdk.pipeline.releases import DATAPATH, DNAT_ZONE, MULTICAST_GROUP, OUTPORT

_ETHERTYPES = (0x0800, 0x86DD)
_REGISTERS = range(16)  # fields of the class 1
_UNICAST = Bits(0, MULTICAST_GROUP)


class RouterBackend(NamedTuple):
    """*router_port* identifies the port through which its replies leave. Addresses and port are in network order.

    With a *vip* it stands only for the connections to that address.
    """

    router_port: bytes
    address: bytes
    port: bytes
    vip: bytes = b""


class _Forward(NamedTuple):
    """Some TCP port of *vip* leads to this address and port."""

    address: bytes
    port: bytes
    vip: bytes


class RouterBackends:
    """Has the current backends, and the conntrack zones of their routers."""

    def __init__(self, pipeline: Pipeline) -> None:
        self._reply_table = pipeline.table("lr_out_undnat")
        self._zone_table = pipeline.tables.local_output
        self._hairpin_table = pipeline.tables.lb_hairpin
        self._router_ports: dict[tuple[bytes, bytes], set[bytes]] = {}  # by the address and port of each current backend
        self._removed: set[RouterBackend] = set()
        self._forwards = Counter[_Forward]()  # how many ports of the VIP lead there
        self._zones: dict[bytes, int] = {}  # by logical port

    def __contains__(self, backend: RouterBackend) -> bool:
        if backend.vip:
            return _Forward(backend.address, backend.port, backend.vip) in self._forwards
        return backend.router_port in self._router_ports.get((backend.address, backend.port), ())

    def update(self, flow: Update) -> None:
        if flow.table == self._reply_table:
            self._update_backend(flow)
        elif flow.table == self._zone_table:
            self._update_zone(flow)
        elif flow.table == self._hairpin_table:
            self._update_forward(flow)

    def take_removed(self) -> set[RouterBackend]:
        """Returns the backends that have gone since the last call."""
        removed = {backend for backend in self._removed if backend not in self}
        self._removed = set()
        return {backend for backend in removed if not backend.vip or backend._replace(vip=b"") not in removed}

    def zone_of(self, backend: RouterBackend) -> int | None:
        """Returns the zone of its connections; ``None`` if the router has left this node."""
        return self._zones.get(backend.router_port)

    def _update_backend(self, flow: Update) -> None:
        backend = RouterBackend(_outport(flow), flow.exact("ipv4_src", "ipv6_src"), flow.exact("tcp_src"))
        if not backend.address or not backend.port:
            return
        router_ports = self._router_ports.setdefault((backend.address, backend.port), set())
        if flow.event != REMOVED:
            router_ports.add(backend.router_port)
            return
        self._removed.add(backend)
        router_ports.discard(backend.router_port)
        if not router_ports:
            del self._router_ports[backend.address, backend.port]

    def _update_forward(self, flow: Update) -> None:
        vip, _ = hairpin_vip(flow)
        forward = _Forward(flow.exact("ipv4_dst", "ipv6_dst"), flow.exact("tcp_dst"), vip)
        if not all(forward) or flow.event == MODIFIED:
            return
        self._forwards[forward] += -1 if flow.event == REMOVED else 1
        if self._forwards[forward] > 0:
            return
        del self._forwards[forward]
        for router_port in self._router_ports.get((forward.address, forward.port), ()):
            self._removed.add(RouterBackend(router_port, *forward))

    def _update_zone(self, flow: Update) -> None:
        if flow.event == REMOVED:
            self._zones.pop(_outport(flow), None)
            return
        for action in actions.decode(flow.instructions):
            if isinstance(action, SetField) and action.field == DNAT_ZONE:
                self._zones[_outport(flow)] = action.value


def patterns(pipeline: Pipeline) -> list[Pattern]:
    """Returns the flows that ``RouterBackends`` needs beside those that detect hairpins."""
    wanted = [Pattern({OUTPORT: _UNICAST}, table=pipeline.tables.local_output)]
    for ethertype in _ETHERTYPES:
        tcp = {"eth_type": ethertype, "ip_proto": socket.IPPROTO_TCP}
        wanted.append(Pattern({**tcp, OUTPORT: _UNICAST}, instructions=False, table=pipeline.table("lr_out_undnat")))
    return wanted


def hairpin_vip(flow: Update) -> tuple[bytes, bytes]:
    """Returns the VIP and its port from a flow that detects hairpins. Whole registers hold the first, and half of one the second."""
    registers = [field for field in flow.fields if field.group == 1 and field.number in _REGISTERS]
    address = b"".join(field.value for field in registers if not field.masked)
    port = b"".join(field.value for field in registers if field.masked)
    return address, port


def _outport(flow: Update) -> bytes:
    return flow.exact(DATAPATH) + flow.exact(OUTPORT)
