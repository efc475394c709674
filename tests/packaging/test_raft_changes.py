"""Members of ovn-central keep their data when they replace Kube-OVN's, when TLS is turned on, and when one of them comes up empty."""

from __future__ import annotations

import re
from functools import partial
from pathlib import Path

import pytest

from tests.packaging.box import Box, wait_for
from tests.packaging.members import Members, put_certificates

pytestmark = [pytest.mark.ovn, pytest.mark.on_demand]

DATABASES = (("nb", "OVN_Northbound", 6641, 6643), ("sb", "OVN_Southbound", 6642, 6644))
NUMBERS = (1, 2, 3)


def start_as_kube_ovn(box: Box, number: int) -> None:
    """Servers with Raft addresses as Kube-OVN spells them."""
    for db, name, port, raft_port in DATABASES:
        file, own, first = f"/tmp/db{number}/ovn{db}_db.db", f"tcp:[127.0.0.{number}]:{raft_port}", f"tcp:[127.0.0.1]:{raft_port}"
        box.run("mkdir", "-p", f"/tmp/db{number}")
        if number == 1:
            box.run("ovsdb-tool", "--election-timer=1000", "create-cluster", file, f"/usr/share/ovn/ovn-{db}.ovsschema", own)
        else:
            box.run("ovsdb-tool", "join-cluster", file, name, own, first)
        options = f"--detach -vconsole:off --unixctl=/tmp/old-{db}{number}.ctl --remote=ptcp:{port}:127.0.0.{number}"
        box.shell(f"ovsdb-server {options} {file} >/dev/null 2>&1")
        box.run("ovsdb-client", "-t", "60", "wait", f"tcp:127.0.0.{number}:{port}", name, "connected")


def raft(members: Members, number: int, db: str = "nb") -> tuple[str, list[str]]:
    """The ID of the cluster, and the addresses of its servers."""
    name = next(name for short, name, _, _ in DATABASES if short == db)
    status = members.box.run("ovs-appctl", "-t", f"/tmp/run{number}/ovn{db}_db.ctl", "cluster/status", name, check=False)
    return "".join(re.findall(r"Cluster ID: \w+ \((.*)\)", status)), sorted(re.findall(r"\(\w+ at (\S+):\d+\)", status))


def test_members_of_kube_ovn_are_replaced_and_then_get_tls(box: Box, tmp_path: Path) -> None:
    members = Members(box, tmp_path / "log", NUMBERS)
    for number in NUMBERS:
        start_as_kube_ovn(box, number)
    members.nb("ls-add", "one", "--", "lr-add", "old", "--", "set", "Logical_Router", "old", "external_ids:vendor=kube-ovn")
    for number in (2, 1, 3):
        for db, *_ in DATABASES:
            box.run("ovs-appctl", "-t", f"/tmp/old-{db}{number}.ctl", "exit")
        members.start(number)
        members.wait_ready(number)
        members.nb("ls-add", f"after{number}")
    cluster_id, servers = raft(members, 1)
    assert servers == [f"tcp:[127.0.0.{number}]" for number in NUMBERS], "nobody joined again"

    wait_for(lambda: members.log.read_text().count("ovn-northd is paused until") >= len(NUMBERS))  # a readiness probe may restart it
    for number in NUMBERS:  # a database that does not answer has not been taken over
        members.started_again(number, "ovnnb_db", members.kill(number, "ovnnb_db"))
    for number in NUMBERS:
        assert wait_for(partial(box.run, "ovs-appctl", "-t", f"/tmp/run{number}/ovn-northd.ctl", "is-paused", check=False)) == "true"
    assert "lock acquired" not in members.log.read_text()
    members.nb("set", "Logical_Router", "old", "external_ids:ovnloom=vpc/uid")
    members.nb("--wait=sb", "sync")

    put_certificates(box)
    members.tls = True
    for number in (3, 1, 2):
        assert all("ssl" not in server for server in raft(members, number)[1]), "this one could not speak to it"
        members.end(number)
        members.start(number)
        members.wait_ready(number)
    with_tls = [f"ssl:127.0.0.{number}" for number in NUMBERS]
    wait_for(lambda: all(raft(members, number, db)[1] == with_tls for number in NUMBERS for db in ("nb", "sb")))
    members.wait_ready(*NUMBERS)
    assert raft(members, 1)[0] == cluster_id
    assert sorted(members.switches()) == ["after1", "after2", "after3", "one"]


@pytest.fixture
def stopped(box: Box, tmp_path: Path) -> Members:
    """Three members with data, none of which runs."""
    put_certificates(box)
    members = Members(box, tmp_path / "log", NUMBERS, tls=True)
    members.start(*NUMBERS)
    members.wait_ready(*NUMBERS)
    members.nb("ls-add", "one")
    wait_for(lambda: all(box.succeeds("grep", "-q", '"one"', f"/tmp/db{number}/ovnnb_db.db") for number in NUMBERS))
    members.end(*NUMBERS)
    return members


def test_the_first_member_comes_up_empty_and_alone(stopped: Members) -> None:
    stopped.box.shell("rm /tmp/db1/*")
    stopped.start(1)
    wait_for(lambda: stopped.healthy(1, "live"))
    assert raft(stopped, 1)[0] == "" and not stopped.healthy(1)
    stopped.start(2, 3)
    stopped.wait_ready(*NUMBERS)
    assert len({raft(stopped, number)[0] for number in NUMBERS}) == 1
    assert stopped.switches() == ["one"]


def test_members_whose_addresses_change_make_a_new_cluster_with_their_data(stopped: Members) -> None:
    stopped.box.shell("rm /tmp/db1/*")
    stopped.tls = False
    stopped.start(*NUMBERS)
    stopped.wait_ready(*NUMBERS)
    assert len({raft(stopped, number)[0] for number in NUMBERS}) == 1
    assert stopped.switches() == ["one"]
