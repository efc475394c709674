"""The devices of WireGuard, with their keys and peers. ``wg`` speaks to the kernel's module and to wireguard-go alike. Blocking."""

from __future__ import annotations

import random
from collections.abc import Iterable, Mapping, Sequence
from contextlib import suppress
from dataclasses import dataclass, field

from ovnloom.plugins.encryption import kernel, programs
from ovnloom.plugins.encryption.model import DEVICES, KEEPALIVE, SESSION, Device, Link, OwnKey, Peer
from ovnloom.plugins.encryption.programs import ProgramError
from ovnloom.sdk.node import Link as NodeLink

# More than any NIC takes. A packet that is too large once it is encrypted is then sent in fragments, not dropped before.
MTU = 16384
PEERS_AT_ONCE = 200  # in one command line
MISSING = "this kernel has no WireGuard, and wireguard-go does not run here; see this node's Pod of kube-ovn-wireguard"


@dataclass(frozen=True, slots=True)
class PeerState:
    endpoint: str
    addresses: frozenset[str]
    handshake: float


@dataclass(slots=True)
class DeviceState:
    public_key: str
    port: int
    peers: dict[str, PeerState] = field(default_factory=dict)  # by public key


def ensure_devices() -> None:
    """Makes the devices where the kernel can, and brings them up. Raises ``OSError``."""
    with kernel.of_node() as node:
        for device in DEVICES:
            with suppress(OSError):  # then it is for wireguard-go to make it
                if device.name not in node.devices:
                    node.add_link(device.name, "wireguard")
                node.set_link(NodeLink(device.name, mtu=MTU))


def is_in_userspace() -> bool:
    """Says whether wireguard-go has made the devices. Raises ``OSError``."""
    with kernel.of_node() as node:
        return any(node.devices[device.name].kind == "tun" for device in DEVICES if device.name in node.devices)


def read() -> dict[Device, DeviceState]:
    """Raises ``OSError``, also if a device is missing."""
    by_name, states = {device.name: device for device in DEVICES}, dict[Device, DeviceState]()
    for line in programs.run("wg", "show", "all", "dump").splitlines():
        name, *columns = line.split("\t")
        if name not in by_name:
            continue
        if by_name[name] not in states:
            states[by_name[name]] = DeviceState(columns[1].replace("(none)", ""), int(columns[2]))
            continue
        key, _, endpoint, allowed, handshake, *_ = columns
        addresses = frozenset(block.partition("/")[0] for block in allowed.split(",") if "/" in block)
        states[by_name[name]].peers[key] = PeerState(endpoint, addresses, float(handshake))
    if len(states) < len(DEVICES):
        raise ProgramError(MISSING)
    return states


def handshakes(states: Mapping[Device, DeviceState], own_keys: Iterable[OwnKey]) -> dict[tuple[Device, str], float]:
    """The last handshake by device and key of the peer. Those that a device made with another key of its own do not count."""
    public = {key.slot: key.public for key in own_keys}
    current = ((device, state) for device, state in states.items() if state.public_key == public.get(device.own_slot))
    return {(device, key): peer.handshake for device, state in current for key, peer in state.peers.items()}


def configure(
    states: Mapping[Device, DeviceState], own_keys: Sequence[OwnKey], port: int, links: Iterable[tuple[Peer, Link]], now: float
) -> None:
    """Writes what differs from *states*. Raises ``OSError``."""
    wanted: dict[Device, dict[str, list[tuple[Peer, Link]]]] = {device: {} for device in DEVICES}
    for peer, link in links:
        if all(link.peer_key != own.public for own in own_keys):
            wanted[link.device].setdefault(link.peer_key, []).append((peer, link))
    for device, state in states.items():
        own_key = next((key for key in own_keys if key.slot == device.own_slot), None)
        _configure_device(device, state, own_key, port + device.number, wanted[device], now)


def _configure_device(
    device: Device, state: DeviceState, own_key: OwnKey | None, port: int, wanted: Mapping[str, Sequence[tuple[Peer, Link]]], now: float
) -> None:
    """Writes what differs from *state*. *wanted* has the peers that claim each public key."""
    public_key = own_key.public if own_key else ""
    keeps_key = state.public_key == public_key
    removals = [["peer", key, "remove"] for key in state.peers if key not in wanted or not keeps_key]
    _set_peers(device, removals)
    if not keeps_key:
        _set_private_key(device, own_key)
    if state.port != port:  # also without a key: no other program gets the port meanwhile
        programs.change("wg", "set", device.name, "listen-port", str(port))
    held = state.peers if keeps_key else {}
    changes = []
    for key, claimants in wanted.items():
        if change := _peer_change(key, claimants, held.get(key), now):
            changes.append(change)
    _set_peers(device, changes)


def _set_private_key(device: Device, key: OwnKey | None) -> None:
    if key:
        programs.change("wg", "set", device.name, "private-key", "/dev/stdin", stdin=key.private)
    else:
        programs.change("wg", "set", device.name, "private-key", "/dev/null", stdin="")


def _peer_change(key: str, claimants: Sequence[tuple[Peer, Link]], held: PeerState | None, now: float) -> list[str]:
    """Arguments of ``wg set``; none if the peer is as it should be.

    There are several *claimants* if a node publishes the public key of another. It cannot read or send anything by that. So that it cannot
    lead the handshake astray either, their endpoints are tried by turns until one answers.
    """
    words: list[str] = []
    addresses = frozenset(address for peer, _ in claimants for address in peer.addresses)
    if held is None or held.addresses != addresses:
        words += ["allowed-ips", ",".join(sorted(addresses))]
    endpoint = random.choice(claimants)[1].endpoint
    if held is None or (held.endpoint != endpoint and now - held.handshake >= SESSION):  # a live peer is where its packets come from
        words += ["endpoint", endpoint]
    if held is None:
        words += ["persistent-keepalive", str(KEEPALIVE)]
    return ["peer", key, *words] if words else []


def _set_peers(device: Device, changes: Sequence[Sequence[str]]) -> None:
    for first in range(0, len(changes), PEERS_AT_ONCE):
        programs.change("wg", "set", device.name, *(word for words in changes[first : first + PEERS_AT_ONCE] for word in words))
