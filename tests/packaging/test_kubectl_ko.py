"""`kubectl ko` without a cluster: what it understands, what it refuses, and a database restored to real members of ovn-central."""

from __future__ import annotations

import ast
import json
import os
import re
import signal
import subprocess
import sys
import time
from pathlib import Path
from typing import Any

import pytest

from ovnloom.cli.kubectl_ko import cluster
from ovnloom.cli.kubectl_ko.environment import environment_faults
from ovnloom.cli.kubectl_ko.errors import CommandError, explain_kubectl
from ovnloom.cli.kubectl_ko.logs import without_secrets
from ovnloom.cli.kubectl_ko.main import VERBS, main, split
from ovnloom.cli.kubectl_ko.ovn_trace import Question, Sender
from ovnloom.cli.kubectl_ko.restore import MEMBER_MODULE
from ovnloom.cli.kubectl_ko.switch import RUN_ATTACHED
from tests.conventions.repository import blocks, table
from tests.packaging.box import Box, wait_for
from tests.packaging.members import Members

PROGRAM = Path(__file__).resolve().parents[2] / "deploy" / "kubectl-ko"
MANUAL = PROGRAM.parents[1] / "docs" / "kubectl-ko.md"


# A kubectl that has no API server: it answers `get` from a file, and `exec` enters what stands for the pod.
STAND_IN = """#!{python} -S
import json, os, sys
known = json.load(open({facts!r}))
words = [word for word in sys.argv[1:] if not word.startswith("--context")]
if "exec" in words:
    pod = next((name for name in known["entries"] if name in words), None)
    if pod is None:
        sys.exit("Error from server (NotFound): deployments.apps \\"kube-ovn-controller\\" not found")
    entry = known["entries"][pod]
    os.execvpe(entry["argv"][0], entry["argv"] + words[words.index("--") + 1 :], {{**os.environ, **entry["environment"]}})
if "--raw" in words:  # the plugin flows is off
    sys.exit("Error from server (NotFound): the server could not find the requested resource")
wanted = dict(label.split("=") for word in words if "=" in word and word[0] != "-" for label in word.split(","))
print(json.dumps({{"items": [pod for pod in known["pods"] if wanted.items() <= pod["metadata"]["labels"].items()]}}))
"""


def run(folder: Path, *words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "PATH": f"{folder}:{Path(sys.executable).parent}:/usr/bin:/bin", **environment}
    return subprocess.run([PROGRAM, *words], cwd=folder, env=env, capture_output=True, text=True, timeout=120, check=False)


def test_without_kubectl_the_user_is_told_where_to_run_it(tmp_path: Path) -> None:
    words = [sys.executable, "-m", "ovnloom.cli.main", "connectivity", "test"]
    done = subprocess.run(words, env={**os.environ, "PATH": str(tmp_path)}, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stderr) == (78, "ovnloom: there is no kubectl here: run this where you use it, not in a pod\n")


def test_it_runs_on_the_oldest_python() -> None:
    """Its syntax; the linter knows the version, too."""
    ast.parse(PROGRAM.read_text(), feature_version=(3, 9))
    standard = sys.stdlib_module_names
    imported = [node for node in ast.walk(ast.parse(PROGRAM.read_text())) if isinstance(node, ast.Import | ast.ImportFrom)]
    names = {alias.name for node in imported if isinstance(node, ast.Import) for alias in node.names}
    names |= {str(node.module) for node in imported if isinstance(node, ast.ImportFrom)}
    assert {name.partition(".")[0] for name in names} <= standard


@pytest.mark.on_demand
def test_types() -> None:
    done = subprocess.run(
        [Path(sys.executable).parent / "mypy", "--config-file=", "--strict", "--python-version=3.10", PROGRAM],
        capture_output=True,
        text=True,
        check=False,
    )
    assert done.returncode == 0, done.stdout


@pytest.mark.parametrize("verb", VERBS)
def test_each_verb_has_help(tmp_path: Path, verb: str, monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]) -> None:
    """Without kubectl, and without a cluster."""

    def printed(*words: str) -> str:
        monkeypatch.setattr(sys, "argv", ["kubectl-ko", *words])
        try:
            main()
        except SystemExit as end:
            assert not end.code
        out, err = capsys.readouterr()
        assert not err
        return out

    monkeypatch.setenv("PATH", str(tmp_path))
    text = printed("help", verb)
    assert text.startswith(f"usage: kubectl ko {verb}")
    if VERBS[verb].own_help:
        assert printed(verb, "--help") == text


