"""``ovnloom monitor`` beside real members of ovn-central: each metric of Kube-OVN's monitor, and what it says when OVN is gone."""

from __future__ import annotations

import asyncio
import socket
import subprocess
import sys
import urllib.request
from collections.abc import Iterator, Mapping
from pathlib import Path

import pytest
from prometheus_client.parser import text_string_to_metric_families

from ovnloom.plugins.monitor.commands import Monitor
from ovnloom.plugins.monitor.member import Sockets
from tests.functional.ports import free_port
from tests.packaging.box import Box, wait_for
from tests.packaging.members import Members

pytestmark = pytest.mark.ovn

COMPONENTS = ("ovsdb-server-northbound", "ovsdb-server-southbound", "ovn-northd")
OF_MEMBER = "hostname db_name server_id cluster_id"
METRICS = {
    "kube_ovn_ovn_status": "hostname component",
    "kube_ovn_ovn_status_content": "hostname component status",
    "kube_ovn_failed_req_count": "hostname",
    "kube_ovn_db_file_size_bytes": "hostname db_name",
    "kube_ovn_log_file_size_bytes": "hostname component filename",
    "kube_ovn_chassis_info": "hostname uuid name ip",
    "kube_ovn_logical_switch_info": "hostname uuid name",
    "kube_ovn_logical_switch_external_id": "hostname uuid key value logical_switch_name",
    "kube_ovn_logical_switch_port_binding": "hostname uuid port logical_switch_name",
    "kube_ovn_logical_switch_tunnel_key": "hostname uuid logical_switch_name",
    "kube_ovn_logical_switch_ports_num": "hostname uuid logical_switch_name",
    "kube_ovn_logical_switch_port_info": "hostname uuid name chassis logical_switch_name datapath port_binding mac_address ip_address",
    "kube_ovn_logical_switch_port_tunnel_key": "hostname uuid logical_switch_name port_name",
    "kube_ovn_cluster_enabled": "hostname db_name",
    "kube_ovn_cluster_role": f"{OF_MEMBER} server_role",
    "kube_ovn_cluster_status": f"{OF_MEMBER} server_status",
    "kube_ovn_cluster_term": OF_MEMBER,
    "kube_ovn_cluster_leader_self": OF_MEMBER,
    "kube_ovn_cluster_vote_self": OF_MEMBER,
    "kube_ovn_cluster_election_timer": OF_MEMBER,
    "kube_ovn_cluster_log_not_committed": OF_MEMBER,
    "kube_ovn_cluster_log_not_applied": OF_MEMBER,
    "kube_ovn_cluster_log_index_start": OF_MEMBER,
    "kube_ovn_cluster_log_index_next": OF_MEMBER,
    "kube_ovn_cluster_inbound_connections_total": OF_MEMBER,
    "kube_ovn_cluster_outbound_connections_total": OF_MEMBER,
    "kube_ovn_cluster_inbound_connections_error_total": OF_MEMBER,
    "kube_ovn_cluster_outbound_connections_error_total": OF_MEMBER,
    "kube_ovn_cluster_inbound_peer_connected": f"{OF_MEMBER} peer_id peer_address",
    "kube_ovn_cluster_outbound_peer_connected": f"{OF_MEMBER} peer_id peer_address",
    "kube_ovn_cluster_peer_count": OF_MEMBER,
    "kube_ovn_cluster_peer_next_index": f"{OF_MEMBER} peer_id",
    "kube_ovn_cluster_peer_match_index": f"{OF_MEMBER} peer_id",
    "kube_ovn_cluster_next_index": OF_MEMBER,
    "kube_ovn_cluster_match_index": OF_MEMBER,
    "kube_ovn_db_status": "hostname db_name",
}
"""Those of Kube-OVN's monitor with their labels."""


class Scrape:
    """What the monitor of one member says."""

    def __init__(self, members: Members, number: int, *, ports: bool = True, names: bool = True) -> None:
        run, data = (Path(members.box.path(f"/tmp/{folder}{number}")) for folder in ("run", "db"))
        sockets = Sockets(run, data, Path(members.box.path("/var/log/ovn")))
        text = b"".join(asyncio.run(Monitor(f"n{number}", sockets, ports=ports, names=names).text())).decode()
        self.families = list(text_string_to_metric_families(text))

    def names(self) -> set[str]:
        return {family.name for family in self.families if family.samples}

    def labels(self, name: str) -> list[Mapping[str, str]]:
        return [sample.labels for family in self.families for sample in family.samples if sample.name == name]

    def value(self, name: str, /, **labels: str) -> float:
        """Of the one series that has *labels*."""
        [value] = self.values(name, **labels)
        return value

    def values(self, name: str, /, **labels: str) -> list[float]:
        samples = (sample for family in self.families for sample in family.samples if sample.name == name)
        return [sample.value for sample in samples if labels.items() <= sample.labels.items()]


