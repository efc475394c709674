"""Known limitations that objects or the state of nodes reveal are told by an Event or a condition, and only while they apply."""

from __future__ import annotations

from typing import Any

from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.ovn.ops import Update
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.nat.rules import OVN_FIPS, OVN_SNAT_RULES
from ovnloom.plugins.natgateway.model import GATEWAYS
from ovnloom.plugins.natgateway.rules import FIP_RULES
from ovnloom.plugins.speaker.plugin import SpeakerPlugin
from ovnloom.plugins.vpc.model import VPCS
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.plugins.vpc.settings import VpcConfig
from ovnloom.plugins.vpcnode.agent import VpcNodeAgent
from ovnloom.sdk import PODS, SUBNETS, Kind
from ovnloom.sdk.names import BGP, IP_ADDRESS, LOGICAL_SWITCH, POD_MTU, SUBMARINER_GATEWAY
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, cluster_with, node, pod
from tests.copies import default_cluster
from tests.plugins.gateway import conftest as gateways
from tests.plugins.nat.test_rules import NAT, fip, snat
from tests.plugins.nat.words import eip, outside
from tests.plugins.natgateway import objects as nat
from tests.plugins.subnet.test_live_migration import Machine
from tests.plugins.underlay import objects as underlay
from tests.plugins.vpc.objects import gateway, manifest, physical
from tests.plugins.vpcnode.test_vpcnode import cluster_of


def note(cluster: FakeCluster, kind: Kind[Any], name: str) -> str:
    """Return the message of the condition ``Ready``, which must be true."""
    [ready] = (one for one in plain(cluster.get(kind, name))["status"]["conditions"] if one["type"] == "Ready")
    assert ready["status"] == "True", ready
    return str(ready.get("message", ""))


def events(cluster: FakeCluster, reason: str) -> list[str]:
    return [failure.message for failure in cluster.failures if failure.reason == reason]


def test_a_next_hop_that_nobody_has() -> None:
    cluster = default_cluster()
    routes = [{"cidr": "0.0.0.0/0", "nextHopIP": "10.20.0.9"}, {"cidr": "10.9.0.0/16", "nextHopIP": "10.20.0.1"}]
    policies = [{"priority": 100, "match": "ip6", "action": "reroute", "nextHopIP": "fd20::9"}]
    cluster.apply(manifest("Vpc", "blue", staticRoutes=routes, policyRoutes=policies))
    cluster.apply(manifest("Subnet", "web", vpc="blue", cidrBlock="10.20.0.0/24,fd20::/64"))
    said = note(cluster, VPCS, "blue")
    assert "spec.staticRoutes[0].nextHopIP: no Pod, Vip or gateway has 10.20.0.9" in said and "spec.policyRoutes[0]" in said
    assert not cluster.failures
    cluster.apply(pod("router", annotations={LOGICAL_SWITCH: "web", IP_ADDRESS: "10.20.0.9,fd20::9"}))
    assert "no Pod" not in note(cluster, VPCS, "blue")
    cluster.delete(PODS, "router", "default")
    assert note(cluster, VPCS, "blue") == said


def test_a_static_route_of_the_default_vpc() -> None:
    cluster = default_cluster()
    cluster.apply(pod("router", annotations={IP_ADDRESS: "10.16.0.9"}))
    cluster.apply(manifest("Vpc", "ovn-cluster", staticRoutes=[{"cidr": "0.0.0.0/0", "nextHopIP": "100.64.0.1"}]))
    assert not note(cluster, VPCS, "ovn-cluster")
    routed = manifest("Vpc", "ovn-cluster", staticRoutes=[{"cidr": "172.16.0.0/12", "nextHopIP": "10.16.0.9"}])
    assert "use spec.policyRoutes" in str(cluster.review(routed).warnings)
    cluster.apply(routed)
    assert "spec.staticRoutes[0]: Pods of the default Vpc leave by their usual gateway instead;" in note(cluster, VPCS, "ovn-cluster")


