"""What a node can do with its certificate: real servers as start-db.sh runs them, and OVN's own role for chassis."""

from __future__ import annotations

import asyncio
import shlex
from functools import partial
from pathlib import Path

import pytest

from ovnloom.central import bfd_restarts, certificates, row_owners
from ovnloom.central.signer import hostname
from ovnloom.cli.migrate.rollback import USE_SHARED_CERTIFICATE
from ovnloom.sdk import pki
from tests.packaging.box import PATH, Box, wait_for
from tests.packaging.members import NEW_CERTIFICATES, Members, put_certificates
from tests.packaging.test_start_ovs import NIC, NODE, RULES
from tests.thorough import on_demand

pytestmark = pytest.mark.ovn

PORTS = {"northbound": 6641, "southbound": 6642, "northbound members": 6643, "southbound members": 6644}


class Node:
    """A client with the certificate of *chassis*."""

    def __init__(self, box: Box, chassis: str, port: int = 6649) -> None:
        self.box, self.folder, self.port = box, f"/tmp/{chassis}", port
        outside = Path(box.path(self.folder))
        outside.mkdir()
        key = pki.new_key()
        certificate = certificates.sign(Path(box.path("/tmp/node-ca")), pki.new_request(key, chassis))
        for name, content in (("key", key), ("cert", certificate), ("node.pem", key + certificate)):
            (outside / name).write_bytes(content)

    def keys(self, ca: str = "/tmp/node-ca/ca.crt") -> tuple[str, ...]:
        return ("-p", f"{self.folder}/key", "-c", f"{self.folder}/cert", "-C", ca)

    def sbctl(self, *words: str) -> str:
        """What the server that nodes speak to answers, good or bad."""
        program = shlex.join(["ovn-sbctl", "--no-leader-only", "-t", "60", *self.keys(), f"--db=ssl:127.0.0.1:{self.port}", *words])
        return self.box.shell(f"{program} 2>&1", check=False)


@pytest.fixture(params=[(1,), pytest.param((1, 2, 3), marks=pytest.mark.on_demand)], ids=["one member", "three members"])
def central(request: pytest.FixtureRequest, box: Box, tmp_path: Path) -> Members:
    members = Members(box, tmp_path / "log", request.param, tls=True, extra_relays=1)
    put_certificates(box)
    members.start(*members.numbers)
    members.wait_ready(*members.numbers)
    members.nb("--wait=sb", "sync")
    return members


def test_a_node_changes_its_own_chassis_only(central: Members) -> None:
    one, two = Node(central.box, "one", port=10681), Node(central.box, "two")
    wait_for(lambda: one.sbctl("chassis-add", "one", "geneve", "192.0.2.1") == "")
    wait_for(lambda: two.sbctl("chassis-add", "two", "geneve", "192.0.2.2") == "")
    # by a relay, which is behind
    wait_for(lambda: sorted(one.sbctl("--bare", "--columns=name", "list", "Chassis").split()) == ["one", "two"])
    for words in (("chassis-del", "two"), ("chassis-add", "three", "geneve", "192.0.2.3"), ("set", "SB_Global", ".", "options:a=b")):
        assert "permission error" in one.sbctl(*words)
    assert "permission error" in one.sbctl("set", "Chassis", "two", "external_ids:a=b")
    assert "permission error" in two.sbctl("set", "Chassis", "one", "external_ids:a=b")
    assert one.sbctl("set", "Chassis", "one", "external_ids:a=b") == ""
    assert sorted(two.sbctl("--bare", "--columns=name", "list", "Chassis").split()) == ["one", "two"]


