"""Probes the node's gateways and the API server."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import Awaitable, Callable, Iterable, Mapping
from contextlib import suppress

from ovnloom.plugins.underlay.uplink.configuration import NDA_DST, NDA_LLADDR, Address
from ovnloom.sdk.drivers import within
from ovnloom.sdk.kernel import NEIGHBOURS, subscribe
from ovnloom.sdk.netlink import (
    CREATE,
    GET_NEIGHBOUR,
    NEW_NEIGHBOUR,
    REPLACE,
    Message,
    Netlink,
    Request,
    number,
    u32,
)

_REACHABLE, _PROBE, _FAILED, _NEEDS_NO_ANSWER = 0x02, 0x10, 0x20, 0x40 | 0x80  # states of neighbours; the last two: NOARP, PERMANENT
_USE = 0x1  # NTF_USE: as if a packet were sent there
_NEXT_REQUEST = 1.0  # seconds after which the API server is asked again


async def probe(
    gateways: Mapping[int, Iterable[Address]],
    probe_api: Callable[[], Awaitable[object]],
    seconds: float,
    between: Callable[[], Awaitable[object]] | None = None,
) -> str:
    """A message that says who did not answer; empty if all did. *gateways* are by the index of their device.

    *seconds* and *between* go to ``within``.
    """
    probes = [(f"the gateway {one}", _gateway_answers(device, one)) for device, addresses in gateways.items() for one in addresses]
    tasks = [(name, asyncio.create_task(job)) for name, job in (*probes, ("the API server", _api_answers(probe_api)))]
    try:
        with suppress(TimeoutError):
            await within(seconds, asyncio.wait([task for _, task in tasks]), between)
        names = [name for name, task in tasks if not task.done() or not task.result()]
    finally:
        for _, task in tasks:
            task.cancel()
    return " and ".join(names) + (" does not answer" if len(names) == 1 else " do not answer") if names else ""


async def _gateway_answers(device: int, gateway: Address) -> bool:
    """Has the kernel probe *gateway* by ARP or neighbour discovery, until it answers."""
    with Netlink() as netlink, subscribe(NEIGHBOURS) as news:
        known = _neighbour(netlink, device, gateway)
        if not _state(known) & _NEEDS_NO_ANSWER:  # a probe would end the permanence of its entry
            netlink.send([_probe_request(device, gateway, known)])
        while not (state := _state(_neighbour(netlink, device, gateway))) & (_REACHABLE | _NEEDS_NO_ANSWER):
            if not state or state & _FAILED:
                netlink.send([_probe_request(device, gateway, None)])
            with suppress(OSError):  # ENOBUFS: notifications were lost
                while gateway.packed not in await asyncio.get_running_loop().sock_recv(news, 1 << 16):
                    pass
            await asyncio.sleep(0)
    return True


def _neighbour(netlink: Netlink, device: int, gateway: Address) -> Message | None:
    entries = netlink.dump(GET_NEIGHBOUR, bytes(12))
    return next((entry for entry in entries if number(entry.header[4:8]) == device and entry.get(NDA_DST) == gateway.packed), None)


def _state(entry: Message | None) -> int:
    return number(entry.header[8:10]) if entry else 0


def _probe_request(device: int, gateway: Address, known: Message | None) -> Request:
    """The request that makes the kernel probe *gateway*. *known* is its entry in the neighbour table."""
    family = bytes([2 if gateway.version == 4 else 10]) + bytes(3)
    mac = known.get(NDA_LLADDR) if known and not _state(known) & _FAILED else b""
    if mac:  # keep the entry, so that traffic continues during the probe
        header = family + u32(device) + struct.pack("=H", _PROBE) + bytes(2)
        return Request(NEW_NEIGHBOUR, Message(header, ((NDA_DST, gateway.packed), (NDA_LLADDR, mac))), CREATE | REPLACE)
    return Request(NEW_NEIGHBOUR, Message(family + u32(device) + bytes(2) + bytes([_USE, 0]), ((NDA_DST, gateway.packed),)), CREATE)


async def _api_answers(probe_api: Callable[[], Awaitable[object]]) -> bool:
    """Requests overlap: one may be on a lost connection, and one may only be slow."""
    answered = asyncio.Event()

    async def ask() -> None:
        with suppress(OSError, EOFError):
            await probe_api()
            answered.set()

    requests = []
    try:
        while not answered.is_set():
            requests.append(asyncio.create_task(ask()))
            with suppress(TimeoutError):
                await within(_NEXT_REQUEST * len(requests), answered.wait())
    finally:
        for request in requests:
            request.cancel()
    return True
