"""What users do with a cluster, in this order. The last test uninstalls ovnloom, so run ``./loom down`` afterwards."""

from __future__ import annotations

import json
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from functools import partial
from itertools import permutations

import pytest

from ovnloom.sandbox import cluster as sandbox
from ovnloom.sandbox import datacentre, install, machines, teardown
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import OUTSIDE
from tests.addons.helpers import applied, custom, server
from tests.conventions.repository import blocks
from tests.e2e.cluster import PORT, SYSTEM, TOOLS, Cluster, Pod, curl, namespace_spec, pod_of, pod_spec
from tests.e2e.stream import Stream
from tests.e2e.test_restart import PING, PROBE, REPLY, pings

pytestmark = pytest.mark.e2e
Record = Callable[[str, object], None]
NAMESPACE, ECHO_PORT, NODE_PORT = "machines", 7000, 30080
WORKER = "node2"  # node1 has ovn-central and the controller


@pytest.fixture(scope="module")
def echo(cluster: Cluster) -> Iterator[Pod]:
    cluster.alone()
    cluster.create(namespace_spec(NAMESPACE))
    serve = ("python3", "-c", PROBE, "serve", str(ECHO_PORT))
    yield cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "echo", node=WORKER, image=TOOLS, command=serve))[0]
    cluster.delete("namespace", NAMESPACE, wait=False)


@contextmanager
def traffic(argv: Callable[..., list[str]], address: str) -> Iterator[dict[str, float]]:
    """Pings at 10 ms, one TCP connection that must survive, and new ones that must succeed. Afterwards the dict has the figures."""
    figures: dict[str, float] = {}
    tcp, new = (Stream(argv("python3", "-c", PROBE, client, address, str(ECHO_PORT))) for client in ("hold", "reconnect"))
    assert tcp.next_line() == new.next_line() == "held\n"
    pinging = Stream(argv("sh", "-c", PING.format(address)))
    pinging.wait_for("bytes from")
    try:
        yield figures
    finally:
        printed, held, made = pinging.end(), tcp.end(), new.end()
    answered = {int(number) for _, number in REPLY.findall(printed)}
    figures |= pings(printed) | {"lost": max(answered) - len(answered)}  # those on their way at the end are not lost
    figures |= {f"new {name}": figure for name, figure in json.loads(made).items()}
    assert figures["sent"] - max(answered) < 100, "the replies came back"
    assert json.loads(held)["sent"] == json.loads(held)["came"] > 0


def from_a_pod(cluster: Cluster) -> Callable[..., list[str]]:
    """Makes the command line of a program of node1 that runs in the network of the Pod a1, with a Pod's share of the CPU."""
    [status] = cluster.get("pod", "a1", "default")["status"]["containerStatuses"]
    state = cluster.on("node1", "runc", "--root=/run/containerd/runc/k8s.io", "state", status["containerID"].partition("//")[2])
    as_a_pod = ("systemd-run", "--quiet", "--scope", "--slice=kubepods-burstable.slice", "-pCPUWeight=1", "--expand-environment=no")
    return partial(cluster.on_argv, "node1", *as_a_pod, "nsenter", "-n", "-t", str(json.loads(state)["pid"]))


def rolled_out(cluster: Cluster) -> None:
    install.wait_rollout(cluster.plan)
    cluster.eventually(lambda: len(cluster.all("pod", SYSTEM, "-l", "app=ovs")) == len(cluster.plan.nodes), "the end of the old ovs-ovn")


def pods_talk_after_a_boot(cluster: Cluster) -> None:
    """For a while the API server still has the status of before, so the first connection is the signal."""
    install.wait_pods(cluster.plan)
    cluster.eventually(lambda: not install.check_pods(cluster.plan), "Pods that talk")  # type: ignore[func-returns-value]
    pods_talk(cluster)


