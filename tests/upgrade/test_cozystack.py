"""Cozystack's network configuration on machines: a chained Cilium serves Services and policies, there is no kube-proxy, /etc is read-only.

The control plane runs on a container, which keeps kube-proxy and gets no Cilium: its socket hooks would reach the whole host.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path
from uuid import uuid4

import pytest

from ovnloom.sandbox import addons, bed, build, install, teardown
from ovnloom.sandbox.cluster import ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import OUTSIDE, Options, make_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sdk.names import NETWORKS
from tests.addons import cilium
from tests.addons.cilium import is_kept_from, policy, reaches
from tests.addons.helpers import applied, custom
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Client, Cluster, Json, Pod, curl, pod_spec, subnet_spec
from tests.e2e.interfaces import definition
from tests.e2e.multus import multus
from tests.packaging.chart import CHART

pytestmark = pytest.mark.node
both_families = pytest.mark.parametrize("family", ["4", "6"])

VALUES = CHART.parent / "platforms/cozystack.yaml"
CONTROL_PLANE, NEAR, FAR = "node1", "node2", "node3"
PODS = "10.244.0.0/16,fd00:10:244::/112"
PUBLIC = {"4": "198.51.100.80", "6": "2001:db8:100::80"}
LIKE_TALOS = """
systemctl disable --now kube-proxy
kube-proxy --cleanup
modprobe -a openvswitch geneve
mkdir -p /etc/cni
mount --bind /etc/cni /etc/cni
mount --rbind /etc /etc
mount -o remount,bind,ro /etc
"""
SOCKET = {"type": "kube-ovn", "server_socket": "/run/openvswitch/kube-ovn-daemon.sock"}
CHAIN = [SOCKET | {"ipam": SOCKET}, {"type": "portmap", "snat": True, "capabilities": {"portMappings": True}}, {"type": "cilium-cni"}]
CILIUM = {
    "kubeProxyReplacement": True,
    "hostFirewall": {"enabled": True},
    "hubble": {"enabled": False},
    "loadBalancer": {"algorithm": "maglev"},
    "ipam": {"mode": "kubernetes"},
    "daemon": {"enableSourceIPVerification": False},
    "cni": {"chainingMode": "generic-veth", "chainingTarget": "kube-ovn", "customConf": True, "configMap": "cni-configuration"},
    "routingMode": "native",
    "enableIPv4Masquerade": False,
    "enableIPv6Masquerade": False,
    "enableIdentityMark": False,
    "forceDeviceDetection": True,
    "devices": "ovn0 genev_sys_6081",
    "cgroup": {"hostRoot": "/sys/fs/cgroup"},
}


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    plan = make_plan(default_cache(), f"t{uuid4().hex[:8]}", Options(nodes=1, machines=2))
    cluster = Cluster(plan)
    build.build_all(plan, Board(), install=False)
    addons.build_cilium(plan.cache)  # before the emulated machines compete for the CPU
    try:
        bed.up(plan, Board(), install_packages=False, bare=True)
        for node in plan.machines:
            cluster.on(node, "sh", "-ec", LIKE_TALOS)
        cluster.kubectl("cordon", *plan.machines)  # Deployments stay on the container, which is faster
        with cilium.prepared(cluster, plan.machines) as chart:
            install_cilium(cluster, chart)
            install_ovnloom(cluster)
            yield cluster
    finally:
        teardown.down(plan)


def install_cilium(cluster: Cluster, chart: Path) -> None:
    """Comes first, since only Cilium leads from a machine to the ClusterIP of the API server."""
    for number, node in enumerate(cluster.plan.nodes):
        blocks = [f"10.244.{200 + number}.0/24", f"fd00:10:244::f{number}00/120"]
        cluster.kubectl("patch", "node", node, "-p", json.dumps({"spec": {"podCIDRs": blocks, "podCIDR": blocks[0]}}))
    cluster.kubectl("label", "node", *cluster.plan.machines, "machine=true")
    conflist = json.dumps({"name": "generic-veth", "cniVersion": "0.3.1", "plugins": CHAIN})
    cluster.kubectl("-n", SYSTEM, "create", "configmap", "cni-configuration", f"--from-literal=cni-config={conflist}")
    values = CILIUM | {
        "k8sServiceHost": cluster.node_address(CONTROL_PLANE, "4"),
        "k8sServicePort": 6443,
        "nodeSelector": {"machine": "true"},
        "operator": {"nodeSelector": {"kubernetes.io/hostname": CONTROL_PLANE}},
    }
    cilium.install(cluster, chart, cluster.plan.machines, json.dumps(values))


def install_ovnloom(cluster: Cluster) -> None:
    plan = cluster.plan
    of_sandbox = {
        "namespace": SYSTEM,
        "global": {"images": {"kubeovn": {"tag": "dev"}}},
        "networking": {"NET_STACK": "dual_stack", "IFACE": "eth1"},
        "dual_stack": {"POD_CIDR": PODS, "SVC_CIDR": plan.services},
        "func": {"SECURE_SERVING": True},
    }
    file = plan.folder / "sandbox-values.yaml"
    file.write_text(json.dumps(of_sandbox))
    cluster.kubectl("label", "node", CONTROL_PLANE, "node-role.kubernetes.io/control-plane=")
    install.run_helm(plan, "upgrade", "--install", install.RELEASE, str(CHART), f"--values={VALUES}", f"--values={file}")
    install.wait_rollout(plan)


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> dict[str, Pod]:
    """All have HTTP probes."""
    places = {"web": NEAR, "near": NEAR, "far": FAR}
    started = cluster.run_pods("default", *(probed(name, node) for name, node in places.items()))
    cluster.settle()
    return dict(zip(places, started, strict=True))


def probed(name: str, node: str, **annotations: str) -> Json:
    pod = pod_spec("default", name, node=node, image=AGNHOST, notes=annotations)
    pod["spec"]["containers"][0]["readinessProbe"] |= {"periodSeconds": 5, "timeoutSeconds": 10}
    return pod


def service(name: str, **spec: object) -> Json:
    fields = {"selector": {"pod": "web"}, "ports": [{"port": 80, "targetPort": PORT}], "ipFamilyPolicy": "RequireDualStack", **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"}, "spec": fields}


def demand_web(cluster: Cluster, client: Client, address: str, port: int) -> None:
    """Waits for Cilium, which gives no signal."""
    cluster.first_answer(client, curl(address, port, seconds=3))
    assert cluster.hostname(client, address, port) == "web"


@both_families
def test_pods_talk(cluster: Cluster, pods: dict[str, Pod], family: str) -> None:
    for client in (pods["near"], pods["far"]):
        assert cluster.source(client, pods["web"].addresses[family]) == client.addresses[family]
    with cluster.web_outside(8000):
        assert cluster.answer(pods["web"], curl(cluster.plan.management(OUTSIDE)[family == "6"], 8000))


@both_families
def test_a_cluster_ip_serves_pods_and_nodes(cluster: Cluster, pods: dict[str, Pod], family: str) -> None:
    name = f"inside{family}"
    with applied(cluster, service(name)):
        address = cluster.get("service", name, "default")["spec"]["clusterIPs"][family == "6"]
        for client in (*pods.values(), NEAR, FAR):
            demand_web(cluster, client, address, 80)
    assert not cluster.northbound("list", "Load_Balancer").strip()


@both_families
def test_a_node_port_serves_on_both_nodes(cluster: Cluster, pods: dict[str, Pod], family: str) -> None:
    name = f"node-port{family}"
    with applied(cluster, service(name, type="NodePort")):
        port = cluster.get("service", name, "default")["spec"]["ports"][0]["nodePort"]
        for node in (NEAR, FAR):
            for client in ("out", pods["far"]):
                demand_web(cluster, client, cluster.node_address(node, family), port)


@both_families
@pytest.mark.parametrize(("traffic_policy", "node"), [("Cluster", FAR), ("Local", NEAR)])
def test_a_load_balancer_serves(cluster: Cluster, pods: dict[str, Pod], family: str, traffic_policy: str, node: str) -> None:
    """The test stands for MetalLB: it writes the address, and routes it to a node."""
    name, address = f"public{family}-{traffic_policy.lower()}", PUBLIC[family]
    with applied(cluster, service(name, type="LoadBalancer", externalTrafficPolicy=traffic_policy)):
        status = {"status": {"loadBalancer": {"ingress": [{"ip": address}]}}}
        cluster.kubectl("patch", "service", name, "--subresource=status", "-p", json.dumps(status))
        cluster.outside("ip", "route", "replace", address, "via", cluster.node_address(node, family))
        demand_web(cluster, "out", address, 80)
        if traffic_policy == "Local":
            assert cluster.source("out", address, 80) == cluster.plan.management(OUTSIDE)[family == "6"]


def test_policies_hold_and_probes_pass(cluster: Cluster, pods: dict[str, Pod]) -> None:
    web, near, far = pods.values()
    with applied(cluster, policy("default", "web", "Ingress", "far"), policy("default", "far", "Egress", "web")):
        cluster.eventually(partial(is_kept_from, cluster, near, web.addresses["4"]), "Cilium's ingress policy")
        cluster.eventually(partial(is_kept_from, cluster, far, near.addresses["4"]), "Cilium's egress policy")
        for family in cluster.families:
            reaches(cluster, far, web.addresses[family])
            assert is_kept_from(cluster, near, web.addresses[family])
            assert is_kept_from(cluster, far, near.addresses[family])
            assert cluster.hostname(NEAR, web.addresses[family]) == "web"  # as the kubelet's probe


def test_a_vpc_connects_secondary_interfaces(cluster: Cluster) -> None:
    """The objects have the shape of those that Cozystack makes of a VirtualPrivateCloud."""
    provider = "inside.default.ovn"
    cluster.create(custom("Vpc", "tenant", enableExternal=False, namespaces=["default"]))
    with multus(cluster):
        cluster.create(
            definition("inside", "default", cniVersion="0.3.0", provider=provider, **SOCKET),
            subnet_spec("inside", "172.16.0.0/24,fd00:172:16::/112", vpc="tenant", provider=provider, enableLb=False, private=True),
        )
        attached = {NETWORKS: "inside"}
        client, _ = cluster.run_pods("default", probed("client", FAR, **attached), probed("server", NEAR, **attached))
        cluster.settle()
        for address in cluster.get("ips", f"server.default.{provider}")["spec"]["ipAddress"].split(","):
            assert cluster.hostname(client, address) == "server"


def test_status_finds_nothing_wrong(cluster: Cluster, pods: dict[str, Pod]) -> None:
    assert "Nothing is wrong." in run(ko_argv(cluster.plan, "status"))