def test_the_help_names_all_verbs(tmp_path: Path) -> None:
    done = run(tmp_path, "--help")
    assert done.returncode == 0
    assert all(f"kubectl ko {verb}" in done.stdout for verb in VERBS)
    assert max(map(len, done.stdout.splitlines())) <= 130


@pytest.mark.parametrize(
    ("typed", "offered"),
    [
        (["n"], ["nb\t", "nbctl\t", ":4"]),
        (["nb", ""], ["status", "kick", "backup", "dbstatus", "restore", ":4"]),
        (["nb", "restore", ""], [":0"]),
        (["log", "kube"], ["kube-ovn", ":4"]),
        (["--context=a", "diagnose", "s"], ["subnet", ":4"]),
        (["nonsense", ""], [":4"]),
    ],
)
def test_words_for_the_shell(tmp_path: Path, typed: list[str], offered: list[str]) -> None:
    (tmp_path / "kubectl_complete-ko").symlink_to(PROGRAM)
    done = subprocess.run([tmp_path / "kubectl_complete-ko", *typed], capture_output=True, text=True, check=True)
    found = done.stdout.splitlines()
    assert len(found) == len(offered)
    assert all(line.startswith(word) for line, word in zip(found, offered, strict=True))


def test_the_manual_names_all_verbs_and_no_others() -> None:
    named = [cell for row in table(MANUAL.read_text())[1:] for cell in re.findall("`([^`]+)`", row[0])]
    assert set(named) == VERBS.keys()


def test_without_kubectl(tmp_path: Path) -> None:
    (tmp_path / "python3").symlink_to(sys.executable)
    (tmp_path / "env").symlink_to("/usr/bin/env")
    done = run(tmp_path, "nbctl", "show", PATH=str(tmp_path))
    assert done.returncode == 1
    assert "kubectl is in no folder of $PATH" in done.stderr


@pytest.mark.on_demand
@pytest.mark.parametrize(
    ("words", "fault"),
    [
        ("frobnicate", "there is no verb 'frobnicate'"),
        ("--loud nbctl", "the option --loud is not known"),
        ("--context", "the option --context needs a value"),
        ("nb", "say what is to be done with it"),
        ("nb explode", "'explode' is not one of status, kick, backup, dbstatus, restore"),
        ("nb kick", "kick takes one argument, not 0"),
        ("sb restore file", "restore takes no arguments, not 1"),
        ("vsctl", "the name of a node comes first"),
        ("tcpdump -i eth0", "the name of a pod comes first"),
        ("log everything", "say of which part"),
        ("diagnose", "say what is to be diagnosed"),
        ("diagnose node", "say what is to be diagnosed"),
        ("diagnose IPPorts tcp-10.0.0.1", "'tcp-10.0.0.1' is no target"),
        ("diagnose IPPorts tcp-10.0.0.1-80,sctp-10.0.0.1-80", "'sctp-10.0.0.1-80' is no target"),
        ("perf --seconds=x", "'--seconds=x' is not understood"),
        ("perf one two", "'two' is not understood"),
        ("reload now", "it takes no arguments"),
        ("ovn-trace default/a", "a trace needs a sender and an address"),
        ("ovn-trace default/a b", "'b' does not appear to be an IPv4 or IPv6 address"),
        ("ovn-trace default/a 10.0.0.1 gre", "'gre' is no packet"),
        ("trace default/a fd00::1 arp request", "is no packet"),
        ("tcpdump a;reboot", "'a;reboot' is no pod"),
    ],
)
def test_what_cannot_be_meant_is_refused(tmp_path: Path, words: str, fault: str) -> None:
    stand_in(tmp_path, {}, [])
    done = run(tmp_path, *words.split())
    assert (done.returncode, done.stdout) == (2, "")
    assert fault in done.stderr


def test_options_before_the_verb() -> None:
    assert split(["--context", "a", "--as=b", "-n", "net", "nbctl", "--no-leader-only", "-n"], {}) == (
        ["--context=a", "--as=b"],
        "net",
        ["nbctl", "--no-leader-only", "-n"],
    )
    assert split(["sb"], {"KUBE_OVN_NS": "a", "KUBE_OVN_NAMESPACE": "b"}) == ([], "a", ["sb"])
    assert split(["sb"], {"KUBE_OVN_NAMESPACE": "b"}) == ([], "b", ["sb"])


