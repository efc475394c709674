"""The key of flows and page reads OVN's databases and writes them nowhere: real servers as start-db.sh and start-reader.sh run them."""

from __future__ import annotations

import json
import re
import shlex
import subprocess
import sys
from pathlib import Path

import pytest

from tests.packaging.box import Box, wait_for
from tests.packaging.chart import Manifest, container, find, render
from tests.packaging.members import Members, put_certificates

PORT, PROBE_PORT = 10675, 10677
BOTH: Manifest = {"morePlugins": {"flows": {}, "page": {}}}
NEW_KEY = """
mkdir -p {0}; cd {0}
curve=(-newkey ec -pkeyopt ec_paramgen_curve:prime256v1 -nodes)
openssl req -x509 "${{curve[@]}}" -keyout ca.key -out cacert -days 9 -subj /CN=ca-of-readers
openssl req "${{curve[@]}}" -keyout key -out request -subj /CN=ovn-reader
openssl x509 -req -in request -CA cacert -CAkey ca.key -CAcreateserial -out cert -days 9
chmod 440 *
"""
WRITES = {
    "OVN_Northbound": {"op": "insert", "table": "Logical_Switch", "row": {"name": "forged"}},
    "OVN_Southbound": {"op": "insert", "table": "Address_Set", "row": {"name": "forged"}},
}
# What flows and page do. The arguments are the remotes and the folder of the key.
OUR_CLIENTS = """
import asyncio, sys
from ovnloom.cli.live import Live
from ovnloom.plugins.flows.rules import Rules

async def read(live):
    await live.northbound()
    rules = Rules(live.nb, live.nb, live.certificates())
    following = asyncio.create_task(rules.run())
    while rules.problems:
        await asyncio.sleep(0.1)
    print(*rules.datapaths.values())

asyncio.run(read(Live(sys.argv[1], tls=sys.argv[2])))
"""
AS_IN_THE_POD = ("--reuid=65532", "--regid=0", "--clear-groups", "--inh-caps=-all", "--bounding-set=-all")


def started(box: Box, log: Path, numbers: tuple[int, ...], tls: bool) -> Members:
    members = Members(box, log, numbers, tls=tls, extra_relays=1)
    put_certificates(box)
    box.shell(NEW_KEY.format("/tmp/reader-tls"))
    members.start(*numbers)
    for number in numbers:
        own = {"RUN_DIR": f"/tmp/reader{number}", "CENTRAL_DIR": f"/tmp/run{number}", "TLS_DIR": "/tmp/reader-tls"}
        probes = {"PROBE_PORT": str(PROBE_PORT)} if number == 1 else {}
        box.start("start-reader.sh", log, members.environment(number) | own | probes, *AS_IN_THE_POD)
    members.wait_ready(*numbers)
    members.nb("--wait=sb", "ls-add", "shop")
    return members


def said(box: Box, *words: str, key: str = "/tmp/reader-tls", ca: str = "/tmp/reader-tls/cacert") -> str:
    """Returns what a client prints, good or bad."""
    program = [words[0], "-t", "20", "-p", f"{key}/key", "-c", f"{key}/cert", "-C", ca, *words[1:]]
    return box.shell(f"{shlex.join(program)} 2>&1", check=False)


def reads(box: Box, remote: str, **keys: str) -> bool:
    northbound = said(box, "ovn-nbctl", "--no-leader-only", f"--db={remote}", "ls-list", **keys)
    return "(shop)" in northbound and "shop" in said(
        box, "ovn-sbctl", "--no-leader-only", f"--db={remote}", "list", "Datapath_Binding", **keys
    )


def check_that_it_only_reads(box: Box, remote: str) -> None:
    wait_for(lambda: reads(box, remote))
    for database, write in WRITES.items():
        assert "not allowed when database server is in read only mode" in said(
            box, "ovsdb-client", "transact", remote, json.dumps([database, write])
        )
    assert "not allowed" in said(box, "ovsdb-client", "convert", remote, "/usr/share/ovn/ovn-nb.ovsschema")
    assert said(box, "ovsdb-client", "list-dbs", remote).split() == ["OVN_Northbound", "OVN_Southbound", "_Server"]


