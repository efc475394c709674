"""Harvester's network configuration on a cluster: another CNI plugin makes ``eth0``, Multus runs, and workloads have secondary interfaces.

The objects have the shape of those in Harvester's manual. Pods whose default route is on their secondary interface stand for machines.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from uuid import uuid4

import pytest

from ovnloom.sandbox import build, install, teardown
from ovnloom.sandbox.cluster import boot_bare, ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, Options, in_vlan, make_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ANNOTATION, EXTERNAL_SUBNET, LOAD_BALANCER_CLASS, NETWORKS, TUNNEL_INTERFACE
from tests.addons.helpers import applied, custom
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Cluster, Json, Pod, curl, pod_spec, subnet_spec
from tests.e2e.interfaces import definition
from tests.e2e.multus import multus
from tests.packaging.chart import CHART
from tests.upgrade.test_from_another_cni import install_former_network

pytestmark = pytest.mark.node

VALUES = CHART.parent / "platforms/harvester.yaml"
VPC, TENANT, EXTERNAL = "custom-vpc", "inside.default.ovn", "outside.kube-system.ovn"
WEB, CLIENT, NAT_GATEWAY = "172.20.10.5", "172.20.10.6", "172.20.10.254"
HOST, EIP, EGRESS_IP = in_vlan(10, OUTSIDE), in_vlan(10, 200), in_vlan(10, 220)


def network(name: str, namespace: str, provider: str) -> Json:
    return definition(name, namespace, cniVersion="0.3.1", type="kube-ovn", provider=provider)


NETWORK = [
    network("inside", "default", TENANT),
    network("outside", SYSTEM, EXTERNAL),
    custom("ProviderNetwork", "pn1", defaultInterface="eth2"),
    custom("Vlan", "vlan10", id=10, provider="pn1"),
    custom("Vpc", VPC),
    subnet_spec("inside", "172.20.10.0/24", vpc=VPC, provider=TENANT, natOutgoing=True, enableLb=True),
    subnet_spec(
        "outside", f"{in_vlan(10, 0)}/24", vpc=VPC, provider=EXTERNAL, vlan="vlan10", gateway=in_vlan(10, GATEWAY), excludeIps=[HOST]
    ),
]


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", Options(nodes=2, stack="ipv4")), Board()
    cluster = Cluster(plan)
    build.build_all(plan, board, install=False)
    try:
        boot_bare(plan, board)
        for node in plan.nodes:
            install_former_network(cluster, node)
        install.wait_nodes(plan)
        cluster.kubectl("label", "node", *plan.masters, "--overwrite", "node-role.kubernetes.io/control-plane=true")
        sandbox = plan.folder / "sandbox-values.yaml"
        sandbox.write_text(json.dumps({"ipv4": {"SVC_CIDR": plan.services}}))
        install.helm(plan, VALUES, sandbox)
        install.wait_rollout(plan)
        install.apply_manifests(plan)
        install.wait_pods(plan)
        with multus(cluster):
            cluster.create(*NETWORK)
            yield cluster
    finally:
        teardown.down(plan)


def machine(name: str, node: str, address: str) -> Json:
    own = {f"{TENANT}.kubernetes.io/ip_address": address, f"{TENANT}.kubernetes.io/default_route": "true"}
    pod = pod_spec("default", name, node=node, image=AGNHOST, notes={NETWORKS: "default/inside", **own})
    del pod["spec"]["containers"][0]["readinessProbe"]
    pod["spec"]["containers"][0]["securityContext"] = {"capabilities": {"add": ["NET_ADMIN"]}}  # a guest sets its own routes
    return pod


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Pod:
    """It is on another node than ``web``."""
    _, started = cluster.run_pods("default", machine("web", "node1", WEB), machine("client", "node2", CLIENT))
    cluster.settle()
    return started


def service(name: str, **spec: object) -> Json:
    fields = {"selector": {"pod": "web"}, "ports": [{"port": 80, "targetPort": PORT}], **spec}
    return {"apiVersion": "v1", "kind": "Service", "metadata": {"name": name, "namespace": "default"}, "spec": fields}


def test_vxlan_tunnels_stay_on_the_only_nic_that_the_userspace_datapath_can_use(cluster: Cluster, client: Pod) -> None:
    """tests/agent/test_tunnel_link.py moves them on the kernel's datapath."""
    before = set(cluster.southbound("--columns=ip", "find", "Encap", "type=vxlan").split())
    assert len(before) == len(cluster.plan.nodes)
    cluster.kubectl("annotate", "node", "node1", f"{TUNNEL_INTERFACE}=eth1")
    cluster.kubectl("annotate", "node", "node2", f"{TUNNEL_INTERFACE}=eth0")
    assert "not through eth0" in cluster.warning("", "node2", "TunnelInterfaceUnusable")
    cluster.settle()
    assert set(cluster.southbound("--columns=ip", "find", "Encap", "type=vxlan").split()) == before
    assert cluster.source(client, WEB) == CLIENT
    cluster.kubectl("annotate", "node", "node2", "--overwrite", f"{TUNNEL_INTERFACE}=eth1")


