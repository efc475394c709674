"""What becomes of a VpcNatGateway: its workload, its routes, and which of its Pods is active."""

from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.core.config import parse
from ovnloom.core.ovn.ops import Update
from ovnloom.plugins.natgateway import workload
from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS
from ovnloom.plugins.natgateway.rules import SNAT_RULES
from ovnloom.plugins.natgateway.workload import MOUNTED_CONFIG, STATEFUL_SETS
from ovnloom.plugins.speaker.settings import SpeakerConfig
from ovnloom.sdk import IPS, POD_CONFIGS, PODS, SUBNETS
from ovnloom.sdk.names import ALLOW_ANY_SENDER, APPLIED_SPEC, CONFIGURED_BY, IP_ADDRESS, LOGICAL_SWITCH, NETWORKS, NIC
from ovnloom.sdk.node import NftChain, PodRoute
from ovnloom.sdk.testing import FakeCluster, pod
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.copies import built_once
from tests.plugins.natgateway.objects import (
    POD,
    SYSTEM,
    WORKLOAD,
    addresses,
    annotated,
    apply,
    config_map,
    eip,
    elements,
    gateway,
    namespace,
    network,
    problem,
    serving,
    snat,
    start,
    state,
    written,
)
from tests.plugins.node.test_service_ranges import service_cidr
from tests.plugins.vpc.objects import gateway as numbered_node
from tests.plugins.vpc.objects import manifest, physical, switch_pod, without_runtime

MONITOR = "vpc_nat_gw_gw"
BGP = {"enabled": True, "asn": 65000, "remoteAsn": 65001, "neighbors": ["198.51.100.1"]}


def routes(cluster: FakeCluster, table: int = 254) -> dict[str, str]:
    found = (one for one in state(cluster) if isinstance(one, PodRoute) and one.table == table)
    return {one.destination: f"{one.hops[0].link} {one.hops[0].gateway}" for one in found}


def workloads(cluster: FakeCluster) -> list[str]:
    return [f"{kind.kind} {key.namespace}/{key.name}" for kind in (STATEFUL_SETS, DEPLOYMENTS) for key in cluster.caches[kind.resource]]


def test_a_gateway_is_ready_when_its_node_has_configured_its_running_pod() -> None:
    cluster = network()
    cluster.apply(gateway(lanIp="10.0.1.254"), eip("out", 7), snat("all", "out", "10.0.0.0/16"))
    assert "none of its Pods runs" in problem(cluster, GATEWAYS, "gw") and "has no Pod that serves" in problem(cluster, SNAT_RULES, "all")
    start(cluster, phase="Pending")
    assert addresses(cluster) == {"198.51.100.7", "2001:db8::7"} and elements(cluster), "all is there before it starts"
    assert problem(cluster, GATEWAYS, "gw")
    start(cluster)
    assert not (problem(cluster, GATEWAYS, "gw") or problem(cluster, EIPS, "out") or problem(cluster, SNAT_RULES, "all"))
    assert cluster.get(PODS, POD, SYSTEM).metadata.annotations[IP_ADDRESS].startswith("10.0.1.254")
    assert not cluster.rows("Logical_Switch_Port")[f"{POD}.{SYSTEM}"]["port_security"]
    restarted = cluster.restarted()
    assert not restarted.writes and not restarted.units
    cluster.report_applied(POD, SYSTEM, error="there is no device eth1")
    assert problem(cluster, GATEWAYS, "gw") == f"node n1 cannot configure Pod {POD}: there is no device eth1"
    assert not problem(cluster, SNAT_RULES, "all"), "what was applied stays"


