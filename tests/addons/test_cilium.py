"""docs/cilium.md, with Cilium's own agent, operator, CNI plugin and chart.

Cilium leaves links and rules on the nodes, so run ``./loom down`` afterwards.
For the kernel's datapath: ``./loom up --nodes 1 --machines 1``, and ``-k kernels``.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
import yaml

from ovnloom.sandbox import addons, container, install
from ovnloom.sandbox.command import CommandFailed, run
from tests.addons.helpers import example, server, upgrade
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Cluster, Json, Pod, curl, pod_spec
from tests.e2e.interfaces import neighbours

pytestmark = pytest.mark.e2e
PAGE = "cilium.md"
# The image has no Envoy and none of the programs that change the machine, which all nodes of the sandbox share.
IN_SANDBOX = (
    *("envoy.enabled=false", "l7Proxy=false", "hubble.tls.enabled=false", "operator.replicas=1", "ipv6.enabled=true"),
    *("cgroup.autoMount.enabled=false", "sysctlfix.enabled=false", "operator.unmanagedPodWatcher.restart=false"),
)
SHARE_BPF = "mountpoint -q /sys/fs/bpf || mount -t bpf bpf /sys/fs/bpf; mount --make-shared /sys/fs/bpf"
# Cilium cancels the compilation for a Pod after 90 s, which is too soon for an emulated machine. This one goes on, for the next attempt.
PATIENT_CLANG = """#!/bin/sh
case "$*" in *bpf_lxc.c*) ;; *) exec zig clang "$@" ;; esac
f=/tmp/$(echo "$*" | md5sum | cut -c1-16)
mkdir $f.lock 2>/dev/null && setsid -f sh -c 'zig clang "$@" >$0.new && mv $0.new $0' $f "$@" </dev/null >/dev/null 2>&1
until [ -e $f ]; do sleep 3; done; cat $f
"""


@pytest.fixture(scope="module")
def chart(cluster: Cluster) -> Path:
    assert cluster.plan.dual, "these tests need both address families"
    source, archives = addons.build_cilium(cluster.plan.cache)
    addons.load(cluster.plan, archives)
    for node in cluster.plan.nodes:
        cluster.on(node, "sh", "-ec", SHARE_BPF)
    for node in cluster.plan.machines:  # one `cni.binPath` cannot serve Debian's containerd and that of the containers
        cluster.on(node, "ln", "-sf", "/opt/cni/bin/cilium-cni", "/usr/lib/cni/")
    return source / "install/kubernetes/cilium"


def install_cilium(cluster: Cluster, chart: Path, values: str) -> str:
    """Returns the manifests. The agent gets an empty folder for /proc/sys/kernel, where it would change settings of the whole machine."""
    helm = [str(cluster.plan.bin / "helm"), "template", "cilium", str(chart), "-n", SYSTEM, "--kube-version=1.34.0"]
    objects = [obj for obj in yaml.safe_load_all(run([*helm, "--set", ",".join(IN_SANDBOX), "-f", "-"], stdin=values)) if obj]
    [agent] = (obj for obj in objects if obj["kind"] == "DaemonSet")
    pod, available = agent["spec"]["template"]["spec"], container.capabilities()
    for program in (*pod["initContainers"], *pod["containers"]):  # nodes have only the capabilities of this machine
        if wanted := program.get("securityContext", {}).get("capabilities", {}).get("add"):
            wanted[:] = [name for name in wanted if f"CAP_{name}" in available]
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    volumes["cilium-netns"]["hostPath"]["path"] = "/run/netns"  # the nodes' containerd takes /var/run/netns for a private mount
    volumes["host-proc-sys-kernel"].update(hostPath=None, emptyDir={})
    manifests = yaml.safe_dump_all(objects)
    cluster.kubectl("apply", "-f", "-", stdin=manifests)
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/cilium", install.timeout(cluster.plan, 340))
    for node in cluster.plan.nodes:
        cluster.eventually(lambda node=node: "05-cilium.conflist" in configurations(cluster, node), "Cilium's file")  # type: ignore[misc]
    return manifests


def configurations(cluster: Cluster, node: str) -> list[str]:
    return cluster.on(node, "ls", "/etc/cni/net.d").split()


def policy(namespace: str, pod: str, direction: str, peer: str) -> Json:
    """In this *direction*, *pod* talks only to *peer*."""
    rule = {"from" if direction == "Ingress" else "to": [{"podSelector": {"matchLabels": {"pod": peer}}}]}
    spec = {"podSelector": {"matchLabels": {"pod": pod}}, "policyTypes": [direction], direction.lower(): [rule]}
    return {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": pod, "namespace": namespace}, "spec": spec}


def reaches(cluster: Cluster, client: Pod, address: str) -> None:
    """Waits for Cilium, which gives no signal, then demands that connections arrive from the client's address."""
    cluster.first_answer(client, curl(address, PORT, seconds=3))
    assert cluster.source(client, address) in client.addresses.values()


