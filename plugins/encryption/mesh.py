"""One pass over the node: keys, devices, the path of packets, and peers. Blocking."""

from __future__ import annotations

import os
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from ipaddress import ip_address
from pathlib import Path

import structlog

from ovnloom.plugins.encryption import kernel, model, rules, switch, wireguard
from ovnloom.plugins.encryption.keys import Keyring
from ovnloom.plugins.encryption.model import DEVICES, SESSION, Announcement, Device, Link, Peer, PublicKey
from ovnloom.plugins.encryption.programs import ProgramError
from ovnloom.plugins.encryption.rules import BRIDGE, Steering
from ovnloom.plugins.encryption.settings import EncryptionConfig
from ovnloom.plugins.encryption.switch import SwitchState
from ovnloom.plugins.encryption.trust import Claim, Trust
from ovnloom.sdk.kernel import NftTables

log = structlog.get_logger()

FOLDER = "encryption"  # in the switch's: the keys, and the sockets of wireguard-go
MIN_PAUSE, MAX_PAUSE = 0.1, 30.0  # seconds until the next look at a handshake that has not come yet
GRACE = 30.0  # seconds that a peer may be without encryption before an Event says so


def switch_folder() -> Path:
    return Path(os.environ.get("OVS_RUNDIR", "/run/openvswitch"))


@dataclass(slots=True)
class Outcome:
    """*signed* is the annotation that the Node should have; ``None``: none. *problem* is one of this node itself.

    *reachable* has each peer by name. *unreachable* says why, for those that have not been for ``GRACE`` seconds. *clear* are those whose
    packets pass without encryption. *due* is when to look again, in seconds of the epoch.
    """

    signed: str | None
    due: float
    problem: str = ""
    reachable: dict[str, bool] = field(default_factory=dict)
    unreachable: dict[str, str] = field(default_factory=dict)
    clear: set[str] = field(default_factory=set)
    key_made: float = 0.0