def test_a_second_gateway_node() -> None:
    cluster = default_cluster()
    cluster.apply(gateway(1), *physical(), manifest("Vpc", "lime", enableExternal=True))
    uuid = cluster.rows("Logical_Router_Port")["lime-external"].uuid
    cluster.external_write(Update("Logical_Router_Port", uuid, {"status": {"hosting-chassis": "c1"}}))
    assert not note(cluster, VPCS, "lime")
    cluster.apply(gateway(2))
    cluster.apply(gateway(3))
    assert len(events(cluster, "GatewayAdded")) == 1 and not cluster.restarted().failures


def test_clients_of_an_ovnfip_without_snat() -> None:
    cluster = outside(*NAT)
    cluster.apply(pod("a", "shop"), eip("e1"), eip("e2"), fip())
    assert "Pods of Subnet blue-1 reach this address only with SNAT in Subnet external" in note(cluster, OVN_FIPS, "f")
    for sources in ({"vpcSubnet": "blue-1"}, {"vpc": "blue", "v4IpCidr": "10.80.0.0/16"}):
        cluster.apply(snat(ovnEip="e2", **sources))
        assert not note(cluster, OVN_FIPS, "f")
        cluster.delete(OVN_SNAT_RULES, "s")
        assert "only with SNAT" in note(cluster, OVN_FIPS, "f")


def test_the_own_address_of_a_pod_with_an_ovnfip() -> None:
    cluster, hidden = outside(), "no reply at the target's own address"
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), pod("web"), eip("e1"), fip(ipName="web.default"))
    assert not note(cluster, OVN_FIPS, "f")
    cluster.apply(manifest("Subnet", "ovn-default", natOutgoing=False))
    assert hidden in note(cluster, OVN_FIPS, "f")
    cluster.apply(manifest("Subnet", "ovn-default", natOutgoing=True))
    for translates in (True, False):
        routing = manifest("VpcEgressGateway", "out", externalSubnet="external", policies=[{"snat": translates, "ipBlocks": ["10.16.0.2"]}])
        cluster.apply({**routing, "metadata": {"name": "out", "namespace": "kube-system"}})
        assert (hidden in note(cluster, OVN_FIPS, "f")) != translates


def test_snat_with_asymmetric_routing() -> None:
    for allowed in (False, True):
        others = (plugin for plugin in load(CONTROLLER, Config()).plugins if plugin.name != "vpc")
        cluster = FakeCluster(VpcPlugin(VpcConfig(asymmetricRouting=allowed), ClusterConfig()), *others)
        cluster.apply(gateway(1), *physical(gateway="10.5.204.254"), *NAT)
        cluster.apply(eip("e1"), snat(vpcSubnet="blue-1"))
        assert ("a late FIN or RST" in note(cluster, OVN_SNAT_RULES, "s")) == allowed


def test_a_nat_gateway_that_no_route_leads_to() -> None:
    cluster = nat.serving(nat.eip("one", 100), nat.fip("one", "one", "10.0.1.5"))
    assert not note(cluster, FIP_RULES, "one")
    nat.apply(cluster, manifest("Vpc", "blue", staticRoutes=[]))
    assert "the target too, reach this address only with SNAT in Subnet wire" in note(cluster, FIP_RULES, "one")


def test_a_failover_of_a_nat_gateway() -> None:
    cluster = nat.network()
    cluster.apply(nat.gateway(lanIp="10.0.1.254", replicas=2))
    nat.start(cluster, "a", "n1")
    nat.start(cluster, "b", "n2")
    assert not events(cluster, "Failover")
    nat.apply(cluster, gateway(1, ready=False))
    assert set(events(cluster, "Failover")) == {"Pod b takes over from Pod a; only the connections of IptablesFIPRules go on"}
    assert "if node n1 still runs, it may answer for the EIPs too" in note(cluster, GATEWAYS, "gw")


