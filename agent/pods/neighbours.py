"""Asks on a VLAN who has an address, before a pod starts there: hosts that the controller does not know of may have the pod's own address,
and the gateway may not be there.

The questions are ARP probes (RFC 5227) and neighbour solicitations without a source (RFC 4862). They go out by the bridge of the physical
network, and so with the node's MAC address: OVN would drop them as those of a pod.
"""

from __future__ import annotations

import asyncio
import ctypes
import ipaddress
import socket
import struct
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import NamedTuple

from ovnloom.agent.pods.request import TRY_AGAIN, CniError
from ovnloom.sdk.frames import ARP, ETHERTYPE_IPV6, icmpv6

PAUSE = 0.1  # seconds for an answer
QUESTIONS = 2  # for each address that should be free: a packet may be lost
GATEWAY_PATIENCE = 10.0  # seconds; the kubelet tries again afterwards

_ETH_P_ALL, _VLAN, _SOLICITATION = 3, 0x8100, 135
_PACKET_AUXDATA, _SOL_PACKET, _SO_ATTACH_FILTER, _TAG_IS_VALID = 8, 263, 26, 0x10
_AUXDATA = struct.Struct("IIIHHHH")  # struct tpacket_auxdata
# Lets ARP replies and neighbour advertisements through: code, jump if true, jump if false, value (linux/filter.h).
_ANSWERS = (
    *((0x28, 0, 0, 12), (0x15, 0, 2, ARP), (0x28, 0, 0, 20), (0x15, 5, 6, 2)),
    *((0x15, 0, 5, ETHERTYPE_IPV6), (0x30, 0, 0, 20), (0x15, 0, 3, 58), (0x30, 0, 0, 54), (0x15, 0, 1, 136)),
    *((0x06, 0, 0, 0xFFFF), (0x06, 0, 0, 0)),
)


class Vlan(NamedTuple):
    """A VLAN as a node reaches it. *tag* is 0 for frames without a tag."""

    bridge: str
    tag: int


async def check(vlan: Vlan, mac: str, addresses: Sequence[str], gateways: Sequence[str], subnet: str) -> None:
    """Returns when nobody else has *addresses*, which are for the pod with *mac*, and all *gateways* have answered.

    Raises ``CniError`` with what is wrong on the wire.
    """
    with _listening(vlan) as (link, answers):
        own: bytes = link.getsockname()[4]  # the bridge's MAC
        asked = 0
        while asked < QUESTIONS or any(gateway not in answers for gateway in gateways):
            if asked * PAUSE > GATEWAY_PATIENCE:  # not by the clock: a starved agent has not listened all that time
                silent = ", ".join(gateway for gateway in gateways if gateway not in answers)
                raise CniError(
                    TRY_AGAIN,
                    f"the gateway {silent} of Subnet {subnet} does not answer on the VLAN, neither to ARP nor to neighbour discovery",
                    "is it there, and spec.gateway right? With spec.disableGatewayCheck: true pods start without it",
                )
            for address in (*addresses, *gateways) if asked < QUESTIONS else gateways:
                if address not in answers:
                    link.send(question(own, address, vlan.tag))
            asked += 1
            await asyncio.sleep(PAUSE)
            for address in addresses:
                if answers.get(address, mac) != mac:
                    raise CniError(
                        TRY_AGAIN,
                        f"IP address {address} has already been used by host with MAC {answers[address]}",
                        f"list it in spec.excludeIps of Subnet {subnet}, and create the pod again",
                    )


def question(mac: bytes, address: str, tag: int) -> bytes:
    """Who has *address*? A frame from *mac*."""
    asked = ipaddress.ip_address(address).packed
    vlan = struct.pack("!HH", _VLAN, tag) if tag else b""
    if len(asked) == 4:
        return b"\xff" * 6 + mac + vlan + struct.pack("!HHHBBH", ARP, 1, 0x0800, 6, 4, 1) + mac + bytes(4 + 6) + asked
    group = bytes.fromhex("ff0200000000000000000001ff") + asked[-3:]
    packet = icmpv6(_SOLICITATION, bytes(16), group, bytes(4) + asked)
    return b"\x33\x33" + group[-4:] + mac + vlan + struct.pack("!H", ETHERTYPE_IPV6) + packet


@contextmanager
def _listening(vlan: Vlan) -> Iterator[tuple[socket.socket, dict[str, str]]]:
    """A socket on the bridge, and who has answered: MAC addresses by address."""
    answers: dict[str, str] = {}
    with socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, 0) as link:
        code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *line) for line in _ANSWERS))
        link.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", len(_ANSWERS), ctypes.addressof(code)))
        link.setsockopt(_SOL_PACKET, _PACKET_AUXDATA, 1)
        link.bind((vlan.bridge, _ETH_P_ALL))

        def read() -> None:
            frame, auxiliary, *_ = link.recvmsg(128, socket.CMSG_SPACE(_AUXDATA.size))
            status, *_, tag, _ = _AUXDATA.unpack(auxiliary[0][2][: _AUXDATA.size]) if auxiliary else (0, 0, 0)
            if (tag & 0xFFF if status & _TAG_IS_VALID else 0) == vlan.tag:
                address = frame[28:32] if frame[12:14] == ARP.to_bytes(2, "big") else frame[62:78]
                answers[str(ipaddress.ip_address(address))] = frame[6:12].hex(":")

        loop = asyncio.get_running_loop()
        loop.add_reader(link, read)
        try:
            yield link, answers
        finally:
            loop.remove_reader(link)