# A kubectl that finds two members of ovn-central. Both say that they lead; the node of one has just died.
DEAD_NODE = """#!{python} -S
import json, sys, time
def member(name):
    labels = {{"app": "ovn-central", "ovn-nb-leader": "true"}}
    status = {{"phase": "Running", "conditions": [{{"type": "Ready", "status": "True"}}]}}
    spec = {{"nodeName": "node-" + name, "containers": [{{"name": "c"}}]}}
    return {{"metadata": {{"namespace": "kube-system", "name": name, "labels": labels}}, "spec": spec, "status": status}}
words = sys.argv[1:]
if "get" in words:
    print(json.dumps({{"items": [member("dead"), member("living")]}}))
elif "dead" in words:
    time.sleep({delay})
    sys.exit('Error from server: error sending request: Post "https://10.0.0.9:10250/exec/kube-system/dead/c?a=b": dial tcp: timeout')
else:
    print("living says", *words[words.index("--") + 1 :])
"""


@pytest.mark.on_demand
@pytest.mark.parametrize("delay", [0, 600], ids=["refused", "silent"])
def test_a_member_on_a_dead_node(tmp_path: Path, delay: int) -> None:
    """It led, and keeps its label. Another one leads now."""
    (tmp_path / "kubectl").write_text(DEAD_NODE.format(python=sys.executable, delay=delay))
    (tmp_path / "kubectl").chmod(0o755)
    assert run(tmp_path, "nbctl", "show").stdout == "living says ovn-nbctl show\n"
    assert run(tmp_path, "nb", "status").stdout.startswith("living says ovs-appctl -t /run/ovn/ovnnb_db.ctl cluster/status")
    assert run(tmp_path, "explain", "pod/a/b").stdout == "living says ovnloom explain pod/a/b\n"
    if not delay:
        done = run(tmp_path, "nb", "dbstatus")
        assert done.stdout.startswith("living on node-living: ")
        assert done.stderr == "kubectl ko: dead on node-dead does not answer: its node does not answer the API server: dial tcp: timeout\n"
        [line] = run(tmp_path, "nb", "restore").stderr.splitlines()
        assert "dead on node-dead does not answer" in line and "nothing was changed" in line


# Two members that say they lead, on nodes that are so busy that each command takes longer than anybody waits for a sign of life.
BUSY = """#!/bin/sh
case "$*" in *get*) cat {folder}/pods ;; *) echo "$*" >>{folder}/asked; sleep 0.5 ;; esac
"""