@pytest.mark.parametrize("central", [(1,)], indirect=True)
async def test_the_node_of_a_bfd_session_or_health_check_may_report_it(central: Members, monkeypatch: pytest.MonkeyPatch) -> None:
    """One session is on a router that is pinned to a node, the other on a port that moves. A backend moves without going down."""
    one, two = Node(central.box, "one"), Node(central.box, "two")
    wait_for(lambda: one.sbctl("chassis-add", "one", "geneve", "192.0.2.1") == "")
    assert two.sbctl("chassis-add", "two", "geneve", "192.0.2.2") == ""
    for number, port in enumerate(("pinned", "moving")):
        words = (
            f"lr-add r{number} -- ls-add s{number} -- lrp-add r{number} {port} 02:00:00:00:00:0{number} 10.0.{number}.1/24"
            f" -- lsp-add s{number} to-{port} -- lsp-set-type to-{port} router -- lsp-set-options to-{port} router-port={port}"
            f" -- --bfd lr-route-add r{number} 0.0.0.0/0 10.0.{number}.2 {port}"
        )
        central.nb(*words.split())
    central.nb("--wait=sb", "set", "Logical_Router", "r0", "options:chassis=one", "--", "lrp-set-gateway-chassis", "moving", "one")

    central.nb(*["lsp-add", "s0", "backend", "--", "lb-add", "web", "10.9.0.1:80", "10.0.0.5:80", "tcp", "--", "ls-lb-add", "s0", "web"])
    check = ("--id=@check", "create", "Load_Balancer_Health_Check", 'vip="10.9.0.1:80"')
    central.nb(*check, "--", "set", "Load_Balancer", "web", "health_check=@check", 'ip_port_mappings:"10.0.0.5"="backend:10.0.0.2"')

    def may_report(node: Node, port: str) -> bool:
        table, statuses = ("Service_Monitor", ("offline", "online")) if port == "backend" else ("BFD", ("down", "init"))
        row = node.sbctl("--bare", "--columns=_uuid", "find", table, f"logical_port={port}").strip()
        return all(node.sbctl("set", table, row, f"status={status}") == "" for status in statuses)

    def move(port: str, node: Node, chassis: str) -> None:
        assert node.sbctl("lsp-unbind", port, "--", "lsp-bind", port, chassis) == ""

    wait_for(lambda: one.sbctl("lsp-bind", "cr-moving", "one", "--", "lsp-bind", "backend", "one") == "")
    wait_for(lambda: may_report(one, "backend"))  # ovn-northd names the first node
    central.nb("--wait=sb", "sync")
    move("backend", two, "two")
    assert not may_report(one, "moving") and not may_report(two, "backend"), "ovn-northd does this itself now"
    monkeypatch.setattr(bfd_restarts, "RESTART_AFTER", (1, 1))
    southbound = Path(central.box.path("/tmp/run1/ovnsb_db.sock"))
    keeping = asyncio.gather(row_owners.keep(southbound), bfd_restarts.keep(southbound))
    try:
        await asyncio.to_thread(wait_for, lambda: may_report(one, "pinned") and may_report(one, "moving") and may_report(two, "backend"))
        move("backend", one, "one")
        await asyncio.to_thread(wait_for, lambda: may_report(one, "backend"))
        move("cr-moving", two, "two")
        await asyncio.to_thread(wait_for, lambda: may_report(two, "moving"))
        assert not may_report(one, "moving") and not may_report(two, "pinned") and not may_report(two, "backend")
        source_port = partial(two.sbctl, "--bare", "--columns=src_port", "find", "BFD", "logical_port=moving")
        stuck = source_port()
        await asyncio.to_thread(wait_for, lambda: source_port() != stuck)
    finally:
        keeping.cancel()


def test_no_other_port_answers_a_node(central: Members) -> None:
    node = Node(central.box, "one")
    for port in PORTS.values():
        for ca in ("/tmp/node-ca/ca.crt", "/tmp/tls/cacert"):
            assert not central.box.succeeds("ovsdb-client", "-t", "3", *node.keys(ca), "list-dbs", f"ssl:127.0.0.1:{port}")
    served = central.box.run("ovsdb-client", "-t", "60", *node.keys(), "list-dbs", "ssl:127.0.0.1:6649")
    assert served.split() == ["OVN_Southbound", "_Server"]  # a local one would know no roles, and say where the server listens


