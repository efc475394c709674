"""Rules by DNS name, through CoreDNS and the C library's resolver, against a server with rotating addresses and a TTL of one second."""

from __future__ import annotations

import os
import re
import shlex
import time
from collections import Counter
from collections.abc import Callable, Iterator
from functools import partial
from pathlib import Path

import pytest

from ovnloom.sandbox import install, internet
from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sdk import readme
from ovnloom.sdk.names import EGRESS_DOMAINS, IP_ADDRESS
from tests.conventions.repository import ROOT, text
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Json, Pod, pod_spec, subnet_spec, yaml_stream
from tests.e2e.stream import Stream
from tests.e2e.test_restart import replace_pods
from tests.plugins.acl.words import network_policy
from tests.thorough import sample

ALLOWED, DENIED = "api.shop.example.com", "evil.example.org"
RESOLVER_TIMEOUT = 5  # seconds for each of two attempts, as glibc has it. On a slower cluster a restart takes longer too.
STALL = 30  # seconds without CPU, as on a starved node
# Resolves a name and connects to it, again and again until it is told to end, but at least so many times. It prints what came of each.
CONNECT = """
import select, socket, sys, time
name, family, least, pause, patience = sys.argv[1], {"4": socket.AF_INET, "6": socket.AF_INET6}[sys.argv[2]], *map(float, sys.argv[3:])
count = 0
while (count := count + 1) <= least or not select.select([sys.stdin], [], [], 0)[0]:
    began = time.monotonic()
    try:
        address = socket.getaddrinfo(name, 80, family, socket.SOCK_STREAM)[0][4]
    except OSError:
        print("unresolved", 0, time.strftime("at %T"), flush=True)
        continue
    try:
        socket.create_connection(address[:2], patience).close()
        print("connected", time.monotonic() - began, flush=True)
    except OSError:
        print("blocked", 0, time.strftime("at %T"), flush=True)
    time.sleep(pause)
"""


@pytest.fixture(scope="module", autouse=True)
def the_internet(cluster: Cluster) -> Iterator[None]:
    server = Stream(internet.argv(cluster.plan))
    first_line = server.next_line()
    assert "serve HTTP" in first_line, first_line
    yield
    server.process.terminate()
    server.end()


def shop_only(namespace: str) -> Json:
    to_dns = {
        "to": [{"namespaceSelector": {}, "podSelector": {"matchLabels": {"k8s-app": "kube-dns"}}}],
        "ports": [{"protocol": protocol, "port": 53} for protocol in ("UDP", "TCP")],
    }
    return network_policy("shop-only", namespace, {EGRESS_DOMAINS: "*.shop.example.com:80"}, policyTypes=["Egress"], egress=[to_dns])


def idle_pod(namespace: str) -> Json:
    return pod_spec(namespace, "client", node="node2", image=TOOLS, command=("sleep", "infinity"))


def connecting(cluster: Cluster, pod: Pod, name: str, family: str, *, least: int, pause: float = 0, patience: float = 60) -> Stream:
    resolver = f"RES_OPTIONS=timeout:{RESOLVER_TIMEOUT * cluster.plan.slowness}"
    arguments = map(str, (name, family, least, pause, patience))
    return Stream(cluster.inside_argv(pod, "env", resolver, "python3", "-c", CONNECT, *arguments))


def outcomes(said: str) -> Counter[str]:
    return Counter(line.split()[0] for line in said.splitlines())


def test_a_new_pod_reaches_an_allowed_name_at_once_and_no_other(cluster: Cluster, namespace: str, family: str) -> None:
    cluster.create(shop_only(namespace))
    cluster.settle()
    first_thing = ("python3", "-c", f"import urllib.request; urllib.request.urlopen('http://{ALLOWED}', timeout=60)")
    job = pod_spec(namespace, "job", image=TOOLS, command=first_thing)
    job["spec"]["restartPolicy"] = "Never"
    cluster.create(job)
    [client] = cluster.run_pods(namespace, idle_pod(namespace))
    denied = connecting(cluster, client, DENIED, family, least=3, patience=1)
    assert outcomes(connecting(cluster, client, ALLOWED, family, least=100).end()).keys() == {"connected"}
    assert outcomes(denied.end()).keys() == {"blocked"}
    cluster.wait("jsonpath={.status.phase}=Succeeded", "pod/job", namespace=namespace)


