"""Two Pods of ovs-ovn on one node, with the userspace datapath. tests/kernel/test_restart.py counts the packets on the kernel's."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator
from pathlib import Path

import pytest

from ovnloom.agent import downgrade
from tests.packaging.box import wait_for
from tests.packaging.conftest import product_root
from tests.packaging.switches import SwitchNode, traffic, two_nodes

pytestmark = [pytest.mark.ovn, pytest.mark.node]

SAVED = "/run/openvswitch/br-int.saved"
UNREACHABLE = "192.0.2.99"  # no southbound database is there
DUMP = "for what in tlv-map meters groups 'flows --no-stats'; do ovs-ofctl -O OpenFlow15 dump-$what br-int | sort; done"


@pytest.fixture(scope="module")
def nodes(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SwitchNode]:
    with two_nodes(product_root(), "netdev", tmp_path_factory.mktemp("logs")) as node:
        yield node


@pytest.fixture
def node(nodes: SwitchNode) -> Iterator[SwitchNode]:
    """Each test leaves one Pod, which works."""
    yield nodes
    assert len([pod for pod in nodes.pods if pod.process.poll() is None]) == 1
    wait_for(lambda: nodes.owner.runs_all() and nodes.healthy() and nodes.reaches_other_pod())
    wait_for(lambda: not nodes.box.succeeds("test", "-e", "/run/openvswitch/handover"))


def test_the_new_pod_takes_over_and_the_end_of_the_old_one_changes_nothing(node: SwitchNode) -> None:
    old = node.owner
    with traffic(node):
        new = node.start()
        new.wait_started()
    assert new.runs_all() and old.process.poll() is None
    files = "ls -i /run/openvswitch/*.{pid,ctl,mgmt,sock} /run/ovn/*.{pid,ctl}"
    before = node.box.shell(files)
    old.end()
    assert node.box.shell(files) == before and node.probe("ready") == node.probe("live") == "ok\n200"
    assert not re.search("flow-restore-wait|wait-before-clear", node.box.run("ovs-vsctl", "list", "Open_vSwitch"))


def test_kube_ovn_gets_a_running_switch_and_gives_it_back_if_it_fails(node: SwitchNode) -> None:
    ours = node.owner
    logged_before = len(ours.log.read_text())
    for _ in range(2):  # a rollback may be resumed
        node.box.run("/mnt/cede.sh")
    assert f"cookie={downgrade.COOKIE:#x}" in node.box.run("ovs-ofctl", "dump-flows", "br-int")  # see test_older_controller.py
    theirs = node.start_like_kube_ovn()
    theirs.wait_logged("OVN internal version")
    wait_for(node.reaches_other_pod)
    assert "Saving flows" in theirs.log.read_text()
    assert "starting it again" not in ours.log.read_text()[logged_before:]
    assert theirs.runs("ovn-controller") and not ours.runs("ovs-vswitchd") and not ours.runs("ovsdb-server")
    theirs.kill()
    wait_for(ours.runs_all)


def test_a_deleted_pod_waits_for_its_successor(node: SwitchNode) -> None:
    first, deleted = node.owner, node.start(SUCCESSOR_TIMEOUT="1000")
    deleted.wait_started()
    first.end()
    deleted.terminate()
    deleted.wait_logged("the switch runs on")
    assert deleted.runs_all()
    node.start(POD_GENERATION=str(len(node.pods))).wait_started()
    assert deleted.status() == 0


def test_a_new_pod_that_gets_no_flows_forwards_with_the_saved_ones_and_is_not_ready(node: SwitchNode) -> None:
    old, before = node.owner, node.box.shell(DUMP)
    assert all(part in before for part in ("tun_metadata0", "meter=1", "group_id=1", "ct(commit"))
    new = node.start(NODE_IPS=UNREACHABLE)
    wait_for(lambda: new.runs_all() and "br-int has no flows" in node.box.run("/mnt/ovs-healthcheck.sh", check=False))
    assert [line for line in node.box.shell(DUMP).splitlines() if "table=250" not in line] == before.splitlines()
    wait_for(node.reaches_other_pod)
    assert not node.box.succeeds("timeout", "1", "/mnt/probes.py", "switch", "started", POD_UID=new.uid)
    assert node.probe("ready") == "ok\n200"  # for the old Pod, which its DaemonSet would delete otherwise
    new.kill()  # the old one needs no word from it
    wait_for(old.runs_all)


@pytest.mark.parametrize(
    "program",
    [
        pytest.param("ovsdb-server", marks=pytest.mark.on_demand),
        "ovs-vswitchd",
        pytest.param("ovn-controller", marks=pytest.mark.on_demand),
    ],
)
def test_a_broken_image_gives_the_switch_back(node: SwitchNode, program: str) -> None:
    new = node.start(PATH=node.image_with(program, "exit 1"))
    assert new.status() == 1 and "has ended before this Pod was ready: the old Pod gets the switch back" in new.log.read_text()


@pytest.mark.on_demand
def test_a_pod_that_does_not_become_ready_gives_the_switch_back(node: SwitchNode) -> None:
    new = node.start(NODE_IPS=UNREACHABLE, HANDOVER_TIMEOUT="2")
    assert new.status() == 1 and re.search(r"not ready after \d+ s", new.log.read_text())


@pytest.mark.on_demand
def test_a_pod_that_has_given_up_does_not_become_ready(node: SwitchNode) -> None:
    """Its flows come while it stops. Were it Ready for a moment, the DaemonSet would delete the Pod that gets the switch back."""
    gives_up = 'ln -s failed /run/openvswitch/turns/outcome; exec /usr/bin/ovn-controller "$@"'
    new = node.start(PATH=node.image_with("ovn-controller", gives_up), HANDOVER_TIMEOUT="10")
    assert new.status() == 1 and "the old Pod gets the switch back" in new.log.read_text()


def test_wrong_values_and_a_restart_of_the_old_container_touch_nothing(node: SwitchNode) -> None:
    owner, pid = node.owner, node.box.run("cat", "/run/openvswitch/ovsdb-server.pid")
    assert node.start(IFACE="wlan0").status() == 1
    older = node.start(POD_GENERATION="0")
    wait_for(lambda: node.box.succeeds("pgrep", "-s", older.pid, "-f", "^flock 9"))
    older.end()
    assert owner.runs_all() and node.box.run("cat", "/run/openvswitch/ovsdb-server.pid") == pid


@pytest.mark.parametrize(
    ("damage", "reason"),
    [
        (f"truncate -s -20 {SAVED}", "it is damaged"),
        pytest.param(f"touch -d '1 hour ago' {SAVED}", "it is older than 10 minutes", marks=pytest.mark.on_demand),
        pytest.param(f"sed -i 's/pod\\x00/dog\\x00/' {SAVED}", "the ports of br-int have other numbers now", marks=pytest.mark.on_demand),
    ],
    ids=["cut off", "old", "other ports"],
)
def test_a_bad_save_is_not_restored(node: SwitchNode, damage: str, reason: str) -> None:
    node.owner.end()
    node.box.shell(damage)
    new = node.start()
    new.wait_started()
    assert f"{SAVED} is not restored: {reason}" in new.log.read_text() and not Path(node.box.path(SAVED)).exists()


def test_a_database_without_its_file_is_taken_over(node: SwitchNode) -> None:
    node.box.shell("rm /etc/openvswitch/conf.db /etc/openvswitch/system-id.conf")
    old = node.owner
    node.start().wait_started()
    old.end()
    wait_for(node.reaches_other_pod)


@pytest.mark.on_demand
def test_an_older_open_vswitch_can_convert_the_database(node: SwitchNode) -> None:
    """That of Kube-OVN 1.12 to 1.14 allows three prefixes."""
    wait_for(lambda: len(node.box.run("ovs-vsctl", "--bare", "--columns=prefixes", "list", "Flow_Table").split()) == 4)
    node.owner.end()
    schema = json.loads(node.box.run("cat", "/usr/share/openvswitch/vswitch.ovsschema"))
    schema["tables"]["Flow_Table"]["columns"]["prefixes"]["type"]["max"] = 3
    Path(node.box.path("/tmp/older")).write_text(json.dumps(schema))
    assert node.box.succeeds("sh", "-c", "ovsdb-tool compact $0 && ovsdb-tool convert $0 /tmp/older", "/etc/openvswitch/conf.db")
    node.start().wait_started()


@pytest.mark.on_demand
def test_upgrade_from_the_released_version_and_back(node: SwitchNode) -> None:
    node.owner.end()  # helm rollback: one after the other
    released = node.start(released=True)
    wait_for(lambda: released.runs_all() and node.healthy())

    assert node.start(NODE_IPS=UNREACHABLE, PATH=node.image_with("ovn-controller", "exit 1")).status() == 1
    wait_for(lambda: released.runs_all() and node.healthy())
    assert UNREACHABLE not in node.box.run("ovs-vsctl", "get", "Open_vSwitch", ".", "external_ids:ovn-remote")

    new = node.start()
    new.wait_started()
    released.terminate()
    wait_for(node.reaches_other_pod)
    released.kill()  # at the end of its grace period
    assert new.runs_all() and " ended with status" not in new.log.read_text()

    undone = node.start(released=True)  # kubectl rollout undo: beside the new one
    wait_for(lambda: undone.runs_all() and node.healthy())
    new.end()
    assert undone.runs_all()

    node.start().wait_started()
    undone.kill()


def test_a_deleted_socket_comes_back(node: SwitchNode) -> None:
    node.box.run("rm", "/run/openvswitch/db.sock")
    wait_for(lambda: node.box.succeeds("ovs-vsctl", "show"))


def test_the_probes_tell_what_is_wrong_and_start_no_program(node: SwitchNode) -> None:
    def last_pid() -> int:
        return int(node.box.run("cat", "/proc/sys/kernel/ns_last_pid"))

    before = last_pid()
    node.box.run("curl", "-sf", *["http://127.0.0.1:10668/{ready,live}"] * 10)
    assert last_pid() - before < 2 * 20  # a thread for each
    controller = Path(node.box.path("/run/ovn/ovn-controller.pid"))
    pid = controller.read_text()
    controller.write_text("0\n")
    assert (node.probe("ready"), node.probe("live"), node.probe("other")) == ("ovn-controller does not answer\n503", "ok\n200", "404")
    controller.write_text(pid)


def test_a_burst_overflows_the_receive_buffer_of_a_busy_switch(node: SwitchNode) -> None:
    """Shows the limitation receive-buffer, and the counter that the manual names."""

    def dropped() -> int:
        sockets = node.box.run("ss", "--packet", "--memory", "--oneline")
        return sum(map(int, re.findall(r"\*:pod\b.*,d(\d+)\)", sockets)))

    buffer = int(Path("/proc/sys/net/core/rmem_default").read_text())
    burst = f"for _ in $(seq {buffer // 500}); do printf %1000s >/dev/udp/10.16.0.1/9; done"
    assert node.reaches_other_pod()
    before = dropped()
    node.box.shell("kill -STOP $(cat /run/openvswitch/ovs-vswitchd.pid)")
    try:
        node.box.run(*node.in_pod("bash", "-c", burst))
    finally:
        node.box.shell("kill -CONT $(cat /run/openvswitch/ovs-vswitchd.pid)")
    assert dropped() > before
