"""A cluster as most people make theirs: by kubeadm, with the control plane in pods. Its images hold the sandbox's programs."""

from __future__ import annotations

import json
import shlex
import shutil
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from tempfile import TemporaryDirectory

from ovnloom.sandbox import cluster, container, datacentre, images, network, store
from ovnloom.sandbox.command import run
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.images import Support
from ovnloom.sandbox.paths import Cache, key_of
from ovnloom.sandbox.plan import OUTSIDE, Plan
from ovnloom.sandbox.roots import node_root

# What kubeadm's unit for systemd does.
KUBELET = """while true; do
  until [ -e /var/lib/kubelet/config.yaml ]; do sleep 0.2; done
  [ ! -e /var/lib/kubelet/kubeadm-flags.env ] || . /var/lib/kubelet/kubeadm-flags.env
  kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf \\
    --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS -v=2
  sleep 1
done
"""
ANY_MACHINE = "--ignore-preflight-errors=all"  # a container is none that kubeadm knows
NO_FSYNC = {
    "extraArgs": [{"name": "unsafe-no-fsync", "value": "true"}]
}  # other clusters may keep the disk busy, and nothing here outlives it
IMAGES = "kubeadm"  # folder of the archives, below that of the other images


def version_of(cache: Cache) -> str:
    """The version of the Kubernetes in use, such as "v1.34.3"."""
    return run([cache.bin / "current" / "kubelet", "--version"]).split()[-1]


def etcd_tag(cache: Cache) -> str:
    """The tag of the image with the etcd in use. kubeadm chooses etcd's flags by it."""
    return run([cache.bin / "current" / "etcd", "--version"]).split()[2] + "-0"


def settings(plan: Plan, pods: str) -> str:
    """What ``kubeadm init --config`` reads; *pods* is ``--pod-network-cidr``. Nodes in containers need more."""
    version = version_of(plan.cache)
    own = {"apiVersion": "kubeadm.k8s.io/v1beta4"}
    etcd = {"local": {**NO_FSYNC, "imageTag": etcd_tag(plan.cache)}}
    networking = {"podSubnet": pods, "serviceSubnet": plan.services}
    documents: list[dict[str, object]] = [
        {**own, "kind": "InitConfiguration", "localAPIEndpoint": {"advertiseAddress": plan.address(1)}},
        {**own, "kind": "ClusterConfiguration", "kubernetesVersion": version, "networking": networking, "etcd": etcd},
    ]
    of_containers: list[dict[str, object]] = [
        {
            "apiVersion": "kubelet.config.k8s.io/v1beta1",
            "kind": "KubeletConfiguration",
            "cgroupDriver": "cgroupfs",
            "enforceNodeAllocatable": [],
            "evictionHard": {"memory.available": "50Mi"},
            "failSwapOn": False,
            "localStorageCapacityIsolation": False,
        },
        {
            "apiVersion": "kubeproxy.config.k8s.io/v1alpha1",
            "kind": "KubeProxyConfiguration",
            "conntrack": {"maxPerCore": 0, "tcpEstablishedTimeout": "0s"},  # the kernel's limit of connections belongs to the host
        },
    ]
    return "\n---\n".join(json.dumps(document) for document in documents + (of_containers if plan.containers else []))


def fill(program: str, cache: Cache, folder: Path) -> None:
    target = folder / "usr/local/bin" / program
    target.parent.mkdir(parents=True)
    shutil.copy2(cache.bin / "current" / program, target)


def archives(cache: Cache, program: Path) -> list[Path]:
    """The images that kubeadm asks for and other clusters do not have; *program* is kubeadm."""
    folder = cache.images / IMAGES / key_of(node_root().key(), (cache.bin / "current").resolve().name, etcd_tag(cache))
    for old in folder.parent.glob("*"):
        if old != folder:
            shutil.rmtree(old)
    there = {image.name for image in images.support_images()}
    made = []
    for name in run([program, "config", "images", "list", "--kubernetes-version", version_of(cache)]).split():
        if name not in there:
            short = name.rpartition("/")[2].partition(":")[0]
            name = f"{name.rpartition(':')[0]}:{etcd_tag(cache)}" if short == "etcd" else name
            made.append(folder / f"{short}.tar")
            on_debian = Support(short, name, partial(fill, short), node_root())  # for libc's loader, and for iptables
            images.write_archive(cache, images.recent_coredns(name) if short == "coredns" else on_debian, made[-1])
    return made


def up(plan: Plan, program: Path, pods: str) -> None:
    """Machines, ``kubeadm init`` on the first, ``kubeadm join`` on the others. Nobody is Ready: there is no network yet."""
    made = archives(plan.cache, program)
    plan.logs.mkdir(parents=True)
    store.stand_on(plan)
    network.make_lan(plan)
    if plan.machines:
        datacentre.make(plan)
    with ThreadPoolExecutor(len(plan.nodes)) as pool:
        first, *others = pool.map(partial(prepare, plan, program, made), plan.nodes)
    run(first.argv("tee", "/root/kubeadm.yaml"), stdin=settings(plan, pods))
    container.execute(first, ["kubeadm", "init", "--config=/root/kubeadm.yaml", *unchecked(first)], timeout=240 * plan.slowness)
    plan.kubeconfig.write_text(container.execute(first, ["cat", "/etc/kubernetes/admin.conf"]))
    join = shlex.split(container.execute(first, ["kubeadm", "token", "create", "--print-join-command"]))
    for machine in others:
        container.execute(machine, [*join, *unchecked(machine)], timeout=120 * plan.slowness)


def unchecked(machine: Machine) -> list[str]:
    return [] if machine.guest else [ANY_MACHINE]


def prepare(plan: Plan, program: Path, archives: list[Path], node: str) -> Machine:
    """A node with kubeadm, which is *program*, its images and a kubelet that waits for it."""
    machine = cluster.boot_machine(plan, node, "runc")  # as most people have it
    run(machine.argv("tee", "/etc/resolv.conf"), stdin=f"nameserver {plan.address(OUTSIDE)}\n")  # CoreDNS does not start without one
    with TemporaryDirectory(dir=plan.cache.images) as shared:
        shutil.copy2(program, shared)
        container.execute(machine, ["cp", f"/images/{Path(shared).name}/kubeadm", "/sbin/"])
    for archive in archives:
        if node == plan.nodes[0] or archive.stem in ("kube-proxy", "coredns"):
            store.import_archive(machine, archive)
    if not machine.guest:
        container.launch(machine, ["sh", "-c", KUBELET], "kubelet")
    return machine
