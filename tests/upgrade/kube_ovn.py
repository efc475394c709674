"""Installs the real Kube-OVN on a bare cluster, by its own chart.

``$OVNLOOM_KUBE_OVN_CHART`` is the folder ``charts/kube-ovn`` or ``charts/kube-ovn-v2``. ``$OVNLOOM_KUBE_OVN_IMAGES`` has the paths of OCI
archives, separated by colons, with the two images that the chart names by default. ``OVNLOOM_KUBE_OVN_TLS=true`` turns TLS on in the
first chart, and ``$OVNLOOM_KUBE_OVN_STACK`` may be ``dual`` for it. ``$OVNLOOM_KUBE_OVN_PROXY`` is the mode of kube-proxy.
"""

from __future__ import annotations

import json
import os
import shutil
import tempfile
from pathlib import Path

from ovnloom.sandbox import install, network, store
from ovnloom.sandbox.command import run
from ovnloom.sandbox.container import Machine, launch
from ovnloom.sandbox.plan import OUTSIDE
from ovnloom.sandbox.roots import product_root
from tests.e2e.cluster import SYSTEM, Cluster, Json

RELEASE, PROVIDER = "kube-ovn", "net1"
CLUSTER_DNS = "kube-dns.kube-system.svc.cluster.local"
PARTS = ("ovn-central", "ovs-ovn", "kube-ovn-controller", "kube-ovn-cni", "kube-ovn-pinger", "kube-ovn-monitor")
# With the userspace datapath, Kube-OVN expects the administrator to make the bridges, as for DPDK. Their devices outlive the switch.
BRIDGES = f"""
mount --rbind /dev $1/dev; mount --rbind /proc $1/proc; mount --rbind /sys $1/sys; mount -t tmpfs tmpfs $1/run; mount --bind $2 $1/mnt
OVS_RUNDIR=/run exec chroot $1 sh -euc '
ovsdb-tool create /mnt/conf.db /usr/share/openvswitch/vswitch.ovsschema
ovsdb-server --detach --pidfile --remote=punix:/run/db.sock /mnt/conf.db
ovs-vsctl --no-wait init -- set Open_vSwitch . external_ids:ovn-bridge-datapath-type=netdev
for bridge in br-int br-phy br-{PROVIDER}; do ovs-vsctl --no-wait add-br $bridge -- set Bridge $bridge datapath_type=netdev; done
ovs-vsctl --no-wait set Bridge br-int fail_mode=secure -- add-port br-phy eth1 -- add-port br-{PROVIDER} eth2 external_ids:vendor=kube-ovn
ovs-vswitchd --detach --pidfile
ovs-appctl -t ovs-vswitchd exit; ovs-appctl -t ovsdb-server exit'
"""
WITH_RAW_SOCKETS = """
cp -L /usr/sbin/ovs-vswitchd /usr/local/sbin/
setcap cap_net_admin,cap_net_bind_service,cap_net_raw,cap_sys_admin+eip /usr/local/sbin/ovs-vswitchd
"""
# The userspace switch rewrites all flags of a new port to make it promiscuous. The agent of Kube-OVN 1.17 brings a Pod's veth up at the
# same time, and the switch may undo that. This acts only while that agent runs, so it cannot hide such a fault of ours.
KEEP_VETHS_UP = """
ip -oneline monitor link | while read -r _ link flags _; do
    case "$link $flags" in
        *,UP*) ;;
        *_h@*PROMISC*) pidof kube-ovn-daemon && ip link set "${link%@*}" up ;;
    esac
done
"""
# Kube-OVN takes the first NIC that fits one of its names, which in a container would be eth1 instead of br-phy.
MACHINE_NIC = "tunnel0"
PREPARE_MACHINE = f"""
modprobe -a openvswitch geneve
mkdir -p /opt/cni/bin; rm -df /usr/lib/cni; ln -s /opt/cni/bin /usr/lib/cni  # where Debian's containerd looks
sed -i s/eth1/{MACHINE_NIC}/ /etc/systemd/network/10-eth1.network
ip link set eth1 down; ip link set eth1 name {MACHINE_NIC} up
networkctl reload
"""


def values(cluster: Cluster) -> Json:
    plan = cluster.plan
    pinger = {"PINGER_EXTERNAL_ADDRESS": plan.address(OUTSIDE), "PINGER_EXTERNAL_DOMAIN": CLUSTER_DNS}
    section = "dual_stack" if plan.dual else plan.options.stack
    no_disk = {part: {"limits": {"ephemeral-storage": "0"}} for part in PARTS}  # nodes in containers report none
    # Unschedulable until its last patch: two Pods that convert one database at the same time may lose it.
    no_disk["ovs-ovn"] = {"requests": {"cpu": "9999"}, "limits": {"cpu": "9999", "ephemeral-storage": "0"}}
    nics = f"br-phy,{MACHINE_NIC}" if plan.machines else "br-phy"
    networking = {"IFACE": nics, "NET_STACK": section, "ENABLE_SSL": os.environ.get("OVNLOOM_KUBE_OVN_TLS") == "true"}
    masters = {"MASTER_NODES": ",".join(map(plan.address, range(1, len(plan.masters) + 1))), "replicaCount": len(plan.masters)}  # for 1.12
    return no_disk | masters | {"DISABLE_MODULES_MANAGEMENT": True, "networking": networking, section: pinger}


