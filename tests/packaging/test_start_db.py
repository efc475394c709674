"""start-db.sh as it runs in ovn-central, with real databases: one member, a Raft cluster of three, and what goes wrong there."""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.packaging.box import PATIENCE, Box, wait_for
from tests.packaging.chart import container, render
from tests.packaging.members import Members, put_certificates

pytestmark = pytest.mark.ovn


@pytest.fixture
def three(box: Box, tmp_path: Path) -> Members:
    members = Members(box, tmp_path / "log", (1, 2, 3), tls=True)
    put_certificates(box)
    return members


@pytest.fixture
def cluster(three: Members) -> Members:
    three.start(1, 2, 3)
    three.wait_ready(1, 2, 3)
    three.nb("ls-add", "one")
    return three


def test_one_member(box: Box, tmp_path: Path) -> None:
    members = Members(box, tmp_path / "log", (1,))
    members.start(1)
    members.wait_ready(1)
    wait_for(lambda: "use_logical_dp_groups" in members.nb("get", "NB_Global", ".", "options"))
    wait_for(lambda: "bfd-min-rx=" in members.nb("get", "NB_Global", ".", "options"))  # gateways fail over in time
    members.nb("ls-add", "one")
    members.nb("--wait=sb", "sync")  # northd works
    listening = box.run("ovsdb-client", "dump", "unix:/tmp/run1/ovnsb_db.sock", "Local_Config", "Connection", "target", "inactivity_probe")
    assert "ptcp:6642:127.0.0.1" in listening and " 60000" in f" {listening}".replace("\n", " ")
    assert "ptcp" in box.run("ovsdb-client", "dump", "unix:/tmp/run1/ovnnb_db.sock", "Local_Config", "Connection", "target")
    assert members.ask(1, "ovnnb_db", "ovsdb-server/list-dbs").split() == ["Local_Config", "OVN_Northbound", "Probe", "_Server"]

    for daemon in ("ovn-northd", "ovnsb_db", "ovnnb_db"):  # each is started again alone
        others = [box.run("cat", f"/tmp/run1/{d}.pid") for d in ("ovn-northd", "ovnsb_db", "ovnnb_db") if d != daemon]
        members.started_again(1, daemon, members.kill(1, daemon))
        assert others == [box.run("cat", f"/tmp/run1/{d}.pid") for d in ("ovn-northd", "ovnsb_db", "ovnnb_db") if d != daemon]

    members.end(1)
    assert box.shell("pgrep -x 'ovsdb-server|ovn-northd'", check=False) == ""
    assert not members.healthy(1, "live")
    members.start(1)
    members.wait_ready(1)
    assert members.switches() == ["one"]


def test_logs_are_in_files_which_stay_small(box: Box, tmp_path: Path) -> None:
    """And in the container's output. The kubelet's question whether the daemons live moves a large one."""
    members = Members(box, tmp_path / "log", (1,), log_files="true")
    members.start(1)
    members.wait_ready(1)
    files = ["ovn-northd.log", "ovsdb-server-nb.log", "ovsdb-server-sb.log"]
    assert box.shell("ls /var/log/ovn").split() == files and "|ovn-northd|" in members.log.read_text()
    box.run("truncate", "-s", "30M", "/var/log/ovn/ovn-northd.log")
    assert members.healthy(1, "live")
    members.ask(1, "ovn-northd", "vlog/set", "file:dbg")
    members.nb("--wait=sb", "ls-add", "one")
    assert box.shell("ls /var/log/ovn").split() == [files[0], f"{files[0]}.1", *files[1:]]
    assert 0 < int(box.run("stat", "-c", "%s", "/var/log/ovn/ovn-northd.log")) < 30 << 20


