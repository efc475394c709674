"""`kubectl ko` as users call it, on a real cluster. `trace` has its own tests, Raft clusters are in tests/packaging."""

from __future__ import annotations

import base64
import os
import re
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import dataclass
from pathlib import Path

import pytest

from ovnloom.sandbox.cluster import ko_argv
from tests.e2e.cluster import PORT, SYSTEM, TOOLS, Cluster, Pod, namespace_spec, pod_spec
from tests.thorough import on_demand

NAMESPACE = f"e2e-ko-{os.getpid()}"


@dataclass(frozen=True, slots=True)
class Ko:
    cluster: Cluster
    folder: Path

    def start(self, *words: str) -> subprocess.Popen[str]:
        # who starts these tests in the background has them ignore Ctrl-C
        argv = ["env", "--default-signal=INT", *ko_argv(self.cluster.plan, *words)]
        return subprocess.Popen(argv, cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, start_new_session=True)

    def run(self, *words: str) -> subprocess.CompletedProcess[str]:
        return subprocess.run(ko_argv(self.cluster.plan, *words), cwd=self.folder, capture_output=True, text=True, timeout=400, check=False)

    def says(self, *words: str) -> str:
        done = self.run(*words)
        assert done.returncode == 0, f"{words}: {done.stdout}{done.stderr}"
        return done.stdout

    def refuses(self, *words: str) -> str:
        done = self.run(*words)
        assert done.returncode == 1, done.stdout
        assert "Traceback" not in done.stderr
        return done.stderr


@pytest.fixture
def ko(cluster: Cluster, tmp_path: Path) -> Ko:
    return Ko(cluster, tmp_path)


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[tuple[Pod, Pod]]:
    cluster.create(namespace_spec(NAMESPACE))
    places = ("node1", cluster.plan.nodes[-1])
    specs = [pod_spec(NAMESPACE, f"p{n}", node=node, image=TOOLS, command=("sleep", "infinity")) for n, node in enumerate(places)]
    first, second = cluster.run_pods(NAMESPACE, *specs)
    cluster.settle()
    yield first, second
    cluster.delete("namespace", NAMESPACE, wait=False)


def test_what_is_passed_on(ko: Ko) -> None:
    assert "(ovn-default)" in ko.says("nbctl", "ls-list")
    assert "Chassis" in ko.says("sbctl", "show")
    assert "br-int" in ko.says("vsctl", "node1", "list-br").split()
    assert "actions=" in ko.says("ofctl", "node1", "dump-flows", "br-int", "table=0")
    assert "port 0: ovs-" in ko.says("dpctl", "node1", "-s", "show")
    assert "ovs-vswitchd" in ko.says("appctl", "node1", "version")
    failed = ko.run("nbctl", "lsp-get-addresses", "a; reboot")
    assert failed.returncode == 1
    assert "a; reboot: port name not found" in failed.stderr


@on_demand
@pytest.mark.parametrize("database", ["nb", "sb"])
def test_the_state_of_a_database(ko: Ko, database: str) -> None:
    assert "status: ok" in ko.says(database, "status")
    assert "status: ok" in ko.says(database, "dbstatus")


@on_demand
def test_what_cannot_be_done_is_a_message(ko: Ko) -> None:
    assert "connecting clusters (ovn-ic) is not installed here" in ko.refuses("icnbctl", "show")
    assert "there is no node 'node99'; there are node1" in ko.refuses("vsctl", "node99", "show")
    assert "there is no pod default/gone" in ko.refuses("tcpdump", "default/gone")
    assert "kubectl config get-contexts" in ko.refuses("--context=nope", "nb", "status")
    assert "jo may not list pods in the namespace kube-system" in ko.refuses("--as=jo", "nbctl", "show")
    assert "no pod of ovn-central runs in the namespace default" in ko.refuses("-n", "default", "nbctl", "show")