@pytest.mark.parametrize("resolver", sample(["kube-dns", "VpcDns"], "kube-dns"))
def test_in_a_custom_vpc(cluster: Cluster, namespace: str, resolver: str) -> None:
    """The Vpc has no way out, so one of its own Pods has the address of the names that begin with ``fixed``."""
    if "4" not in cluster.families:
        pytest.skip("its Subnet is of IPv4")
    subnet = f"{namespace}-pods"
    network = [
        {"apiVersion": "kubeovn.io/v1", "kind": "Vpc", "metadata": {"name": namespace}, "spec": {"namespaces": [namespace]}},
        subnet_spec(subnet, "198.18.0.0/29", vpc=namespace, gateway="198.18.0.6", excludeIps=["198.18.0.1"], namespace=namespace),
    ]
    client, policy = idle_pod(namespace), shop_only(namespace)
    if resolver == "VpcDns":
        spec = {"vpc": namespace, "subnet": subnet, "replicas": 1}
        network.insert(0, {"apiVersion": "kubeovn.io/v1", "kind": "VpcDns", "metadata": {"name": namespace}, "spec": spec})
        client["spec"] |= {"dnsPolicy": "None", "dnsConfig": {"nameservers": ["10.96.0.3"]}}
        del policy["spec"]["egress"][0]["to"]
    cluster.create(*network)
    try:
        cluster.wait("condition=Ready", f"subnet/{subnet}")
        serve = ("python3", "-m", "http.server", "80")
        server = pod_spec(namespace, "server", node="node1", image=TOOLS, command=serve, notes={IP_ADDRESS: "198.18.0.1"})
        cluster.run_pods(namespace, server)
        [pod] = cluster.run_pods(namespace, client)
        if resolver == "VpcDns":
            cluster.wait("condition=Ready", f"vpc-dns/{namespace}")
        cluster.settle(SYSTEM)
        listens = connecting(cluster, pod, "198.18.0.1", "4", least=1, pause=0.1)
        listens.wait_for("connected")
        listens.end()
        cluster.create(policy)
        cluster.settle()
        assert outcomes(connecting(cluster, pod, "fixed.example.org", "4", least=2, patience=1).end()).keys() == {"blocked"}
        assert outcomes(connecting(cluster, pod, "fixed.shop.example.com", "4", least=3).end()).keys() == {"connected"}
    finally:
        cluster.kubectl("-n", namespace, "delete", "pod", "--all")
        cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream(network))


def run_page(cluster: Cluster, page: str, folder: Path) -> str:
    """Runs the shell blocks of a page of the manual in *folder*, without those that install something. Returns what they print."""
    programs = folder / "bin"
    programs.mkdir()
    ko, kubectl = shlex.join(ko_argv(cluster.plan)), shlex.join(cluster.kubectl_argv())
    (programs / "kubectl").write_text(f'#!/bin/sh\nif [ "$1" = ko ]; then shift; exec {ko} "$@"; fi\nexec {kubectl} "$@"\n')
    (programs / "kubectl").chmod(0o755)
    (folder / "examples").symlink_to(ROOT / "examples")
    steps = [block for block in readme.blocks(text(page), "sh") if not block.startswith("helm")]
    script = re.sub(r"^! (.*)", r"if \1; then exit 1; fi", "\n".join(steps), flags=re.MULTILINE)  # -e ignores a negated command
    return run(["env", f"--chdir={folder}", f"PATH={programs}:{os.environ['PATH']}", "bash", "-eu", "-c", script], timeout=900)


@pytest.mark.alone
@pytest.mark.on_demand
def test_the_example_of_the_manual(cluster: Cluster, tmp_path: Path) -> None:
    [policy] = readme.blocks(text("docs/domain-policies.md"), "yaml")
    cluster.kubectl("apply", "-f", "-", stdin=policy)
    try:
        assert "ok" in run_page(cluster, "docs/domain-policies.md", tmp_path).splitlines()
    finally:
        cluster.kubectl("delete", "--ignore-not-found", "networkpolicy/only-example", "pod/client")


@pytest.mark.alone
@pytest.mark.on_demand
def test_the_tutorial_locks_down_a_shop_without_a_failed_request(cluster: Cluster, tmp_path: Path) -> None:
    said = run_page(cluster, "docs/lock-down.md", tmp_path)
    print(said)
    for verdict in ("audited", "dropped"):
        lines = [line for line in said.splitlines() if f"  {verdict}  " in line and "no endpoints" not in line]
        assert lines  # curl tries both families if the first is dropped
        assert all(re.search(r"shop/frontend\S* -> tracker.example.org", line) for line in lines)
    assert re.search(r"^verdict: dropped: .*/shop/", said, re.MULTILINE)


@pytest.mark.alone
@pytest.mark.on_demand
def test_new_rules_apply_while_a_policy_cuts_kube_ovn_fqdn_off(cluster: Cluster, namespace: str) -> None:
    its_pod = ("pod", "--selector=app=kube-ovn-fqdn", "--field-selector=spec.nodeName=node2")  # that on node1 may reach its own node
    cluster.create(network_policy("cut-off", SYSTEM, podSelector={"matchLabels": {"app": "kube-ovn-fqdn"}}, policyTypes=["Egress"]))
    try:
        cluster.kubectl("-n", SYSTEM, "wait", "--for=condition=Ready=false", install.timeout(cluster.plan), *its_pod)
        cluster.create(shop_only(namespace))
        [client] = cluster.run_pods(namespace, idle_pod(namespace))
        cluster.settle()
        assert outcomes(connecting(cluster, client, ALLOWED, cluster.families[0], least=20, patience=5).end()).keys() == {"connected"}
        through_the_return = connecting(cluster, client, ALLOWED, cluster.families[0], least=20, pause=0.05, patience=5)
    finally:
        cluster.kubectl("-n", SYSTEM, "delete", "networkpolicy", "cut-off")
    cluster.kubectl("-n", SYSTEM, "wait", "--for=condition=Ready", install.timeout(cluster.plan), *its_pod)
    assert outcomes(through_the_return.end()).keys() == {"connected"}


