"""docs/takeover.md with the real Kube-OVN, which the caller brings (``kube_ovn.py``), and a real Multus (``$OVNLOOM_MULTUS``).

The cluster is taken over and given back, while connections and pings run through each kind of network and gateway.
"""

from __future__ import annotations

import json
import os
import re
import shutil
import signal
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import partial
from pathlib import Path as File
from uuid import uuid4

import pytest

from ovnloom.cli.kubectl_ko.database import NB, SB
from ovnloom.cli.migrate.gateway_labels import REMEMBERED
from ovnloom.cli.migrate.objects import is_kube_ovn
from ovnloom.core.kube.names import ANNOTATION
from ovnloom.sandbox import build, datacentre, install, teardown
from ovnloom.sandbox.cluster import boot_bare, ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, Options, in_vlan, make_plan, management
from ovnloom.sandbox.progress import Board
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Json, Pod, namespace_spec, ping, pod_spec, subnet_spec
from tests.e2e.multus import GROUP, KIND, multus
from tests.e2e.test_outages import custom
from tests.upgrade.kube_ovn import PROVIDER, RELEASE, install_kube_ovn
from tests.upgrade.traffic import ECHO, ECHO_PORT, Path, Traffic, cluster_ip_paths, inside

pytestmark = pytest.mark.node

STACK, PROXY = os.environ.get("OVNLOOM_KUBE_OVN_STACK", "ipv4"), os.environ.get("OVNLOOM_KUBE_OVN_PROXY", "iptables")
OPTIONS = Options(stack=STACK, masters=3, proxy=PROXY)
OWN_VALUES = {"global": {"images": {"kubeovn": {"tag": "dev"}}}, "networking": {"DATAPATH_TYPE": "netdev", "IFACE": "eth1"}}
OVN_FIP, OVN_SNAT, NAT_FIP, NAT_SNAT = in_vlan(10, 150), in_vlan(10, 151), management(210), management(211)
WIRE = "ovn-vpc-external-network"
KILLED_AFTER = 2  # seconds in a step
SERVICE, NODE_PORT = "10.96.9.9", 30700
STALLED_BY_ROLLBACK = ("SNAT of the NAT gateway",)  # the limitation rollback-snat
PODS = {  # Namespace, node and address
    "client": ("shop", "node1", "10.16.9.1"),
    "server": ("shop", "node2", "10.16.9.2"),
    "stranger": ("shop", "node3", "10.16.9.3"),
    "central": ("central", "node1", "10.17.0.9"),
    "wired": ("wired", "node2", in_vlan(20, 9)),
    "fip": ("by-ovn", "node1", "10.228.0.5"),
    "snat": ("by-ovn", "node2", "10.228.0.6"),
    "nat-fip": ("by-nat", "node1", "10.229.0.5"),
    "nat-snat": ("by-nat", "node2", "10.229.0.6"),
    "egress": ("by-egress", "node1", "10.230.0.5"),
}


def networks() -> list[Json]:
    def default_route(next_hop: str) -> list[Json]:
        return [{"cidr": "0.0.0.0/0", "nextHopIP": next_hop, "policy": "policyDst"}]

    def vlan(name: str, number: int, **more: str) -> list[Json]:
        spec = {"vlan": name, "gateway": in_vlan(number, GATEWAY), "excludeIps": [in_vlan(number, OUTSIDE)], **more}
        return [custom("Vlan", name, id=number, provider=PROVIDER), subnet_spec(name, f"{in_vlan(number, 0)}/24", **spec)]

    ipam = {"type": "kube-ovn", "server_socket": "/run/openvswitch/kube-ovn-daemon.sock", "provider": f"{WIRE}.{SYSTEM}"}
    macvlan = json.dumps({"cniVersion": "0.3.1", "type": "macvlan", "master": "eth0", "mode": "bridge", "ipam": ipam})
    hosts = [f"{management(1)}..{management(199)}", f"{management(240)}..{management(254)}"]
    return [
        *map(namespace_spec, dict.fromkeys(namespace for namespace, _, _ in PODS.values())),
        custom("ProviderNetwork", PROVIDER, defaultInterface="eth2"),
        *vlan("external", 10),
        *vlan("wired", 20, namespace="wired"),
        subnet_spec("central", "10.17.0.0/24", namespace="central", gatewayType="centralized", gatewayNode="node3", natOutgoing=True),
        custom("Vpc", "by-ovn", namespaces=["by-ovn"], enableExternal=True, staticRoutes=default_route(in_vlan(10, GATEWAY))),
        subnet_spec("by-ovn-pods", "10.228.0.0/24", vpc="by-ovn", namespace="by-ovn"),
        custom("Vpc", "by-nat", namespaces=["by-nat"], staticRoutes=default_route("10.229.0.254")),
        subnet_spec("by-nat-pods", "10.229.0.0/24", vpc="by-nat", namespace="by-nat"),
        custom("Vpc", "by-egress", namespaces=["by-egress"]),
        subnet_spec("by-egress-pods", "10.230.0.0/24", vpc="by-egress", namespace="by-egress"),
        {"apiVersion": f"{GROUP}/v1", "kind": KIND, "metadata": {"name": WIRE, "namespace": SYSTEM}, "spec": {"config": macvlan}},
        subnet_spec(WIRE, f"{management(0)}/24", provider=ipam["provider"], gateway=management(GATEWAY), excludeIps=hosts),
    ]