def test_routes_lead_to_the_vpc_and_outside() -> None:
    given = [{"cidr": "172.16.0.0/12", "nextHopIP": "gateway"}, {"cidr": "10.0.2.0/24", "nextHopIP": "10.0.1.9"}]
    cluster = serving(routes=[*given, {"cidr": "203.0.113.0/24", "nextHopIP": "198.51.100.9"}])
    cluster.apply(manifest("Subnet", "later", vpc="blue", cidrBlock="fd00:3::/64"))
    assert routes(cluster) == {
        **{"10.0.1.0/24": "eth0 ", "fd00:1::/64": "eth0 "},
        **{"0.0.0.0/0": "net1 198.51.100.1", "::/0": "net1 2001:db8::1", "203.0.113.0/24": "net1 198.51.100.9"},
        **{
            "10.96.0.0/12": "eth0 10.0.1.1",
            "172.16.0.0/12": "eth0 10.0.1.1",
            "10.0.2.0/24": "eth0 10.0.1.9",
            "fd00:3::/64": "eth0 fd00:1::1",
        },
    }
    assert routes(cluster, table=1000)["10.0.2.0/24"] == "net1 198.51.100.1", "for replies to what came from outside"


def test_each_range_of_services_is_routed_into_the_vpc() -> None:
    cluster = serving()
    cluster.apply(service_cidr())
    assert routes(cluster).items() >= {"10.208.9.0/24": "eth0 10.0.1.1", "fd00:208::/112": "eth0 fd00:1::1"}.items()


def test_routes_into_a_subnet_have_its_mtu() -> None:
    cluster = serving(internalCIDRs=["10.0.2.7/32"])
    cluster.apply(manifest("Subnet", "db", vpc="blue", cidrBlock="10.0.2.0/24", mtu=1300))
    limited = {one.destination: one.mtu for one in state(cluster) if isinstance(one, PodRoute) and one.mtu}
    assert limited == {"10.0.2.0/24": 1300, "10.0.2.7/32": 1300}


def test_a_wider_route_has_the_mtu_of_a_peers_subnet_only() -> None:
    cluster = serving(routes=[{"cidr": f"10.{number}.0.0/16", "nextHopIP": "gateway"} for number in (8, 9)])
    for own, other, number in (("blue", "spoke", 1), ("spoke", "blue", 2)):
        cluster.apply(manifest("Vpc", own, vpcPeerings=[{"remoteVpc": other, "localConnectIP": f"169.254.0.{number}/30"}]))
        cluster.apply(manifest("Subnet", f"narrow{number}", vpc=own, cidrBlock=f"10.{7 + number}.0.0/24", mtu=1300))
    limited = {one.destination for one in state(cluster) if isinstance(one, PodRoute) and one.mtu}
    assert limited == {"10.8.0.0/24", "10.9.0.0/16"}


def test_what_its_author_takes_out_leaves_the_template() -> None:
    affinity: dict[str, Any] = {"nodeAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": []}}
    cluster = serving(selector=["zone: 'a'"], annotations={"team": "x", LOGICAL_SWITCH: "db"}, affinity=affinity)
    template = written(cluster)["template"]
    assert template["spec"]["nodeSelector"]["zone"] == "a" and template["metadata"]["annotations"][LOGICAL_SWITCH] == "web"
    cluster.apply(gateway(selector=[], annotations=None, affinity=None))
    template = written(cluster)["template"]
    assert template["spec"]["nodeSelector"] == {"kubernetes.io/os": "linux"} and any(write.applied for write in cluster.writes)
    assert "nodeAffinity" not in template["spec"]["affinity"] and not cluster.get(GATEWAYS, "gw").status.affinity
    assert "team" not in template["metadata"]["annotations"]


