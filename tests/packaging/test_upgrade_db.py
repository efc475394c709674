"""Databases whose schema is not that of the image: after an upgrade of OVN, and after the way back."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from tests.packaging.box import Box, wait_for
from tests.packaging.members import Members

pytestmark = pytest.mark.ovn

NEXT = "99.1.0"  # newer than OVN's of today


@pytest.fixture
def newer(box: Box) -> str:
    """A folder with the schemas of an OVN to come: switches have one column more, and there is one table more."""
    Path(box.path("/tmp/newer")).mkdir()
    for kind, table in (("nb", "Logical_Switch"), ("sb", "SB_Global")):
        schema: dict[str, Any] = json.loads(Path(box.path(f"/usr/share/ovn/ovn-{kind}.ovsschema")).read_text())
        schema["version"] = NEXT
        del schema["cksum"]
        schema["tables"][table]["columns"]["colour"] = {"type": {"key": "string", "min": 0, "max": 1}}
        schema["tables"]["Painter"] = {"columns": {"name": {"type": "string"}}, "isRoot": True}
        Path(box.path(f"/tmp/newer/ovn-{kind}.ovsschema")).write_text(json.dumps(schema))
    return "/tmp/newer"


def versions(members: Members, number: int) -> set[str]:
    """The schema versions of both databases as member *number* serves them."""
    return {
        members.box.run("ovsdb-client", "-t", "30", "get-schema-version", f"unix:/tmp/run{number}/ovn{kind}_db.sock", name)
        for kind, name in (("nb", "OVN_Northbound"), ("sb", "OVN_Southbound"))
    }


def backups(members: Members, number: int) -> list[str]:
    return members.box.shell(f"ls /tmp/db{number}/ovnnb_db.db.backup-* 2>/dev/null || true").split()


def colour(members: Members, *value: str) -> str:
    row = '"where":[["name","==","one"]]'
    operation = f'"op":"update",{row},"row":{{"colour":"{value[0]}"}}' if value else f'"op":"select",{row},"columns":["colour"]'
    number = next(iter(members.running))
    words = f'["OVN_Northbound",{{{operation},"table":"Logical_Switch"}}]'
    return members.box.run("ovsdb-client", "-t", "30", "transact", f"unix:/tmp/run{number}/ovnnb_db.sock", words)


def test_one_member_there_and_back(box: Box, tmp_path: Path, newer: str) -> None:
    members = Members(box, tmp_path / "log", (1,))
    members.start(1)
    members.wait_ready(1)
    members.nb("ls-add", "one")
    before = versions(members, 1)
    members.end(1)

    members.schemas[1] = newer
    members.start(1)
    members.wait_ready(1)
    assert versions(members, 1) == {NEXT}
    colour(members, "blue")
    assert members.switches() == ["one"]
    [backup] = backups(members, 1)
    assert box.run("ovsdb-tool", "db-version", backup) in before
    members.end(1)

    members.schemas.clear()
    members.start(1)
    members.wait_ready(1)
    assert versions(members, 1) == before
    assert members.switches() == ["one"]
    members.nb("--wait=sb", "sync")
    assert f"a newer OVN wrote it (schema {NEXT}), this image has" in members.log.read_text()
    assert "blue" in box.shell(f"cat {backups(members, 1)[-1]}")


def test_what_cannot_be_converted_is_served_as_it_is(box: Box, tmp_path: Path, newer: str) -> None:
    members = Members(box, tmp_path / "log", (1,))
    members.start(1)
    members.wait_ready(1)
    members.nb("ls-add", "one")
    members.nb("ls-add", "two")
    before = versions(members, 1)
    members.end(1)

    file = Path(box.path(f"{newer}/ovn-nb.ovsschema"))
    schema = json.loads(file.read_text())
    schema["tables"]["Logical_Switch"]["columns"]["name"] = {"type": {"key": {"type": "string", "enum": ["set", ["one"]]}}}
    file.write_text(json.dumps(schema))
    members.schemas[1] = newer
    members.start(1)
    members.wait_ready(1)
    assert versions(members, 1) > {NEXT} and versions(members, 1) & before
    assert sorted(members.switches()) == ["one", "two"]
    assert "ovnnb_db.db keeps its schema" in members.log.read_text()


def test_backups_are_bounded(box: Box, tmp_path: Path, newer: str) -> None:
    members = Members(box, tmp_path / "log", (1,))
    box.shell("mkdir -p /tmp/db1; touch /tmp/db1/ovnnb_db.db.backup-2026010{1..9}000000-7 /tmp/db1/ovnnb_db.db.backup-mine")
    box.run("ovsdb-tool", "create", "/tmp/db1/ovnnb_db.db", "/usr/share/ovn/ovn-nb.ovsschema")
    members.schemas[1] = newer
    members.start(1)
    members.wait_ready(1)
    kept = backups(members, 1)
    assert len(kept) == 6 and kept[0].endswith("20260106000000-7") and kept[-1].endswith("backup-mine")


@pytest.mark.on_demand
def test_a_cluster_is_converted_when_all_members_are_new(box: Box, tmp_path: Path, newer: str) -> None:
    members = Members(box, tmp_path / "log", (1, 2, 3))
    members.start(1, 2, 3)
    members.wait_ready(1, 2, 3)
    members.nb("ls-add", "one")
    before = versions(members, 1)

    def replace(*numbers: int) -> None:
        for number in numbers:
            members.end(number)
            members.start(number)
            members.wait_ready(number)

    members.schemas = dict.fromkeys((1, 2, 3), newer)
    replace(2, 1)
    wait_for(lambda: "until all members run this image" in members.log.read_text())
    assert versions(members, 1) == before
    wait_for(lambda: members.northd_status(3) == "Status: active")  # a new one could not work with the old schema
    members.nb("--wait=sb", "sync")
    replace(3)
    wait_for(lambda: all(versions(members, n) == {NEXT} for n in (1, 2, 3)))
    assert members.switches() == ["one"]
    wait_for(lambda: sorted(members.northd_status(n) for n in (1, 2, 3)) == ["Status: active", *["Status: standby"] * 2])
    members.nb("--wait=sb", "sync")
    colour(members, "blue")
    assert len(backups(members, 3)) == 1 and not backups(members, 1)

    members.schemas.clear()
    replace(1, 2)
    assert versions(members, 1) == {NEXT}
    assert "blue" in colour(members)
    replace(3)
    wait_for(lambda: all(versions(members, n) == before for n in (1, 2, 3)))
    assert members.switches() == ["one"]
    members.nb("--wait=sb", "sync")
