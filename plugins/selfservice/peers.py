"""Which networks are connected: two that list each other, are of one class, and have blocks that no other peer of either has."""

from __future__ import annotations

from hashlib import sha256
from typing import NamedTuple

from ovnloom.plugins.selfservice.model import NETWORKS, TenantNetwork, names_of
from ovnloom.sdk import View, net

# Blocks that nobody uses (RFC 1112, RFC 6666), each with the number of links that it has room for.
_LINKS = {4: (0xF000_0000, 2**25), 6: (0x0100 << 112, 2**62)}


class Peer(NamedTuple):
    network: TenantNetwork
    blocks: tuple[net.Network, ...]

    @property
    def vpc(self) -> str:
        return names_of(self.network.metadata.namespace, self.network.metadata.name).vpc


class Peers(NamedTuple):
    """*refusals* has a message for each entry of ``spec.peers`` that is not *connected*."""

    connected: list[Peer]
    refusals: list[str]


def peers_of(network: TenantNetwork, view: View) -> Peers:
    """Decides about the peers of *network*. Both sides come to the same result."""
    accepted, refusals = _accepted_by(network, view)
    connected = []
    for peer in accepted:
        if any(other.network.reference == network.reference for other in _accepted_by(peer.network, view).connected):
            connected.append(peer)
        else:
            refusals.append(f"spec.peers: {peer.network.reference} has another peer that overlaps this network; choose another block")
    return Peers(connected, refusals)


def link(network: TenantNetwork, peer: Peer, family: int) -> tuple[str, str]:
    """Returns the address of *network* on its link to *peer*, with the prefix length, and the address of the peer."""
    first, second = sorted((network.reference, peer.network.reference))
    start, links = _LINKS[family]
    base = start + 4 * (int.from_bytes(sha256(f"{first} {second}".encode()).digest()[:8], "big") % links)
    own, other = (1, 2) if network.reference == first else (2, 1)
    return f"{net.text(family, base + own)}/{net.BITS[family] - 2}", net.text(family, base + other)


def _accepted_by(network: TenantNetwork, view: View) -> Peers:
    """Returns the peers that *network* can take. Of two that overlap, it takes the first in its list.

    No message says more about a network than its owner has disclosed by asking.
    """
    own, found = _blocks(network, view), Peers([], [])
    for reference in dict.fromkeys(network.spec.peers):
        namespace, _, name = reference.partition("/")
        other = view.get(NETWORKS, name, namespace)
        blocks = _blocks(other, view) if other and network.reference in other.spec.peers else ()
        if other is None or not blocks or not own:
            found.refusals.append(f"spec.peers: {reference} does not list {network.reference} yet")
        elif other.spec.class_name != network.spec.class_name:
            found.refusals.append(f"spec.peers: {reference} is of another class; only networks of one class can be peers")
        elif _overlap(blocks, own):
            found.refusals.append(f"spec.peers: the block of {reference} overlaps this one; one of them needs another")
        elif rival := next((peer for peer in found.connected if _overlap(blocks, peer.blocks)), None):
            found.refusals.append(f"spec.peers: the block of {reference} overlaps that of {rival.network.reference}; keep one of them")
        elif _families(blocks).isdisjoint(_families(own)):
            found.refusals.append(f"spec.peers: {reference} has no block of the same family; add one")
        else:
            found.connected.append(Peer(other, blocks))
    return found


def _blocks(network: TenantNetwork, view: View) -> tuple[net.Network, ...]:
    """Returns the blocks that *network* has, not those that its author may have just asked for."""
    subnet = view.applied_subnet(names_of(network.metadata.namespace, network.metadata.name).subnet)
    return tuple(subnet.blocks) if subnet and not network.metadata.deletion_timestamp else ()


def _families(blocks: tuple[net.Network, ...]) -> set[int]:
    return {block.version for block in blocks}


def _overlap(some: tuple[net.Network, ...], others: tuple[net.Network, ...]) -> bool:
    return any(block.overlaps(other) for block in some for other in others)