def test_the_config_maps_apply_to_all_gateways() -> None:
    cluster = serving()
    cluster.apply(config_map("ovn-vpc-nat-config", {"nodeSelector": "role: edge\n", "natGwNamePrefix": "edge"}))
    assert workloads(cluster) == [f"StatefulSet {SYSTEM}/edge-gw"]
    assert written(cluster, "edge-gw")["template"]["spec"]["nodeSelector"]["role"] == "edge"
    cluster.apply(config_map("ovn-vpc-nat-config", {"natGwNamePrefix": "Edge!"}))
    assert workloads(cluster) == [f"StatefulSet {SYSTEM}/edge-gw"] and "cannot begin a name" in problem(cluster, GATEWAYS, "gw")
    cluster.apply(config_map("ovn-vpc-nat-gw-config", {"enable-vpc-nat-gw": "false"}))
    assert not workloads(cluster) and 'set it to "true"' in problem(cluster, GATEWAYS, "gw")


def test_the_external_interface_needs_multus_only_for_what_the_agent_cannot_make() -> None:
    def definition(**config: Any) -> dict[str, Any]:
        text = json.dumps({"type": "macvlan", "master": "eth2", "ipam": {"type": "kube-ovn", "provider": "wire.kube-system"}, **config})
        metadata = {"name": "wire", "namespace": SYSTEM}
        return {"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": metadata, "spec": {"config": text}}

    def interface() -> tuple[str, str, str | None]:
        [made] = cluster.get(POD_CONFIGS, f"{POD}.{SYSTEM}").spec.interfaces
        return made.subnet, made.nic, written(cluster)["template"]["metadata"]["annotations"].get(NETWORKS)

    cluster = serving(definition())
    assert interface() == ("wire", "eth1", None)
    cluster.apply(annotated(manifest("Subnet", "wire"), **{NIC: None}))
    assert interface() == ("wire", "eth2", None)
    cluster.apply(definition(type="ipvlan"))
    assert interface() == ("wire", "", "kube-system/wire@net1")
    cluster.apply(*physical(), gateway(externalSubnets=["external"]))
    assert interface() == ("external", "", None)
    cluster.apply(gateway(externalSubnets=["external"], noDefaultEIP=True))
    assert "only a plain macvlan" in problem(cluster, GATEWAYS, "gw")


def test_without_a_default_eip_the_pod_takes_no_external_address() -> None:
    cluster = serving(noDefaultEIP=True)
    assert not cluster.caches[IPS.resource].select("subnet", "wire") and routes(cluster)["198.51.100.0/24"] == "net1 "


def test_only_pods_in_the_namespace_of_the_gateway_get_its_rules() -> None:
    cluster = serving(namespace("shop"))
    metadata = written(cluster)["template"]["metadata"]
    cluster.apply(pod("copy", "shop", labels=metadata["labels"], annotations={**metadata["annotations"], IP_ADDRESS: "10.0.1.9"}))
    assert cluster.pod_config("copy", "shop") is None
    cluster.apply(gateway(namespace="shop"))
    assert "may not route for others" in problem(cluster, GATEWAYS, "gw") and workloads(cluster) == [f"StatefulSet {SYSTEM}/{WORKLOAD}"]
    cluster.apply(namespace("shop", {ALLOW_ANY_SENDER: "true"}))
    assert workloads(cluster) == [f"StatefulSet shop/{WORKLOAD}"]


def test_the_speaker_takes_the_configuration_that_a_gateway_gives_it() -> None:
    extra = ["-v5", "--graceful-restart", "--ebgp-multihop=2", "--graceful-restart-time=2m"]
    announced = annotated(eip("told", 8), **{"ovn.kubernetes.io/bgp": "true"})
    cluster = serving(eip("silent", 7), announced, bgpSpeaker={**BGP, "holdTime": "1m30s", "password": "secret", "extraArgs": extra})
    [section] = json.loads(written(cluster)["template"]["metadata"]["annotations"][MOUNTED_CONFIG])["plugins"]
    config = parse(SpeakerConfig, section["speaker"], where="speaker")
    assert (config.holdtime, config.ebgp_multihop, config.graceful_restart, config.graceful_restart_time) == (90, 2, True, 120)
    assert not config.missing_settings() and addresses(cluster, link="lo") == {"198.51.100.8", "2001:db8::8"}
    assert "secret" not in str(cluster.pod_config(POD, SYSTEM)), "every agent may read that"