def test_no_node_can_pose_as_the_database(central: Members) -> None:
    """Nodes trust the authority that signed their own certificates, too."""
    box, false, true = central.box, Node(central.box, "false"), Node(central.box, "true")
    box.run("ovsdb-tool", "create", "/tmp/false.db", "/usr/share/ovn/ovn-sb.ovsschema")
    words = ("ovsdb-server", "--detach", "--pidfile=/tmp/false.pid", "--unixctl=/tmp/false.ctl", "--log-file=/tmp/false.log")
    box.run(*words, *false.keys(), "--remote=pssl:7000:127.0.0.1", "/tmp/false.db")
    assert not box.succeeds("ovsdb-client", "-t", "3", *true.keys(), "list-dbs", "ssl:127.0.0.1:7000")
    assert "certificate verify failed" in box.shell(
        f"ovsdb-client -t 60 {' '.join(true.keys())} list-dbs ssl:127.0.0.1:7000 2>&1", check=False
    )


# What `ovnloom certificate` does when the request is granted, which is once the file granted is there.
GRANTED = """#!/bin/bash
until [ -e /tmp/granted ]; do sleep 0.1; done
cp /tmp/node-ca/ca.crt "$2/ca.pem"; cp "/tmp/$4/node.pem" "$2/new"; mv "$2/new" "$2/node.pem"
echo 600
"""
STATUS = "ovn-appctl -t /run/ovn/ovn-controller.$(cat /run/ovn/ovn-controller.pid).ctl connection-status; cat /run/ovn/ovn-controller.pid"


@pytest.fixture
def switch(box: Box, tmp_path: Path) -> Box:
    """A node's box, beside a single member; its chassis is "one"."""
    if not box.succeeds("test", "-c", "/dev/net/tun"):
        pytest.skip("needs /dev/net/tun")
    members = Members(box, tmp_path / "log", (1,), tls=True)
    put_certificates(box)
    box.shell(NIC + RULES)
    members.start(1)
    members.wait_ready(1)
    Node(box, "one")
    Path(box.path("/tmp/ovnloom")).write_text(GRANTED)
    box.shell("chmod +x /tmp/ovnloom; mkdir -p /etc/openvswitch; echo one >/etc/openvswitch/system-id.conf")
    return box


def start(box: Box, log: Path, **more: str) -> None:
    box.start("start-ovs.sh", log, {**NODE, "ENABLE_SSL": "true", "PATH": f"/tmp:{PATH}", **more})


def remote(box: Box) -> str:
    return box.run("ovs-vsctl", "-t", "60", "get", "Open_vSwitch", ".", "external_ids:ovn-remote", check=False).strip('"')


@pytest.mark.node
async def test_a_new_node_waits_for_its_certificate(switch: Box, tmp_path: Path) -> None:
    start(switch, tmp_path / "ovs")
    wait_for(lambda: "br-int has no flows" in switch.run("bash", "/mnt/ovs-healthcheck.sh", "ready", check=False) or remote(switch))
    assert not switch.succeeds("pgrep", "-x", "ovn-controller")
    switch.shell("cp /tmp/node-ca/ca.crt /etc/openvswitch/ca.pem; cp /tmp/one/node.pem /etc/openvswitch/node.pem")
    wait_for(lambda: switch.shell(STATUS, check=False).startswith("connected"))
    assert remote(switch) == "ssl:127.0.0.1:6649"
    other = Node(switch, "two")
    wait_for(lambda: "n1" in other.sbctl("--bare", "--columns=hostname", "list", "Chassis"))  # it connects first, then registers
    databases = f"unix:{switch.path('/tmp/run1/ovnsb_db.sock')}"
    assert (await hostname(databases, "one"), await hostname(databases, "two")) == ("n1", "")  # so the signer knows whose chassis it is


