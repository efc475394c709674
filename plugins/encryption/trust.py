"""Signs this node's announcement with its certificate, and checks those of others. Blocking.

The signer gives a node a certificate for its own chassis only, and the southbound database lets a chassis register only its own tunnel
addresses. So a key that was signed for a chassis gets exactly the addresses at which OVN has this chassis.
"""

from __future__ import annotations

import base64
import re
from collections.abc import Iterable, Mapping
from ipaddress import ip_address
from pathlib import Path
from typing import NamedTuple

import msgspec

from ovnloom.plugins.encryption import programs
from ovnloom.plugins.encryption.model import DEVICES, SLOTS, WIREGUARD_KEYS, Announcement, Peer
from ovnloom.plugins.encryption.programs import ProgramError
from ovnloom.sdk import pki

PURPOSE = "ovnloom wireguard keys 1\n"  # signed with the text: the same key signs in TLS, too
LONGEST = 8192  # characters of an annotation; a real one has about a sixth of that
CERTIFICATE = re.compile(r"-----BEGIN CERTIFICATE-----\n[A-Za-z0-9+/=\n]+-----END CERTIFICATE-----\n")
KEY = re.compile(r"[A-Za-z0-9+/]{42}[AEIMQUYcgkosw048]=")  # 32 bytes


class Signed(msgspec.Struct, frozen=True):
    """The annotation. *announcement* is JSON, kept as the text that was signed."""

    announcement: str
    certificate: str
    signature: str


class Claim(NamedTuple):
    """What a Node says of itself, unchecked. *signed* is its annotation."""

    node: str
    uid: str
    chassis: str
    signed: str


class Verified(NamedTuple):
    chassis: str
    announcement: Announcement


class Trust:
    """*folder* has ``node.pem`` and ``ca.pem``, which ``ovnloom certificate`` keeps there."""

    def __init__(self, folder: Path) -> None:
        self._pair, self._authority = folder / "node.pem", folder / "ca.pem"
        self._verified: dict[str, tuple[str, Verified]] = {}  # by the uid of a Node: its last good annotation, and what that says
        self._refused: dict[Claim, str] = {}

    def sign(self, announcement: Announcement, present: Claim) -> str:
        """The annotation for *announcement*: that of *present*, if it is still right. Raises ``OSError``."""
        certificate = CERTIFICATE.search(programs.read(self._pair))
        if not certificate:
            raise ProgramError(f"there is no certificate in {self._pair} yet; see the log of this node's Pod of ovs-ovn")
        text = msgspec.json.encode(announcement).decode()
        if not self._refusal(present):
            held = msgspec.json.decode(present.signed, type=Signed)
            if (held.announcement, held.certificate) == (text, certificate[0]):
                return present.signed
        try:
            signature = base64.b64encode(pki.signature(self._pair.read_bytes(), (PURPOSE + text).encode())).decode()
        except ValueError as error:
            raise ProgramError(f"cannot sign with the key in {self._pair}: {error}") from None
        signed = msgspec.json.encode(Signed(text, certificate[0], signature)).decode()
        if refusal := self._refusal(present._replace(signed=signed)):
            raise ProgramError(f"other nodes would not trust this one: {refusal}")
        return signed

    def peers(self, claims: Iterable[Claim], tunnels: Mapping[str, frozenset[str]]) -> list[Peer]:
        """A peer for each chassis in *tunnels*, which has their addresses. If an annotation turns bad, the last good one counts."""
        claims = list(claims)
        current, announced = set(claims), {claim.uid for claim in claims if claim.signed}
        self._verified = {uid: known for uid, known in self._verified.items() if uid in announced}
        self._refused = {claim: reason for claim, reason in self._refused.items() if claim in current}
        trusted: dict[str, Announcement] = {}
        untrusted: dict[str, tuple[str, str]] = {}
        for claim in claims:
            refusal = self._refusal(claim)
            if claim.uid in self._verified:
                chassis, announcement = self._verified[claim.uid][1]
                if chassis not in trusted or claim.chassis == chassis:
                    trusted[chassis] = announcement
            else:
                untrusted[claim.chassis] = claim.node, refusal
        peers = []
        for chassis, addresses in sorted(tunnels.items()):
            if chassis in trusted:
                peers.append(Peer(trusted[chassis].node, addresses, trusted[chassis]))
            else:
                advice = f"if it is a gateway of another cluster, add {', '.join(sorted(addresses))} to the setting clearNetworks"
                name, problem = untrusted.get(chassis, (f"chassis:{chassis}", f"it is not a Node of this cluster; {advice}"))
                peers.append(Peer(name, addresses, problem=problem))
        return peers

    def forget_refusals(self) -> None:
        """They are checked again: a certificate may have become valid, or this node may have got that of the authority."""
        self._refused.clear()

    def _refusal(self, claim: Claim) -> str:
        if not claim.signed:
            return "it has published no key; see the Events of its Node"
        if claim.uid in self._verified and self._verified[claim.uid][0] == claim.signed:
            return ""
        if claim not in self._refused:
            try:
                self._verified[claim.uid] = claim.signed, self._verify(claim)
                return ""
            except ValueError as error:
                self._refused[claim] = f"its annotation {WIREGUARD_KEYS} is not trusted: {error}"
        return self._refused[claim]

    def _verify(self, claim: Claim) -> Verified:
        """Raises ``ValueError``."""
        if len(claim.signed) > LONGEST:
            raise ValueError("it is too long")
        try:
            signed = msgspec.json.decode(claim.signed, type=Signed)
            announcement = msgspec.json.decode(signed.announcement, type=Announcement)
            signature = base64.b64decode(signed.signature, validate=True)
        except (msgspec.DecodeError, ValueError, RecursionError):
            raise ValueError("it is malformed") from None
        if (announcement.node, announcement.uid) != (claim.node, claim.uid):
            raise ValueError("it was made for another Node")
        _check(announcement)
        return Verified(self._signer(signed, signature), announcement)

    def _signer(self, signed: Signed, signature: bytes) -> str:
        """The chassis that has signed. Raises ``ValueError``."""
        if not CERTIFICATE.fullmatch(signed.certificate):
            raise ValueError("it has no certificate")
        try:
            subject = pki.client_subject(signed.certificate.encode(), programs.read(self._authority).encode())
        except ValueError as error:
            raise ValueError(f"the nodes' CA cannot verify its certificate ({error})") from None
        if not pki.is_signed_by(signed.certificate.encode(), (PURPOSE + signed.announcement).encode(), signature):
            raise ValueError("its signature is wrong")
        return subject.removeprefix("CN=")


def _check(announcement: Announcement) -> None:
    """Its parts become arguments of ``wg``, and a node that can sign may still be hostile. Raises ``ValueError``."""
    slots = [key.slot for key in announcement.keys]
    if not slots or len(set(slots)) < len(slots) or not set(slots) <= set(SLOTS):
        raise ValueError("it must have one key, or two in different slots")
    if not all(KEY.fullmatch(key.key) for key in announcement.keys):
        raise ValueError("a key is not a WireGuard key")
    if not 1 <= announcement.port <= 65536 - len(DEVICES):
        raise ValueError("its port is out of range")
    if not re.fullmatch(r"[0-9a-f.:]{2,45}", announcement.address):
        raise ValueError("its address is not an IP address")
    ip_address(announcement.address)