def test_the_pods_that_kube_ovn_made_keep_their_addresses_and_get_the_rules() -> None:
    cluster, labels = network(), {"app": WORKLOAD, "ovn.kubernetes.io/vpc-nat-gw": "true"}
    annotations = {"ovn.kubernetes.io/vpc_nat_gw": "gw", LOGICAL_SWITCH: "web"}
    for made in (
        {"apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": {"name": WORKLOAD, "namespace": SYSTEM}},
        {**pod(POD, SYSTEM, labels=labels, annotations=annotations), "status": {"phase": "Running"}},
        gateway(),
        eip("new"),
        {**eip("old", v4ip="198.51.100.2"), "status": {"ready": True, "ip": "198.51.100.2"}},
        {
            **snat("all", "old", "10.0.0.0/16"),
            "status": {"ready": True, "natGwDp": "gw", "v4ip": "198.51.100.2", "internalCIDR": "10.0.0.0/16"},
        },
    ):
        cluster.put(made)
    cluster = cluster.restarted()
    apply(cluster)
    assert not [write for write in cluster.writes if write.key.resource == STATEFUL_SETS.resource]
    assert cluster.get(PODS, POD, SYSTEM).metadata.annotations[CONFIGURED_BY] == "natgateway"
    assert elements(cluster) == {"snat4_16 10.0.0.0/16 -> 198.51.100.2"} and not problem(cluster, SNAT_RULES, "all")
    assert not [value for value in state(cluster) if isinstance(value, NftChain) and "drop" in str(value.rules)], "it forwards as before"
    cluster.delete(STATEFUL_SETS, WORKLOAD, SYSTEM)
    assert workloads(cluster) == [f"StatefulSet {SYSTEM}/{WORKLOAD}"] and written(cluster)["replicas"] == 1


def test_a_restart_with_an_invalid_external_subnet_takes_nothing_away() -> None:
    cluster = serving(eip("out", 7), snat("all", "out", "10.0.0.0/16"))
    before = cluster.pod_config(POD, SYSTEM)
    cluster.apply(manifest("Subnet", "wire", cidrBlock="198.51.100.0/33"))
    restarted = cluster.restarted()
    after = restarted.pod_config(POD, SYSTEM)
    assert before and after and after.spec == before.spec and workloads(restarted) == [f"StatefulSet {SYSTEM}/{WORKLOAD}"]


def test_a_workload_of_the_other_kind_goes_even_if_no_controller_saw_the_change() -> None:
    cluster = serving()
    cluster.put(gateway(replicas=2))
    assert workloads(cluster.restarted()) == [f"Deployment {SYSTEM}/{WORKLOAD}"]


def test_what_the_tests_of_kube_ovn_wait_for() -> None:
    cluster, initialized = network(), "ovn.kubernetes.io/vpc_nat_gw_init"
    cluster.apply(gateway(namespace=SYSTEM), eip("out"))
    [owner] = cluster.get(STATEFUL_SETS, WORKLOAD, SYSTEM).metadata.owner_references
    assert owner.controller and cluster.get(EIPS, "out").spec.namespace == SYSTEM
    start(cluster, phase="Pending")
    annotations = cluster.get(PODS, POD, SYSTEM).metadata.annotations
    assert initialized not in annotations
    address, made = annotations[IP_ADDRESS].split(",")[0], cluster.get(GATEWAYS, "gw")
    assert made.spec.lan_ip == made.status.lan_ip == written(cluster)["template"]["metadata"]["annotations"][IP_ADDRESS] == address
    start(cluster)
    assert cluster.get(PODS, POD, SYSTEM).metadata.annotations[initialized] == "true" and not problem(cluster, GATEWAYS, "gw")
    assert not cluster.restarted().writes


