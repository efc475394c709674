"""Keys, peers and the links between them, and what is decided about them. Pure.

A device of WireGuard has one private key, and gives an address to one peer. To replace a key without a gap, the old and the new one must
work at once, at both ends. So a node has two *slots* for keys, and a device for each pair of its own slot and a peer's.
"""

from __future__ import annotations

import zlib
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import NamedTuple

import msgspec

WIREGUARD_KEYS = "ovnloom.io/wireguard-keys"  # on Nodes: its public keys, signed with its certificate; written by the agent
ROTATE_KEY = "ovnloom.io/rotate-key"  # on Nodes: each new value makes the node replace its key
TUNNEL_MODE = "ovnloom.io/encryption"  # a label of Nodes: whether its tunnels are encrypted; written by the agent
TUNNEL_PORTS = {"geneve": 6081, "vxlan": 4789}
DEVICE_PREFIX = "ovn-wg"
SLOTS = (0, 1)
KEEPALIVE = 25  # seconds. With these packets WireGuard shakes hands every two minutes, also where Pods are silent
SESSION = 180.0  # seconds after a handshake until WireGuard refuses its keys (REJECT_AFTER_TIME)


class Device(NamedTuple):
    """It has this node's key of *own_slot*, and the key of *peer_slot* of each peer."""

    own_slot: int
    peer_slot: int

    @property
    def name(self) -> str:
        return f"{DEVICE_PREFIX}{self.own_slot}{self.peer_slot}"

    @property
    def number(self) -> int:
        """Added to a node's first port, the one at which this device listens."""
        return self.own_slot * len(SLOTS) + self.peer_slot

    @property
    def opposite(self) -> Device:
        """The device of a peer that this one talks to."""
        return Device(self.peer_slot, self.own_slot)


DEVICES = tuple(Device(own, peer) for own in SLOTS for peer in SLOTS)


class PublicKey(msgspec.Struct, frozen=True):
    slot: int
    key: str


class OwnKey(msgspec.Struct, frozen=True):
    """*made* is in seconds of the epoch. *request* is what the Node's annotation ``rotate-key`` said then."""

    slot: int
    public: str
    private: str
    made: float
    request: str

    def __repr__(self) -> str:
        return f"OwnKey(slot={self.slot}, public={self.public})"  # a traceback must not show the private one


class Announcement(msgspec.Struct, frozen=True):
    """What a node tells the others. *keys*: the newest is the last. *port* is the first of its devices."""

    node: str
    uid: str
    address: str
    port: int
    keys: tuple[PublicKey, ...]


@dataclass(frozen=True, slots=True)
class Peer:
    """Another chassis. *addresses* are the ends of OVN's tunnels to it. Without an announcement, *problem* says why."""

    name: str
    addresses: frozenset[str]
    announcement: Announcement | None = None
    problem: str = ""


class Link(NamedTuple):
    """One of this node's keys with one of a peer's. *handshake*: the last one, in seconds of the epoch; 0: there was none."""

    device: Device
    peer_key: str
    endpoint: str
    handshake: float

    def is_up(self, now: float) -> bool:
        return now - self.handshake < SESSION


def links(peer: Peer, own_keys: Sequence[OwnKey], handshakes: Mapping[tuple[Device, str], float]) -> list[Link]:
    """All links to *peer*. The last one is that of the newest keys of both."""
    if (said := peer.announcement) is None:
        return []
    host = f"[{said.address}]" if ":" in said.address else said.address
    pairs = ((Device(own.slot, theirs.slot), theirs.key) for own in own_keys for theirs in said.keys)
    return [Link(device, key, f"{host}:{said.port + device.opposite.number}", handshakes.get((device, key), 0)) for device, key in pairs]


def link_to_use(candidates: Sequence[Link], now: float, *, strict: bool) -> Link | None:
    """The newest link that is known to work. ``None``: packets are not encrypted, which under *strict* means dropped.

    A link that once worked is never given up for clear packets: blocking WireGuard's ports must not turn encryption off.
    """
    best = max(reversed(candidates), key=lambda link: (link.is_up(now), link.handshake > 0), default=None)
    return best if best and (strict or best.handshake) else None


def still_on_old_key(links_by_peer: Mapping[str, Sequence[Link]], now: float) -> Iterator[str]:
    """The peers that would lose packets if this node dropped its older key: they are alive, but not on the newest link."""
    return (name for name, its in links_by_peer.items() if any(link.is_up(now) for link in its) and not its[-1].is_up(now))


def rotation_time(key: OwnKey, hours: int) -> float:
    """Somewhere in the last tenth of the key's time, so that nodes which started together do not all rotate together."""
    return key.made + hours * 3600 * (1 - zlib.crc32(key.public.encode()) / 2**32 / 10)


def version_of(address: str) -> int:
    return 6 if ":" in address else 4


def of_version(addresses: Iterable[str], version: int) -> list[str]:
    return [address for address in addresses if version_of(address) == version]