@pytest.mark.node
def test_a_node_of_an_older_version_goes_on_with_the_former_certificate(switch: Box, tmp_path: Path) -> None:
    start(switch, tmp_path / "ovs", FORMER_TLS_DIR="/tmp/tls")
    status = wait_for(lambda: (said := switch.shell(STATUS, check=False)).startswith("connected") and said)
    assert remote(switch) == "ssl:127.0.0.1:6642"
    switch.shell("touch /tmp/granted")
    wait_for(lambda: remote(switch) == "ssl:127.0.0.1:6649")
    wait_for(lambda: switch.shell(STATUS) == status)  # the same process, and connected
    back_to_kube_ovn = 'cat /tmp/tls/key /tmp/tls/cert | sh -c "$0" sh "$(cat /tmp/tls/cacert)"'
    switch.run("sh", "-c", back_to_kube_ovn, USE_SHARED_CERTIFICATE.replace("/kube-ovn/", "/mnt/"))
    assert remote(switch) == "ssl:127.0.0.1:6642" and not switch.succeeds("test", "-e", "/etc/openvswitch/node.pem")
    wait_for(lambda: (said := switch.shell(STATUS, check=False)).startswith("connected") and said != status)


@pytest.mark.node
def test_another_certificate_is_taken_without_a_restart(switch: Box, tmp_path: Path) -> None:
    """The first is of a stranger, so that only the second can be what connects it."""
    switch.shell("cd /etc/openvswitch; cat /tmp/tls/key /tmp/tls/cert >node.pem; cp /tmp/tls/cacert ca.pem")
    start(switch, tmp_path / "ovs")
    pid = wait_for(lambda: (said := switch.shell(STATUS, check=False)).startswith("not connected") and said.split()[-1])
    switch.shell("touch /tmp/granted")
    wait_for(lambda: switch.shell(STATUS) == f"connected\n{pid}")


@pytest.mark.node
@pytest.mark.on_demand
def test_a_node_uses_whichever_relay_it_reaches(box: Box, tmp_path: Path) -> None:
    """It still knows of more relays than there are, as during an upgrade that lowers their number."""
    members = Members(box, tmp_path / "log", (1,), extra_relays=2)
    closed = "add table inet f; add chain inet f in { type filter hook input priority 0; }; add rule inet f in tcp dport {6642, 10681} drop"
    box.shell(NIC + RULES)
    members.start(1)
    members.wait_ready(1)
    box.run("nft", closed)
    start(box, tmp_path / "ovs", ENABLE_SSL="false", EXTRA_RELAYS="3")
    wait_for(lambda: "n1" in box.run("ovn-sbctl", "--db=unix:/tmp/run1/ovnsb_db.sock", "show"))
    members.started_again(1, "nodes-10682", members.kill(1, "nodes-10682"))
    box.run("ovn-nbctl", "-t", "60", "--wait=hv", "--db=unix:/tmp/run1/ovnnb_db.sock", "ls-add", "after")
    members.end(1)


@on_demand
def test_the_databases_take_new_certificates_without_a_restart(box: Box, tmp_path: Path) -> None:
    """As the kubelet does it when the Secret was made anew: a link changes, and with it all files at once."""
    members = Members(box, tmp_path / "log", (1, 2, 3), tls=True)
    put_certificates(box)
    box.shell("mv /tmp/tls /tmp/old; ln -s old /tmp/tls")
    members.start(1, 2, 3)
    members.wait_ready(1, 2, 3)
    members.nb("ls-add", "one")
    box.shell(NEW_CERTIFICATES.replace("/tmp/tls", "/tmp/new") + "ln -s new /tmp/link; mv -T /tmp/link /tmp/tls")
    keys = ("-p", "/tmp/old/key", "-c", "/tmp/old/cert", "-C", "/tmp/old/cacert")
    for number in (1, 2, 3):
        wait_for(lambda n=number: not box.succeeds("ovsdb-client", "-t", "3", *keys, "list-dbs", f"ssl:127.0.0.{n}:6641"))
    members.nb("ls-add", "two")
    for daemon in ("ovnnb_db", "ovnsb_db", "ovn-northd"):  # it finds the others again, which were not restarted
        members.started_again(1, daemon, members.kill(1, daemon))
    members.nb("--wait=sb", "ls-add", "three")
    assert sorted(members.switches()) == ["one", "three", "two"]