def rules() -> list[Json]:
    named, server = {"metadata": {"name": "server", "namespace": "shop"}}, {"pod": "server"}
    ports = [{"port": ECHO_PORT, "nodePort": NODE_PORT}]
    service = {"selector": {"pod": "client"}, "type": "NodePort", "clusterIP": SERVICE, "ports": ports}
    policy = {"podSelector": {"matchLabels": server}, "ingress": [{"from": [{"podSelector": {"matchLabels": {"pod": "client"}}}]}]}
    places = {"vpc": "by-egress", "externalSubnet": WIRE, "externalIPs": [management(202)]}
    no_disk = {"requests": {"cpu": "10m"}}  # Kube-OVN would ask for ephemeral storage
    egress = custom(
        "VpcEgressGateway",
        "out",
        internalSubnet="by-egress-pods",
        policies=[{"snat": True, "subnets": ["by-egress-pods"]}],
        resources=no_disk,
        **places,
    )
    return [
        egress | {"metadata": {"name": "out", "namespace": "by-egress"}},
        {"apiVersion": "v1", "kind": "Service", "metadata": {"name": "client", "namespace": "shop"}, "spec": service},
        {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", **named, "spec": policy},
        custom("OvnEip", "fip", externalSubnet="external", type="nat", v4Ip=OVN_FIP),
        custom("OvnEip", "snat", externalSubnet="external", type="nat", v4Ip=OVN_SNAT),
        custom("OvnFip", "fip", ovnEip="fip", ipName="fip.by-ovn"),
        custom("OvnSnatRule", "snat", ovnEip="snat", vpcSubnet="by-ovn-pods"),
        custom("IptablesEIP", "fip", natGwDp="gw", v4ip=NAT_FIP),
        custom("IptablesEIP", "snat", natGwDp="gw", v4ip=NAT_SNAT),
        custom("VpcNatGateway", "gw", vpc="by-nat", subnet="by-nat-pods", lanIp="10.229.0.254", selector=["kubernetes.io/hostname: node3"]),
        custom("IptablesFIPRule", "fip", eip="fip", internalIp=PODS["nat-fip"][2]),
        custom("IptablesSnatRule", "snat", eip="snat", internalCIDR="10.229.0.0/24"),
    ]


def populate(cluster: Cluster) -> None:
    cluster.kubectl("label", "node", "node2", "node3", f"{ANNOTATION}external-gw=true")
    cluster.create(*networks())
    cluster.wait("condition=Ready", *(f"subnet/{obj['metadata']['name']}" for obj in networks() if obj["kind"] == "Subnet"))
    for name, (namespace, node, address) in PODS.items():
        cluster.create(pod_spec(namespace, name, node=node, image=TOOLS, command=ECHO, notes={f"{ANNOTATION}ip_address": address}))
    pods(cluster)
    cluster.create(*(rule for rule in rules() if rule["kind"] != "VpcEgressGateway" or has_egress_gateways(cluster)))


def has_egress_gateways(cluster: Cluster) -> bool:
    """They came with Kube-OVN 1.14."""
    return "vpc-egress-gateways" in cluster.kubectl("get", "crd", "-o", "name")


def pods(cluster: Cluster) -> dict[str, Pod]:
    return {name: cluster.pod(namespace, name) for name, (namespace, _, _) in PODS.items()}


def traffic_of(cluster: Cluster) -> Traffic:
    pod, host = pods(cluster), partial(datacentre.on_host, cluster.plan)
    within = {name: inside(cluster, each) for name, each in pod.items()}
    datacentre.run_folder(cluster.plan, "out").mkdir(exist_ok=True)
    outside = partial(host, "out")  # with the programs of a node

    paths = {
        "Pod to Pod, by a policy": Path(within["client"], PODS["server"][2]),
        **cluster_ip_paths(within["stranger"], SERVICE),
        "ClusterIP, to the client itself": Path(within["client"], SERVICE, pings=False),
        "NodePort": Path(outside, management(2), NODE_PORT, pings=False),
        "natOutgoing": Path(within["client"], management(OUTSIDE)),
        "centralized gateway": Path(within["central"], management(OUTSIDE)),
        "VLAN": Path(partial(host, "vlan20"), PODS["wired"][2]),
        "in a Vpc": Path(within["fip"], PODS["snat"][2]),
        "OvnFip": Path(partial(host, "vlan10"), OVN_FIP),
        "OvnSnatRule": Path(within["snat"], in_vlan(10, OUTSIDE)),
        "FIP of the NAT gateway": Path(outside, NAT_FIP),
        "SNAT of the NAT gateway": Path(within["nat-snat"], management(OUTSIDE)),
    }
    if has_egress_gateways(cluster) and cluster.all("vpc-egress-gateways", "by-egress"):
        paths["egress gateway"] = Path(within["egress"], management(OUTSIDE))
    if cluster.plan.dual:
        paths["Pod to Pod, IPv6"] = Path(within["client"], pod["server"].addresses["6"])
    return Traffic(cluster, paths, {"forbidden by a policy": (pod["stranger"], pod["server"])})


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", OPTIONS), Board()
    build.build_all(plan, board, install=False)
    with ExitStack() as stack:
        stack.callback(teardown.down, plan)
        boot_bare(plan, board)
        cluster = Cluster(plan)
        install_kube_ovn(cluster)
        stack.enter_context(multus(cluster))
        for argv in (cluster.outside_argv(*ECHO), datacentre.on_host(plan, "vlan10", *ECHO)):
            stack.callback(stack.enter_context(subprocess.Popen(argv)).kill)
        populate(cluster)
        yield cluster


def migrate_argv(cluster: Cluster, verb: str, *words: str) -> list[str]:
    if not shutil.which("ovnloom"):
        os.environ["PATH"] += f":{File(sys.executable).parent}"
    values = cluster.plan.folder / "own-values.yaml"
    values.write_text(json.dumps(OWN_VALUES))
    options = [f"--chart={install.CHART}", f"--values={values}"] if verb in ("check", "start") else []
    options += [f"--backup={cluster.plan.folder}/backup"] if verb == "start" else []
    return ko_argv(cluster.plan, "migrate", verb, *options, *words)


def migrate(cluster: Cluster, verb: str, *words: str) -> str:
    done = subprocess.run(migrate_argv(cluster, verb, *words), capture_output=True, text=True, check=False)
    print(done.stdout, done.stderr)
    assert done.returncode == 0
    return done.stdout


def check_new_pod(cluster: Cluster) -> None:
    [new] = cluster.run_pods("shop", pod_spec("shop", f"new-{uuid4().hex[:4]}", node="node2", image=TOOLS, command=("sleep", "infinity")))
    cluster.first_answer(new, ping(PODS["client"][2], seconds=1))  # the network may be Kube-OVN's
    cluster.pings(new, PODS["client"][2])
    cluster.delete("pod", new.name, namespace="shop")


def migrate_with_interruptions(cluster: Cluster, verb: str) -> None:
    """Kills the command once in each of its steps."""
    seen: set[str] = set()
    while True:
        with subprocess.Popen(migrate_argv(cluster, verb), stdout=subprocess.PIPE, text=True, start_new_session=True) as process:
            assert process.stdout
            step = next((line for line in process.stdout if line not in seen), "")
            seen.add(step)
            try:
                assert process.wait(KILLED_AFTER) == 0
            except subprocess.TimeoutExpired:
                os.killpg(process.pid, signal.SIGKILL)
        print(step, end="")
        status = json.loads(migrate(cluster, "status", "--output=json"))
        if status["release"] if verb == "start" else not status["started"]:
            return


def addresses(cluster: Cluster) -> Json:
    of_pods = {name: (pod.uid, pod.addresses, pod.mac) for name, pod in pods(cluster).items()}
    router_ports = cluster.northbound("--columns=name,mac,networks", "list", "Logical_Router_Port")
    return of_pods | {"routers": sorted(router_ports.strip().split("\n\n"))}


def election_timers(cluster: Cluster) -> set[str]:
    timers = set()
    for pod in cluster.all("pod", SYSTEM, "--selector=app=ovn-central"):
        for database in (NB, SB):
            command = ("ovs-appctl", "-t", database.control, "cluster/status", database.name)
            status = cluster.kubectl("-n", SYSTEM, "exec", pod["metadata"]["name"], "--", *command)
            timers.update(re.findall(r"Election timer: (\d+)", status))
    return timers


def check_is_ours(cluster: Cluster) -> None:
    check_new_pod(cluster)
    cluster.eventually(lambda: "Nothing is wrong." in run(ko_argv(cluster.plan, "status")), "a status without problems")
    assert "OVN-" not in cluster.on("node1", "iptables-save")
    assert "kube-ovn" not in cluster.on("node1", "nft", "list", "tables").split()
    assert not [workload["metadata"]["name"] for workload in cluster.all("daemonset,deployment", SYSTEM) if is_kube_ovn(workload)]
    assert election_timers(cluster) == {"5000"}


def test_a_field_that_would_be_lost_blocks_the_takeover(cluster: Cluster) -> None:
    """A field is added to Kube-OVN's CRD, as a newer release does."""
    field = "/spec/versions/0/schema/openAPIV3Schema/properties/spec/properties/novelty"
    patch_crd = ("patch", "crd", "vlans.kubeovn.io", "--type=json", "-p")
    patch_vlan = ("patch", "vlan", "wired", "--type=merge", "-o", "yaml", "-p")
    cluster.kubectl(*patch_crd, json.dumps([{"op": "add", "path": field, "value": {"type": "boolean"}}]))
    try:
        cluster.eventually(lambda: "novelty" in cluster.kubectl(*patch_vlan, '{"spec": {"novelty": true}}'), "the new field")
        done = subprocess.run(migrate_argv(cluster, "start"), capture_output=True, text=True, check=False)
    finally:
        cluster.kubectl(*patch_vlan, '{"spec": {"novelty": null}}')
        cluster.kubectl(*patch_crd, json.dumps([{"op": "remove", "path": field}]))
    assert done.returncode == 1
    assert "Vlan wired\n    spec.novelty: ovnloom does not have this field" in done.stdout
    assert not json.loads(migrate(cluster, "status", "--output=json"))["started"]


def test_takeover(cluster: Cluster) -> None:
    traffic = traffic_of(cluster)
    with traffic.running():
        before = addresses(cluster)
        assert json.loads(migrate(cluster, "check", "--output=json"))["ready"]
        assert "Stopped after node1" in migrate(cluster, "start")
        assert "1 of 3 run ovnloom" in migrate(cluster, "status")
        check_new_pod(cluster)
        migrate(cluster, "start")
        check_is_ours(cluster)
    assert addresses(cluster) == before


def test_rollback(cluster: Cluster) -> None:
    before = addresses(cluster)
    with traffic_of(cluster).running(may_stall=STALLED_BY_ROLLBACK):
        migrate(cluster, "rollback")
        check_new_pod(cluster)
    assert addresses(cluster) == before
    gateways = cluster.kubectl("get", "nodes", f"--selector={ANNOTATION}external-gw=true,!{REMEMBERED}", "-o", "name")
    assert gateways.split() == ["node/node2", "node/node3"]
    assert json.loads(install.run_helm(cluster.plan, "list", "-o", "json"))[0]["name"] == RELEASE


def kill_kube_ovns_switch(cluster: Cluster, node: str) -> None:
    """Kills the container of Kube-OVN's next ovs-ovn on *node* when it has replaced our ovsdb-server, so in the middle of the handover."""

    def database() -> str:
        return cluster.on(node, "cat", "/run/openvswitch/ovsdb-server.pid").strip()

    ours = database()
    cluster.eventually(lambda: database() != ours, "Kube-OVN's ovsdb-server", 600)
    cgroups = cluster.on(node, "cat", f"/proc/{database()}/cgroup")
    container = re.findall(r"[0-9a-f]{64}", cgroups)[-1]
    cluster.on(node, "ctr", "-n", "k8s.io", "tasks", "kill", "--all", "--signal=KILL", container)


def test_rollback_with_a_failed_handover(cluster: Cluster) -> None:
    migrate(cluster, "start")  # it stops after the first node
    with ThreadPoolExecutor() as pool:
        killing = pool.submit(kill_kube_ovns_switch, cluster, "node1")
        said = migrate(cluster, "rollback")
        killing.result()
    assert "could not take over the running switch of node1" in said
    with traffic_of(cluster).running():
        check_new_pod(cluster)


def test_each_step_is_interrupted(cluster: Cluster) -> None:
    with traffic_of(cluster).running(may_stall=STALLED_BY_ROLLBACK):
        migrate_with_interruptions(cluster, "start")
        check_is_ours(cluster)
        migrate_with_interruptions(cluster, "rollback")
        check_new_pod(cluster)


@pytest.mark.parametrize("step", ["node1", "controller"])
def test_rollback_from_the_middle(cluster: Cluster, step: str) -> None:
    before = addresses(cluster)
    with traffic_of(cluster).running():
        migrate(cluster, "start")  # it stops after the first node
        if step != "node1":
            migrate(cluster, "start", f"--stop-after={step}")
        migrate(cluster, "rollback")
        check_new_pod(cluster)
    assert addresses(cluster) == before
