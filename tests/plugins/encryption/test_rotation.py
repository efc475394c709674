"""Which link carries the packets, when keys come and go, and what the agent asks of the node."""

from __future__ import annotations

from pathlib import Path

import msgspec
import pytest

from ovnloom.agent.switch.diff import network_mtu
from ovnloom.plugins.encryption.agent import OVERHEAD
from ovnloom.plugins.encryption.keys import LONGEST_OVERLAP, OVERLAP, Keyring
from ovnloom.plugins.encryption.model import (
    SESSION,
    Announcement,
    Device,
    Link,
    OwnKey,
    Peer,
    PublicKey,
    link_to_use,
    links,
    still_on_old_key,
)
from ovnloom.plugins.encryption.settings import EncryptionConfig
from ovnloom.sdk.names import TUNNEL_OVERHEAD

NOW = 1_000_000.0
OLD, NEW = OwnKey(1, "old", "secret", NOW - 5000, "earlier"), OwnKey(0, "new", "secret", NOW, "")
PEER = Peer("b", frozenset({"2001:db8::2"}), Announcement("b", "uid", "2001:db8::2", 61020, (PublicKey(0, "theirs"),)))


def with_handshakes(old: float, new: float) -> list[Link]:
    return links(PEER, [OLD, NEW], {(Device(1, 0), "theirs"): old, (Device(0, 0), "theirs"): new})


def keyring(folder: Path, *keys: OwnKey, hours: int = 168) -> Keyring:
    (folder / "keys").write_bytes(msgspec.json.encode(keys))
    return Keyring(folder / "keys", hours)


def test_traffic_moves_when_the_new_key_has_shaken_hands() -> None:
    for handshakes, device, waiting in (((NOW, 0), Device(1, 0), ["b"]), ((NOW, NOW - 9), Device(0, 0), [])):
        candidates = with_handshakes(*handshakes)
        used = link_to_use(candidates, NOW, strict=True)
        assert used and used.device == device and list(still_on_old_key({"b": candidates}, NOW)) == waiting
    assert [link.endpoint for link in candidates] == ["[2001:db8::2]:61021", "[2001:db8::2]:61020"]


def test_only_a_permissive_node_that_never_shook_hands_sends_clear_packets() -> None:
    assert link_to_use(with_handshakes(0, 0), NOW, strict=False) is None
    assert link_to_use(with_handshakes(0, 0), NOW, strict=True)
    assert link_to_use(with_handshakes(NOW - 10 * SESSION, 0), NOW, strict=False)


def test_a_dead_peer_holds_up_no_rotation() -> None:
    assert not list(still_on_old_key({"b": with_handshakes(NOW - SESSION, 0), "without a key": []}, NOW))


def test_the_old_key_goes_when_it_is_unused_or_has_stayed_too_long(tmp_path: Path) -> None:
    ring = keyring(tmp_path, OLD, NEW)
    for users, seconds in (([], 0), (["b"], OVERLAP), ([], 2 * OVERLAP)):
        ring.retire(users, NOW + seconds)
        assert ring.keys == [OLD, NEW]
    ring.retire([], NOW + 3 * OVERLAP)
    assert Keyring(tmp_path / "keys", 1).keys == [NEW] and (tmp_path / "keys").stat().st_mode & 0o077 == 0
    ring = keyring(tmp_path, OLD, NEW)
    ring.retire(["b"], NOW + LONGEST_OVERLAP)
    assert ring.keys == [NEW] and "secret" not in repr(ring.keys)


@pytest.mark.parametrize(("hours", "request_", "count"), [(168, "earlier", 1), (168, "", 1), (168, "now", 2), (1, "earlier", 2)])
def test_a_key_is_replaced_by_age_and_on_demand(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, hours: int, request_: str, count: int
) -> None:
    monkeypatch.setattr("ovnloom.plugins.encryption.programs.run", lambda *words, stdin="": words[1])  # wg is on nodes only
    ring = keyring(tmp_path, OLD, hours=hours)
    for _ in range(2):
        ring.renew(request_, NOW)
    assert [key.slot for key in ring.keys] == [1, 0][:count]


@pytest.mark.parametrize(("address", "tunnel", "headers"), [("192.0.2.1", "vxlan", 20), ("2001:db8::1", "vxlan", 40)])
def test_the_largest_packet_of_a_pod_fits_the_nic(address: str, tunnel: str, headers: int) -> None:
    for nic in range(1490, 1510):
        mtu = network_mtu(0, nic, {"ovn-encap-ip": address, "ovn-encap-type": tunnel, TUNNEL_OVERHEAD: OVERHEAD})
        tunnelled = mtu + 14 + 8 + 8 + headers
        assert tunnelled + -tunnelled % 16 + 32 + 8 + headers <= nic


def test_the_ports_of_tunnels_are_refused() -> None:
    with pytest.raises(ValueError, match="6081 is used by geneve"):
        EncryptionConfig(port=6079)