def pods_talk(cluster: Cluster) -> None:
    install.wait_pods(cluster.plan)
    cluster.settle()
    pods = [pod_of(pod) for pod in cluster.all("pod", "default", "--selector=app=a")]
    for client, target in permutations(pods, 2):
        for address in target.addresses.values():
            assert cluster.hostname(client, address) == target.name


def test_the_hosts_are_debian_as_it_comes_and_nothing_was_restarted(cluster: Cluster) -> None:
    for node in cluster.plan.nodes:
        assert 'bin_dir = "/usr/lib/cni"' in cluster.on(node, "cat", "/etc/containerd/config.toml")
        assert "cri-containerd.apparmor.d (enforce)" in cluster.on(node, "cat", "/sys/kernel/security/apparmor/profiles")
        assert "ovs-system" in cluster.on(node, "ls", "/sys/class/net").split()
    pods = cluster.all("pod", SYSTEM, "-l", "component=network")
    assert pods and not [pod["metadata"]["name"] for pod in pods if any(one["restartCount"] for one in pod["status"]["containerStatuses"])]
    run(sandbox.ko_argv(cluster.plan, "env-check"))
    assert "Nothing is wrong." in cluster.kubectl("-n", SYSTEM, "exec", "deploy/kube-ovn-controller", "--", "ovnloom", "status")


def test_services_dns_and_the_outside_with_strict_reverse_path_filters(cluster: Cluster) -> None:
    for node in cluster.plan.nodes:  # the kernel takes the higher of `all` and the device's own, and 2 is loose
        cluster.on(node, "sh", "-c", "echo 1 | tee /proc/sys/net/ipv4/conf/*/rp_filter")
    pod = cluster.pod("default", "a2")
    cluster.settle()
    cluster.answers(pod, curl("a.default.svc.cluster.local.", 80))
    with cluster.web_outside(PORT):
        for family in cluster.families:
            node, outside = cluster.node_address(WORKER, family), cluster.plan.management(OUTSIDE)[family == "6"]
            assert cluster.answer(pod, curl(outside, PORT)) == node
            assert set(cluster.answers("out", curl(node, NODE_PORT, "hostname"))) <= {"a1", "a2"}
            cluster.pings(pod, cluster.pod("default", "a1").addresses[family], "-s", "5000")


