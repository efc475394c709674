"""Where two features meet outside of the table of all paths: the packet passes, or an object says why not."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.trace.comparison import _same
from ovnloom.cli.trace.live import TraceResult
from ovnloom.cli.trace.walk import Verdict
from ovnloom.core.kube.status import status_json
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.natgateway.model import GATEWAYS
from ovnloom.plugins.natgateway.rules import SNAT_RULES
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.model import SWITCH_LB_RULES
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import IPS
from ovnloom.sdk.names import APPLIED_SPEC, IP_ADDRESS, LOGICAL_ROUTER, LOGICAL_SWITCH, POD_MTU, ROUTES, USERSPACE_DATAPATH
from ovnloom.sdk.node import NextHop, PodRoute
from ovnloom.sdk.routes import ONLY_EXTRA
from ovnloom.sdk.testing import FakeCluster, node, pod
from tests.cli.test_trace import traced
from tests.plugins.nat.test_rules import E1, E2, cluster, dnat, fip, snat
from tests.plugins.nat.test_ways import DEFAULT, FAR, note
from tests.plugins.nat.words import told
from tests.plugins.natgateway import objects as nat_gateway
from tests.plugins.service.words import service
from tests.plugins.vpc.objects import gateway, manifest, physical

__all__ = ["cluster"]
LAB = [
    manifest("Vpc", "blue", namespaces=["shop", "lab"], staticRoutes=[DEFAULT]),
    *physical("lab", "10.7.0.0/24", tag=7, vpc="blue", u2oInterconnection=True, namespaces=["lab"]),
]


@pytest.mark.parametrize("rule", [fip(ipName="c.lab"), snat(vpcSubnet="lab")], ids=["OvnFip", "OvnSnatRule"])
def test_nat_for_a_vlan_of_a_custom_vpc(cluster: FakeCluster, rule: dict[str, Any]) -> None:
    cluster.apply(*LAB)
    cluster.apply(pod("c", "lab"), rule)
    outcome = traced(cluster, "lab/c", f"{FAR}:80").journey.outcome
    assert outcome.verdict.passes and str(outcome.seen) == E1


def test_whom_such_a_vpc_does_not_answer(cluster: FakeCluster) -> None:
    cluster.apply(fip(), *LAB)
    assert "hosts in 10.7.0.0/24 get no reply" in note(cluster, "f") and "userspace" not in note(cluster, "f")
    cluster.apply(node("n1", annotations={USERSPACE_DATAPATH: "true", POD_MTU: "1400"}))
    assert "Pods on a VLAN of this Vpc" in note(cluster, "f")


def test_a_trace_reaches_a_distributed_ovnfip_of_the_same_vpc(cluster: FakeCluster) -> None:
    cluster.apply(gateway(2), pod("c", "shop", "n2"), fip(ipName="c.shop", type="distributed"), snat(ovnEip="e2", ipName="b.shop"))
    trace = traced(cluster, "shop/b", f"{E1}:80")
    assert trace.journey.outcome.verdict.passes and str(trace.journey.outcome.seen) == E2
    assert trace.packet.eth_dst == cluster.rows("Logical_Router_Port")["blue-blue-1"]["mac"]


def test_an_isolated_pod_of_a_custom_vpc_reaches_itself(cluster: FakeCluster) -> None:
    identity = {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "deny", "namespace": "shop"}}
    cluster.apply(dnat(), {**identity, "spec": {"podSelector": {}}})
    assert [traced(cluster, f"shop/{client}", f"{E1}:80").desired.verdict.passes for client in "ab"] == [True, False]


def test_the_holder_of_a_vip_is_named(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vip", "v", subnet="blue-1"), dnat(ipType="vip", ipName="v"))
    assert "the Pod that holds the Vip" in note(cluster, "d")


def test_a_drop_that_others_may_overrule_gets_a_warning(cluster: FakeCluster) -> None:
    drop = {"action": "drop", "match": f"ip4.dst == {FAR}"}
    cluster.apply(fip(), manifest("Vpc", "blue", policyRoutes=[{**drop, "priority": 29900}]))
    assert not told(cluster, "blue") and not traced(cluster, "shop/a", f"{FAR}:80").desired.verdict.passes
    cluster.apply(manifest("Vpc", "blue", policyRoutes=[{**drop, "priority": 1000}]))
    assert "use 29900 or more" in told(cluster, "blue")


@pytest.mark.parametrize(("match", "warns"), [("ip", True), ("ip4.dst == 192.0.2.0/24", False)])
def test_a_stateless_acl_for_all_destinations_gets_a_warning(cluster: FakeCluster, match: str, warns: bool) -> None:
    acl = {"direction": "from-lport", "priority": 1500, "match": match, "action": "allow-stateless"}
    cluster.apply(manifest("Subnet", "blue-1", acls=[acl]))
    assert ("need connection tracking" in told(cluster, "blue-1")) == warns


def test_a_subnet_without_the_family_of_the_dns_server_gets_a_warning(cluster: FakeCluster) -> None:
    cluster.apply(service("kube-dns", "kube-system", clusterIPs=["10.96.0.10"]), manifest("Subnet", "six", cidrBlock="fd00:6::/64"))
    assert "cannot reach the DNS server 10.96.0.10" in told(cluster, "six") and not told(cluster, "blue-1")


def test_a_nat_gateway_reaches_all_of_its_grown_subnet() -> None:
    cluster = nat_gateway.serving(manifest("Subnet", "web", cidrBlock=nat_gateway.LAN.replace("10.0.1.0/24", "10.0.0.0/23")))
    assert PodRoute("10.0.0.0/23", (NextHop("eth0"),)) in nat_gateway.state(cluster)


def test_two_nat_gateways_with_one_target_say_so() -> None:
    cluster = nat_gateway.serving(nat_gateway.gateway("second"), nat_gateway.eip("e1"), nat_gateway.eip("e2", natGwDp="second"))
    nat_gateway.apply(cluster, nat_gateway.dnat("one", "e1", 80), nat_gateway.dnat("two", "e2", 80, to=8001))
    assert not told(cluster, "one")
    nat_gateway.apply(cluster, nat_gateway.dnat("two", "e2", 80))
    assert "through gateway second" in told(cluster, "one") and "through gateway gw" in told(cluster, "two")


def test_an_ovnsnatrule_names_the_traffic_that_passes_it_by(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[]), snat(vpcSubnet="blue-1"))
    assert "no route of Vpc blue leads through Subnet external" in note(cluster, "s")
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[DEFAULT]))
    assert not note(cluster, "s")
    cluster.apply(*physical("other", "10.8.0.0/24", tag=8), manifest("Vpc", "blue", extraExternalSubnets=["other"]))
    assert "in Subnet other are reached directly" in note(cluster, "s")
    cluster.apply(manifest("OvnEip", "o", externalSubnet="other"), manifest("OvnSnatRule", "o", ovnEip="o", vpcSubnet="blue-1"))
    assert not note(cluster, "s")


def test_an_iptablessnatrule_says_that_no_route_leads_to_its_gateway() -> None:
    rule = manifest("IptablesSnatRule", "s", eip="e1", internalCIDR="10.0.1.0/24")
    cluster = nat_gateway.serving(nat_gateway.eip("e1"), rule, manifest("Vpc", "blue", staticRoutes=[]))
    assert "no route of Vpc" in str(bytes(status_json(cluster.get(SNAT_RULES, "s"))))
    spec = cluster.get(GATEWAYS, "gw").spec
    cluster.apply(manifest("Vpc", spec.vpc, staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": spec.lan_ip.partition(",")[0]}]))
    assert "no route of Vpc" not in str(bytes(status_json(cluster.get(SNAT_RULES, "s"))))


def test_a_default_route_does_not_make_a_cluster_ip_a_target(cluster: FakeCluster) -> None:
    to_pod = {"cidr": "0.0.0.0/0", "nextHopIP": cluster.get(IPS, "b.shop").addresses[0]}
    cluster.apply(manifest("Vpc", "blue", staticRoutes=[to_pod]), dnat(ipName="", vpc="blue", v4Ip="10.96.0.10"))
    assert "a ClusterIP cannot be a target" in told(cluster, "d")
    cluster.apply(dnat(ipName="", vpc="blue", v4Ip="192.168.77.1"))  # any other address can be behind the Pod
    assert any("192.168.77.1" in str(row) for row in cluster.rows("Load_Balancer").values())


def test_a_switch_lb_rule_inside_a_subnet_asks_for_its_vip(cluster: FakeCluster) -> None:
    cluster.apply(
        manifest("SwitchLBRule", "r", vip="10.16.0.200", endpoints=["192.0.2.9"], ports=[{"port": 80, "targetPort": 80, "protocol": "TCP"}])
    )
    assert "cannot resolve 10.16.0.200" in str(bytes(status_json(cluster.get(SWITCH_LB_RULES, "r"))))
    cluster.apply(manifest("Vip", "r", subnet="ovn-default", v4ip="10.16.0.200", type="switch_lb_vip"))
    assert "cannot resolve" not in str(bytes(status_json(cluster.get(SWITCH_LB_RULES, "r"))))


def test_a_vpc_can_stay_out_of_the_default_external_subnet(cluster: FakeCluster) -> None:
    vpc = manifest("Vpc", "blue", extraExternalSubnets=["other"], staticRoutes=[])
    cluster.apply(*physical("other", "10.8.0.0/24", tag=8), vpc)
    assert {"blue-external", "blue-other"} <= cluster.rows("Logical_Router_Port").keys()
    cluster.apply({**vpc, "metadata": {"name": "blue", "annotations": {ONLY_EXTRA: "true"}}})
    assert {"blue-external", "blue-other"} & cluster.rows("Logical_Router_Port").keys() == {"blue-other"}


def test_listed_ipv6_endpoints_are_said_to_be_unchecked(cluster: FakeCluster) -> None:
    cluster.apply(
        manifest(
            "SwitchLBRule", "r", vip="fd99::1", endpoints=["fd98::1", "fd98::2"], ports=[{"port": 80, "targetPort": 80, "protocol": "TCP"}]
        )
    )
    assert "IPv6 addresses get no health checks" in told(cluster, "r")


def test_an_egress_acl_on_a_vlan_applies_again_between_nodes(cluster: FakeCluster) -> None:
    allow = {"direction": "from-lport", "priority": 1600, "match": 'inport == "c.lab"', "action": "allow-related"}
    drop = {"direction": "from-lport", "priority": 1500, "match": "ip4.dst == 10.7.0.0/24", "action": "drop"}
    cluster.apply(gateway(2), *LAB, manifest("Subnet", "lab", acls=[allow, drop]))
    cluster.apply(pod("c", "lab", "n1"), pod("d", "lab", "n2"))
    assert "spec.acls[1]: on a VLAN it applies again" in told(cluster, "lab")
    desired = traced(cluster, "lab/c", "lab/d:80").desired
    assert desired.ends_between_nodes
    assert _same(desired, TraceResult(Verdict.ALLOWED, "d.lab")) is None  # ovn-trace does not see the second node
    cluster.apply(manifest("Subnet", "lab", allowEWTraffic=True))
    assert traced(cluster, "lab/c", "lab/d:80").desired.verdict.passes


def test_a_one_way_reroute_gets_a_warning(cluster: FakeCluster) -> None:
    reroute = {"priority": 31500, "match": "ip4.src == 10.9.0.0/24", "action": "reroute", "nextHopIP": "10.16.0.77"}
    cluster.apply(manifest("Vpc", "ovn-cluster", policyRoutes=[reroute]))
    assert "asymmetricRouting" not in told(cluster, "ovn-cluster")
    cluster.apply(pod("firewall", annotations={IP_ADDRESS: "10.16.0.77"}))
    assert "if replies bypass the Pod at 10.16.0.77" in told(cluster, "ovn-cluster")


def test_a_rule_names_routes_of_its_target_that_bypass_the_router(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Subnet", "own", vpc="blue", cidrBlock="10.9.0.0/24"))
    for gateway_ip, bypasses in (("10.9.0.1", False), ("10.9.0.9", True)):
        routes = f'[{{"dst": "192.0.2.0/24", "gw": "{gateway_ip}"}}]'
        cluster.apply(pod("c", "shop", annotations={LOGICAL_SWITCH: "own", ROUTES: routes}), fip(ipName="c.shop"))
        assert ("past the router" in note(cluster, "f")) == bypasses


def test_a_switch_lb_rule_names_a_vip_of_the_wrong_type(cluster: FakeCluster) -> None:
    cluster.apply(manifest("Vip", "r", subnet="ovn-default", v4ip="10.16.0.200"))
    ports = [{"port": 80, "targetPort": 80, "protocol": "TCP"}]
    cluster.apply(manifest("SwitchLBRule", "r", vip="10.16.0.200", endpoints=["192.0.2.9"], ports=ports))
    assert "recreate Vip r with spec.type" in str(bytes(status_json(cluster.get(SWITCH_LB_RULES, "r"))))


def test_the_external_port_of_a_hub_has_the_mtu_of_its_spoke(cluster: FakeCluster) -> None:
    for own, other, host in (("blue", "spoke", 1), ("spoke", "blue", 2)):
        cluster.apply(manifest("Vpc", own, vpcPeerings=[{"remoteVpc": other, "localConnectIP": f"169.254.0.{host}/30"}]))
    cluster.apply(manifest("Subnet", "narrow", vpc="spoke", cidrBlock="10.9.0.0/24", mtu=1300))
    assert "'gateway_mtu': '1300'" in str(cluster.rows("Logical_Router_Port")["blue-external"])


def test_a_marked_reply_reaches_the_node_without_its_mark(cluster: FakeCluster) -> None:
    """With the kernel's datapath the mark would survive the node, and a reply from a hostPort to a Pod elsewhere would come back to it."""
    reroute = {"priority": 29900, "match": "ip4", "action": "reroute", "nextHopIP": "10.16.0.77"}
    cluster.apply(manifest("Vpc", "ovn-cluster", policyRoutes=[reroute]))
    on_join = [row for key, row in cluster.rows("QoS").items() if key.startswith("join|") and row["direction"] == "from-lport"]
    assert [(row["match"], row["action"]) for row in on_join] == [("pkt.mark == 32", {"mark": 0})]