def agreed(members: Members) -> tuple[Scrape, list[Scrape]]:
    """That of the leader, and those of all members, as soon as there is one leader, and the others are not behind."""
    found: list[Scrape] = []

    def whole() -> bool:
        found[:] = [Scrape(members, number) for number in members.numbers]
        roles = [sorted(scrape.values("kube_ovn_ovn_status", component=component) for scrape in found) for component in COMPONENTS]
        return roles == [[[1], [2], [2]]] * len(COMPONENTS) and all(scrape.labels("kube_ovn_chassis_info") for scrape in found)

    wait_for(whole)
    [leader] = [scrape for scrape in found if scrape.values("kube_ovn_cluster_leader_self", db_name="OVN_Northbound") == [1]]
    return leader, found


def test_each_metric_has_its_name_and_labels(three: Members) -> None:
    _, scrapes = agreed(three)
    for name, labels in METRICS.items():
        found = {" ".join(series) for scrape in scrapes for series in scrape.labels(name)}
        assert {frozenset(words.split()) for words in found} == {frozenset(labels.split())}, name
    assert {name for scrape in scrapes for name in scrape.names()} == METRICS.keys()


@pytest.mark.on_demand
def test_members_of_a_cluster(three: Members) -> None:
    leader, scrapes = agreed(three)
    for scrape in scrapes:  # nodes reach the southbound database by it, where there is TLS
        assert scrape.value("kube_ovn_ovn_status", component="ovsdb-server-nodes") == 1
    northbound = {"db_name": "OVN_Northbound"}
    assert leader.value("kube_ovn_cluster_leader_self", **northbound) == leader.value("kube_ovn_cluster_enabled", **northbound) == 1
    assert leader.value("kube_ovn_cluster_peer_count", **northbound) == 2
    assert leader.value("kube_ovn_cluster_election_timer", **northbound) == 1000
    addresses = {labels["peer_address"] for labels in leader.labels("kube_ovn_cluster_inbound_peer_connected")}
    assert len(addresses) >= 2 and all(address.startswith("ssl:127.0.0.") for address in addresses)
    for name in ("kube_ovn_chassis_info", "kube_ovn_logical_switch_info"):
        assert [len(scrape.labels(name)) for scrape in scrapes] == [1, 1, 1]
    assert [scrape for scrape in scrapes if scrape.labels("kube_ovn_logical_switch_port_info")] == [leader]


def test_one_member_alone(alone: Members) -> None:
    scrape = Scrape(alone, 1)
    assert scrape.value("kube_ovn_cluster_enabled", db_name="OVN_Southbound") == 0
    assert scrape.value("kube_ovn_cluster_role", db_name="OVN_Southbound", server_role="leader") == 1
    assert scrape.value("kube_ovn_db_status", db_name="OVN_Northbound") == 1
    assert scrape.value("kube_ovn_db_file_size_bytes", db_name="OVN_Northbound") > 0
    assert scrape.value("kube_ovn_logical_switch_ports_num", logical_switch_name="shop") == 2
    assert scrape.value("kube_ovn_logical_switch_tunnel_key", logical_switch_name="shop") > 0
    assert scrape.value("kube_ovn_logical_switch_external_id", key="vendor", value='a "b"') == 1
    assert scrape.value("kube_ovn_chassis_info", hostname="n1", name="c1", ip="192.0.2.1") == 1
    port = {"name": "web.shop", "mac_address": "0a:00:00:00:00:01", "ip_address": "10.16.0.2 fd00::2", "logical_switch_name": "shop"}
    assert scrape.value("kube_ovn_logical_switch_port_info", **port) == 1
    assert scrape.value("kube_ovn_logical_switch_port_info", name="router", mac_address="router", ip_address="router") == 1
    assert scrape.value("kube_ovn_logical_switch_port_tunnel_key", port_name="web.shop") > 0
    nameless = Scrape(alone, 1, names=False)  # who has a port is nobody's business, that there is one may be known
    assert len(nameless.labels("kube_ovn_logical_switch_port_info")) == 2
    assert "web.shop" not in str(nameless.families) and "10.16.0.2" not in str(nameless.families)
    without = Scrape(alone, 1, ports=False).names()
    assert scrape.names() - without == {f"kube_ovn_logical_switch_port_{name}" for name in ("binding", "info", "tunnel_key")}


@pytest.mark.on_demand
def test_a_lost_majority_shows(three: Members) -> None:
    three.end(2, 3)
    wait_for(lambda: Scrape(three, 1).value("kube_ovn_ovn_status", component="ovsdb-server-northbound") == 0)
    scrape = Scrape(three, 1)
    assert scrape.value(
        "kube_ovn_ovn_status_content", component="ovsdb-server-northbound", status="it is not connected to a majority of the members"
    )
    assert scrape.value("kube_ovn_cluster_peer_count", db_name="OVN_Northbound") == 2