def is_kept_from(cluster: Cluster, client: Pod, address: str) -> bool:
    return cluster.is_blocked(client, curl(address, PORT, seconds=3))


class TestChained:
    @pytest.fixture(scope="class", autouse=True)
    def chained(self, cluster: Cluster, chart: Path) -> Iterator[None]:
        values = yaml.safe_load(example(PAGE, "CNI_CONFIG_PRIORITY"))
        if not cluster.plan.machines:
            del values["func"]  # refused with the userspace datapath
            values["config"] = {"morePlugins": {"acl": {"networkPolicies": False}}}
        upgrade(cluster, values)
        manifests = install_cilium(cluster, chart, example(PAGE, "chainingTarget"))
        yield
        cluster.kubectl("delete", "-f", "-", stdin=manifests)
        cluster.kubectl("delete", "ciliumnodes", "--all")  # with the blocks that they were given
        for node in cluster.plan.machines:  # too slow for the one second that Cilium gives its own hook
            cluster.on(node, "rm", "-f", "/etc/cni/net.d/05-cilium.conflist")
        for node in cluster.plan.nodes:
            cluster.eventually(lambda node=node: configurations(cluster, node) == ["10-kube-ovn.conflist"], "end of Cilium's file")  # type: ignore[misc]

    def test_cilium_enforces_ingress_rules(self, cluster: Cluster, namespace: str) -> None:
        places = {"web": "node2", "friend": "node1", "stranger": "node1", "neighbour": "node2"}
        web, friend, *others = cluster.run_pods(namespace, *(server(namespace, name, node) for name, node in places.items()))
        spec = {"selector": {"pod": "web"}, "ports": [{"port": PORT}], "ipFamilyPolicy": "RequireDualStack"}
        cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": namespace}, "spec": spec})
        addresses = [*web.addresses.values(), *cluster.get("service", "web", namespace)["spec"]["clusterIPs"]]
        cluster.settle(namespace)
        for address in addresses:
            for pod in (friend, *others):
                reaches(cluster, pod, address)
        cluster.create(policy(namespace, "web", "Ingress", "friend"))
        cluster.eventually(partial(is_kept_from, cluster, others[0], addresses[0]), "Cilium's policy", 30)
        for address in addresses:
            for pod in others:
                assert is_kept_from(cluster, pod, address)
            assert cluster.hostname(friend, address) == "web"
        assert namespace.replace("-", ".") not in cluster.northbound("list", "ACL"), "OVN has no part in it"

    def test_probes_pass_and_egress_rules_hold_on_the_kernels_datapath(self, cluster: Cluster, namespace: str) -> None:
        if "node2" not in cluster.plan.machines:
            pytest.skip("node2 has the userspace datapath")
        cluster.on("node2", "sh", "-c", 'echo "$0" >/proc/$(pgrep -xo cilium-agent)/root/usr/bin/clang', PATIENT_CLANG)
        cluster.create(policy(namespace, "web", "Ingress", "friend"), policy(namespace, "friend", "Egress", "web"))
        probed = pod_spec(namespace, "web", node="node2", image=AGNHOST)
        others = server(namespace, "friend", "node2"), server(namespace, "stranger", "node1")
        web, friend, stranger = cluster.run_pods(namespace, probed, *others)
        reaches(cluster, friend, web.addresses["4"])
        assert is_kept_from(cluster, stranger, web.addresses["4"])
        reaches(cluster, web, stranger.addresses["4"])
        assert is_kept_from(cluster, friend, stranger.addresses["4"])
        assert is_kept_from(cluster, friend, web.addresses["6"]), "the manual says that IPv6 does not work"

    def test_our_agent_leaves_ciliums_file_alone(self, cluster: Cluster) -> None:
        before = cluster.on("node2", "cat", "/etc/cni/net.d/05-cilium.conflist")
        assert [plugin["type"] for plugin in json.loads(before)["plugins"]] == ["kube-ovn", "portmap", "cilium-cni"]
        cluster.kubectl("-n", SYSTEM, "delete", "pod", "-l", "app=kube-ovn-cni", "--field-selector=spec.nodeName=node2")
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-cni", install.timeout(cluster.plan))
        assert cluster.on("node2", "cat", "/etc/cni/net.d/05-cilium.conflist") == before
        assert configurations(cluster, "node2") == ["05-cilium.conflist", "10-kube-ovn.conflist"]

    def test_values_that_would_put_cilium_aside_are_refused(self, cluster: Cluster) -> None:
        with pytest.raises(CommandFailed, match="comes before Cilium's"):
            install.helm(cluster.plan)


def test_cilium_first_and_ovnloom_for_further_interfaces(cluster: Cluster, chart: Path) -> None:
    upgrade(cluster, yaml.safe_load(example(PAGE, "NON_PRIMARY_CNI")))
    install_cilium(cluster, chart, example(PAGE, "clusterPoolIPv4PodCIDRList"))
    with neighbours(cluster) as pods:
        assert pods.b.addresses["4"].startswith("10.244.")
        pods.talk()
