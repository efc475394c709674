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
from collections.abc import Iterator

import structlog

from ovnloom.agent.pods.veth import PodInterface
from ovnloom.core.base.renamed import keep_older_names, moved
from ovnloom.sdk.frames import advertisement, gratuitous_arp
from ovnloom.sdk.internal.kernel import netns

log = structlog.get_logger()

ANNOUNCEMENTS, PAUSE = 2, 1.0  # a packet may be lost; seconds between one and the next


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
        yield gratuitous_arp(mac, address.packed) if address.version == 4 else advertisement(mac, address.packed)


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


keep_older_names(__name__, **moved("sdk.frames", "location"))
