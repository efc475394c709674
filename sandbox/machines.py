"""Nodes that are machines: guests with Debian's kernel, systemd and containerd, prepared as Kubernetes' installation guide says.

Their NICs have the names and wires of a container's (``network.py``). eth0 and eth1 keep their offloads; systemd-networkd configures them.
"""

from __future__ import annotations

import json
import os
import shutil
from collections.abc import Mapping

from ovnloom.sandbox import datacentre, network, settings, store
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.guest import SHARE, Guest, Hardware, has_kvm
from ovnloom.sandbox.guest_disk import GuestDisk
from ovnloom.sandbox.plan import ALL_VLANS, GATEWAY, ROUTER, Plan, number_of

MEGABYTES = 3072
DATACENTRE = "dc"  # the wire of eth2, beside the switches of network.NIC
# Context switches are what an emulator is slowest at.
LONG_TIME_SLICES = {"/etc/tmpfiles.d/scheduler.conf": "w /sys/kernel/debug/sched/base_slice_ns - - - - 40000000\n"}
CGROUP_DRIVER = "--cgroup-driver=systemd"  # a flag: kubeadm gives all kubelets one configuration, and containers have another driver
WRITE_FILES = """
import json, pathlib, sys
for name, text in json.load(sys.stdin).items():
    file = pathlib.Path(name)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.touch(0o600 if name.startswith(("/pki/", "/etc/kubernetes/")) else 0o644)
    file.write_text(text)
"""
# As in Kubernetes' packages. It restarts until it has a configuration, from kubeadm or from ``join``.
KUBELET = """[Unit]
After=containerd.service
StartLimitIntervalSec=0
[Service]
EnvironmentFile=-/var/lib/kubelet/kubeadm-flags.env
EnvironmentFile=-/etc/default/kubelet
ExecStart=/usr/local/bin/kubelet --bootstrap-kubeconfig=/etc/kubernetes/bootstrap-kubelet.conf --kubeconfig=/etc/kubernetes/kubelet.conf \\
  --config=/var/lib/kubelet/config.yaml $KUBELET_KUBEADM_ARGS $KUBELET_EXTRA_ARGS
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
"""
KUBE_PROXY = """[Unit]
StartLimitIntervalSec=0
[Service]
ExecStart=/usr/local/bin/kube-proxy --config=/etc/kube-proxy.json
Restart=always
RestartSec=10
[Install]
WantedBy=multi-user.target
"""
# Debian's configuration of containerd stays, with the two changes that the guide asks for: the pause image and the cgroup driver.
PREPARE = f"""
cp /media/programs/kubelet /media/programs/kube-proxy /usr/local/bin/
sed -i '/^ *\\[plugins."io.containerd.grpc.v1.cri"\\]/a\\    sandbox_image = "{settings.PAUSE}"' /etc/containerd/config.toml
cat >>/etc/containerd/config.toml <<'END'
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc]
  runtime_type = "io.containerd.runc.v2"
[plugins."io.containerd.grpc.v1.cri".containerd.runtimes.runc.options]
  SystemdCgroup = true
END
systemd-tmpfiles --create --prefix=/sys/kernel/debug
sysctl -qp /etc/sysctl.d/kubernetes.conf
networkctl reload
systemctl restart containerd
systemctl -q enable kubelet
"""


def guest_of(plan: Plan, node: str) -> Guest:
    guest = Machine(plan, node).guest
    assert guest, f"{node} is a container"
    return guest


