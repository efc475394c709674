"""The files of notes keep their format: after an upgrade, the new agent gives back what the old one took over."""

from __future__ import annotations

import json
from dataclasses import replace
from pathlib import Path

from ovnloom.plugins.underlay.uplink.note import BOOT_ID_FILE, TakeoverNote, TakeoverNotes
from ovnloom.sdk.internal.kernel.rtnetlink import Message


def test_the_format_of_a_note_stays(tmp_path: Path) -> None:
    boot_id = BOOT_ID_FILE.read_text().strip()
    common = {"has": "no address", "network": "office", "configuration": {"addresses": [], "routes": [], "neighbours": []}}
    of_vlan = {
        **common, "card": "eth0.10", "index": 5, "bridge": "br-office-vlan10", "port": "eth0.10", "mtu": 1400, "settled": False,
        "mac": "0a:00:00:00:00:01", "tag": 10, "managed": False, "unused": True, "boot": "", "link": "0102 3=61", "vlans": [],
    }  # fmt: skip
    written = {
        **common, "card": "eth0", "index": 2, "bridge": "br-office", "port": "eth0", "mtu": 1450, "settled": True,
        "mac": "", "tag": 0, "managed": True, "unused": False, "boot": boot_id, "link": None, "vlans": [of_vlan],
    }  # fmt: skip
    request = Message(b"\x01\x02", ((3, b"a"),))
    vlan_note = TakeoverNote(
        "office",
        "eth0.10",
        5,
        "br-office-vlan10",
        "eth0.10",
        1400,
        mac="0a:00:00:00:00:01",
        vlan_id=10,
        recreate_request=request,
        was_down=True,
    )
    note = TakeoverNote(
        "office",
        "eth0",
        2,
        "br-office",
        "eth0",
        1450,
        verified=True,
        vlan_notes=(vlan_note,),
        managed_by_network_manager=True,
        boot_id=boot_id,
    )
    file = tmp_path / "office.json"
    file.write_text(json.dumps(written))
    assert TakeoverNotes(tmp_path).get("office") == note
    TakeoverNotes(tmp_path).write(note)
    assert json.loads(file.read_text()) == written


def test_newer_fields_add_no_key_that_an_older_agent_would_refuse(tmp_path: Path) -> None:
    notes, plain = TakeoverNotes(tmp_path), TakeoverNote("office", "eth0", 2, "br-office", "eth0", 1450)
    notes.write(plain)
    keys = json.loads(notes.path("office").read_text()).keys()
    newer = replace(
        plain, networkd_runs=True, connection="c", rules=(Message(b"\2", ((6, b"d"),)),), dhcp_options="350103", warnings=("w",)
    )
    notes.write(newer)
    assert json.loads(notes.path("office").read_text()).keys() == keys
    assert notes.get("office") == replace(newer, boot_id=BOOT_ID_FILE.read_text().strip())
