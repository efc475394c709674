"""Copies the translated connections of a gateway's Pod to the Pod that replaces it, so that they keep their external ports.

``python -m ovnloom.agent.pod_network.connections NETNS`` prints them. ``kubectl ko migrate`` stores that on the nodes, in the file
``connections/NAMESPACE.APP`` beside the switch's socket. A new Pod with that Namespace and label ``app`` gets them before its interfaces.
"""

from __future__ import annotations

import asyncio
import base64
import sys
from collections.abc import Iterator

from ovnloom.sdk.internal.kernel import netns, programs
from ovnloom.sdk.internal.kernel.rtnetlink import CREATE, NESTED, NETFILTER, Message, Netlink, Request, attribute, attributes, pack, unpack

_NEW, _GET, _HEADER_SIZE = 1 << 8, 1 << 8 | 1, 4  # of NFNL_SUBSYS_CTNETLINK
_ORIGINAL, _REPLY, _STATUS, _PROTOCOL_INFO, _SOURCE_NAT, _TIMEOUT, _DESTINATION_NAT = 1, 2, 3, 4, 6, 7, 13
_ADDRESSES, _PORTS = 1, 2  # in a tuple
_SOURCE, _DESTINATION = 0, 1
_TRANSLATED = {_SOURCE_NAT: 0x10, _DESTINATION_NAT: 0x20}
_TCP, _UDP = b"\x06", b"\x11"
_ANY_WINDOW = b"\x08\x08"  # IP_CT_TCP_FLAG_BE_LIBERAL and its mask: the copy does not know the sequence numbers
# The kernel ignores the copies until the Pod has its NAT rules, and would answer a segment to its own address with a reset.
_NO_RESETS = """
add table inet ovnloom-starting
delete table inet ovnloom-starting
table inet ovnloom-starting {
  set for_now { type inet_proto; flags timeout; elements = { tcp timeout 2m }; }
  chain output { type filter hook output priority raw; tcp flags & rst == rst meta l4proto @for_now drop; }
}
"""


def dump() -> str:
    """Those of this thread's network namespace, a line for each."""
    with Netlink(NETFILTER) as netfilter:
        copies = [copy for connection in netfilter.stream(_GET, bytes(_HEADER_SIZE)) for copy in _copy(connection)]
    return "".join(f"{base64.b64encode(pack(copy)).decode()}\n" for copy in copies)


def restore(text: str) -> int:
    """Creates the connections of a ``dump`` in this thread's network namespace. Returns how many the kernel refuses."""
    with Netlink(NETFILTER) as netfilter:
        refused = netfilter.send([Request(_NEW, unpack(base64.b64decode(line), _HEADER_SIZE), CREATE) for line in text.split()])
    if text:
        programs.run("nft", "-f", "-", stdin=_NO_RESETS)
    return len(refused)


def _copy(connection: Message) -> Iterator[Message]:
    """The request that creates it. The kernel takes an untranslated reply tuple, and the translations separately."""
    original, reply = (dict(attributes(connection.get(kind))) for kind in (_ORIGINAL, _REPLY))
    status, (protocol, *ports) = int.from_bytes(connection.get(_STATUS), "big"), sorted(attributes(original[_PORTS]))
    if protocol[1] not in (_TCP, _UDP) or not status & sum(_TRANSLATED.values()):
        return
    inverse = _nested(_ADDRESSES, *_swapped(sorted(attributes(original[_ADDRESSES])))), _nested(_PORTS, protocol, *_swapped(ports))
    parts = [(_ORIGINAL | NESTED, connection.get(_ORIGINAL)), _nested(_REPLY, *inverse)]
    parts += [(kind, connection.get(kind)) for kind in (_STATUS, _TIMEOUT)]
    for kind, end in ((_SOURCE_NAT, _DESTINATION), (_DESTINATION_NAT, _SOURCE)):
        if status & _TRANSLATED[kind]:
            address, port = sorted(attributes(reply[_ADDRESSES]))[end][1], sorted(attributes(reply[_PORTS]))[1 + end][1]
            parts.append(_nested(kind, (1 if len(address) == 4 else 4, address), _nested(3, (1, port))))
    if protocol[1] == _TCP:
        [(_, tcp)] = attributes(connection.get(_PROTOCOL_INFO))
        parts.append(_nested(_PROTOCOL_INFO, _nested(1, (1, dict(attributes(tcp))[1]), (4, _ANY_WINDOW), (5, _ANY_WINDOW))))
    yield Message(connection.header, tuple(parts))


def _nested(kind: int, *parts: tuple[int, bytes]) -> tuple[int, bytes]:
    return kind | NESTED, b"".join(attribute(*part) for part in parts)


def _swapped(pair: list[tuple[int, bytes]]) -> tuple[tuple[int, bytes], ...]:
    (source_kind, source), (destination_kind, destination) = pair
    return (source_kind, destination), (destination_kind, source)


if __name__ == "__main__":
    with netns.opened(sys.argv[1]) as namespace:
        print(asyncio.run(netns.inside(namespace, dump)), end="")