def test_a_folder_of_another_user_and_the_kubelets_probes(box: Box, tmp_path: Path) -> None:
    """Kube-OVN leaves folder and databases to nobody. The script has the capabilities that the chart gives it."""
    [capability] = container(render(), "Deployment", "ovn-central")["securityContext"]["capabilities"]["add"]
    box.shell("""mkdir /tmp/db1; cd /tmp/db1
sed '/"cksum"/d; s/"version": "[0-9.]*"/"version": "1.0.0"/' /usr/share/ovn/ovn-nb.ovsschema >/tmp/old.ovsschema
ovsdb-tool create ovnnb_db.db /tmp/old.ovsschema
ovsdb-tool transact ovnnb_db.db '["OVN_Northbound",{"op":"insert","table":"Logical_Switch","row":{"name":"one"}}]'
chown -R nobody: .; chmod 700 .; chmod 600 ovnnb_db.db .ovnnb*""")
    members = Members(box, tmp_path / "log", (1,))
    environment = {**members.environment(1), "PROBE_PORT": "10669"}
    box.start("start-db.sh", members.log, environment, f"--bounding-set=-all,+{capability.lower()}")
    wait_for(lambda: box.succeeds("curl", "-sf", "http://127.0.0.1:10669/ready"))
    assert members.switches() == ["one"] and "schema 1.0.0 becomes" in members.log.read_text()
    box.run("rm", "/tmp/run1/ovnsb_db.caught-up")
    answers = box.run("curl", "-s", "-w", "%{http_code} ", "http://127.0.0.1:10669/{live,ready}")
    assert answers == "ok\n200 OVN_Southbound does not yet have what the other members have\n503"


def test_three_members_in_any_order(three: Members) -> None:
    three.start(2, 3)  # they wait for the first, and it must not take them for a cluster
    wait_for(lambda: three.healthy(2, "live") and three.healthy(3, "live"))
    assert not three.healthy(2)
    three.start(1)
    three.wait_ready(1, 2, 3)
    wait_for(lambda: [three.servers(n) for n in (1, 2, 3)] == [["127.0.0.1", "127.0.0.2", "127.0.0.3"]] * 3)
    states = ["Status: active", "Status: standby", "Status: standby"]
    wait_for(lambda: sorted(three.northd_status(n) for n in (1, 2, 3)) == states)


@pytest.mark.on_demand
def test_the_leader_ends(cluster: Members) -> None:
    first = cluster.leader()
    cluster.end(first)
    cluster.nb("ls-add", "two")
    assert cluster.leader() != first
    cluster.start(first)
    cluster.wait_ready(first)
    assert sorted(cluster.switches()) == ["one", "two"]


DAMAGES = {"lost": "rm {file}", "empty": "truncate -s 0 {file}", "damaged": "dd if=/dev/zero of={file} bs=512 count=1 conv=notrunc"}


@pytest.mark.on_demand
@pytest.mark.parametrize("number", [1, 2])  # the first would create a cluster, were there none
def test_a_member_without_its_file_joins_again(cluster: Members, number: int) -> None:
    file = f"/tmp/db{number}/ovnnb_db.db"
    for name in DAMAGES:
        cluster.end(number)
        cluster.box.shell(f"rm -f {file}.backup-*; {DAMAGES[name].format(file=file)}")
        cluster.start(number)
        cluster.wait_ready(number)
        # its former identity does not count towards the majority any more
        wait_for(lambda: cluster.servers(number) == ["127.0.0.1", "127.0.0.2", "127.0.0.3"])
        assert cluster.switches() == ["one"], name
        assert ("backup" in cluster.box.shell(f"ls /tmp/db{number}")) is (name != "lost"), name


@pytest.mark.on_demand
def test_a_dead_member_is_replaced_by_a_new_list_of_members(cluster: Members) -> None:
    cluster.end(3)
    cluster.numbers = (1, 2, 4)
    cluster.start(4)
    cluster.wait_ready(4)
    assert cluster.servers(4) == ["127.0.0.1", "127.0.0.2", "127.0.0.4"]
    cluster.end(1)  # two of four would be no majority
    cluster.nb("ls-add", "two")
    cluster.numbers = (1, 2, 3)  # a container of the former Pod restarts
    cluster.start(1)
    cluster.wait_ready(1)
    assert cluster.servers(1) == ["127.0.0.1", "127.0.0.2", "127.0.0.4"]