def test_the_last_valid_spec_survives_kubectl_replace(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    before, invalid = cluster.rows("NAT"), fip(ovnEip="nowhere")
    invalid["metadata"]["annotations"] = {APPLIED_SPEC: None}
    cluster.apply(invalid)
    assert before and cluster.rows("NAT") == before == cluster.restarted().rows("NAT")


def test_policies_of_a_hub_see_the_packets_of_its_spoke(cluster: FakeCluster) -> None:
    """As those of a NAT or egress gateway, and without a default route."""
    for own, other, host, block in (("hub", "spoke", 1, "10.9.2.0/24"), ("spoke", "hub", 2, "0.0.0.0/0")):
        peering = {"remoteVpc": other, "localConnectIP": f"169.254.0.{host}/30"}
        cluster.apply(manifest("Vpc", own, vpcPeerings=[peering], staticRoutes=[{"cidr": block, "nextHopIP": f"169.254.0.{3 - host}"}]))
        cluster.apply(manifest("Subnet", f"{own}-pods", vpc=own, cidrBlock=f"10.9.{host}.0/24", namespaces=[own]))
        cluster.apply(pod("p", own, annotations={IP_ADDRESS: f"10.9.{host}.9"}))
    reroute = {"priority": 100, "match": "ip4.src == 10.9.2.0/24", "action": "reroute", "nextHopIP": "10.9.1.9"}
    cluster.apply(manifest("Vpc", "hub", policyRoutes=[reroute]))
    assert "p.hub" in str(traced(cluster, "spoke/p", f"{FAR}:80").journey.outcome)


@pytest.mark.parametrize(
    ("pods", "port", "allowed"),
    [
        ({"matchLabels": {"k8s-app": "kube-dns"}}, 1053, True),
        ({}, 1053, True),
        ({}, 53, False),
        ({"matchLabels": {"k8s-app": "other"}}, 1053, False),
        ({"matchExpressions": [{"key": "canary", "operator": "DoesNotExist"}]}, 1053, False),
    ],
)
def test_an_egress_rule_for_the_dns_pods_holds_in_a_custom_vpc(cluster: FakeCluster, pods: object, port: int, allowed: bool) -> None:
    ports = [{"port": 53, "targetPort": 1053, "protocol": "TCP"}]
    cluster.apply({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "kube-system"}})
    cluster.apply(service("kube-dns", "kube-system", ports=ports, selector={"k8s-app": "kube-dns"}), pod("c", "shop"))
    spec = {"policyTypes": ["Egress"], "egress": [{"to": [{"namespaceSelector": {}, "podSelector": pods}], "ports": [{"port": port}]}]}
    metadata = {"name": "dns", "namespace": "shop"}
    cluster.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": metadata, "spec": spec})
    assert ("ip4.dst == 10.96.0.10 && (tcp.dst == 53)" in str(cluster.rows("ACL"))) == allowed
    cluster.apply(manifest("Subnet", "shadow", vpc="blue", cidrBlock="10.96.0.0/24"))
    assert "10.96.0.10" not in str(cluster.rows("ACL"))


