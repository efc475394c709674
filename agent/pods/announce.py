"""Announces the addresses of a new pod to its neighbours. Otherwise they might send to the MAC of a former pod
with the address for a minute.

An announcement is a gratuitous ARP request (RFC 5227) or an unsolicited neighbour advertisement (RFC 4861, section 7.2.6). OVN floods both
on the pod's switch. Its routers need no advertisements, and would add a row ``MAC_Binding`` for each that is not sent from a link-local
address to a multicast address.
"""

from __future__ import annotations

import asyncio
import ipaddress
import socket
import struct
from collections.abc import Iterator

import structlog

from ovnloom.agent.pods.frames import ARP, ETHERTYPE_IPV6, RARP, icmpv6
from ovnloom.agent.pods.veth import PodInterface
from ovnloom.sdk.internal.kernel import netns

log = structlog.get_logger()

ANNOUNCEMENTS, PAUSE = 2, 1.0  # a packet may be lost; seconds between one and the next

_BROADCAST, _ALL_NODES = b"\xff" * 6, bytes.fromhex("333300000001")
_ADVERTISEMENT, _OVERRIDE, _TARGET_LINK_LAYER = 136, 0x20000000, 2


async def announce(interface: PodInterface, namespace: int) -> None:
    """Returns after the first announcement; a second one follows. Errors are only logged, because a pod works without announcements."""
    try:
        sender = await netns.inside(namespace, lambda: _socket(interface.name))
    except OSError as error:
        log.warning("addresses.unannounced", port=interface.host, reason=str(error))
        return
    _send(sender, tuple(frames(interface)), ANNOUNCEMENTS)


def frames(interface: PodInterface) -> Iterator[bytes]:
    """One Ethernet frame for each address of *interface*."""
    mac = bytes.fromhex(interface.mac.replace(":", ""))
    for spelled in interface.addresses:
        address = ipaddress.ip_interface(spelled).ip
        yield _arp(mac, address.packed) if address.version == 4 else advertisement(mac, address.packed)


def _arp(mac: bytes, address: bytes) -> bytes:
    return _BROADCAST + mac + struct.pack("!HHHBBH", ARP, 1, 0x0800, 6, 4, 1) + mac + address + bytes(6) + address


def location(mac: bytes) -> bytes:
    """A RARP request, as hypervisors send after a migration. Switches learn where *mac* is, and hosts ignore it."""
    return _BROADCAST + mac + struct.pack("!HHHBBH", RARP, 1, 0x0800, 6, 4, 3) + 2 * (mac + bytes(4))


def advertisement(mac: bytes, address: bytes, source: bytes = b"") -> bytes:
    source = source or b"\xfe\x80" + bytes(6) + bytes([mac[0] ^ 2]) + mac[1:3] + b"\xff\xfe" + mac[3:]  # RFC 4291, appendix A
    rest = struct.pack("!I", _OVERRIDE) + address + bytes([_TARGET_LINK_LAYER, 1]) + mac
    packet = icmpv6(_ADVERTISEMENT, source, ipaddress.IPv6Address("ff02::1").packed, rest)
    return _ALL_NODES + mac + struct.pack("!H", ETHERTYPE_IPV6) + packet


def _socket(interface: str) -> socket.socket:
    """A socket that sends on *interface* and receives nothing. It stays in the namespace in which it is opened."""
    sender = socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, 0)
    try:
        sender.bind((interface, 0))
    except OSError:
        sender.close()
        raise
    return sender


def _send(sender: socket.socket, packets: tuple[bytes, ...], times: int) -> None:
    try:
        for frame in packets:
            sender.send(frame)
    except OSError:  # the pod has gone again
        times = 0
    loop = asyncio.get_running_loop()
    if times > 1:
        loop.call_later(PAUSE, _send, sender, packets, times - 1)
    else:
        loop.run_in_executor(None, sender.close)  # the kernel takes some 10 ms for that
