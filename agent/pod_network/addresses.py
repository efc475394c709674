"""Further addresses of a pod's interfaces. Those that the agent has not added stay."""

from __future__ import annotations

import struct
from collections.abc import Collection

from ovnloom.agent.kernel import NODAD
from ovnloom.agent.netlink.rtnetlink import CREATE, DELETE_ADDRESS, GET_ADDRESS, NEW_ADDRESS, Message
from ovnloom.agent.netlink.values import address_bytes, address_text, family_of, prefix_length
from ovnloom.agent.pod_network.context import PassContext
from ovnloom.core.desired.host import Address

_HEADER = struct.Struct("=BBBBI")  # struct ifaddrmsg: family, prefix length, flags, scope, index
_ADDRESS, _LOCAL = 1, 2


def read(context: PassContext) -> set[Address]:
    present = set()
    for message in context.netlink.dump(GET_ADDRESS, bytes(_HEADER.size)):
        _, length, _, _, index = _HEADER.unpack(message.header)
        present.add(Address(context.links.names.get(index, ""), f"{address_text(message.get(_LOCAL) or message.get(_ADDRESS))}/{length}"))
    return present


def apply(context: PassContext, wanted: Collection[Address]) -> list[Address]:
    """Returns the addresses that have arrived."""
    present, ours = read(context), set(context.undo_log.changes.addresses)
    if obsolete := ours.difference(wanted):
        for address in obsolete:
            with context.attempt(address.key):
                if address in present:
                    context.netlink.delete(DELETE_ADDRESS, _message(context, address))
                ours.remove(address)
        present = read(context)  # the kernel removes other addresses of the block with the first one
    missing, arrived = [address for address in wanted if address not in present], []
    context.undo_log.update(addresses=frozenset(ours.union(missing)))
    for address in missing:
        with context.attempt(address.key):
            context.netlink.write(NEW_ADDRESS, _message(context, address), CREATE)
            arrived.append(address)
    return arrived


def _message(context: PassContext, address: Address) -> Message:
    text = address.address
    header = _HEADER.pack(family_of(text), prefix_length(text), NODAD if ":" in text else 0, 0, context.links.index(address.link))
    return Message(header, ((_LOCAL, address_bytes(text)), (_ADDRESS, address_bytes(text))))
