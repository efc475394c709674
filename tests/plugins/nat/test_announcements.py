"""The order in which a node gets the flows of a gateway port. Only a busy ovn-controller splits them, so they are given here."""

from __future__ import annotations

import asyncio
from types import SimpleNamespace
from typing import Any

import pytest

from ovnloom.plugins.nat import announcements
from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import ADDED, Update
from ovnloom.sdk.frames import location
from ovnloom.sdk.pipeline import Pipeline, releases

ROUTER, PORT, MAC = 5, 2, bytes.fromhex("0a0000000007")


def added(table: int, match: openflow.Match, instructions: bytes) -> Update:
    encoded = openflow.encoded_match(match)
    fields = [openflow.Field(*openflow.FIELDS[name][:2], value.to_bytes(8, "big"), False) for name, value in match.items()]
    return Update(ADDED, bytes([table, 0, 100]) + encoded, fields, instructions)


SET_PORT = bytes.fromhex("0004 0018 00000000  0019 0010 00011e04") + PORT.to_bytes(4, "big") + bytes(4)  # as the switch encodes them
LOAD_MAC = bytes.fromhex("0004 0020 00000000  ffff 0018 00002320 0007 102f 0001de10 0000") + MAC
PIPELINE = Pipeline(releases.RELEASES[-1], releases.RELEASES[-1])
CLAIM = added(PIPELINE.tables.local_output, {"metadata": ROUTER, "reg15": 3}, SET_PORT)
ADMISSION = added(PIPELINE.table("lr_in_admission"), {"metadata": ROUTER, "reg14": PORT}, LOAD_MAC)


@pytest.mark.parametrize("changes", [(CLAIM, ADMISSION), (ADMISSION, CLAIM)], ids=["claim first", "MAC first"])
def test_a_port_is_announced_when_both_its_claim_and_its_mac_are_known(
    changes: tuple[Update, ...], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(announcements, "_MOVE_DELAYS", (0.0,))
    sent: list[bytes] = []
    switch: Any = SimpleNamespace(interfaces={})
    announcer = announcements._Announcer(switch, PIPELINE, lambda kind, body: sent.append(body), lambda: None)

    async def report(update: Update) -> None:
        announcer.update(update)
        announcer.settled()
        await asyncio.sleep(0.01)  # what is due runs first

    asyncio.run(report(changes[0]))
    assert not sent
    asyncio.run(report(changes[1]))
    [packet_out] = sent
    assert packet_out.endswith(location(MAC))
