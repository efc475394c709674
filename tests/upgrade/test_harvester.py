"""Harvester's network configuration on a cluster: another CNI plugin makes ``eth0``, Multus runs, and workloads have secondary interfaces.

The objects and their order are those of Harvester's manual, with the sandbox's NIC, VLAN and external addresses.
Pods whose default route is on their secondary interface stand for machines.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from uuid import uuid4

import pytest

from ovnloom.sandbox import build, install, teardown
from ovnloom.sandbox.cluster import boot_bare, ko_argv
from ovnloom.sandbox.command import CommandFailed, run
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import GATEWAY, OUTSIDE, Options, in_vlan, make_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sdk.names import ANNOTATION, EXTERNAL_SUBNET, LOAD_BALANCER_CLASS, NETWORKS, TUNNEL_INTERFACE
from tests.addons.helpers import applied, custom
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Cluster, Json, Pod, curl, ping, pod_spec, subnet_spec, yaml_stream
from tests.e2e.interfaces import definition
from tests.e2e.multus import multus
from tests.packaging.chart import CHART
from tests.plugins.acl.words import network_policy
from tests.upgrade.test_from_another_cni import install_former_network

pytestmark = pytest.mark.node

VALUES = CHART.parent / "platforms/harvester.yaml"
VPC, INTERNAL, EXTERNAL = "custom-vpc", "subnetinternal", "subnetexternal"
BLOCK, WEB, CLIENT, NAT_GATEWAY = "172.20.10.0/24", "172.20.10.5", "172.20.10.2", "172.20.10.254"
HOST, EIP, EGRESS_IPS = in_vlan(10, OUTSIDE), in_vlan(10, 200), [in_vlan(10, 220), in_vlan(10, 221)]
FIRST_FOUR = "172.20.10.0/30"  # has the machines 2 and 3
Machines = dict[int, Pod]  # by the last byte of their address
Pairs = list[tuple[int, int]]  # of a source and a destination among them


def network(name: str, namespace: str = "default", **more: str) -> Json:
    config = {"type": "kube-ovn", "server_socket": "/run/openvswitch/kube-ovn-daemon.sock", "provider": f"{name}.{namespace}.ovn"}
    return definition(name, namespace, cniVersion="0.3.1", **config, **more)


def subnet(name: str, block: str, gateway: str, provider: str, vpc: str, **more: object) -> Json:
    fields = {"excludeIps": [gateway], "gateway": gateway, "gatewayNode": "", "natOutgoing": False, "private": False, **more}
    return subnet_spec(name, block, provider=provider, vpc=vpc, **fields)


def external_subnet(**more: str) -> Json:
    block, gateway = f"{in_vlan(10, 0)}/24", in_vlan(10, GATEWAY)
    return subnet(EXTERNAL, block, gateway, "vswitchexternal.kube-system.ovn", VPC, default=False, enableLb=True, natOutgoing=True, **more)


NETWORK = [
    network("vswitchinternal"),
    network("vswitchexternal", SYSTEM, master="eth2"),
    custom("Vpc", VPC),
    subnet(INTERNAL, BLOCK, "172.20.10.1", "vswitchinternal.default.ovn", VPC, default=False, enableLb=True, natOutgoing=True),
    external_subnet(),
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
            apply(cluster, *NETWORK)
            yield cluster
    finally:
        teardown.down(plan)


def apply(cluster: Cluster, *objects: Json) -> None:
    cluster.kubectl("apply", "-f", "-", stdin=yaml_stream(objects))


def change(cluster: Cluster, kind: str, name: str, **spec: object) -> None:
    cluster.kubectl("patch", kind, name, "--type=merge", "-p", json.dumps({"spec": spec}))


def machine(name: str, node: str, address: str, attached: str = "vswitchinternal") -> Json:
    prefix = f"{attached}.default.ovn.kubernetes.io"
    notes = {NETWORKS: f"default/{attached}", f"{prefix}/ip_address": address, f"{prefix}/default_route": "true"}
    pod = pod_spec("default", name, node=node, image=AGNHOST, notes=notes)
    pod["metadata"]["labels"]["vm.kubevirt.io/name"] = name
    del pod["spec"]["containers"][0]["readinessProbe"]
    pod["spec"]["containers"][0]["securityContext"] = {"capabilities": {"add": ["NET_ADMIN"]}}  # a guest sets its own routes
    return pod


@pytest.fixture(scope="module")
def client(cluster: Cluster) -> Pod:
    """It is on another node than ``web``."""
    _, started = cluster.run_pods("default", machine("web", "node1", WEB), machine("client", "node2", CLIENT))
    cluster.settle()
    return started


@pytest.fixture(scope="module")
def nat_gateway(cluster: Cluster) -> None:
    """The gateway runs before its external Subnet is moved to the VLAN."""
    gateway = custom("VpcNatGateway", "gw1", vpc=VPC, subnet=INTERNAL, lanIp=NAT_GATEWAY, externalSubnets=[EXTERNAL])
    gateway["metadata"]["annotations"] = {NETWORKS: "default/vswitchinternal"}
    apply(cluster, gateway)
    cluster.wait("condition=Ready", "vpc-nat-gateways/gw1")
    apply(cluster, custom("ProviderNetwork", "pn1", defaultInterface="eth2"), custom("Vlan", "vlan10", id=10, provider="pn1"))
    apply(cluster, external_subnet(vlan="vlan10"))
    cluster.wait("condition=Ready", "provider-networks/pn1", f"subnet/{EXTERNAL}")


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


@pytest.mark.usefixtures("nat_gateway")
def test_a_nat_gateway_translates_both_ways(cluster: Cluster, client: Pod) -> None:
    ports = {"protocol": "tcp", "externalPort": "8888", "internalPort": str(PORT)}
    rules = [
        custom("IptablesEIP", "eip", natGwDp="gw1", externalSubnet=EXTERNAL, v4ip=EIP),
        custom("IptablesSnatRule", "snat", eip="eip", internalCIDR=BLOCK),
        custom("IptablesDnatRule", "dnat", eip="eip", internalIp=CLIENT, **ports),
    ]
    with applied(cluster, *rules):
        cluster.wait("condition=Ready", "vpc-nat-gateways/gw1", "iptables-snat-rules/snat", "iptables-dnat-rules/dnat")
        cluster.settle()
        cluster.inside(client, "ip", "route", "replace", "default", "via", NAT_GATEWAY)
        cluster.pings(client, HOST)  # it has no route to the Vpc
        assert cluster.hostname("vlan10", EIP, 8888) == "client"
        cluster.inside(client, "ip", "route", "replace", "default", "via", "172.20.10.1")


@pytest.mark.usefixtures("nat_gateway")
@pytest.mark.parametrize("sources", ["policies", "selectors"])
def test_an_egress_gateway_translates(cluster: Cluster, client: Pod, sources: str) -> None:
    chosen = {"policies": {"snat": True, "subnets": [INTERNAL]}, "selectors": {"podSelector": {"matchLabels": {"pod": "client"}}}}
    gateway = custom("VpcEgressGateway", sources, vpc=VPC, replicas=2, internalSubnet=INTERNAL, externalSubnet=EXTERNAL)
    gateway["metadata"]["namespace"] = "default"
    gateway["spec"] |= {
        sources: [chosen[sources]],
        "bfd": {"enabled": True, "minRX": 1000, "minTX": 1000, "multiplier": 3},
        "internalIPs": ["172.20.10.41", "172.20.10.51"],
        "externalIPs": EGRESS_IPS,
        "bandwidth": {"ingress": 10, "egress": 10},
    }
    change(cluster, "vpc", VPC, bfdPort={"enabled": True, "ip": "10.255.255.255"})
    with applied(cluster, gateway):
        cluster.wait("condition=Ready", f"vpc-egress-gateways/{sources}", namespace="default")
        cluster.settle()
        cluster.pings(client, HOST)
    replicas = f"--selector={ANNOTATION}vpc-egress-gateway"
    cluster.eventually(lambda: not cluster.all("pod", "default", replicas), "the end of the replicas")


def test_the_vpc_has_a_dns_server(cluster: Cluster, client: Pod) -> None:
    with applied(cluster, service("named"), custom("VpcDns", "dns", vpc=VPC, subnet=INTERNAL, replicas=1)):
        cluster.wait("condition=Ready", "vpc-dns/dns")
        cluster.settle(SYSTEM)
        server = cluster.get("vpc-dns", "dns")["status"]["vip"]
        address = cluster.get("service", "named", "default")["spec"]["clusterIP"]
        assert cluster.dig(client, f"@{server}", "named.default.svc.cluster.local.") == [address]


@pytest.mark.usefixtures("nat_gateway")
def test_a_load_balancer_leads_to_the_secondary_interface(cluster: Cluster, client: Pod) -> None:
    def ingress() -> list[Json]:
        return list(cluster.get("service", "public", "default")["status"]["loadBalancer"].get("ingress", ()))

    public = service("public", type="LoadBalancer", loadBalancerClass=LOAD_BALANCER_CLASS)
    public["metadata"]["annotations"] = {EXTERNAL_SUBNET: "public"}
    on_vlan = subnet_spec("public", f"{in_vlan(20, 0)}/24", vlan="vlan20", gateway=in_vlan(20, GATEWAY), excludeIps=[in_vlan(20, OUTSIDE)])
    cluster.kubectl("label", "node", "node2", f"{ANNOTATION}external-gw=true")
    cluster.create(custom("Vlan", "vlan20", id=20, provider="pn1"), on_vlan)
    change(cluster, "vpc", VPC, enableExternal=True, extraExternalSubnets=["public"])
    with applied(cluster, public):
        cluster.eventually(lambda: bool(ingress()), "the Service's external address")
        cluster.settle("default")
        assert cluster.source("vlan20", ingress()[0]["ip"], 80) == in_vlan(20, OUTSIDE)


def isolated_subnet(*acls: Json) -> Json:
    return subnet("vswitch1", BLOCK, "172.20.10.1", "vswitch1.default.ovn", "vpc1", acls=list(acls))


@pytest.fixture(scope="module")
def machines(cluster: Cluster) -> Machines:
    """They are in a Vpc without gateways or Services."""
    apply(cluster, network("vswitch1"), custom("Vpc", "vpc1"), isolated_subnet())
    numbers = (2, 3, 4, 6)
    pods = [machine(f"vm{number}", cluster.plan.nodes[number % 2], f"172.20.10.{number}", "vswitch1") for number in numbers]
    return dict(zip(numbers, cluster.run_pods("default", *pods), strict=True))


def check(cluster: Cluster, machines: Machines, allowed: Pairs, blocked: Pairs) -> None:
    cluster.settle("default")
    for source, destination in allowed:
        assert cluster.hostname(machines[source], f"172.20.10.{destination}") == f"vm{destination}"
    for source, destination in blocked:
        assert cluster.is_blocked(machines[source], curl(f"172.20.10.{destination}", PORT, seconds=1)), (source, destination)


def acl(action: str, direction: str, match: str, priority: int = 1005) -> Json:
    return {"action": action, "direction": direction, "match": match, "priority": priority}


DROP_FIRST_FOUR = [acl("drop", "to-lport", f"ip4.dst == {FIRST_FOUR}"), acl("drop", "from-lport", f"ip4.src == {FIRST_FOUR}")]
ALLOW_SECOND = [acl("allow", "to-lport", "ip4.dst == 172.20.10.2", 1006), acl("allow", "from-lport", "ip4.src == 172.20.10.2", 1006)]
ACLS = {
    "a block": (DROP_FIRST_FOUR, [(4, 6)], [(2, 3), (2, 4), (4, 3)]),
    "an exception": ([*ALLOW_SECOND, *DROP_FIRST_FOUR], [(2, 4), (4, 2)], [(3, 4), (4, 3)]),
    "one direction": ([acl("drop", "to-lport", "ip4.dst == 172.20.10.2")], [(2, 3), (2, 4)], [(3, 2), (4, 2)]),
}


@pytest.mark.parametrize(("acls", "allowed", "blocked"), ACLS.values(), ids=ACLS)
def test_acls_isolate_machines(cluster: Cluster, machines: Machines, acls: list[Json], allowed: Pairs, blocked: Pairs) -> None:
    apply(cluster, isolated_subnet(*acls))
    try:
        check(cluster, machines, allowed, blocked)
    finally:
        apply(cluster, isolated_subnet())


def test_an_acl_blocks_a_source_port(cluster: Cluster, machines: Machines) -> None:
    request = curl("172.20.10.4", PORT, seconds=2)
    apply(cluster, isolated_subnet(acl("drop", "from-lport", "ip4.src == 172.20.10.6 && tcp.src == 9501")))
    try:
        cluster.settle()
        cluster.inside(machines[6], *request, "--local-port", "9502")
        with pytest.raises(CommandFailed, match=r"[Tt]ime"):
            cluster.inside(machines[6], *request, "--local-port", "9501")
    finally:
        apply(cluster, isolated_subnet())


INGRESS = {"ingress": [{"from": [{"ipBlock": {"cidr": FIRST_FOUR}}]}]}
EGRESS = {"egress": [{"to": [{"ipBlock": {"cidr": FIRST_FOUR}}]}]}
THIRD = {"podSelector": {"matchLabels": {"vm.kubevirt.io/name": "vm3"}}}
POLICIES = {
    "both directions": (INGRESS | EGRESS, [(2, 3), (3, 2)], [(2, 4), (4, 2), (4, 6)]),
    "ingress": (INGRESS, [(2, 3), (3, 4)], [(4, 2), (4, 6)]),
    "egress": (EGRESS | {"policyTypes": ["Egress"]}, [(2, 3), (4, 3)], [(2, 4), (4, 6)]),
    "one machine": (INGRESS | EGRESS | THIRD, [(2, 3), (3, 2), (4, 2), (4, 6)], [(3, 4), (4, 3)]),
}


@pytest.mark.parametrize(("spec", "allowed", "blocked"), POLICIES.values(), ids=POLICIES)
def test_policies_isolate_machines(cluster: Cluster, machines: Machines, spec: Json, allowed: Pairs, blocked: Pairs) -> None:
    with applied(cluster, network_policy("ip-block", "default", **spec)):
        check(cluster, machines, allowed, blocked)


def test_a_private_subnet_admits_only_the_allowed_ones(cluster: Cluster, machines: Machines) -> None:
    block, address = "172.20.20.0/24", "172.20.20.3"
    apply(cluster, network("vswitch2"), subnet("vswitch2", block, "172.20.20.1", "vswitch2.default.ovn", "vpc1", enableDHCP=True))
    cluster.run_pods("default", machine("neighbour", "node2", address, "vswitch2"))
    cluster.settle()
    cluster.pings(machines[6], address)
    change(cluster, "subnet", "vswitch1", private=True)
    cluster.settle()
    assert cluster.is_blocked(machines[6], ping(address, seconds=1))
    change(cluster, "subnet", "vswitch1", allowSubnets=[block])
    cluster.settle()
    cluster.pings(machines[6], address)


def test_peered_vpcs_reach_each_other(cluster: Cluster) -> None:
    pods = []
    for own, other in ((1, 2), (2, 1)):
        vpc, attached = f"vpcpeer-{own}", f"vswitch{own + 2}"
        apply(cluster, network(attached), custom("Vpc", vpc))
        apply(cluster, subnet(f"subnet{own}", f"{own}0.0.0.0/24", f"{own}0.0.0.1", f"{attached}.default.ovn", vpc))
        peering = {"localConnectIP": f"169.254.0.{own}/30", "remoteVpc": f"vpcpeer-{other}"}
        route = {"cidr": f"{other}0.0.0.0/16", "nextHopIP": f"169.254.0.{other}"}
        change(cluster, "vpc", vpc, vpcPeerings=[peering], staticRoutes=[route])
        pods.append(machine(vpc, f"node{own}", f"{own}0.0.0.2", attached))
    first, second = cluster.run_pods("default", *pods)
    cluster.settle()
    assert cluster.source(first, "20.0.0.2") == "10.0.0.2"
    assert cluster.source(second, "10.0.0.2") == "20.0.0.2"


@pytest.mark.usefixtures("nat_gateway")
def test_status_finds_only_the_manuals_needless_field(cluster: Cluster) -> None:
    said = run(ko_argv(cluster.plan, "status"), check=False)
    assert "1 problem" in said and f"{EXTERNAL}: spec.natOutgoing: has no effect" in said
    change(cluster, "subnet", EXTERNAL, natOutgoing=False)
    cluster.settle()
    assert "Nothing is wrong." in run(ko_argv(cluster.plan, "status"))