def test_a_failed_gateway_node_of_a_subnet() -> None:
    cluster = default_cluster()
    cluster.apply(gateways.node(1), gateways.node(2), gateways.subnet(gatewayNode="n1,n2"))
    assert not note(cluster, SUBNETS, "web")
    cluster.apply(gateways.node(1, ready="Unknown"))
    assert "gateway node n1 is not ready; connections" in note(cluster, SUBNETS, "web")


def test_the_first_egress_path_of_a_subnet() -> None:
    cluster, through_router = default_cluster(), {"ovn.kubernetes.io/north_gateway": "10.16.0.9"}
    cluster.apply(gateways.node(1), gateways.subnet(gatewayNode="n1"), pod("late", annotations={LOGICAL_SWITCH: "web"}))
    cluster.apply(pod("router", annotations={IP_ADDRESS: "10.16.0.9"}))
    assert not events(cluster, "FirstEgressPath"), "web had its path before its Pods"
    cluster.apply(pod("first", annotations=through_router))
    assert {failure.key.name for failure in cluster.failures if failure.reason == "FirstEgressPath"} == {"ovn-default"}
    told = events(cluster, "FirstEgressPath")
    cluster.apply(pod("second", annotations=through_router))
    assert events(cluster, "FirstEgressPath") == told
    assert not note(cluster, SUBNETS, "ovn-default") and not cluster.restarted().failures


def test_services_behind_submariner() -> None:
    cluster = default_cluster()
    cluster.apply(gateways.node(1), gateways.node(2, **{SUBMARINER_GATEWAY: "true"}), gateways.subnet(gatewayNode="n2"))
    assert "see Submariner's gateway node" in note(cluster, SUBNETS, "ovn-default") and not note(cluster, SUBNETS, "web")


def test_a_masqueraded_subnet_that_all_nodes_announce() -> None:
    cluster = cluster_with(SpeakerPlugin)
    for mode in ("local", "cluster"):
        cluster.apply(nat.annotated(manifest("Subnet", "ovn-default"), **{BGP: mode}))
        assert ("UDP by other nodes" in note(cluster, SUBNETS, "ovn-default")) == (mode == "cluster")


def test_a_smaller_mtu_than_the_vlan_has() -> None:
    cluster = default_cluster()
    cluster.apply(underlay.in_network("n1", "192.0.2.1"), underlay.network(), underlay.vlan("office", 10), underlay.subnet(mtu=1500))
    assert not note(cluster, SUBNETS, "wire")
    cluster.apply(underlay.subnet(mtu=1300))
    assert "Pods lose packets above 1300 bytes from hosts on the VLAN" in note(cluster, SUBNETS, "wire")

    cluster.apply(node("n1", "192.0.2.1", annotations={POD_MTU: "1400"}))
    for name, interconnected in (("plain", False), ("routed", True)):
        cluster.apply(underlay.subnet(name, f"10.7{1 + interconnected}.0.0/24", u2oInterconnection=interconnected, namespaces=[]))
        cluster.apply(pod(name, annotations={LOGICAL_SWITCH: name}))
        Machine(cluster, name).start(**{LOGICAL_SWITCH: name})
        assert len(set(events(cluster, "SmallerMtu"))) == interconnected


def test_two_pods_with_one_address_on_a_node() -> None:
    cluster, fixed = cluster_of("blue", "green"), {IP_ADDRESS: "10.20.0.9"}
    cluster.apply(pod("one", "blue", "n1", annotations=fixed), pod("two", "green", "n2", annotations=fixed))
    assert not cluster.run_node_workers(VpcNodeAgent, "n1")
    cluster.delete(PODS, "two", "green")
    cluster.apply(pod("two", "green", "n1", annotations=fixed))
    told = cluster.run_node_workers(VpcNodeAgent, "n1")
    assert len(told) == 2 and all("a Pod of another Vpc also has 10.20.0.9 on node n1" in message for message in told)