def test_a_nat_gateway_says_that_it_translates_no_source() -> None:
    cluster = nat_gateway.serving(nat_gateway.eip("out", 7), internalSubnets=["db"])
    assert "IptablesSnatRule" in str(cluster.get(GATEWAYS, "gw").status.conditions)
    nat_gateway.apply(cluster, nat_gateway.snat("all", "out", "10.0.0.0/16"))
    assert "IptablesSnatRule" not in str(cluster.get(GATEWAYS, "gw").status.conditions)


def test_a_private_subnet_says_who_shares_its_cidr_on_the_vlan(cluster: FakeCluster) -> None:
    cluster.apply(*physical("mine", "10.7.0.0/24", tag=7, private=True), *physical("apart", "10.8.0.0/24", tag=7, vpc="blue"))
    assert not told(cluster, "mine")
    cluster.apply(*physical("theirs", "10.7.0.0/24", tag=7, vpc="blue"))
    assert "also the Pods of Subnet theirs" in told(cluster, "mine")


def test_a_fip_says_that_large_replies_may_be_lost(cluster: FakeCluster) -> None:
    cluster.apply(fip())
    assert "UDP replies" not in note(cluster, "f")
    cluster.apply(manifest("Subnet", "narrow", vpc="blue", cidrBlock="10.9.0.0/24", mtu=1300))
    assert "UDP replies above 1300 bytes" in note(cluster, "f")


