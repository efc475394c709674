"""The file that a member of ovn-central starts with, when something is in the way. test_start_db.py has the normal cases."""

from __future__ import annotations

import pytest

from tests.packaging.box import Box

pytestmark = pytest.mark.ovn
ALONE = {"POD_IP": "127.0.0.1", "DB_DIR": "/tmp/db", "RUN_DIR": "/tmp"}
PREPARE = "python3 -m ovnloom.central.databases prepare nb - 2>&1"
FILE = "/tmp/db/ovnnb_db.db"
RAFT_FILE_WITH_DATA = f"""set -e
mkdir /tmp/db; mount -t tmpfs -o size=1m tmpfs /tmp/db
ovsdb-tool create /tmp/data /usr/share/ovn/ovn-nb.ovsschema
ovsdb-tool transact /tmp/data '["OVN_Northbound",{{"op":"insert","table":"Logical_Switch","row":{{"name":"one"}}}}]'
ovsdb-tool create-cluster {FILE} /tmp/data tcp:127.0.0.1:6643
"""


def test_a_full_disk_does_not_cost_the_last_member_its_data(box: Box) -> None:
    box.shell(RAFT_FILE_WITH_DATA + "cat /dev/zero >/tmp/db/filler || true")
    assert not box.succeeds("bash", "-c", PREPARE, **ALONE)
    assert box.succeeds("ovsdb-tool", "db-is-clustered", FILE)

    box.run("rm", "/tmp/db/filler")
    assert "one member is left" in box.shell(PREPARE, **ALONE)
    assert '"one"' in box.run("ovsdb-tool", "query", FILE, '["OVN_Northbound",{"op":"select","table":"Logical_Switch","where":[]}]')


def test_no_file_is_prepared_during_a_restore(box: Box) -> None:
    said = box.shell(f"mkdir /tmp/db; flock /tmp/ovnnb_db.lock {PREPARE}", check=False, **ALONE)
    assert "waiting for the end of a restore" in said
    assert not box.succeeds("test", "-e", FILE)