@pytest.mark.on_demand
def test_the_first_does_not_create_a_cluster_beside_one_without_leader(cluster: Members) -> None:
    cluster.end(1, 3)
    wait_for(lambda: '"connected":false' in cluster.state(2))  # when its own election failed; until then the first would rightly join it
    cluster.box.run("rm", "/tmp/db1/ovnnb_db.db")
    cluster.start(1)
    wait_for(lambda: "a cluster without a leader; waiting" in cluster.log.read_text())
    assert not cluster.box.succeeds("test", "-e", "/tmp/db1/ovnnb_db.db")
    cluster.start(3)  # 2 and 3 are a majority again
    cluster.wait_ready(1, 2, 3)
    assert cluster.switches() == ["one"]


@pytest.mark.on_demand
def test_from_one_member_to_three_and_back(box: Box, tmp_path: Path) -> None:
    members = Members(box, tmp_path / "log", (2,))
    members.start(2)
    members.wait_ready(2)
    members.nb("ls-add", "one")
    members.end(2)
    members.numbers = (2, 1, 3)
    members.start(1, 2, 3)
    members.wait_ready(1, 2, 3)
    assert members.switches() == ["one"]
    members.end(1, 2, 3)
    members.numbers = (2,)
    members.start(2)
    members.wait_ready(2)
    assert members.switches() == ["one"]


def northd_is_stopped(members: Members, number: int) -> bool:
    return "(stopped)" in members.box.shell(f"cat /proc/$(cat /tmp/run{number}/ovn-northd.pid)/status")


@pytest.mark.parametrize("numbers", [(2, 1, 3), (1, 2, 3)], ids=["first", "not first"])
@pytest.mark.on_demand
def test_two_more_members_wait_for_the_restart_of_the_only_one(box: Box, tmp_path: Path, numbers: tuple[int, ...]) -> None:
    """A Deployment replaces the old pod once the new ones are ready."""
    members = Members(box, tmp_path / "log", (2,))
    members.start(2)
    members.wait_ready(2)
    members.nb("ls-add", "one")
    members.numbers = numbers
    members.start(1, 3)
    members.wait_ready(1, 3)
    assert '"connected":true,"leader":true' in members.state(2) and '"connected":false' in members.state(1)
    wait_for(lambda: northd_is_stopped(members, 1))  # it would take a whole CPU meanwhile
    members.end(2)
    wait_for(lambda: not members.healthy(1) and not members.healthy(3))  # nobody has the databases now
    members.start(2)
    members.wait_ready(1, 2, 3)
    assert members.switches() == ["one"]
    wait_for(lambda: [members.servers(number) for number in numbers] == [["127.0.0.1", "127.0.0.2", "127.0.0.3"]] * 3)
    wait_for(lambda: "false" in members.ask(1, "ovn-northd", "is-paused"))
    wait_for(lambda: not northd_is_stopped(members, 1))
    assert "waiting" not in members.box.run("ls", "/tmp/run1")


@pytest.mark.on_demand
def test_the_last_of_three_goes_on_alone(cluster: Members) -> None:
    """Two are gone for good, and with them the majority."""
    cluster.end(2, 3)
    wait_for(lambda: '"connected":false' in cluster.state(1))
    cluster.end(1)
    cluster.numbers = (1,)
    cluster.start(1)
    cluster.wait_ready(1)
    assert cluster.switches() == ["one"]


def test_what_is_missing_is_named(box: Box, tmp_path: Path) -> None:
    stranger = Members(box, tmp_path / "log", (1, 2, 3))
    stranger.start(4)
    assert stranger.running[4].wait(PATIENCE) == 1
    assert "127.0.0.4 is not in NODE_IPS=127.0.0.1,127.0.0.2,127.0.0.3" in stranger.log.read_text()
    without_keys = Members(box, tmp_path / "keys", (1,), tls=True)
    without_keys.start(1)
    assert without_keys.running[1].wait(PATIENCE) == 1
    assert "/tmp/tls/cacert cannot be read: is the Secret kube-ovn-tls there" in without_keys.log.read_text()