SMALL = "mkdir -p /tmp/db{n}; mount -t tmpfs -o size=8m tmpfs /tmp/db{n}"
FILL = "head -c 99M /dev/zero >/tmp/db{n}/big || :"


def writable(members: Members, number: int) -> set[float]:
    return set(Scrape(members, number).values("kube_ovn_db_status"))


def test_a_full_disk_shows(box: Box, tmp_path: Path) -> None:
    members = Members(box, tmp_path / "log", (1,))
    box.shell(SMALL.format(n=1))
    members.start(1)
    members.wait_ready(1)
    assert writable(members, 1) == {1}
    box.shell(FILL.format(n=1))
    assert writable(members, 1) == {0}  # at the first scrape, although the last block of each file has room
    words = {"component": "ovsdb-server-northbound", "status": "it cannot write its file: No space left on device"}
    assert Scrape(members, 1).value("kube_ovn_ovn_status_content", **words) == 1
    box.run("rm", "/tmp/db1/big")
    assert writable(members, 1) == {1}


@pytest.mark.on_demand
def test_a_full_disk_of_one_member_shows_there(box: Box, tmp_path: Path) -> None:
    """The others go on. A leader that could not write would keep its clients: the health check ends it."""
    members = Members(box, tmp_path / "log", (1, 2, 3))
    box.shell("; ".join(SMALL.format(n=number) for number in members.numbers))
    members.start(1, 2, 3)
    members.wait_ready(1, 2, 3)
    first = members.leader()
    follower, other = (number for number in members.numbers if number != first)
    everybody = ",".join(f"tcp:127.0.0.{number}:6641" for number in members.numbers)  # whoever leads by then
    for full in (follower, first):
        box.shell(FILL.format(n=full))
        write = ("ovn-nbctl", "-t", "5", f"--db={everybody}", "--may-exist", "ls-add", f"after{full}")
        wait_for(lambda words=write: [members.healthy(number) for number in members.numbers] and box.succeeds(*words))
        wait_for(lambda number=full: writable(members, number) == {0})
        assert writable(members, other) == {1}
        box.run("rm", f"/tmp/db{full}/big")
        members.wait_ready(1, 2, 3)
        wait_for(lambda number=full: writable(members, number) == {1})


@pytest.fixture
def program(alone: Members) -> Iterator[str]:
    """The URL of a running ``ovnloom monitor``."""
    run, data = (alone.box.path(f"/tmp/{folder}1") for folder in ("run", "db"))
    port = free_port()
    words = ["monitor", f"--run={run}", f"--data={data}", f"--port={port}", "--node=n1"]
    started = subprocess.Popen([sys.executable, "-c", "from ovnloom.cli.main import main; main()", *words])
    try:
        wait_for(lambda: not socket.socket().connect_ex(("127.0.0.1", port)))
        yield f"http://127.0.0.1:{port}"
        assert started.poll() is None
    finally:
        started.terminate()
        started.wait(60)
    assert started.returncode == 0


def page(url: str) -> str:
    with urllib.request.urlopen(url, timeout=30) as answer:
        assert answer.status == 200
        return str(answer.read().decode())


@pytest.mark.on_demand
def test_ovn_goes_and_comes_back(alone: Members, program: str) -> None:
    northd = 'kube_ovn_ovn_status{hostname="n1",component="ovn-northd"}'
    text = page(f"{program}/metrics")
    assert f"{northd} 1\n" in text and "kube_ovn_logical_switch_info{" in text
    [size] = [float(line.split()[1]) for line in text.splitlines() if line.startswith("process_resident_memory_bytes")]
    assert size < 60e6
    alone.end(1)
    wait_for(lambda: f"{northd} 0\n" in page(f"{program}/metrics"))
    lost = page(f"{program}/metrics")
    assert 'component="ovsdb-server-northbound",status="it cannot be reached: ' in lost and "kube_ovn_logical_switch_info{" not in lost
    assert 'kube_ovn_db_status{hostname="n1",db_name="OVN_Southbound"} 0\n' in lost
    assert page(f"{program}/readyz") == "ok\n"
    alone.start(1)
    wait_for(lambda: f"{northd} 1\n" in page(f"{program}/metrics"))


def test_the_group_of_root_is_enough(alone: Members) -> None:
    """So the pod does without root: who connects to a socket has to be allowed to write to it."""
    monitor = "setpriv --reuid=65532 --regid=0 --clear-groups --bounding-set=-all --inh-caps=-all"
    for daemon in ("ovnnb_db", "ovnsb_db", "ovn-northd"):
        alone.box.shell(f"{monitor} ovs-appctl -T 9 -t /tmp/run1/{daemon}.ctl version")
    assert "OVN_Northbound" in alone.box.shell(f"{monitor} ovsdb-client -t 9 list-dbs unix:/tmp/run1/ovnnb_db.sock")
    assert alone.box.shell(f"{monitor} stat -c %s /tmp/db1/ovnnb_db.db") != "0"