def test_a_network_policy(cluster: Cluster, namespace: str) -> None:
    [web] = cluster.run_pods(namespace, server(namespace, "web", WORKER))
    client, address = cluster.pod("default", "a1"), web.addresses["4"]
    cluster.settle()
    assert cluster.source(client, address) == client.addresses["4"]
    meta = {"name": "closed", "namespace": namespace}
    cluster.create({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": meta, "spec": {"podSelector": {}}})
    cluster.settle()
    assert cluster.is_blocked(client, curl(address, PORT, seconds=5))
    assert cluster.hostname(WORKER, address) == "web"


@pytest.mark.parametrize("how", ["deletion", "rollout"])
def test_ovs_ovn_is_replaced_without_a_lost_packet(cluster: Cluster, echo: Pod, record: Record, how: str) -> None:
    with traffic(from_a_pod(cluster), echo.addresses["4"]) as figures:
        if how == "deletion":
            cluster.kubectl("-n", SYSTEM, "delete", "pod", "-l", "app=ovs", f"--field-selector=spec.nodeName={WORKER}")
        else:
            cluster.kubectl("-n", SYSTEM, "rollout", "restart", "daemonset/ovs-ovn")
        rolled_out(cluster)
    record(f"{how} of ovs-ovn", figures)
    assert figures["lost"] == 0


def take_and_give_back(cluster: Cluster, *, exchange_names: bool) -> None:
    def holder() -> str:
        return cluster.on(WORKER, "ip", "-o", "address", "show", "to", cluster.node_address(WORKER, "4")).split()[1]

    routes = ("ip", "route", "show", "dev", "eth0")
    before = cluster.on(WORKER, *routes)
    network = custom("ProviderNetwork", "wire", defaultInterface="eth0", excludeNodes=["node1"], exchangeLinkName=exchange_names)
    with applied(cluster, network):
        cluster.eventually(lambda: cluster.get("provider-network", "wire").get("status", {}).get("ready"), "the takeover")
        assert holder() == ("eth0" if exchange_names else "br-wire")
        assert "openvswitch" in cluster.on(WORKER, "ip", "-d", "link", "show", holder())
        pods_talk(cluster)
    cluster.eventually(lambda: "br-wire" not in cluster.on(WORKER, "ls", "/sys/class/net"), "the end of the bridge")
    cluster.eventually(lambda: "configured" in cluster.on(WORKER, "networkctl", "list", "eth0"), "systemd-networkd has the NIC again")
    assert holder() == "eth0" and cluster.on(WORKER, *routes) == before


def test_the_only_nic_is_taken_and_given_back(cluster: Cluster, record: Record) -> None:
    serving = Stream(cluster.on_argv(WORKER, "sh", "-c", f'python3 -c "$0" serve {ECHO_PORT} & read end; kill $!', PROBE))
    try:
        cluster.eventually(lambda: bool(cluster.on(WORKER, "ss", "-Hltn", f"sport = {ECHO_PORT}")), "the server")
        with traffic(partial(datacentre.on_host, cluster.plan, "router"), cluster.node_address(WORKER, "4")) as figures:
            take_and_give_back(cluster, exchange_names=False)
    finally:
        serving.end()
    record("takeover of the only NIC", figures)
    assert figures["lost"] <= 100, "a second of pings"


def test_the_only_nic_exchanges_its_name_with_the_bridge(cluster: Cluster) -> None:
    take_and_give_back(cluster, exchange_names=True)


@pytest.mark.parametrize("node", [WORKER, "node1"])
def test_an_orderly_reboot(cluster: Cluster, node: str) -> None:
    name = node.replace("node", "a")
    before, boot = cluster.pod("default", name), cluster.get("node", node)["status"]["nodeInfo"]["bootID"]
    machines.guest_of(cluster.plan, node).reboot()
    cluster.eventually(lambda: cluster.get("node", node)["status"]["nodeInfo"]["bootID"] != boot, "the kubelet")
    pods_talk_after_a_boot(cluster)
    assert cluster.pod("default", name).addresses == before.addresses


def test_a_node_comes_back_with_an_empty_disk(cluster: Cluster) -> None:
    teardown.down_node(cluster.plan, WORKER)
    sandbox.boot_node(cluster.plan, WORKER)
    pods_talk_after_a_boot(cluster)


def test_vxlan(cluster: Cluster) -> None:
    values = cluster.plan.folder / "vxlan.yaml"
    values.write_text("networking: {TUNNEL_TYPE: vxlan}\n")
    install.helm(cluster.plan, values)
    rolled_out(cluster)
    pods_talk(cluster)
    sent = cluster.on(WORKER, "cat", "/sys/class/net/vxlan_sys_4789/statistics/tx_packets")
    assert int(sent) > 0


def test_helm_uninstall_leaves_nothing_on_the_nodes(cluster: Cluster) -> None:
    uninstall = blocks((CHECKOUT / "docs/uninstall.md").read_text(), "sh")[0]
    assert "uninstalled" in run(sandbox.in_lan(cluster.plan, "bash", "-ec", uninstall), env=sandbox.kubernetes_environment(cluster.plan))
    for node in cluster.plan.nodes:
        links = {name for name in cluster.on(node, "ls", "/sys/class/net").split() if not name.endswith("_h")}
        assert links == {"lo", "eth0", "eth1", "eth2"}
        assert "ovnloom" not in cluster.on(node, "nft", "list", "tables")
        folders = "/etc/cni/net.d /usr/lib/cni /opt/cni/bin /etc/origin /run/openvswitch /run/ovn /run/ovn-central"
        left = cluster.on(node, "sh", "-c", f"find {folders} ! -type d 2>/dev/null; true").split()
        assert not left
