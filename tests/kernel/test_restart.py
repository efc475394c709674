"""The switch of a node is replaced or gets ports while its Pod pings every 10 ms and holds a TCP connection, on the kernel's datapath."""

from __future__ import annotations

import re
import subprocess
from collections.abc import Iterator

import pytest

from tests.packaging.box import wait_for
from tests.packaging.conftest import product_root
from tests.packaging.switches import SwitchNode, connects, traffic, two_nodes

pytestmark = pytest.mark.kernel

PORTS_COME_AND_GO = """set -e
for number in $(seq 10); do
  ip link add new$number up type veth peer name peer$number
  ovs-vsctl add-port br-int new$number -- set Interface new$number external_ids:iface-id=new$number
done
for number in $(seq 10); do
  ovs-vsctl del-port new$number
  ip link delete new$number
done
"""
DAEMONS_OF_NOBODY = """set -e
chown -R nobody: /run/openvswitch /run/ovn /etc/openvswitch
caps=+net_admin,+net_raw,+net_broadcast socket=unix:/run/openvswitch/db.sock
for daemon in "ovsdb-server --remote=p$socket /etc/openvswitch/conf.db" "ovs-vswitchd $socket" "ovn-controller $socket"; do
  setpriv --reuid=65534 --regid=65534 --clear-groups --inh-caps=$caps --ambient-caps=$caps $daemon --detach --pidfile --overwrite-pidfile
done
rm -f /run/openvswitch/br-int.saved
"""


@pytest.fixture(scope="module")
def node(tmp_path_factory: pytest.TempPathFactory) -> Iterator[SwitchNode]:
    subprocess.run(["modprobe", "-a", "openvswitch", "geneve"], check=True)
    with two_nodes(product_root(), "system", tmp_path_factory.mktemp("logs")) as second:
        yield second


def conntrack_zones(node: SwitchNode) -> dict[str, str]:
    return dict(re.findall(r'ct-zone-(\w+)="(\d+)"', node.box.run("ovs-vsctl", "get", "Bridge", "br-int", "external_ids")))


def test_ports_that_come_and_go_lose_nothing(node: SwitchNode) -> None:
    """The userspace datapath has the limitation tunnel-route-reload here."""
    with traffic(node) as lost:
        node.box.shell(PORTS_COME_AND_GO)
    assert lost.pings == 0


def test_a_handover_loses_nothing(node: SwitchNode) -> None:
    old, zones = node.owner, conntrack_zones(node)
    with traffic(node) as lost:
        new = node.start()
        new.wait_started()
        old.end()
    assert lost.pings == 0 and new.runs_all()
    assert "pod2" in zones and conntrack_zones(node) == zones


@pytest.mark.on_demand
def test_an_end_and_a_later_start_lose_nothing(node: SwitchNode) -> None:
    with traffic(node) as lost:
        node.owner.end()
        node.start().wait_started()
    assert lost.pings == 0


@pytest.mark.on_demand
def test_a_killed_pod_loses_nothing(node: SwitchNode) -> None:
    with traffic(node) as lost:
        node.owner.kill()
        node.start().wait_started()
    assert lost.pings == 0 and "there are no saved flows" in node.owner.log.read_text()


@pytest.mark.on_demand
def test_a_crash_of_the_switch_loses_nothing(node: SwitchNode) -> None:
    with traffic(node) as lost:
        node.box.run("pkill", "-KILL", "-F", "/run/openvswitch/ovs-vswitchd.pid")
        node.owner.wait_logged("switch ended with status 137")
        wait_for(node.healthy)
    assert lost.pings == 0


@pytest.mark.on_demand
@pytest.mark.parametrize("program", ["ovs-vswitchd", "ovn-controller"])
def test_a_broken_image_loses_nothing(node: SwitchNode, program: str) -> None:
    old = node.owner
    with traffic(node) as lost:
        new = node.start(PATH=node.image_with(program, "exit 1"))
        new.wait_logged("the old Pod gets the switch back")
        assert new.status() == 1
        wait_for(lambda: old.runs_all() and node.healthy())
    assert lost.pings == 0


@pytest.mark.on_demand
def test_the_upgrade_from_the_released_version_loses_nothing(node: SwitchNode) -> None:
    with traffic(node) as lost:
        node.owner.end()
        released = node.start(released=True)
        wait_for(lambda: released.runs_all() and node.healthy() and node.reaches_other_pod())
    assert lost.pings > 0  # that version empties the datapath, and the count shows it
    with traffic(node) as lost:
        node.start().wait_started()
        released.kill()
    assert lost.pings == 0


@pytest.mark.on_demand
def test_a_takeover_from_daemons_of_another_user_loses_nothing(node: SwitchNode) -> None:
    """That is how Kube-OVN runs them."""
    node.owner.end()
    node.box.shell(DAEMONS_OF_NOBODY)
    wait_for(lambda: node.reaches_other_pod() and connects(node))
    with traffic(node) as lost:
        node.start().wait_started()
    assert lost.pings == 0 and "there are no saved flows" not in node.owner.log.read_text()
    assert node.box.run("stat", "-c", "%u", "/run/openvswitch/db.sock").strip() == "0"