@pytest.mark.ovn
@pytest.mark.parametrize("numbers", [(1,), pytest.param((1, 2, 3), marks=pytest.mark.on_demand)], ids=["one member", "three members"])
def test_the_key_reads_and_writes_at_no_port(box: Box, tmp_path: Path, numbers: tuple[int, ...]) -> None:
    members = started(box, tmp_path / "log", numbers, tls=True)
    for number in numbers:
        check_that_it_only_reads(box, f"ssl:127.0.0.{number}:{PORT}")

    remotes = ",".join(f"ssl:127.0.0.{number}:{PORT}" for number in (9, *numbers))  # the first is down
    clients = ["nsenter", "-t", box.pid, "-n", sys.executable, "-c", OUR_CLIENTS, remotes, box.path("/tmp/reader-tls")]
    assert subprocess.run(clients, capture_output=True, text=True, timeout=120, check=True).stdout.split()[-1] == "shop"
    keys = ("-p", "/tmp/reader-tls/key", "-c", "/tmp/reader-tls/cert", "-C", "/tmp/reader-tls/cacert")
    members.nb("--wait=sb", "lsp-add", "shop", "web")
    assert 'ingress(dp="shop"' in box.run("ovn-trace", f"--db={remotes}", "--no-leader-only", *keys, "shop", 'inport == "web"')

    listeners = set(re.findall(r"127\.0\.0\.\d:\d+", box.run("ss", "-Hltn")))
    others = {listener for listener in listeners if not listener.endswith((f":{PORT}", f":{PROBE_PORT}"))}
    assert {f"127.0.0.1:{port}" for port in (6641, 6642, 6649, 10681)} <= others
    box.shell("cat /tmp/tls/cacert /tmp/node-ca/ca.crt >/tmp/both-cas")  # so that only the server can refuse
    for listener in others:
        answer = said(box, "ovsdb-client", "list-dbs", f"ssl:{listener}", ca="/tmp/both-cas")
        assert "OVN_" not in answer and "verify failed" not in answer and "ovsdb-client: " in answer, listener
    assert "OVN_Northbound" in said(box, "ovsdb-client", "list-dbs", "ssl:127.0.0.1:6641", key="/tmp/tls", ca="/tmp/both-cas")
    assert members.switches() == ["shop"]
    assert box.succeeds("python3", "-c", f"import urllib.request as r; r.urlopen('http://127.0.0.1:{PROBE_PORT}/live')")


@pytest.mark.ovn
@pytest.mark.on_demand
def test_it_follows_a_new_key_and_a_restart_of_the_databases(box: Box, tmp_path: Path) -> None:
    members, remote = started(box, tmp_path / "log", (1,), tls=True), f"ssl:127.0.0.1:{PORT}"
    wait_for(lambda: reads(box, remote))
    box.shell(NEW_KEY.format("/tmp/next") + "cp -a /tmp/reader-tls /tmp/former; mv /tmp/next/* /tmp/reader-tls/")
    wait_for(lambda: reads(box, remote))
    assert "OVN_" not in said(box, "ovsdb-client", "list-dbs", remote, key="/tmp/former")

    members.end(1)
    members.start(1)
    members.wait_ready(1)
    members.nb("ls-add", "later")
    wait_for(lambda: "(later)" in said(box, "ovn-nbctl", "--no-leader-only", f"--db={remote}", "ls-list"))


@pytest.mark.ovn
@pytest.mark.on_demand
def test_without_tls_its_port_only_reads(box: Box, tmp_path: Path) -> None:
    started(box, tmp_path / "log", (1,), tls=False)
    check_that_it_only_reads(box, f"tcp:127.0.0.1:{PORT}")


@pytest.mark.tools
@pytest.mark.parametrize("name", ["kube-ovn-flows", "kube-ovn-page"])
def test_flows_and_page_have_only_the_key_of_readers(name: str) -> None:
    manifests = render(config=BOTH, MASTER_NODES="10.0.0.1,10.0.0.2,10.0.0.3")
    volumes = find(manifests, "Deployment", name)["spec"]["template"]["spec"]["volumes"]
    assert [volume["secret"]["secretName"] for volume in volumes if "secret" in volume] == ["kube-ovn-reader-tls"]
    assert not [volume for volume in volumes if "hostPath" in volume]
    server = container(manifests, "Deployment", name)
    variables = {one["name"]: one.get("value") for one in server["env"]}
    assert variables["OVNLOOM_NB"] == variables["OVNLOOM_SB"] == ",".join(f"ssl:10.0.0.{number}:{PORT}" for number in (1, 2, 3))
    assert server["livenessProbe"]["httpGet"]["path"] == "/healthz"
    assert find(manifests, "Deployment", "ovn-reader")["spec"]["replicas"] == 3


@pytest.mark.tools
def test_the_reader_comes_with_them_and_leaves_the_databases_alone() -> None:
    with_page, without = render(config={"morePlugins": {"page": {}}}), render()
    assert "reader-tls" not in json.dumps(without) and "ovn-reader" not in json.dumps(without)
    assert find(with_page, "Deployment", "ovn-central") == find(without, "Deployment", "ovn-central")
    commands = [one["spec"]["template"]["spec"]["containers"][0]["command"] for one in with_page if one["kind"] == "Job"]
    assert any("kube-ovn-reader-tls" in command for command in commands), "without a cluster, a Job makes it"
    assert "reader-tls" not in json.dumps(render(config=BOTH, networking={"ENABLE_SSL": False}))