def roll_out(cluster: Cluster, *daemon_sets: str) -> None:
    cluster.kubectl("-n", SYSTEM, "rollout", "restart", "daemonset", *daemon_sets)
    for name in daemon_sets:
        cluster.kubectl("-n", SYSTEM, "rollout", "status", f"daemonset/{name}")


def fqdn_pod(cluster: Cluster) -> Json:
    [pod] = cluster.all("pod", SYSTEM, "--selector=app=kube-ovn-fqdn", "--field-selector=spec.nodeName=node2")
    return pod


def restart_count(pod: Json) -> int:
    return int(pod["status"]["containerStatuses"][0]["restartCount"])


def signal_fqdn(cluster: Cluster, signal: str) -> None:
    cluster.on("node2", "pkill", f"-{signal}", "-f", "[p]lugins.acl.fqdn.commands")


def kill_fqdn(cluster: Cluster, signal: str = "KILL") -> None:
    """Signals ``kube-ovn-fqdn`` on node2, by default as the OOM killer would, and waits until the kubelet has restarted it."""
    restarts = restart_count(fqdn_pod(cluster))

    def is_back() -> bool:
        pod = fqdn_pod(cluster)
        return restart_count(pod) > restarts and pod["status"]["containerStatuses"][0]["ready"]

    signal_fqdn(cluster, signal)
    cluster.eventually(is_back, "a new container")


RESTARTS: dict[str, Callable[[Cluster], None]] = {
    "kube-ovn-fqdn is killed": kill_fqdn,
    "kube-ovn-fqdn is deleted": partial(replace_pods, label="kube-ovn-fqdn", node="node2"),
    "the agent": partial(replace_pods, label="kube-ovn-cni", node="node2"),
    "both at once": lambda cluster: roll_out(cluster, "kube-ovn-fqdn", "kube-ovn-cni"),
    "the controller": partial(replace_pods, label="kube-ovn-controller"),
    "ovn-central": partial(replace_pods, label="ovn-central"),
    "ovs-ovn": lambda cluster: roll_out(cluster, "ovs-ovn"),
}


@pytest.mark.alone
@pytest.mark.on_demand
@pytest.mark.parametrize("restart", RESTARTS)
def test_no_first_connection_fails_through_a_restart(
    cluster: Cluster, namespace: str, record: Callable[[str, object], None], restart: str
) -> None:
    cluster.create(shop_only(namespace))
    [client] = cluster.run_pods(namespace, idle_pod(namespace))
    cluster.settle()
    first, last = cluster.families[0], cluster.families[-1]
    least, pause = (30, 1.0) if cluster.plan.machines else (1000, 0.01)  # an emulated machine manages five a second, with nothing else
    allowed = connecting(cluster, client, ALLOWED, first, least=least, pause=pause, patience=20 * cluster.plan.slowness)
    denied = connecting(cluster, client, DENIED, last, least=10, pause=5 * pause, patience=0.1 + pause)
    allowed.wait_for("connected")
    before = fqdn_pod(cluster)
    RESTARTS[restart](cluster)
    cluster.settle()
    said = allowed.end()
    longest = max(float(line.split()[1]) for line in said.splitlines())
    record(restart, {**outcomes(said), "longest, s": round(longest, 2)})
    assert outcomes(denied.end()).keys() == {"blocked"}
    failures = [line for line in said.splitlines() if not line.startswith("connected")]
    assert outcomes(said).keys() == {"connected"}, failures
    after = fqdn_pod(cluster)
    earlier = restart_count(before) if after["metadata"]["uid"] == before["metadata"]["uid"] else 0
    kills = 1 if RESTARTS[restart] is kill_fqdn else 0
    assert restart_count(after) == earlier + kills, "the kubelet has restarted kube-ovn-fqdn"


@pytest.mark.alone
@pytest.mark.on_demand
def test_the_kubelet_spares_a_stalled_kube_ovn_fqdn_and_restarts_one_that_hangs(cluster: Cluster, namespace: str) -> None:
    cluster.create(shop_only(namespace))
    [client] = cluster.run_pods(namespace, idle_pod(namespace))
    cluster.settle()
    restarts = restart_count(fqdn_pod(cluster))

    signal_fqdn(cluster, "STOP")
    try:
        time.sleep(STALL)
    finally:
        signal_fqdn(cluster, "CONT")
    assert outcomes(connecting(cluster, client, ALLOWED, cluster.families[0], least=20).end()).keys() == {"connected"}
    assert restart_count(fqdn_pod(cluster)) == restarts

    kill_fqdn(cluster, "STOP")
    assert outcomes(connecting(cluster, client, ALLOWED, cluster.families[0], least=20).end()).keys() == {"connected"}
