"""Installs Cilium's own agent, operator and CNI plugin by its chart."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import yaml

from ovnloom.sandbox import addons, container
from ovnloom.sandbox.command import run
from ovnloom.sandbox.install import timeout
from ovnloom.sandbox.plan import OUTSIDE
from tests.e2e.cluster import PORT, SYSTEM, Cluster, Json, Pod, curl

CONFLIST = "05-cilium.conflist"
# The image has no Envoy and none of the programs that change the machine, which all containers of the sandbox share.
IN_SANDBOX = (
    *("envoy.enabled=false", "l7Proxy=false", "hubble.tls.enabled=false", "operator.replicas=1", "ipv6.enabled=true"),
    *("cgroup.autoMount.enabled=false", "sysctlfix.enabled=false", "operator.unmanagedPodWatcher.restart=false"),
)
SHARE_BPF = "mountpoint -q /sys/fs/bpf || mount -t bpf bpf /sys/fs/bpf; mount --make-shared /sys/fs/bpf"
COMPILE_PORT = 3632
# Cilium cancels a compilation after 90 s, and an emulated machine needs many minutes. So the agent only preprocesses.
REMOTE_CLANG = """#!/bin/bash
case " $* " in *" -c "*) ;; *) exec zig clang "$@" ;; esac
set -o pipefail
zig clang "$@" -E -Qunused-arguments | curl -sS --fail --noproxy '*' -H 'Expect:' -H "Options: $*" --data-binary @- {url}
"""


@contextmanager
def prepared(cluster: Cluster, nodes: Sequence[str]) -> Iterator[Path]:
    """Builds Cilium, readies *nodes* for its agent, and yields its chart. With machines, a compile server runs during the block."""
    source, archives = addons.build_cilium(cluster.plan.cache)
    addons.load(cluster.plan, archives)
    for node in nodes:
        cluster.on(node, "sh", "-ec", SHARE_BPF)
    for node in cluster.plan.machines:  # one `cni.binPath` cannot serve Debian's containerd and that of the containers
        cluster.on(node, "sh", "-ec", "mkdir -p /usr/lib/cni; ln -sf /opt/cni/bin/cilium-cni /usr/lib/cni/")
    with ExitStack() as servers:
        if cluster.plan.machines:
            script = Path(__file__).with_name("compile_server.py")
            servers.enter_context(cluster.server_outside(script, _compile_host(cluster), str(COMPILE_PORT)))
        yield source / "install/kubernetes/cilium"


def install(cluster: Cluster, chart: Path, nodes: Sequence[str], values: str) -> str:
    """Waits until the agent is ready on *nodes*, and returns the manifests."""
    helm = [str(cluster.plan.bin / "helm"), "template", "cilium", str(chart), "-n", SYSTEM, "--kube-version=1.34.0"]
    rendered = run([*helm, "--set", ",".join(IN_SANDBOX), "-f", "-"], stdin=values)
    objects = [obj for obj in yaml.safe_load_all(rendered) if obj]
    [agent] = (obj for obj in objects if obj["kind"] == "DaemonSet")
    pod = agent["spec"]["template"]["spec"]
    if not set(nodes).isdisjoint(cluster.plan.containers):
        _fit_into_containers(pod)
    if cluster.plan.machines:
        objects.insert(0, _remote_clang(cluster))
        _fit_into_machines(pod, cluster.plan.slowness)
    manifests = yaml.safe_dump_all(objects)
    cluster.kubectl("apply", "-f", "-", stdin=manifests)
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/cilium", timeout(cluster.plan, 340))
    for node in nodes:
        cluster.eventually(partial(_has_conflist, cluster, node), "Cilium's file")
    return manifests


def _compile_host(cluster: Cluster) -> str:
    return cluster.plan.management(OUTSIDE)[0]


def _remote_clang(cluster: Cluster) -> Json:
    """Returns a ConfigMap with a ``clang`` that uses the compile server."""
    script = REMOTE_CLANG.format(url=f"http://{_compile_host(cluster)}:{COMPILE_PORT}/")
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "clang", "namespace": SYSTEM}, "data": {"clang": script}}


def _fit_into_machines(pod: Json, slowness: int) -> None:
    """Mounts the remote ``clang`` into the agent, and gives its probes *slowness* times as long."""
    [agent] = pod["containers"]
    pod["volumes"].append({"name": "clang", "configMap": {"name": "clang", "defaultMode": 0o755}})
    agent["volumeMounts"].append({"name": "clang", "mountPath": "/usr/bin/clang", "subPath": "clang"})
    for name in ("startupProbe", "livenessProbe", "readinessProbe"):
        probe = agent[name]
        probe["periodSeconds"] *= slowness
        probe["timeoutSeconds"] = probe.get("timeoutSeconds", 1) * slowness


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