def values_v2(cluster: Cluster) -> Json:
    parts = ("central", "ovsOvn", "controller", "agent", "pinger", "monitor")
    found: Json = {part: {"resources": {"limits": {"ephemeral-storage": "0"}}} for part in parts}
    found["pinger"]["targets"] = {"externalAddresses": {"v4": cluster.plan.address(OUTSIDE)}, "externalDomain": {"v4": CLUSTER_DNS}}
    found["ovsOvn"]["disableModulesManagement"], found["agent"]["interface"] = True, "br-phy"
    return found


def prepare_container(cluster: Cluster, node: str) -> None:
    space, folder = cluster.plan.space(node), cluster.plan.folder / "nodes" / node / "root/etc/origin/openvswitch"
    folder.mkdir(parents=True)
    run(["ip", "netns", "exec", space, "sh", "-euc", BRIDGES, "sh", product_root().path(cluster.plan.cache), folder])
    address = network.tunnel_address(cluster.plan, node)
    network.ip(space, "address flush dev eth1", "link set eth1 arp off", "link set eth2 up", f"address add {address} dev br-phy")
    network.ip(space, "link set br-phy up", f"link set br-{PROVIDER} up")
    network.checksum_off(space, "br-phy")
    launch(Machine(cluster.plan, node), ["sh", "-c", KEEP_VETHS_UP], "keep-veths-up")


def import_images(cluster: Cluster) -> None:
    plan = cluster.plan
    for archive in os.environ["OVNLOOM_KUBE_OVN_IMAGES"].split(":"):
        with tempfile.TemporaryDirectory(dir=plan.cache.images) as shared:
            copy = Path(shutil.copy(archive, shared))
            for node in plan.nodes:
                store.import_archive(Machine(plan, node), copy)


def patch_pods(cluster: Cluster, daemon_set: str, spec: Json) -> None:
    cluster.kubectl("-n", SYSTEM, "patch", "daemonset", daemon_set, "-p", json.dumps({"spec": {"template": {"spec": spec}}}))


def spare_machines(cluster: Cluster) -> None:
    """Kube-OVN's probes, pinger and controller would saturate an emulated processor. Its agent waits only a second for the switch."""
    for daemon_set, container in (("ovs-ovn", "openvswitch"), ("kube-ovn-cni", "cni-server")):
        probes = {"livenessProbe": None, "readinessProbe": {"periodSeconds": 30}}
        patch_pods(cluster, daemon_set, {"containers": [{"name": container, **probes}]})
    on_masters = {"nodeSelector": {"kube-ovn/role": "master"}}
    patch_pods(cluster, "kube-ovn-pinger", on_masters)
    patch = json.dumps({"spec": {"template": {"spec": on_masters}}})
    cluster.kubectl("-n", SYSTEM, "patch", "deployment", "kube-ovn-controller", "-p", patch)


def allow_userspace_datapath(cluster: Cluster) -> None:
    """Gives Kube-OVN's switch, which runs as nobody, raw sockets and a /dev/net/tun with udev's usual mode."""
    folder = "/var/lib/kubelet/tun"
    for node in cluster.plan.nodes:
        cluster.on(node, "sh", "-c", f"mkdir {folder} && mknod -m 666 {folder}/tun c 10 200")
    switch = {"name": "openvswitch", "securityContext": {"privileged": True}, "volumeMounts": [{"name": "tun", "mountPath": "/dev/net"}]}
    switch["resources"] = {"requests": {"cpu": "200m"}, "limits": {"cpu": "2"}}
    spec = {"containers": [switch], "volumes": [{"name": "tun", "hostPath": {"path": folder}}]}
    for init in cluster.get("daemonset", "ovs-ovn", SYSTEM)["spec"]["template"]["spec"].get("initContainers", ()):
        if init["name"] == "hostpath-init":  # versions without it run as root
            *shell, script = init["command"]
            spec["initContainers"] = [{"name": init["name"], "command": [*shell, script + WITH_RAW_SOCKETS]}]
    patch_pods(cluster, "ovs-ovn", spec)


def install_kube_ovn(cluster: Cluster) -> None:
    plan, chart = cluster.plan, Path(os.environ["OVNLOOM_KUBE_OVN_CHART"]).resolve()
    for node in plan.containers:
        prepare_container(cluster, node)
    for node in plan.machines:
        cluster.on(node, "sh", "-euc", PREPARE_MACHINE)
    import_images(cluster)
    cluster.kubectl("label", "node", *plan.masters, "kube-ovn/role=master")
    (plan.folder / "kube-ovn.yaml").write_text(json.dumps((values_v2 if chart.name.endswith("-v2") else values)(cluster)))
    install.run_helm(plan, "install", RELEASE, str(chart), install.UNCHECKED, f"--values={plan.folder}/kube-ovn.yaml")
    if plan.machines:
        spare_machines(cluster)
    allow_userspace_datapath(cluster)
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/ovs-ovn", install.timeout(plan))
    for pod in cluster.all("pod", SYSTEM, "-lapp=ovs"):  # it has restored the empty tables of a switch that could not open that device
        if pod["spec"]["nodeName"] in plan.machines:
            continue
        for bridge in ("br-phy", f"br-{PROVIDER}"):
            cluster.kubectl(
                "-n", SYSTEM, "exec", pod["metadata"]["name"], "--", "ovs-ofctl", "add-flow", bridge, "priority=0,actions=NORMAL"
            )
    install.wait_nodes(plan)
    install.apply_manifests(plan)
    install.wait_pods(plan)
    install.check_pods(plan)