def test_a_pods_packets(ko: Ko, pods: tuple[Pod, Pod]) -> None:
    """Until Ctrl-C, at which tcpdump has its last words and does not stay behind in the pod of the agent."""
    first, second = pods
    dump = ko.start("tcpdump", f"{NAMESPACE}/{second.name}", "icmp")
    assert dump.stdout and dump.stderr
    assert "tcpdump" in dump.stderr.readline()
    assert "listening on eth0" in dump.stderr.readline()
    ko.cluster.pings(first, second.addresses["4"])
    assert f"{first.addresses['4']} > {second.addresses['4']}: ICMP echo request" in dump.stdout.readline()
    os.killpg(dump.pid, signal.SIGINT)
    _, said = dump.communicate(timeout=60)
    assert "packets captured" in said
    programs = ("sh", "-c", "cat /proc/[0-9]*/comm 2>/dev/null || true")
    ko.cluster.eventually(lambda: "tcpdump" not in ko.cluster.on(second.node, *programs).split(), "the end of tcpdump")


@on_demand
def test_every_table_of_a_trace(ko: Ko, pods: tuple[Pod, Pod]) -> None:
    first, second = (f"{NAMESPACE}/{pod.name}" for pod in pods)
    address = pods[1].addresses["4"]
    assert f'output to "p1.{NAMESPACE}"' in ko.says("ovn-trace", first, address, "tcp", "80")
    assert 'output to "node-node1"' in ko.says("ovn-trace", second, ko.cluster.node_address("node1", "4"), "icmp")
    asked = ko.says("trace", first, address, "arp", "request")
    assert "arp.op == 1" in asked and "Datapath actions" in asked


@on_demand
def test_a_ping_is_followed_to_the_end(ko: Ko, pods: tuple[Pod, Pod], family: str) -> None:
    said = ko.says("trace", f"{NAMESPACE}/{pods[0].name}", pods[1].addresses[family], "icmp")
    assert "agree: yes (desired state, ovn-trace, flows on node1" in said


@pytest.mark.alone
def test_a_healthy_network(ko: Ko) -> None:
    ko.cluster.alone()  # what pods of other tests lack would be named
    said = ko.says("diagnose", "all")
    assert said.endswith("Nothing is wrong.\n")
    assert "Error" not in said
    for line in (
        "crd subnets.kubeovn.io ready",
        "deployment ovn-central ready",
        "ovn-nb leader check ok",
        "### finish diagnose node node1",
    ):
        assert line in said
    assert "by udp ok" in said and "the name kubernetes.default.svc ok" in said
    ko.cluster.eventually(lambda: not ko.cluster.all("job", SYSTEM), "the end of its Jobs")


@on_demand
def test_what_is_wrong_is_found(ko: Ko, pods: tuple[Pod, Pod]) -> None:
    """Nobody listens there; the kubelet does."""
    closed, kubelet = f"tcp-{pods[0].addresses['4']}-{PORT}", f"tcp-{ko.cluster.node_address('node1', '4')}-10250"
    done = ko.run("diagnose", "IPPorts", f"{closed},{kubelet}")
    assert done.returncode == 1
    assert f"Error: {closed} does not answer a pod on node1" in done.stdout
    assert f"{kubelet} ok" in done.stdout


def test_the_environment_of_nodes(ko: Ko) -> None:
    said = ko.says("env-check")
    assert all(f"Start environment check for Node {node}" in said for node in ko.cluster.plan.nodes)
    assert "1) check cni configuration: ok" in said


@on_demand
def test_logs_without_secrets(ko: Ko) -> None:
    said = ko.run("log", "all")
    assert said.returncode == 0, said.stderr
    folder = ko.folder / "kubectl-ko-log"
    assert {path.name for path in folder.iterdir()} == {*ko.cluster.plan.nodes, "cluster"}
    files = {str(path.relative_to(folder)): path.read_text() for path in folder.rglob("*") if path.is_file()}
    for name, text in {
        "node1/linux/addr.log": "ovn0",
        "node1/openvswitch/vsctl-show.log": "br-int",
        "node1/ovn/nbctl-show.log": "ovn-default",
        "cluster/kube-ovn/networks.yaml": "ovn-default",
    }.items():
        assert text in files[name]
    assert any("kube-ovn-cni" in name for name in files)
    secrets = [
        base64.b64decode(value).decode(errors="replace") for each in ko.cluster.all("secret", SYSTEM) for value in each["data"].values()
    ]
    lines = {line for secret in secrets for line in secret.splitlines() if len(line) > 20 and "CERTIFICATE" not in line}
    assert lines
    assert not [name for name, text in files.items() if any(line in text for line in lines)]


