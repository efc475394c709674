"""The takeover from the real Kube-OVN (``kube_ovn.py``) and its rollback, for Pods on a machine with the kernel's datapath.

The master is a container, because an emulated one is too slow. Its switch loses packets when it is replaced, so only one path ends there.
"""

from __future__ import annotations

import json
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from uuid import uuid4

import pytest

from ovnloom.core.kube.names import ANNOTATION
from ovnloom.sandbox import build, datacentre, install, teardown
from ovnloom.sandbox.cluster import boot_bare, in_lan
from ovnloom.sandbox.guest_disk import GuestDisk, build_disk
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, Options, in_vlan, make_plan, management
from ovnloom.sandbox.progress import Board
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, namespace_spec, pod_spec, subnet_spec
from tests.e2e.test_outages import custom
from tests.plugins.acl.words import network_policy
from tests.upgrade.kube_ovn import MACHINE_NIC, PROVIDER, install_kube_ovn
from tests.upgrade.test_from_kube_ovn import NODE_PORT, SERVICE, check_new_pod
from tests.upgrade.traffic import ECHO, ECHO_PORT, Path, Traffic, inside

pytestmark = pytest.mark.node

OPTIONS = Options(nodes=1, machines=1, stack="ipv4", proxy="iptables")
OWN_VALUES = {"global": {"images": {"kubeovn": {"tag": "dev"}}}, "networking": {"IFACE": f"eth1,{MACHINE_NIC}"}}
# The check would refuse the container's datapath: it cannot know of sandbox/manifests/containers.yaml.
OVNLOOM = """from ovnloom.cli.main import main
from ovnloom.cli.migrate import check
check.NODE_FACTS["datapath"] = "echo system"
main()"""
INTERVAL = 0.5  # seconds. More packets overload an emulated processor
TUNNEL = "to a Pod on the master"
PODS = {  # Namespace, node and address
    "client": ("shop", "node2", "10.16.9.1"),
    "stranger": ("shop", "node1", "10.16.9.3"),
    "server": ("store", "node2", "10.17.0.9"),
    "wired": ("wired", "node2", in_vlan(20, 9)),
}


def populate(cluster: Cluster) -> None:
    vlan = {"vlan": "wired", "gateway": in_vlan(20, GATEWAY), "excludeIps": [in_vlan(20, OUTSIDE)]}
    cluster.create(
        *map(namespace_spec, ("shop", "store", "wired")),
        custom("ProviderNetwork", PROVIDER, defaultInterface="eth2"),
        custom("Vlan", "wired", id=20, provider=PROVIDER),
        subnet_spec("wired", f"{in_vlan(20, 0)}/24", namespace="wired", **vlan),
        subnet_spec("store", "10.17.0.0/24", namespace="store"),
    )
    cluster.wait("condition=Ready", "subnet/wired", "subnet/store")
    for name, (namespace, node, address) in PODS.items():
        cluster.create(pod_spec(namespace, name, node=node, image=TOOLS, command=ECHO, notes={f"{ANNOTATION}ip_address": address}))
    ports = [{"port": ECHO_PORT, "nodePort": NODE_PORT}]
    service = {"selector": {"pod": "client"}, "type": "NodePort", "clusterIP": SERVICE, "ports": ports}
    cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "client", "namespace": "shop"}, "spec": service})
    client = {"namespaceSelector": {}, "podSelector": {"matchLabels": {"pod": "client"}}}
    cluster.create(network_policy("server", "store", ingress=[{"from": [client]}]))


def traffic_of(cluster: Cluster) -> Traffic:
    pods = {name: cluster.pod(namespace, name) for name, (namespace, _, _) in PODS.items()}
    client, server = inside(cluster, pods["client"]), inside(cluster, pods["server"])
    paths = {
        TUNNEL: Path(client, PODS["stranger"][2]),
        "to another Subnet, by a policy": Path(client, PODS["server"][2]),
        "ClusterIP": Path(server, SERVICE, pings=False),
        "NodePort": Path(cluster.outside_argv, management(2), NODE_PORT, pings=False),
        "natOutgoing": Path(client, management(OUTSIDE)),
        "VLAN": Path(partial(datacentre.on_host, cluster.plan, "vlan20"), PODS["wired"][2]),
    }
    return Traffic(cluster, paths, {"forbidden by a policy": (pods["stranger"], pods["server"])}, INTERVAL)


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", OPTIONS), Board()
    build.build_all(plan, board, install=False)
    build_disk(GuestDisk(plan.cache, OPTIONS.kernel), board, install=False)
    with ExitStack() as stack:
        stack.callback(teardown.down, plan)
        boot_bare(plan, board)
        cluster = Cluster(plan)
        install_kube_ovn(cluster)
        stack.callback(stack.enter_context(subprocess.Popen(cluster.outside_argv(*ECHO))).kill)
        populate(cluster)
        yield cluster


def migrate(cluster: Cluster, *words: str) -> None:
    """Prints the time of each step, to compare it with that of a loss."""
    plan = cluster.plan
    environment = (f"KUBECONFIG={plan.kubeconfig}", f"PATH={plan.bin}:/usr/bin")
    argv = in_lan(plan, "env", *environment, sys.executable, "-c", OVNLOOM, "migrate", *words)
    with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as process:
        for line in process.stdout or ():
            print(time.strftime("%T", time.gmtime()), line, end="")
            assert "could not take over" not in line
    assert process.returncode == 0


def start(cluster: Cluster, *words: str) -> None:
    values = cluster.plan.folder / "own-values.yaml"
    values.write_text(json.dumps(OWN_VALUES))
    migrate(cluster, "start", f"--chart={install.CHART}", f"--values={values}", f"--backup={cluster.plan.folder}/backup", *words)


def test_the_takeover_of_the_node_loses_nothing(cluster: Cluster) -> None:
    traffic = traffic_of(cluster)
    with traffic.running():
        start(cluster, "--stop-after=node2")
    [switch] = cluster.all("pod", SYSTEM, "--selector=app=ovs", "--field-selector=spec.nodeName=node2")
    assert switch["spec"]["containers"][0]["resources"]["requests"]["cpu"] == "200m", "our ovn-central does not run yet"
    assert not traffic.lost_pings()


def test_the_rest_of_the_takeover_loses_nothing(cluster: Cluster) -> None:
    traffic = traffic_of(cluster)
    with traffic.running():
        start(cluster)
    check_new_pod(cluster)
    assert traffic.lost_pings().keys() <= {TUNNEL}


def test_the_rollback_loses_nothing(cluster: Cluster) -> None:
    traffic = traffic_of(cluster)
    with traffic.running():
        migrate(cluster, "rollback")
    check_new_pod(cluster)
    assert traffic.lost_pings().keys() <= {TUNNEL}
