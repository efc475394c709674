"""Installs Cilium's own agent, operator and CNI plugin by its chart."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

import yaml

from ovnloom.sandbox import addons, container
from ovnloom.sandbox.command import run
from ovnloom.sandbox.install import timeout
from tests.e2e.cluster import PORT, SYSTEM, Cluster, Json, Pod, curl

CONFLIST = "05-cilium.conflist"
# The image has no Envoy and none of the programs that change the machine, which all containers of the sandbox share.
IN_SANDBOX = (
    *("envoy.enabled=false", "l7Proxy=false", "hubble.tls.enabled=false", "operator.replicas=1", "ipv6.enabled=true"),
    *("cgroup.autoMount.enabled=false", "sysctlfix.enabled=false", "operator.unmanagedPodWatcher.restart=false"),
)
SHARE_BPF = "mountpoint -q /sys/fs/bpf || mount -t bpf bpf /sys/fs/bpf; mount --make-shared /sys/fs/bpf"
# Cilium cancels a compilation after 90 s, which is too soon for an emulated machine. This one goes on, for the next attempt.
PATIENT_CLANG = """#!/bin/sh
case "$*" in *bpf_lxc.c*) ;; *) exec zig clang "$@" ;; esac
f=/tmp/$(echo "$*" | md5sum | cut -c1-16)
mkdir $f.lock 2>/dev/null && setsid -f sh -c 'zig clang "$@" >$0.new && mv $0.new $0' $f "$@" </dev/null >/dev/null 2>&1
until [ -e $f ]; do sleep 3; done; cat $f
"""


def prepare(cluster: Cluster, nodes: Sequence[str]) -> Path:
    """Builds Cilium, readies *nodes* for its agent, and returns its chart."""
    source, archives = addons.build_cilium(cluster.plan.cache)
    addons.load(cluster.plan, archives)
    for node in nodes:
        cluster.on(node, "sh", "-ec", SHARE_BPF)
    for node in cluster.plan.machines:  # one `cni.binPath` cannot serve Debian's containerd and that of the containers
        cluster.on(node, "sh", "-ec", "mkdir -p /usr/lib/cni; ln -sf /opt/cni/bin/cilium-cni /usr/lib/cni/")
    return source / "install/kubernetes/cilium"


def install(cluster: Cluster, chart: Path, nodes: Sequence[str], values: str) -> str:
    """Waits until the agent is ready on *nodes*, and returns the manifests."""
    helm = [str(cluster.plan.bin / "helm"), "template", "cilium", str(chart), "-n", SYSTEM, "--kube-version=1.34.0"]
    rendered = run([*helm, "--set", ",".join(IN_SANDBOX), "-f", "-"], stdin=values)
    objects = [obj for obj in yaml.safe_load_all(rendered) if obj]
    [agent] = (obj for obj in objects if obj["kind"] == "DaemonSet")
    if not set(nodes).isdisjoint(cluster.plan.containers):
        _fit_into_containers(agent["spec"]["template"]["spec"])
    manifests = yaml.safe_dump_all(objects)
    cluster.kubectl("apply", "-f", "-", stdin=manifests)
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/cilium", timeout(cluster.plan, 340))
    for node in nodes:
        cluster.eventually(partial(_has_conflist, cluster, node), "Cilium's file")
    for node in cluster.plan.machines:
        cluster.on(node, "sh", "-c", 'echo "$0" >/proc/$(pgrep -xo cilium-agent)/root/usr/bin/clang', PATIENT_CLANG)
    return manifests


def _fit_into_containers(pod: Json) -> None:
    """Gives the agent an empty folder for /proc/sys/kernel, where it would change settings of the whole machine."""
    available = container.capabilities()
    for program in (*pod["initContainers"], *pod["containers"]):  # nodes have only the capabilities of this machine
        if wanted := program.get("securityContext", {}).get("capabilities", {}).get("add"):
            wanted[:] = [name for name in wanted if f"CAP_{name}" in available]
    volumes = {volume["name"]: volume for volume in pod["volumes"]}
    volumes["cilium-netns"]["hostPath"]["path"] = "/run/netns"  # the nodes' containerd takes /var/run/netns for a private mount
    volumes["host-proc-sys-kernel"].update(hostPath=None, emptyDir={})


def configurations(cluster: Cluster, node: str) -> list[str]:
    return cluster.on(node, "ls", "/etc/cni/net.d").split()


def _has_conflist(cluster: Cluster, node: str) -> bool:
    return CONFLIST in configurations(cluster, node)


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
