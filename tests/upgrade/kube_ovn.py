"""Installs the real Kube-OVN on a bare cluster, by its own chart.

``$OVNLOOM_KUBE_OVN_CHART`` is the folder ``charts/kube-ovn`` or ``charts/kube-ovn-v2``. ``$OVNLOOM_KUBE_OVN_IMAGES`` has the paths of OCI
archives, separated by colons, with the two images that the chart names by default. ``OVNLOOM_KUBE_OVN_TLS=true`` turns TLS on in the
first chart, and ``$OVNLOOM_KUBE_OVN_STACK`` may be ``dual`` for it.
"""

from __future__ import annotations

import json
import os
from pathlib import Path

from ovnloom.sandbox import install, network
from ovnloom.sandbox.command import run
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


def values(cluster: Cluster) -> Json:
    plan = cluster.plan
    pinger = {"PINGER_EXTERNAL_ADDRESS": plan.address(OUTSIDE), "PINGER_EXTERNAL_DOMAIN": CLUSTER_DNS}
    section = "dual_stack" if plan.dual else plan.options.stack
    no_disk = {part: {"limits": {"ephemeral-storage": "0"}} for part in PARTS}  # nodes in containers report none
    # Unschedulable until give_tun: two Pods that convert one database at the same time may lose it.
    no_disk["ovs-ovn"] = {"requests": {"cpu": "9999"}, "limits": {"cpu": "9999", "ephemeral-storage": "0"}}
    networking = {"IFACE": "br-phy", "NET_STACK": section, "ENABLE_SSL": os.environ.get("OVNLOOM_KUBE_OVN_TLS") == "true"}
    masters = {"MASTER_NODES": ",".join(map(plan.address, range(1, len(plan.masters) + 1))), "replicaCount": len(plan.masters)}  # for 1.12
    return no_disk | masters | {"DISABLE_MODULES_MANAGEMENT": True, "networking": networking, section: pinger}


def values_v2(cluster: Cluster) -> Json:
    parts = ("central", "ovsOvn", "controller", "agent", "pinger", "monitor")
    found: Json = {part: {"resources": {"limits": {"ephemeral-storage": "0"}}} for part in parts}
    found["pinger"]["targets"] = {"externalAddresses": {"v4": cluster.plan.address(OUTSIDE)}, "externalDomain": {"v4": CLUSTER_DNS}}
    found["ovsOvn"]["disableModulesManagement"], found["agent"]["interface"] = True, "br-phy"
    return found


def prepare_node(cluster: Cluster, node: str) -> None:
    space, folder = cluster.plan.space(node), cluster.plan.folder / "nodes" / node / "root/etc/origin/openvswitch"
    folder.mkdir(parents=True)
    run(["ip", "netns", "exec", space, "sh", "-euc", BRIDGES, "sh", product_root().path(cluster.plan.cache), folder])
    address = network.tunnel_address(cluster.plan, node)
    network.ip(space, "address flush dev eth1", "link set eth1 arp off", "link set eth2 up", f"address add {address} dev br-phy")
    network.ip(space, "link set br-phy up", f"link set br-{PROVIDER} up")
    network.checksum_off(space, "br-phy")
    for archive in os.environ["OVNLOOM_KUBE_OVN_IMAGES"].split(":"):
        run(["sh", "-c", 'exec "$@" <"$0"', archive, *cluster.on_argv(node, "ctr", "-n", "k8s.io", "images", "import", "-")])


def give_tun(cluster: Cluster) -> None:
    """The userspace datapath needs /dev/net/tun. Kube-OVN's switch runs as nobody, so it gets a device file with udev's usual mode."""
    folder = "/var/lib/kubelet/tun"
    for node in cluster.plan.nodes:
        cluster.on(node, "sh", "-c", f"mkdir {folder} && mknod -m 666 {folder}/tun c 10 200")
    switch = {"name": "openvswitch", "securityContext": {"privileged": True}, "volumeMounts": [{"name": "tun", "mountPath": "/dev/net"}]}
    switch["resources"] = {"requests": {"cpu": "200m"}, "limits": {"cpu": "2"}}
    spec = {"containers": [switch], "volumes": [{"name": "tun", "hostPath": {"path": folder}}]}
    cluster.kubectl("-n", SYSTEM, "patch", "daemonset/ovs-ovn", "-p", json.dumps({"spec": {"template": {"spec": spec}}}))


def install_kube_ovn(cluster: Cluster) -> None:
    plan, chart = cluster.plan, Path(os.environ["OVNLOOM_KUBE_OVN_CHART"]).resolve()
    for node in plan.nodes:
        prepare_node(cluster, node)
    cluster.kubectl("label", "node", *plan.masters, "kube-ovn/role=master")
    (plan.folder / "kube-ovn.yaml").write_text(json.dumps((values_v2 if chart.name.endswith("-v2") else values)(cluster)))
    install.run_helm(plan, "install", RELEASE, str(chart), install.UNCHECKED, f"--values={plan.folder}/kube-ovn.yaml")
    give_tun(cluster)
    cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/ovs-ovn", install.timeout(plan))
    for pod in cluster.all("pod", SYSTEM, "-lapp=ovs"):  # it has restored the empty tables of a switch that could not open that device
        for bridge in ("br-phy", f"br-{PROVIDER}"):
            cluster.kubectl(
                "-n", SYSTEM, "exec", pod["metadata"]["name"], "--", "ovs-ofctl", "add-flow", bridge, "priority=0,actions=NORMAL"
            )
    install.wait_nodes(plan)
    install.apply_manifests(plan)
    install.wait_pods(plan)
    install.check_pods(plan)
