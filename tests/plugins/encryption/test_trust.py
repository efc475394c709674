"""Whose keys count, with real certificates and signatures."""

from __future__ import annotations

import base64
import json
from pathlib import Path

import msgspec
import pytest

from ovnloom.plugins.encryption import trust
from ovnloom.plugins.encryption.model import Announcement, Peer, PublicKey
from ovnloom.plugins.encryption.trust import Claim, Trust
from ovnloom.sdk import pki
from tests.openssl import openssl
from tests.plugins.encryption.authority import certify, make_authority

KEY, OTHER_KEY = (base64.b64encode(bytes([byte]) * 32).decode() for byte in (1, 2))
TUNNELS = {"chassis-a": frozenset({"192.0.2.1"}), "chassis-b": frozenset({"192.0.2.2"})}


@pytest.fixture(scope="module")
def home(tmp_path_factory: pytest.TempPathFactory) -> Path:
    """With a folder for each of the nodes a and b, and for a stranger who has made an authority of their own."""
    folder = tmp_path_factory.mktemp("nodes")
    for authority in (folder, folder / "own"):
        make_authority(authority)
    for node in "ab":
        certify(folder, folder / node, f"chassis-{node}")
    certify(folder / "own", folder / "stranger", "chassis-a")
    return folder


def announcement(node: str, **changes: object) -> Announcement:
    return msgspec.structs.replace(Announcement(node, f"uid-{node}", "192.0.2.1", 61020, (PublicKey(0, KEY),)), **changes)


def claim(signer: Path, said: Announcement) -> Claim:
    unsigned = Claim(said.node, said.uid, f"chassis-{said.node}", "")
    return unsigned._replace(signed=Trust(signer).sign(said, unsigned))


def peer_a(home: Path, *claims: Claim) -> Peer:
    return Trust(home / "b").peers(claims, TUNNELS)[0]


def test_a_key_counts_for_the_tunnels_of_its_chassis(home: Path) -> None:
    assert peer_a(home, claim(home / "a", announcement("a"))) == Peer("a", TUNNELS["chassis-a"], announcement("a"))


def test_a_gateway_of_another_cluster_is_reported_with_the_address_to_allow(home: Path) -> None:
    assert "add 192.0.2.1 to the setting clearNetworks" in peer_a(home).problem


def test_a_node_cannot_speak_for_another(home: Path) -> None:
    """Neither on its own Node, nor if it could write that of the other."""
    on_its_own = claim(home / "b", announcement("b"))._replace(chassis="chassis-a")
    assert peer_a(home, on_its_own).announcement is None
    assert peer_a(home, claim(home / "b", announcement("a"))).announcement is None


def test_what_is_forged_or_copied_is_refused_with_the_reason(home: Path) -> None:
    good = claim(home / "a", announcement("a"))
    forged = {
        "cannot verify its certificate": claim(home / "stranger", announcement("a")),
        "its signature is wrong": good._replace(signed=good.signed.replace(KEY, OTHER_KEY)),
        "it was made for another Node": good._replace(uid="of a Node that was made again"),
        "it is malformed": good._replace(signed="[" * 5000),
        "it has no certificate": good._replace(signed=json.dumps(json.loads(good.signed) | {"certificate": "-help"})),
        "it is too long": good._replace(signed=good.signed + " " * trust.LONGEST),
        "it has published no key": good._replace(signed=""),
    }
    for reason, one in forged.items():
        peer = peer_a(home, one)
        assert (peer.name, peer.announcement) == ("a", None) and reason in peer.problem


@pytest.mark.parametrize(
    "changes",
    [
        {"keys": ()},
        {"keys": (PublicKey(2, KEY),)},
        {"keys": (PublicKey(0, KEY), PublicKey(0, OTHER_KEY))},
        {"keys": (PublicKey(0, "private-key"),)},
        {"address": "example.com"},
        {"address": "1.2.3"},
        {"port": 65535},
    ],
)
def test_nonsense_is_refused_also_with_a_good_signature(home: Path, changes: dict[str, object]) -> None:
    with pytest.raises(OSError, match="is not trusted"):
        claim(home / "a", announcement("a", **changes))


def test_the_last_good_key_stays_until_it_is_withdrawn_or_the_node_goes(home: Path) -> None:
    good = claim(home / "a", announcement("a"))
    for end in ([good._replace(signed="")], []):
        checker = Trust(home / "b")
        for one in (good, good._replace(signed="nonsense")):
            assert checker.peers([one], TUNNELS)[0].announcement == announcement("a")
        assert checker.peers(end, TUNNELS)[0].announcement is None


def test_it_is_signed_again_only_with_a_new_certificate(home: Path) -> None:
    certify(home, home / "renewing", "chassis-a")
    present = claim(home / "renewing", announcement("a"))
    assert Trust(home / "renewing").sign(announcement("a"), present) == present.signed
    assert "PRIVATE" not in present.signed
    certify(home, home / "renewing", "chassis-a")
    assert Trust(home / "renewing").sign(announcement("a"), present) != present.signed


def test_a_node_without_a_certificate_is_told_where_to_look(tmp_path: Path) -> None:
    with pytest.raises(OSError, match=r"there is no certificate .* ovs-ovn"):
        claim(tmp_path, announcement("a"))


def test_signatures_are_those_of_openssl(home: Path, tmp_path: Path) -> None:
    """Nodes of release 0.1 sign and verify with it."""
    pair, ours = home / "a/node.pem", tmp_path / "signature"
    theirs = bytes.fromhex(openssl("dgst", "-sha256", "-hex", "-sign", pair, stdin=b"text").rpartition("=")[2])
    assert pki.is_signed_by(pair.read_bytes(), b"text", theirs)
    ours.write_bytes(pki.signature(pair.read_bytes(), b"text"))
    assert "OK" in openssl("dgst", "-sha256", "-prverify", pair, "-signature", ours, stdin=b"text")
    assert "OK" in openssl("verify", "-CAfile", home / "ca.crt", "-purpose", "sslclient", pair)


def test_certificates_that_have_expired_or_are_for_servers_are_refused(home: Path) -> None:
    authority = pki.Authority.read(home)
    expired = authority.issue(pki.new_request(pki.new_key(), "a"), days=0)
    signed = ("-key", home / "a/node.pem", "-CA", home / "ca.crt", "-CAkey", home / "ca.key")
    of_server = openssl("req", "-x509", *signed, "-subj", "/CN=a", "-addext", "extendedKeyUsage=serverAuth").encode()
    for certificate, reason in ((expired, "has expired"), (of_server, "not for clients")):
        with pytest.raises(ValueError, match=reason):
            pki.client_subject(certificate, authority.certificate)


def test_a_ca_with_the_wrong_key_signs_nothing(home: Path) -> None:
    with pytest.raises(ValueError, match="does not match"):
        pki.Authority.read(home)._replace(key=pki.new_key()).issue(pki.new_request(pki.new_key(), "a"), days=1)