@pytest.mark.parametrize("replicas", [1, 2])
def test_a_gateway_keeps_its_address_if_the_new_one_is_taken(replicas: int) -> None:
    cluster = serving(pod("x", annotations={LOGICAL_SWITCH: "web", IP_ADDRESS: "10.0.1.9"}), replicas=replicas)
    before = written(cluster), addresses(cluster, link="eth0")
    cluster.apply(gateway(lanIp="10.0.1.9"))
    assert (written(cluster), addresses(cluster, link="eth0")) == before and not cluster.restarted().writes
    assert "spec.lanIp: 10.0.1.9 is in use by x.default" in problem(cluster, GATEWAYS, "gw")
    cluster.delete(PODS, "x", "default")
    assert cluster.get(GATEWAYS, "gw").status.lan_ip == "10.0.1.9"


def test_an_invalid_gateway_keeps_its_pods_if_kubectl_replace_drops_the_annotations() -> None:
    cluster = serving(eip("out", 7))
    cluster.put(annotated(gateway(subnet="nowhere"), **{APPLIED_SPEC: None}))
    cluster = cluster.restarted()
    assert workloads(cluster) and addresses(cluster) and "no Subnet 'nowhere'" in problem(cluster, GATEWAYS, "gw")


@pytest.mark.parametrize(
    ("old", "new"), [(WORKLOAD, "Two Words"), ('"annotations":{}', '"annotations":{"container.x/y":""}'), ("10.0.1.254", "nowhere")]
)
def test_an_edited_copy_of_the_last_valid_spec_is_checked(old: str, new: str) -> None:
    cluster = serving()
    stored = cluster.get(GATEWAYS, "gw").metadata.annotations[APPLIED_SPEC]
    assert old in stored
    cluster.put(annotated(gateway(subnet="nowhere"), **{APPLIED_SPEC: stored.replace(old, new)}))
    cluster = cluster.restarted()
    assert not workloads(cluster) and "no Subnet 'nowhere'" in problem(cluster, GATEWAYS, "gw")


def test_what_kubernetes_or_the_kernel_would_refuse_is_refused_first() -> None:
    cluster = serving()
    before = written(cluster), routes(cluster)
    wrong: list[tuple[dict[str, Any], str]] = [
        ({"replicas": 2, "affinity": {"podAntiAffinity": "apart"}}, "spec.affinity"),
        ({"tolerations": [{"key": "edge", "operator": "Exists", "value": "yes"}]}, "spec.tolerations[0].value"),
        ({"tolerations": [{"key": "edge", "effect": "noschedule"}]}, "spec.tolerations[0].effect"),
        ({"annotations": {"two words": ""}}, "spec.annotations"),
        ({"routes": [{"cidr": "172.16.0.0/12", "nextHopIP": "10.0.1.255"}]}, "is not a neighbour"),
        ({"routes": [{"cidr": "fd00:9::/64", "nextHopIP": "fd00:1::254"}]}, "is not a neighbour"),
    ]
    for spec, message in wrong:
        cluster.apply(gateway(**{"replicas": 1, "affinity": None, "tolerations": [], "annotations": None, "routes": [], **spec}))
        assert message in problem(cluster, GATEWAYS, "gw") and (written(cluster), routes(cluster)) == before