def hardware(plan: Plan, node: str) -> Hardware:
    def tap(wire: str) -> str:
        # The data centre's switch forwards in userspace: it needs finished checksums.
        return f"tap,ifname={node}-{wire},script=no,downscript=no,vnet_hdr={'off' if wire == DATACENTRE else 'on'}"

    host = plan.host(number_of(node))
    nics = {f"52:54:00:00:{host:02x}:{index:02x}": tap(wire) for index, wire in enumerate((*network.NIC, DATACENTRE))}
    mounts = ("/dev/vdb:/var/lib/containerd:ext4", f"images:/images:9p:{SHARE}", f"programs:/media/programs:9p:{SHARE}")
    return Hardware(
        cpus=max(1, min(4, (os.cpu_count() or 1) // len(plan.machines))),
        megabytes=MEGABYTES,
        nics=nics,
        shares={"images": plan.cache.images, "programs": plan.bin.resolve()},
        disks=[store.as_disk(plan)],
        options=["net.ifnames=0", *(f"systemd.mount-extra={mount}" for mount in mounts)],
    )


def power_on(plan: Plan, node: str) -> None:
    """Starts the guest and plugs its NICs in. Its taps go with its process."""
    guest, lan = guest_of(plan, node), plan.space("lan")
    guest.start(hardware(plan, node))
    network.ip(lan, *(f"link set {node}-{switch} master {switch} up" for switch in network.NIC))
    network.ip(lan, f"link set {node}-{DATACENTRE} netns {plan.space('switch')} name {node} up")
    guest.connect()


def power_off(plan: Plan, node: str) -> None:
    guest_of(plan, node).power_off()
    datacentre.unplug(plan, node)


def network_files(plan: Plan, node: str) -> dict[str, str]:
    number = number_of(node)
    eth0 = ["[Match]", "Name=eth0", "[Network]", "IPv6AcceptRA=no"]
    for version in plan.versions:
        family, length = (0, network.LENGTH) if version == "4" else (1, network.LENGTH6)
        eth0 += ["[Address]", f"Address={plan.management(number)[family]}/{length}", "DuplicateAddressDetection=none"]
        eth0 += ["[Route]", f"Gateway={plan.management(GATEWAY)[family]}"]
        eth0 += ["[Route]", f"Destination={ALL_VLANS[family]}", f"Gateway={plan.management(ROUTER)[family]}"]
    eth1 = ["[Match]", "Name=eth1", "[Network]", "IPv6AcceptRA=no"]
    eth1.append(f"Address={network.tunnel_address(plan, node)}")
    return {f"/etc/systemd/network/10-{nic}.network": "\n".join(lines) + "\n" for nic, lines in (("eth0", eth0), ("eth1", eth1))}


def write_files(guest: Guest, files: Mapping[str, str]) -> None:
    guest.run("python3", "-IS", "-c", WRITE_FILES, stdin=json.dumps(files))


def boot(plan: Plan, node: str) -> Machine:
    """A new machine with its network, containerd and the images: what a server has before it joins a cluster."""
    machine, guest = Machine(plan, node), guest_of(plan, node)
    guest.create(GuestDisk(plan.cache, plan.options.kernel).folder)
    power_on(plan, node)
    files = network_files(plan, node) | {
        "/etc/hosts": f"127.0.0.1 localhost\n::1 localhost\n127.0.1.1 {node}\n",
        "/etc/sysctl.d/kubernetes.conf": "\n".join(network.forwarding(plan)) + "\n",
        "/etc/systemd/system/kubelet.service": KUBELET,
        "/etc/default/kubelet": f"KUBELET_EXTRA_ARGS=--node-ip={plan.addresses(node)} {CGROUP_DRIVER} {settings.RARE_HOUSEKEEPING}\n",
    }
    write_files(guest, files | ({} if has_kvm() else LONG_TIME_SLICES))
    guest.run("sh", "-euc", PREPARE)
    if (stamp := store.of_bed(plan) / store.PRODUCT).exists():
        shutil.copyfile(stamp, machine.folder / store.PRODUCT)
    store.load_newer(machine)
    return machine


def join(plan: Plan, node: str) -> None:
    """Starts the kubelet and kube-proxy with the cluster's certificates."""
    files = {f"/pki/{name}": (plan.pki / name).read_text() for name in ("ca.crt", f"{node}.crt", f"{node}.key", "proxy.kubeconfig")}
    files |= {
        "/etc/kubernetes/kubelet.conf": (plan.pki / f"{node}.kubeconfig").read_text(),
        "/etc/kubernetes/manifests/.keep": "",
        "/var/lib/kubelet/config.yaml": settings.kubelet(plan, node),
        "/etc/kube-proxy.json": settings.kube_proxy(plan, node),
        "/etc/systemd/system/kube-proxy.service": KUBE_PROXY,
    }
    guest = guest_of(plan, node)
    write_files(guest, files)
    guest.run("systemctl", "-q", "enable", "--now", "kubelet", "kube-proxy")