@pytest.mark.alone
@on_demand
def test_a_backup_is_restored(ko: Ko, pods: tuple[Pod, Pod]) -> None:
    """Pods that are newer than the backup go on, rows that somebody made by hand are what they were."""
    ko.cluster.alone()
    ko.says("nbctl", "--may-exist", "ls-add", "by-hand")
    said = ko.says("nb", "backup")
    [file] = ko.folder.glob("ovnnb_db.*.backup")
    assert said == f"backup ovn-nb db to {file}\n"
    ko.says("nbctl", "ls-del", "by-hand")
    [late] = ko.cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "late", node="node1", image=TOOLS, command=("sleep", "infinity")))
    ko.cluster.settle()
    argv = ko.cluster.kubectl_argv("-n", NAMESPACE, "exec", late.name, "--", "ping", "-i", "0.1", "-w", "300", pods[1].addresses["4"])
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as pinging:
        said = ko.says("nb", "restore", str(file))
        ko.cluster.inside(late, "pkill", "-INT", "ping")
        answers = pinging.communicate(timeout=60)[0]
    counts = re.search(r"(\d+) packets transmitted, (\d+) received", answers)
    assert counts and int(counts[1]) - int(counts[2]) <= 1, answers[-300:]  # the last one was on its way
    assert "node1: the database before is kept as /etc/origin/ovn/ovnnb_db.db.before-" in said
    assert {f"late.{NAMESPACE}", f"p0.{NAMESPACE}"} <= ko.cluster.ports(NAMESPACE)
    assert "(by-hand)" in ko.says("nbctl", "ls-list")
    ko.says("nbctl", "ls-del", "by-hand")
    [after] = ko.cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "after", node="node1", image=TOOLS, command=("sleep", "infinity")))
    ko.cluster.settle()
    ko.cluster.pings(after, late.addresses["4"])


@on_demand
@pytest.mark.alone
def test_reload_replaces_every_pod(ko: Ko, pods: tuple[Pod, Pod]) -> None:
    cluster = ko.cluster

    def running() -> set[str]:
        heads = [pod["metadata"] for pod in cluster.all("pod", SYSTEM, "--field-selector=status.phase=Running")]
        return {head["name"] for head in heads if "ovn" in head["name"] and "deletionTimestamp" not in head}

    before = running()
    ko.says("reload")
    after = running()
    assert before and len(after) == len(before) and not before & after
    cluster.settle()
    for address in pods[1].addresses.values():
        cluster.pings(pods[0], address)

    def flows_are_shown() -> bool:
        cluster.pings(pods[0], address)
        return f"{NAMESPACE}/p0 -> {NAMESPACE}/p1" in ko.run("flows", "-n", NAMESPACE).stdout

    cluster.eventually(flows_are_shown, "flows from the new agents")
    cluster.eventually(lambda: NAMESPACE in cluster.kubectl("get", "--raw", "/apis/page.ovnloom.io/v1/views"), "the page")


@pytest.mark.alone
@on_demand
def test_how_fast_it_is(ko: Ko) -> None:
    said = ko.says("perf", "--sizes=1k")
    rows = [line.split() for line in said.splitlines() if line.startswith("1k ")]
    assert len(rows) == 3
    assert all("/sec" in row[-1] for row in rows)
    ko.cluster.eventually(lambda: not ko.cluster.all("job", SYSTEM), "the end of its Jobs")


@pytest.mark.alone
@on_demand
def test_who_is_interrupted_leaves_nothing(ko: Ko) -> None:
    measuring = ko.start("perf", "--seconds=60")
    ko.cluster.eventually(lambda: len(ko.cluster.all("job", SYSTEM)) == 4, "the pods of perf")
    os.killpg(measuring.pid, signal.SIGINT)
    _, said = measuring.communicate(timeout=60)
    assert (measuring.returncode, said) == (130, "")
    ko.cluster.eventually(lambda: not ko.cluster.all("job,service", SYSTEM, "-l", "run"), "the end of what perf made")