def test_a_lost_database_gets_the_port_of_an_interconnection_back(cluster: FakeCluster) -> None:
    cluster.apply(*physical("lab", "10.7.0.0/24", tag=7, u2oInterconnection=True))
    before = cluster.rows("Logical_Router_Port")["ovn-cluster-lab"].columns
    cluster.database = type(cluster.database)()
    assert cluster.restarted().rows("Logical_Router_Port")["ovn-cluster-lab"].columns == before


def test_ports_of_nodes_do_not_lead_into_a_custom_vpc(cluster: FakeCluster) -> None:
    ports = [{"containerPort": 80, "hostPort": 8080}]
    by_node = service("web", "shop", type="NodePort")
    by_node["metadata"]["annotations"] = {LOGICAL_ROUTER: "blue"}
    for namespace in ("shop", "default"):
        plain = pod("hosted", namespace)
        cluster.apply({**plain, "spec": {**plain["spec"], "containers": [{"ports": ports}]}})
    cluster.apply(by_node, service(type="NodePort", clusterIP="10.96.0.11"))
    warned = {(one.key.namespace, one.key.name) for one in cluster.failures if "nodes forward no connections into Vpc" in one.message}
    assert warned == {("shop", "hosted"), ("shop", "web")}


def test_policies_do_not_see_through_kube_proxy() -> None:
    cluster = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin, AclPlugin)
    cluster.apply(manifest("Subnet", "proxied", cidrBlock="10.77.0.0/24", enableLb=False))
    assert not cluster.failures
    cluster.apply({"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": {"name": "p", "namespace": "d"}, "spec": {}})
    assert [one.key.name for one in cluster.failures if "egress policies must allow ClusterIPs" in one.message] == ["proxied"]