def test_a_busy_member_is_asked_once(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Asked anew each time it would never have answered, and a backup began after a minute."""
    labels = {"app": "ovn-central", "ovn-nb-leader": "true"}
    running = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    member = {"spec": {"containers": [{"name": "c"}]}, "status": running}
    pods = [{**member, "metadata": {"namespace": "n", "name": name, "labels": labels}} for name in "ab"]
    (tmp_path / "pods").write_text(json.dumps({"items": pods}))
    (tmp_path / "kubectl").write_text(BUSY.format(folder=tmp_path))
    (tmp_path / "kubectl").chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")
    monkeypatch.setattr(cluster, "ANSWER", 0.1)
    assert cluster.Cluster([], "n").leader("ovn-nb-leader").name in "ab"
    assert len((tmp_path / "asked").read_text().splitlines()) == len(pods)


@pytest.mark.parametrize(
    ("said", "told"),
    [
        (
            'Error from server (Forbidden): User "jo" cannot list resource "pods" in API group "" in the namespace "kube-system"',
            "jo may not list pods in the namespace kube-system: ask an administrator of the cluster",
        ),
        ('error: context "nope" does not exist', "kubectl config get-contexts"),
        ("Error in configuration: context was not found for specified context: nope", "kubectl config get-contexts"),
        ("The connection to the server localhost:8080 was refused - did you specify the right host or port?", "is it the right cluster?"),
        ("error: You must be logged in to the server (Unauthorized)", "the API server does not know you"),
        ("ovs-vsctl: no row 'x'\ncommand terminated with exit code 1\n", "ovs-vsctl: no row 'x'"),
        ("unknown server\novs-appctl: /run/ovn/ovnnb_db.ctl: server returned an error\n", "unknown server"),
        ("", "without a message"),
    ],
)
def test_complaints_of_kubectl_say_what_to_do(said: str, told: str) -> None:
    assert told in explain_kubectl(said)


@pytest.mark.parametrize(
    ("words", "match"),
    [
        (
            "10.0.0.2 icmp",
            'inport == "a.b" && eth.src == M && eth.dst == N && ip.ttl == 255 && ip4.src == S && ip4.dst == 10.0.0.2 && icmp4.type == 8',
        ),
        ("fd00::2 0A:00:00:00:00:01 udp 53", "ip6.dst == fd00::2 && udp.src == 10000 && udp.dst == 53"),
        ("10.0.0.2 arp request", "arp.op == 1 && arp.sha == M && arp.spa == S && arp.tpa == 10.0.0.2"),
        ("10.0.0.2 arp", "arp.op == 1"),
        ("10.0.0.2 arp reply", "arp.op == 2"),
    ],
)
def test_packets_in_the_words_of_kube_ovn(words: str, match: str) -> None:
    assert match in Question.read(words.split()).match(Sender("n", "a.b", "s", "M", []), "S", "N")


def test_an_interface_of_a_pod() -> None:
    """By its name in the pod, as Multus tells it, or by the provider of its network."""
    status = [
        {"name": "ovn", "interface": "eth0", "mac": "0a:00:00:00:00:01"},
        {"name": "blue", "interface": "net1", "mac": "0A:00:00:00:00:02"},
    ]
    annotations = {"k8s.v1.cni.cncf.io/network-status": json.dumps(status)}
    for provider, mac in (("ovn", "0a:00:00:00:00:01"), ("blue.b.ovn", "0a:00:00:00:00:02")):
        annotations |= {f"{provider}.kubernetes.io/allocated": "true", f"{provider}.kubernetes.io/mac_address": mac}
    pod = cluster.Pod("b", "a", "n", "c", {"metadata": {"annotations": annotations}})
    assert [each.port for each in (pod, pod.with_interface("eth0"), pod.with_interface("net1"))] == ["a.b", "a.b", "a.b.blue.b.ovn"]
    annotations["k8s.v1.cni.cncf.io/network-status"] = "not written yet"
    assert pod.with_interface("blue.b.ovn").annotation("mac_address") == "0a:00:00:00:00:02"
    with pytest.raises(CommandError, match=r"the pod b/a has no interface 'net1'; it has eth0 \(ovn\), blue.b.ovn \(blue.b.ovn\)"):
        pod.with_interface("net1")


CONTROLLER = {
    "metadata": {"namespace": "kube-system", "name": "controller", "labels": {"app": "kube-ovn-controller"}},
    "spec": {"containers": [{"name": "c"}]},
    "status": {"phase": "Running"},
}


def test_a_plan_is_made_of_local_files(tmp_path: Path) -> None:
    entry = {"argv": ["sh", "-c", 'shift; echo "$@"; cat', "sh"], "environment": {}}
    stand_in(tmp_path, {"deploy/kube-ovn-controller": entry}, [CONTROLLER])
    (tmp_path / "more").mkdir()
    for name in ("a.yaml", "more/b.yml", "more/notes.txt"):
        (tmp_path / name).write_text(f"name: {name}")
    done = run(tmp_path, "plan", "-f", "a.yaml", "--delete", "--file=more")
    assert (done.stdout, done.stderr) == ("plan --delete -f -\nname: a.yaml\n---\nname: more/b.yml", "")
    assert run(tmp_path, "plan", "-f", "a.yaml,more").stdout == "plan -f -\nname: a.yaml\n---\nname: more/b.yml"
    assert run(tmp_path, "plan", "-fgone").stderr == "kubectl ko: gone: No such file or directory\n"
    assert "-f needs a file, a folder, or - for standard input" in run(tmp_path, "plan", "-f").stderr


@pytest.mark.on_demand
def test_policies_are_verified_by_the_controller(tmp_path: Path) -> None:
    """With the very program that it has."""
    program = [sys.executable, "-c", "import sys; del sys.argv[1]; from ovnloom.cli.main import main; main()"]
    entry = {"argv": program, "environment": {"PYTHONPATH": str(PROGRAM.parents[1])}}
    stand_in(tmp_path, {"deploy/kube-ovn-controller": entry}, [CONTROLLER])
    for name, content in re.findall(r"```(?:text|yaml)\n# (\S+)\n(.*?)```", (MANUAL.parent / "verify.md").read_text(), re.DOTALL):
        (tmp_path / name).write_text(content)
    done = run(tmp_path, "verify", "network.txt", "-f", "shop.yaml")
    assert (done.returncode, done.stderr) == (0, "") and "All 2 expectations hold." in done.stdout
    assert run(tmp_path, "verify", "backup.txt", "-f", "shop.yaml,backup.yaml").returncode == 1
    assert "--junit names a file on your machine" in run(tmp_path, "verify", "backup.txt", "-fshop.yaml", "--junit=x").stderr
    assert "first name the file with expectations" in run(tmp_path, "verify", "-f", "shop.yaml").stderr


def test_without_a_controller_its_commands_say_so(tmp_path: Path) -> None:
    stand_in(tmp_path, {}, [])
    assert "no pod of kube-ovn-controller runs in the namespace kube-system" in run(tmp_path, "status").stderr


SECRET = "S3cr3tS3cr3t"


@pytest.mark.parametrize(
    ("text", "left"),
    [
        (f"options: {{psk={SECRET}, remote_ip=10.0.0.1}}", "remote_ip=10.0.0.1"),
        (f'options : {{psk="{SECRET}"}}', "psk"),
        (f"http_proxy=http://jo:{SECRET}@proxy:3128/", "@proxy:3128/"),
        (f"Authorization: Bearer {SECRET}.{SECRET}", "Authorization: Bearer"),
        (f"-----BEGIN RSA PRIVATE KEY-----\n{SECRET}\n-----END RSA PRIVATE KEY-----\nafter", "after"),
        (f"-----BEGIN PRIVATE KEY-----\n{SECRET}", "BEGIN"),
        (
            f"net.ipv6.conf.all.stable_secret = {SECRET}\nnet.ipv4.tcp_fastopen_key = {SECRET}\nnet.core.somaxconn = 4096",
            "somaxconn = 4096",
        ),
        ("\tenc cbc(aes) 0x5333637233745333\n\tauth-trunc hmac(sha256) 0x53336372 128", "cbc(aes)"),
        (f"token eyJhbGciOiJSUzI1NiJ9.{SECRET}.{SECRET} end", "end"),
    ],
)
def test_secrets_are_taken_out(text: str, left: str) -> None:
    clean = without_secrets(text)
    assert SECRET not in clean and "0x5333" not in clean
    assert left in clean


@pytest.mark.parametrize("text", ["secret kube-ovn-tls is mounted", "Token bucket: 10", "key: shop/web", "the passwords of 3 users"])
def test_nothing_else_is_taken_out(text: str) -> None:
    assert without_secrets(text) == text


SOUND = {
    "cni": "01-kube-ovn.conflist\n",
    "kube-ovn": "01-kube-ovn.conflist\n",
    "multus": "",
    "cilium": "",
    "probing": "1\n",
    "datapath": "system\n",
    "recycle": "",
    "counters": "Tcp: RtoMin InCsumErrors\nTcp: 200 0\nUdp: InDatagrams InCsumErrors\nUdp: 9 0\n",
    "resolv": "nameserver 10.0.0.1\nsearch .\n",
    "tables": "table inet ovnloom\n",
    "input": "-P INPUT ACCEPT\n",
    "tunnels": "UNCONN 0 0 0.0.0.0:6081 0.0.0.0:*\n",
}


@pytest.mark.parametrize(
    ("change", "fault"),
    [
        ({"cni": "00-other.conf\n01-kube-ovn.conflist\n"}, "Error: /etc/cni/net.d/00-other.conf comes before"),
        ({"cni": "00-multus.conf 10-calico.conflist", "kube-ovn": "", "multus": "00-multus.conf"}, "has no file of kube-ovn"),
        ({"cni": ""}, "Error: /etc/cni/net.d has no file of kube-ovn"),
        (
            {"cni": "01-kube-ovn.conflist 05-cilium.conflist", "kube-ovn": "05-cilium.conflist", "cilium": "05-cilium.conflist"},
            "comes before 05-cilium.conflist, so new pods start without Cilium",
        ),
        ({"cni": "05-cilium.conflist 10-kube-ovn.conflist", "cilium": "05-cilium.conflist"}, "05-cilium.conflist comes before"),
        (
            {"cni": "05-cilium.conflist", "kube-ovn": "05-cilium.conflist", "cilium": "05-cilium.conflist", "datapath": "netdev\n"},
            "pods isolated by an ingress policy fail HTTP and TCP probes",
        ),
        ({"cni": "", "runtime": '{"errors": ["portmap cannot run"], "warnings": []}'}, "Error: portmap cannot run"),
        ({"runtime": '{"errors": [], "warnings": ["no iptables"]}'}, "no iptables"),
        ({"probing": "0\n"}, "tcp_mtu_probing is 0"),
        ({"recycle": "1\n"}, "Error: net.ipv4.tcp_tw_recycle is 1"),
        ({"counters": "Udp: InDatagrams InCsumErrors\nUdp: 9 7\n"}, "UdpInCsumErrors 7"),
        ({"resolv": "search example.com\n"}, "search names in example.com"),
        ({"tables": "table inet firewalld\n"}, "firewalld is active"),
        ({"input": "-P INPUT DROP\n"}, "iptables drops what comes in"),
        ({"tunnels": "UNCONN 0 0 0.0.0.0:60810 0.0.0.0:*\n"}, "the tunnels' port is not open"),
    ],
)
def test_what_disturbs_on_a_node(change: dict[str, str], fault: str) -> None:
    assert not any(environment_faults(SOUND).values())
    [found] = [fault for faults in environment_faults({**SOUND, **change}).values() for fault in faults]
    assert fault in found


@pytest.mark.parametrize(
    ("status", "reason"), [("True", "JoinSubnetGatewayUnreachable"), ("False", "FirewallDropsTraffic"), ("False", "UnsupportedOvnVersion")]
)
def test_what_the_agent_says_of_its_host_is_an_error(status: str, reason: str) -> None:
    found = environment_faults(SOUND, {"status": status, "reason": reason, "message": "do this"})
    assert [fault for faults in found.values() for fault in faults] == ["Error: do this"]


def test_the_userspace_datapath_has_a_port_for_tunnels_and_no_socket() -> None:
    assert not any(environment_faults({**SOUND, "tunnels": "Listening ports:\ngenev_sys_6081 (5) ref_cnt=2\n"}).values())


@pytest.mark.parametrize(("first", "cilium"), [("05-cilium.conflist", "05-cilium.conflist"), ("00-multus.conf", "")])
def test_a_configuration_that_calls_our_plugin_may_come_first(first: str, cilium: str) -> None:
    facts = {**SOUND, "cni": f"{first} 10-kube-ovn.conflist", "kube-ovn": cilium, "cilium": cilium, "multus": "" if cilium else first}
    assert not any(environment_faults(facts).values())


# a database is restored to members of ovn-central


def stand_in(folder: Path, entries: dict[str, Any], pods: list[Any]) -> None:
    facts = folder / "facts.json"
    facts.write_text(json.dumps({"entries": entries, "pods": pods}))
    (folder / "kubectl").write_text(STAND_IN.format(python=sys.executable, facts=str(facts)))
    (folder / "kubectl").chmod(0o755)


def known_to_kubectl(folder: Path, box: Box, members: Members) -> None:
    entries, pods = {}, []
    for number in members.running:
        name, environment = f"central-{number}", members.environment(number)
        words = ["env", f"OVN_NB_DB=unix:/tmp/run{number}/ovnnb_db.sock"]
        words += [f"{key}={value}" for key, value in environment.items()]
        entries[name] = {"argv": [*box.words(()), *words], "environment": {"PATH": os.environ["PATH"]}}
        env = [{"name": "NODE_IPS", "value": environment["NODE_IPS"]}]
        mounted = [{"name": "ovn", "mountPath": "/etc/ovn"}]
        volumes = [{"name": "ovn", "hostPath": {"path": "/etc/origin/ovn"}}]
        spec = {"nodeName": f"node{number}", "containers": [{"name": "c", "env": env, "volumeMounts": mounted}], "volumes": volumes}
        status = {"phase": "Running", "podIP": environment["POD_IP"]}
        labels = {"app": "ovn-central", "ovn-nb-leader": str(number == 1).lower()}  # the others have joined it
        pods.append({"metadata": {"namespace": "kube-system", "name": name, "labels": labels}, "spec": spec, "status": status})
    stand_in(folder, entries, [*pods, CONTROLLER])


@pytest.fixture
def members(request: pytest.FixtureRequest, box: Box, tmp_path: Path) -> Members:
    """One, unless the test says how many."""
    found = Members(box, tmp_path / "log", getattr(request, "param", (1,)))
    found.start(*found.numbers)
    found.wait_ready(*found.numbers)
    found.nb("ls-add", "old")
    box.run("ln", "-s", "/tmp/run1", "/run/ovn")  # where a pod has it
    known_to_kubectl(tmp_path, box, found)
    return found


def backup(box: Box, folder: Path) -> Path:
    file = folder / "nb.backup"
    file.write_text(box.run("ovsdb-client", "backup", "unix:/tmp/run1/ovnnb_db.sock", "OVN_Northbound") + "\n")
    return file


@pytest.mark.ovn
@pytest.mark.parametrize("members", [(1,), pytest.param((1, 2, 3), marks=pytest.mark.on_demand)], ids=["one", "three"], indirect=True)
def test_a_backup_is_restored(members: Members, tmp_path: Path) -> None:
    """The database before is kept, northd works again, and the southbound servers went on."""
    file = backup(members.box, tmp_path)
    members.nb("ls-add", "new")
    servers = [members.box.run("cat", f"/tmp/run{n}/ovnsb_db.pid") for n in members.numbers]
    done = run(tmp_path, "nb", "restore", str(file))
    assert done.returncode == 0, done.stderr
    assert members.switches() == ["old"]
    members.wait_ready(*members.numbers)
    assert servers == [members.box.run("cat", f"/tmp/run{n}/ovnsb_db.pid") for n in members.numbers]
    members.nb("ls-add", "later")
    members.nb("--wait=sb", "sync")
    for number in members.numbers:
        [kept] = members.box.shell(f"ls /tmp/db{number}/ovnnb_db.db.before-*").split()
        assert f"node{number}: the database before is kept as /etc/origin/ovn/{Path(kept).name}" in done.stdout
        if len(members.numbers) > 1:
            wait_for(lambda n=number: members.servers(n) == [f"127.0.0.{one}" for one in members.numbers])
            members.box.run("ovsdb-tool", "cluster-to-standalone", "/tmp/kept", kept)
            kept = "/tmp/kept"
        assert '"new"' in members.box.run(
            "ovsdb-tool", "query", kept, '["OVN_Northbound",{"op":"select","table":"Logical_Switch","where":[]}]'
        )
        members.box.run("rm", "-f", "/tmp/kept")


@pytest.mark.ovn
@pytest.mark.parametrize("members", [(1, 2, 3)], ids=["three"], indirect=True)
@pytest.mark.on_demand
def test_the_members_begin_anew_with_what_they_have(members: Members, tmp_path: Path) -> None:
    done = run(tmp_path, "nb", "restore")
    assert done.returncode == 0, done.stderr
    assert members.switches() == ["old"]


@pytest.mark.ovn
@pytest.mark.parametrize("short", ["nb", pytest.param("sb", marks=pytest.mark.on_demand)])
def test_a_database_that_stands_alone(members: Members, tmp_path: Path, short: str) -> None:
    """One master is no cluster. That is no fault."""
    facts = json.loads((tmp_path / "facts.json").read_text())
    done = run(tmp_path, short, "status")
    name, status, size, storage = done.stdout.splitlines()
    assert (done.returncode, done.stderr) == (0, "")
    assert name == f"Name: OVN_{'Northbound' if short == 'nb' else 'Southbound'}"
    assert status == "Status: stands alone; ovn-central has one member, so there is no cluster"
    assert re.fullmatch(r"Size: [1-9]\d* KiB", size) and storage == "status: ok"
    facts["pods"][0]["metadata"]["labels"][f"ovn-{short}-leader"] = "true"
    stand_in(tmp_path, facts["entries"], facts["pods"])
    assert "stands alone: there is no cluster" in run(tmp_path, short, "kick", "abcd").stderr


@pytest.mark.ovn
def test_there_is_a_way_back(members: Members, tmp_path: Path) -> None:
    """As the manual shows it: a backup, a restore, and the command that this names. Here nothing is newer than the backup."""
    facts = json.loads((tmp_path / "facts.json").read_text())
    stand_in(tmp_path, {**facts["entries"], "deploy/kube-ovn-controller": {"argv": ["true"], "environment": {}}}, facts["pods"])
    assert run(tmp_path, "nb", "dbstatus").stdout == "central-1 on node1: status: ok\n"
    taken = run(tmp_path, "nb", "backup")
    assert taken.returncode == 0, taken.stderr
    members.nb("ls-add", "new")
    restored = run(tmp_path, "nb", "restore", Path(taken.stdout.split()[-1]).name)
    assert members.switches() == ["old"]
    [shown] = (block for block in blocks(MANUAL.read_text(), "text") if "nb backup" in block)
    printed = [re.sub(r"\d{10,}", "#", line) for line in shown.replace("/home/me", str(tmp_path)).splitlines() if line[0] != "$"]
    assert printed == re.sub(r"\d{10,}", "#", taken.stdout + restored.stdout).splitlines()
    command = restored.stdout.splitlines()[-1].partition("To go back: kubectl ko ")[2]
    assert run(tmp_path, *command.split()).returncode == 0, restored.stdout
    assert members.switches() == ["new", "old"]


@pytest.mark.ovn
def test_what_is_no_backup_changes_nothing(members: Members, tmp_path: Path) -> None:
    file = backup(members.box, tmp_path)
    whole, pid = file.read_bytes(), members.box.run("cat", "/tmp/run1/ovnnb_db.pid")
    southbound = members.box.run("ovsdb-client", "backup", "unix:/tmp/run1/ovnsb_db.sock", "OVN_Southbound").encode() + b"\n"
    for content, fault in (
        (whole[:-9], "it is damaged, or its end is missing"),
        (whole.replace(b'"old"', b'"odd"'), "it is damaged"),
        (southbound, "it is a backup of OVN_Southbound, not of OVN_Northbound"),
        (b"", "it is empty"),
        (b"PNG", "it is no database of OVSDB"),
    ):
        file.write_bytes(content)
        done = run(tmp_path, "nb", "restore", str(file))
        assert done.returncode == 1
        assert fault in done.stderr
    assert run(tmp_path, "nb", "restore", "nowhere").stderr.startswith("kubectl ko: nowhere: No such file")
    assert members.box.run("cat", "/tmp/run1/ovnnb_db.pid") == pid


@pytest.mark.ovn
def test_without_the_controller_nothing_is_restored(members: Members, tmp_path: Path) -> None:
    """Nobody would add what is newer than the backup."""
    file, facts = backup(members.box, tmp_path), json.loads((tmp_path / "facts.json").read_text())
    stand_in(tmp_path, facts["entries"], [pod for pod in facts["pods"] if pod["metadata"]["name"] != "controller"])
    members.nb("ls-add", "new")
    assert "no pod of kube-ovn-controller runs" in run(tmp_path, "nb", "restore", str(file)).stderr
    assert members.switches() == ["new", "old"]


def cpu_time(members: Members) -> float:
    """Seconds that northd of the first member has had."""
    fields = members.box.shell("cat /proc/$(cat /tmp/run1/ovn-northd.pid)/stat").split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


@pytest.mark.ovn
@pytest.mark.parametrize("last", [pytest.param("stop", marks=pytest.mark.on_demand), "exchange"])
def test_whoever_ends_halfway_leaves_everything_as_it_was(members: Members, tmp_path: Path, last: str) -> None:
    """Killed while the server is stopped, or when the new file is in place."""
    members.box.run("ovsdb-tool", "create", "/tmp/db1/ovnnb_db.db.new-1", "/usr/share/ovn/ovn-nb.ovsschema")
    entry = json.loads((tmp_path / "facts.json").read_text())["entries"]["central-1"]
    argv = [*entry["argv"], "python3", "-m", MEMBER_MODULE, "restore", "nb", "1"]
    holder = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
    assert holder.stdin and holder.stdout
    for number, verb in enumerate(("pause", "stop", "exchange")[: 2 if last == "stop" else 3]):
        holder.stdin.write(f"{number} {verb}\n")
        holder.stdin.flush()
        assert holder.stdout.readline().startswith(f"{number} ok")
    assert members.ask(1, "ovn-northd", "status") == "Status: paused"
    assert not members.healthy(1, "live")
    before = cpu_time(members)
    time.sleep(2)
    assert cpu_time(members) - before < 0.6  # others on the node need theirs
    holder.stdin.close()
    holder.wait(60)
    members.wait_ready(1)
    wait_for(lambda: members.ask(1, "ovn-northd", "status") != "Status: paused")
    assert members.switches() == ["old"]
    wait_for(lambda: members.box.shell("cd /tmp/db1; ls ovnnb_db*") == "ovnnb_db.db")


def test_a_command_ends_with_whoever_asked_for_it(tmp_path: Path) -> None:
    """At Ctrl-C in order, with its last words; and when the one who asked is killed."""
    command = 'trap "echo last words; exit 5" TERM; echo here; while :; do sleep 0.05; done'
    for number in (signal.SIGINT, signal.SIGKILL):
        asked = subprocess.Popen(
            ["sh", "-c", RUN_ATTACHED, "sh", "sh", "-c", command], stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
        )
        assert asked.stdin and asked.stdout
        assert asked.stdout.readline() == "here\n"
        asked.stdin.close()  # as both do
        assert asked.stdout.read() == "last words\n", number
        assert asked.wait(60) == 5


def test_a_withdrawn_api_is_not_called_off(tmp_path: Path) -> None:
    facts, kubectl = tmp_path / "facts", tmp_path / "kubectl"
    kubectl.write_text(STAND_IN.format(python=sys.executable, facts=str(facts)))
    kubectl.chmod(0o755)
    facts.write_text(json.dumps({"pods": []}))
    assert "the plugin flows is off" in run(tmp_path, "flows").stderr
    facts.write_text(json.dumps({"pods": [{"metadata": {"labels": {"app": "kube-ovn-flows"}}}]}))  # stands for its Deployment
    assert "kube-ovn-flows does not answer; see `kubectl ko status`" in run(tmp_path, "flows").stderr