def test_a_deployment_of_the_same_name_does_not_replace_the_stateful_set() -> None:
    cluster = serving({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": WORKLOAD, "namespace": SYSTEM}})
    assert cluster.get(STATEFUL_SETS, WORKLOAD, SYSTEM)
    assert [value for value in state(cluster) if isinstance(value, NftChain) and "filter" in value.hook]


def test_the_name_of_a_stateful_set_has_no_dot() -> None:
    cluster = network()
    cluster.apply(gateway("a.b"), gateway("a-b"))
    assert len(workloads(cluster)) == 2 and "." not in "".join(workloads(cluster))


# replicas


@pytest.fixture
@built_once
def pair() -> FakeCluster:
    """The Pods ``a`` on n1, which is active, and ``b`` on n2."""
    cluster = network()
    cluster.apply(gateway(replicas=2, lanIp="10.0.1.254", internalSubnets=["db"], bfd={"enabled": True}))
    start(cluster, "a", "n1")
    start(cluster, "b", "n2")
    apply(cluster, eip("out", 7), snat("all", "out", "10.0.0.0/16"))
    return cluster


def active(cluster: FakeCluster) -> str:
    """The Pod that has the EIP. The router and the status must agree."""
    [name] = [name for name in "ab" if cluster.get(PODS, name, SYSTEM) and addresses(cluster, name)]
    own = cluster.get(PODS, name, SYSTEM).metadata.annotations[IP_ADDRESS].split(",")[0]
    [policy] = [row for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 29200]
    [port] = [key for key, row in cluster.rows("Logical_Switch_Port").items() if "10.0.1.254" in str(row["addresses"])]
    assert (policy["match"], policy["nexthops"], port) == ("ip4.src == 10.0.2.0/24", {own}, f"{name}.{SYSTEM}")
    assert cluster.get(GATEWAYS, "gw").status.active_pod == name and addresses(cluster, name, "eth0") == {"10.0.1.254"}
    return name


def ovn_reaches_first(cluster: FakeCluster, chassis: str) -> None:
    cluster.external_write(
        Update("Logical_Router_Port", cluster.rows("Logical_Router_Port")[MONITOR].uuid, {"status": {"hosting-chassis": chassis}})
    )
    cluster.settle()


def monitored(cluster: FakeCluster) -> list[str]:
    return [str(row["chassis_name"]) for row in sorted(cluster.rows("Gateway_Chassis").values(), key=lambda row: -row["priority"])]


def test_the_standby_takes_over_when_ovn_has_lost_the_node_and_stays(pair: FakeCluster) -> None:
    assert active(pair) == "a" and monitored(pair) == ["c1", "c2", "c3"] and elements(pair, "a") == elements(pair, "b")
    ovn_reaches_first(pair, "c3")
    assert active(pair) == "a", "a witness has no Pod"
    pair.writes.clear()
    ovn_reaches_first(pair, "c2")
    assert active(pair) == "b" and monitored(pair) == ["c2", "c1", "c3"]
    assert not [write for write in pair.writes if "iptables" in write.key.resource], "EIPs and rules stay ready"
    ovn_reaches_first(pair, "")
    restarted = pair.restarted()
    assert active(pair) == "b" and not restarted.writes and not restarted.units


def test_the_standby_takes_over_from_a_node_that_is_not_ready_even_while_the_gateway_is_invalid(pair: FakeCluster) -> None:
    ovn_reaches_first(pair, "c1")
    pair.apply(gateway(subnet="nowhere"))
    pair = pair.restarted()
    pair.apply(numbered_node(1, ready=False))
    assert active(pair) == "b" and monitored(pair) == ["c2", "c3"] and workloads(pair) == [f"Deployment {SYSTEM}/{WORKLOAD}"]
    assert problem(pair, GATEWAYS, "gw").endswith("Until then the gateway stays as it was")


def test_a_deleted_pod_hands_over_and_its_successor_stands_by(pair: FakeCluster) -> None:
    pair.delete(PODS, "a", SYSTEM)
    assert active(pair) == "b" and "1 of 2 replicas can serve" in pair.get(GATEWAYS, "gw").status.conditions[0]["message"]
    start(pair, "a", "n1")
    assert active(pair) == "b"
    pair.delete(GATEWAYS, "gw")
    assert not workloads(pair) and not pair.rows("Gateway_Chassis") and not pair.get(IPS, "vpc-nat-gw-gw")
    assert "there is no VpcNatGateway 'gw'" in problem(pair, EIPS, "out") and pair.get(EIPS, "out").status.ip == "198.51.100.7"
    for kind, name in ((EIPS, "out"), (SUBNETS, "wire")):
        pair.delete(kind, name)
    assert not pair.get(EIPS, "out")


def test_the_standby_takes_over_before_the_switch_of_the_active_node_restarts(pair: FakeCluster) -> None:
    ovn_reaches_first(pair, "c1")
    pair.apply(switch_pod("n1", "old"), switch_pod("n1", "new"))
    assert active(pair) == "b" and monitored(pair) == ["c2", "c1", "c3"]
    ovn_reaches_first(pair, "c2")
    pair.delete(PODS, "ovs-ovn-n1-old", SYSTEM)
    assert active(pair) == "b"


def test_a_single_pod_stays_on_a_node_that_reports_not_ready() -> None:
    cluster = network()
    cluster.apply(gateway())
    tolerations = written(cluster)["template"]["spec"]["tolerations"]
    assert {one["key"]: one["tolerationSeconds"] for one in tolerations} == {"node.kubernetes.io/unreachable": 10}
    assert state(serving(without_runtime(numbered_node(1)))) == state(serving())


def test_the_eips_of_a_single_pod_stay_ready_until_its_node_is_unreachable() -> None:
    """Speakers announce only those that are ready."""
    cluster = serving(eip("out", 7), snat("all", "out", "10.0.0.0/16"))
    cluster.apply(without_runtime(numbered_node(1)))
    assert not problem(cluster, EIPS, "out") and not problem(cluster, SNAT_RULES, "all")
    assert f"Pod {POD} is on node n1, which is not ready" in problem(cluster, GATEWAYS, "gw")
    cluster.apply(numbered_node(1, ready=False))
    assert "has no Pod that serves" in problem(cluster, EIPS, "out")


def test_the_standby_takes_over_from_a_node_that_reports_not_ready(pair: FakeCluster) -> None:
    apply(pair, without_runtime(numbered_node(1)))
    assert active(pair) == "b" and not problem(pair, GATEWAYS, "gw")


def switches(updated: int) -> dict[str, Any]:
    status = {"observedGeneration": 99, "desiredNumberScheduled": 3, "updatedNumberScheduled": updated}
    return {"apiVersion": "apps/v1", "kind": "DaemonSet", "metadata": {"name": "ovs-ovn", "namespace": SYSTEM}, "status": status}


def test_a_pod_of_0_3_0_waits_until_the_nodes_are_upgraded(monkeypatch: pytest.MonkeyPatch) -> None:
    def template_hash() -> str:
        return str(cluster.get(STATEFUL_SETS, WORKLOAD, SYSTEM).spec.template.metadata.annotations.template_hash)

    former_hash, cluster = "43aa60304bc5", serving()
    with monkeypatch.context() as patch:
        patch.setattr(workload, "NODE_FAILURES", workload.FORMER_NODE_FAILURES)
        cluster = cluster.restarted()
        cluster.apply(switches(1))
    cluster = cluster.restarted()
    assert template_hash() == former_hash and not cluster.writes
    cluster.apply(switches(3))
    assert template_hash() != former_hash


@pytest.mark.parametrize("edited", [False, True])
def test_a_new_image_alone_waits_until_the_nodes_are_upgraded(edited: bool) -> None:
    def image() -> str:
        return str(cluster.get(STATEFUL_SETS, WORKLOAD, SYSTEM).spec.template.spec.containers[0].image)

    cluster = serving(switches(1))
    [plugin] = (plugin for plugin in cluster.plugins.plugins if plugin.name == "natgateway")
    plugin.config = plugin.config.model_copy(update={"image": "example.com/ovnloom:2"})
    cluster = cluster.restarted()
    assert image() == "ovnloom" and not cluster.writes
    cluster.apply(gateway(lanIp="10.0.1.254,fd00:1::254", selector=["role: edge"]) if edited else switches(3))
    assert image() == "example.com/ovnloom:2"