class Mesh:
    """Call ``converge`` from one thread at a time."""

    def __init__(self, config: EncryptionConfig) -> None:
        self._config, self._strict, self._folder = config, config.mode == "strict", switch_folder()
        self._trust = Trust(Path(os.environ.get("OVS_DBDIR", "/etc/openvswitch")))
        self._keyring = Keyring(self._folder / FOLDER / "keys.json", config.rotate_after_hours)
        self._tables = NftTables(kernel.FILTER_TABLE, kernel.DETOUR_TABLE)
        self._steered: Steering | None = None
        self._awaited: dict[tuple[str, Device, str], float] = {}  # links without a session, and since when
        self._lost: dict[str, float] = {}  # peers without one, and since when
        self._refusals_checked = 0.0

    def converge(self, own: Claim, claims: Sequence[Claim], request: str, state: SwitchState, now: float, *, full_resync: bool) -> Outcome:
        """*request* is the Node's annotation ``rotate-key``. *full_resync*: more than keys and handshakes may have changed.
        Raises ``OSError``.

        A node can receive before it shakes hands, and it shakes hands with a new key before it publishes it. So whoever sees a handshake
        may send.
        """
        if now - self._refusals_checked >= 2 * MAX_PAUSE:
            self._refusals_checked = now
            self._trust.forget_refusals()
        peers = [peer for peer in self._trust.peers(claims, state.tunnels) if not self._is_exempt(peer)]
        try:
            if full_resync:
                wireguard.ensure_devices()
            devices = wireguard.read()
            problem = self._renew(request, now)
        except ProgramError as error:
            self._steer(state, {}, full_resync=full_resync, with_devices=False)
            # Without the annotation, permissive peers go back to clear packets. Strict ones need it as soon as the devices are back.
            signed = own.signed if self._strict else None
            outcome = Outcome(signed or None, now + MAX_PAUSE, str(error))
            return self._report(outcome, peers, {}, {}, now)
        handshakes = wireguard.handshakes(devices, self._keyring.keys)
        on_old_key = list(model.still_on_old_key(self._links(peers, handshakes), now))
        self._keyring.retire(on_old_key, now)
        links = self._links(peers, handshakes)  # without those of a key that was just retired
        used = self._links_to_use(links, now)
        self._steer(state, _device_by_address(peers, used), full_resync=full_resync, with_devices=True)
        wireguard.configure(devices, self._keyring.keys, self._config.port, _with_peers(links, peers), now)
        outcome = self._announce(own, state, problem, now)
        return self._report(outcome, peers, links, used, now)

    def _links(self, peers: Sequence[Peer], handshakes: Mapping[tuple[Device, str], float]) -> dict[str, list[Link]]:
        """Returns the links that the present keys make, by the name of the peer."""
        return {peer.name: model.links(peer, self._keyring.keys, handshakes) for peer in peers}

    def _links_to_use(self, links: Mapping[str, Sequence[Link]], now: float) -> dict[str, Link]:
        used = {}
        for name, candidates in links.items():
            if link := model.link_to_use(candidates, now, strict=self._strict):
                used[name] = link
        return used

    def _announce(self, own: Claim, state: SwitchState, problem: str, now: float) -> Outcome:
        """Returns an outcome with the signed public keys of this node. If they cannot be signed, the Node keeps its annotation."""
        keys = self._keyring.keys
        # a renewed certificate is published within the hour, also by a node without peers
        due = now + MAX_PAUSE if problem else min(self._keyring.next_step, now + 3600)
        outcome = Outcome(own.signed or None, due, problem, key_made=keys[-1].made)
        public_keys = tuple(PublicKey(key.slot, key.public) for key in keys)
        try:
            outcome.signed = self._trust.sign(Announcement(own.node, own.uid, state.own[0], self._config.port, public_keys), own)
        except OSError as error:
            outcome.problem = str(error)
        return outcome

    def _renew(self, request: str, now: float) -> str:
        """Why a rotation cannot begin; the key that is there stays. Raises ``ProgramError`` if there is none."""
        try:
            self._keyring.renew(request, now)
        except OSError as error:
            problem = f"no new key can be made: {error}"
            if not self._keyring.keys:
                raise ProgramError(problem) from error
            return problem
        return ""

    def _is_exempt(self, peer: Peer) -> bool:
        """Whether it has no key and needs none, like the gateways of another cluster."""
        blocks = self._config.clear_networks
        return not peer.announcement and all(any(ip_address(end) in block for block in blocks) for end in peer.addresses)

    def _steer(self, state: SwitchState, device_by_address: Mapping[str, Device], *, full_resync: bool, with_devices: bool) -> None:
        """The tables come last: after a boot, start-ovs.sh takes them as the sign that clear packets cannot pass."""
        steering = Steering(state.own, state.ports, device_by_address, self._strict, tuple(map(str, self._config.clear_networks)))
        if steering == self._steered and not full_resync:
            return
        self._steered = None
        if state.userspace:
            switch.ensure_detour(steering, state, self._folder)
        elif with_devices:
            with kernel.of_node() as node:
                kernel.accept_from_devices(node)
                kernel.ensure_routes(node, steering)
        by_bridge = state.userspace and with_devices
        devices = (BRIDGE, *(device.name for device in DEVICES)) if by_bridge else ()
        if self._tables.apply(rules.tables(steering, by_bridge=by_bridge), devices=devices):
            log.info("encryption.written", changed=["nftables"])
        self._steered = steering if with_devices else None

    def _report(
        self, outcome: Outcome, peers: Sequence[Peer], links: Mapping[str, Sequence[Link]], used: Mapping[str, Link], now: float
    ) -> Outcome:
        """WireGuard does not report handshakes. So a pending one is checked with growing pauses, and an established one when its session
        would expire.
        """
        awaited, lost = {}, {}
        for peer in peers:
            link, newest = used.get(peer.name), next(reversed(links.get(peer.name, ())), None)
            outcome.reachable[peer.name] = is_up = bool(link and link.is_up(now))
            if link is None and not self._strict:
                outcome.clear.add(peer.name)
            if not is_up:
                lost[peer.name] = self._lost.get(peer.name, now)
                if now - lost[peer.name] >= GRACE:
                    outcome.unreachable[peer.name] = peer.problem or outcome.problem or _no_handshake_message(peer)
            if newest and newest.is_up(now):
                pause = max(newest.handshake + SESSION - now, MAX_PAUSE)
            elif newest:
                key = (peer.name, newest.device, newest.peer_key)
                awaited[key] = self._awaited.get(key, now)
                pause = min(max((now - awaited[key]) / 2, MIN_PAUSE), MAX_PAUSE)
            else:
                pause = MAX_PAUSE
            outcome.due = min(outcome.due, now + pause)
        self._awaited, self._lost = awaited, lost
        return outcome


def _device_by_address(peers: Sequence[Peer], used: Mapping[str, Link]) -> dict[str, Device]:
    devices: dict[str, Device] = {}
    for peer in peers:
        if peer.name in used:
            devices |= dict.fromkeys(peer.addresses, used[peer.name].device)
    return devices


def _with_peers(links: Mapping[str, Sequence[Link]], peers: Sequence[Peer]) -> Iterator[tuple[Peer, Link]]:
    for peer in peers:
        for link in links[peer.name]:
            yield peer, link


def _no_handshake_message(peer: Peer) -> str:
    assert peer.announcement
    address, port = peer.announcement.address, peer.announcement.port
    return f"it does not answer a handshake, so it is down, or UDP ports {port}-{port + len(DEVICES) - 1} of {address} are blocked"