def test_a_service_leads_to_the_secondary_interface(cluster: Cluster, client: Pod) -> None:
    with applied(cluster, service("web")):
        address = cluster.get("service", "web", "default")["spec"]["clusterIP"]
        cluster.first_answer(client, curl(address, 80, seconds=2))
        assert cluster.source(client, address, 80) == CLIENT


def test_a_nat_gateway_translates_both_ways(cluster: Cluster, client: Pod) -> None:
    gateway = custom("VpcNatGateway", "gw1", vpc=VPC, subnet="inside", lanIp=NAT_GATEWAY, externalSubnets=["outside"])
    gateway["metadata"]["annotations"] = {NETWORKS: "default/inside"}
    ports = {"protocol": "tcp", "externalPort": "8888", "internalPort": str(PORT)}
    rules = [
        custom("IptablesEIP", "eip", natGwDp="gw1", externalSubnet="outside", v4ip=EIP),
        custom("IptablesSnatRule", "snat", eip="eip", internalCIDR="172.20.10.0/24"),
        custom("IptablesDnatRule", "dnat", eip="eip", internalIp=CLIENT, **ports),
    ]
    with applied(cluster, gateway, *rules):
        cluster.wait("condition=Ready", "vpc-nat-gateways/gw1", "iptables-snat-rules/snat", "iptables-dnat-rules/dnat")
        cluster.settle()
        cluster.inside(client, "ip", "route", "add", HOST, "via", NAT_GATEWAY)
        cluster.pings(client, HOST)  # it has no route to the Vpc
        assert cluster.hostname("vlan10", EIP, 8888) == "client"
        cluster.inside(client, "ip", "route", "del", HOST)


def test_an_egress_gateway_translates(cluster: Cluster, client: Pod) -> None:
    spec = {"vpc": VPC, "internalSubnet": "inside", "externalSubnet": "outside"}
    spec["selectors"] = [{"podSelector": {"matchLabels": {"pod": "client"}}}]
    gateway = custom("VpcEgressGateway", "out", **spec, internalIPs=["172.20.10.41"], externalIPs=[EGRESS_IP])
    gateway["metadata"]["namespace"] = "default"
    cluster.kubectl("annotate", "namespace", "default", f"{ALLOW_ANY_SENDER}=true")
    with applied(cluster, gateway):
        cluster.wait("condition=Ready", "vpc-egress-gateways/out", namespace="default")
        cluster.settle()
        cluster.pings(client, HOST)


def test_the_vpc_has_a_dns_server(cluster: Cluster, client: Pod) -> None:
    with applied(cluster, service("named"), custom("VpcDns", "dns", vpc=VPC, subnet="inside", replicas=1)):
        cluster.wait("condition=Ready", "vpc-dns/dns")
        cluster.settle(SYSTEM)
        server = cluster.get("vpc-dns", "dns")["status"]["vip"]
        address = cluster.get("service", "named", "default")["spec"]["clusterIP"]
        assert cluster.dig(client, f"@{server}", "named.default.svc.cluster.local.") == [address]


def test_a_load_balancer_leads_to_the_secondary_interface(cluster: Cluster, client: Pod) -> None:
    def ingress() -> list[Json]:
        return list(cluster.get("service", "public", "default")["status"]["loadBalancer"].get("ingress", ()))

    public = service("public", type="LoadBalancer", loadBalancerClass=LOAD_BALANCER_CLASS)
    public["metadata"]["annotations"] = {EXTERNAL_SUBNET: "public"}
    subnet = subnet_spec("public", f"{in_vlan(20, 0)}/24", vlan="vlan20", gateway=in_vlan(20, GATEWAY), excludeIps=[in_vlan(20, OUTSIDE)])
    cluster.kubectl("label", "node", "node2", f"{ANNOTATION}external-gw=true")
    cluster.create(custom("Vlan", "vlan20", id=20, provider="pn1"), subnet)
    connected = {"spec": {"enableExternal": True, "extraExternalSubnets": ["public"]}}
    cluster.kubectl("patch", "vpc", VPC, "--type=merge", "-p", json.dumps(connected))
    with applied(cluster, public):
        cluster.eventually(lambda: bool(ingress()), "the Service's external address")
        cluster.settle("default")
        assert cluster.source("vlan20", ingress()[0]["ip"], 80) == in_vlan(20, OUTSIDE)


def test_status_finds_nothing_wrong(cluster: Cluster, client: Pod) -> None:
    assert "Nothing is wrong." in run(ko_argv(cluster.plan, "status"))
