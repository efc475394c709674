"""Messages of D-Bus, read as they were written."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.agent.uplink.dbus import _Reader, _write, message, types


@pytest.mark.parametrize(
    ("kind", "value"),
    [
        ("s", "eth0"),
        ("o", "/org/freedesktop/NetworkManager/Devices/3"),
        ("(ia(iay))", (7, [(2, [10, 1, 0, 1]), (10, [253, 0])])),
        ("a(sb)", [("corp.example", 1), ("", 0)]),
        ("a(yv)", []),
        ("a{sa{su}}", [("ipv4", [("prefix", 32)]), ("ipv6", [])]),
    ],
)
@pytest.mark.parametrize("before", [0, 1, 5])
def test_values(kind: str, value: Any, before: int) -> None:
    out = bytearray(before)
    _write(out, kind, value)
    assert _Reader(bytes(out), before).read(kind) == value


def test_signatures() -> None:
    assert list(types("ia(iay)ssv")) == ["i", "a(iay)", "s", "s", "v"]


def test_the_head_of_the_first_call_on_a_connection() -> None:
    sent = message(1, "org.freedesktop.DBus", "/org/freedesktop/DBus", "org.freedesktop.DBus", "Hello", "", ())
    assert sent[:16] == bytes([ord("l"), 1, 0, 1, 0, 0, 0, 0, 1, 0, 0, 0]) + (109).to_bytes(4, "little")
    assert len(sent) % 8 == 0 and sent[16:24] == b"\x01\x01o\x00\x15\x00\x00\x00"
