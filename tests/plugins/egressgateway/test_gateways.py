"""Egress gateways in memory: who gets traffic, what the status says, and what tenants may do."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.cli.trace import report
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.core.ovn.ops import Insert, Mutate, Ref
from ovnloom.plugins.egressgateway.agent import EgressGatewayAgent
from ovnloom.plugins.egressgateway.model import BGP_CONFS, GATEWAYS
from ovnloom.plugins.egressgateway.plugin import EgressGatewayPlugin
from ovnloom.plugins.loadbalancer.rows import OTHER_CLIENTS
from ovnloom.sdk import POD_CONFIGS, PODS, net
from ovnloom.sdk.names import ALLOW_ANY_SENDER, ALLOWED_NAMESPACES, ANNOTATION, APPLIED_SPEC, FRR_CONFIG, IP_POOL, NETWORKS
from ovnloom.sdk.node import RateLimit
from ovnloom.sdk.testing import FakeCluster, counts, pod
from ovnloom.sdk.workloads import DEPLOYMENTS
from tests.plugins.egressgateway.objects import (
    BFD,
    IMAGE,
    TEAM,
    address,
    answer,
    controller,
    deployment,
    gateway,
    hops,
    message,
    namespace,
    prepared,
    sources,
    start,
    status,
    tracer_of,
)
from tests.plugins.vpc.objects import gateway as ready_node
from tests.plugins.vpc.objects import manifest, physical, without_runtime

WEB = [{"podSelector": {"matchLabels": {"app": "web"}}}]
ROUTED = [{"subnets": ["other"]}]
BGP = manifest("BgpConf", "fabric", localASN=65000, peerASN=65001, neighbours=["172.18.0.1"])


def two_replicas(**spec: Any) -> tuple[FakeCluster, str, str]:
    cluster = prepared(gateway(replicas=2, **spec))
    start(cluster, "a", "n1")
    start(cluster, "b", "n2")
    return cluster, address(cluster, "a"), address(cluster, "b")


def monitors(cluster: FakeCluster) -> set[tuple[str, str]]:
    """Of each session the address of its replica, and its node."""
    return {(row["dst_ip"], row["logical_port"].rpartition("@")[2]) for row in cluster.rows("BFD").values()}


def test_only_replicas_that_answer_get_traffic() -> None:
    cluster, a, b = two_replicas(bfd=BFD, trafficPolicy="Local")
    assert hops(cluster) == [{a, b}], "while none answers, the monitor may be at fault"
    silent = "; ".join(f"Pod {name} does not answer BFD from node n3 (if that lasts, delete the Pod)" for name in "ab")
    assert message(cluster).startswith(silent)
    answer(cluster, "a")
    assert hops(cluster) == hops(cluster, 29150) == [{a}] and hops(cluster, family=6) == [{address(cluster, "a", 6)}]
    answer(cluster, "b")
    assert hops(cluster) == [{a, b}] and (status(cluster)["ready"], status(cluster)["phase"]) == (True, "Completed")
    assert not cluster.restarted().writes and hops(cluster) == [{a, b}]


def test_a_session_avoids_nodes_with_replicas_and_moves_only_when_it_has_to() -> None:
    cluster, a, b = two_replicas(bfd=BFD)
    assert monitors(cluster) == {(a, "n3"), (b, "n3")}
    cluster.apply(ready_node(3, ready=False))
    assert monitors(cluster) == {(a, "n2"), (b, "n1")}
    answer(cluster, "a")
    cluster.apply(ready_node(3))
    assert monitors(cluster) == {(a, "n2"), (a, "n3"), (b, "n3")} and hops(cluster) == [{a}], "until the new session is up"
    answer(cluster, "a")
    cluster.apply(ready_node(2, ready=False), *(ready_node(number) for number in range(4, 9)))
    assert monitors(cluster) == {(a, "n3")} and hops(cluster) == [{a}]


def test_a_replica_gets_traffic_from_its_start_until_its_deletion_begins() -> None:
    cluster = prepared(gateway())
    start(cluster, "a", "n1", phase="Pending")
    assert not hops(cluster) and not hops(cluster, 29090) and message(cluster) == "Pod a has not started yet"
    start(cluster, "a", "n1")
    assert hops(cluster) == [{address(cluster, "a")}] and not cluster.rows("Logical_Switch_Port")["a.team"]["port_security"]
    cluster.apply(pod("a", TEAM, finalizers=["example.com/wait"], deletionTimestamp="2026-01-01T00:00:00Z"))
    assert not hops(cluster) and cluster.pod_config("a", TEAM), "it forwards what is still on its way"


def test_a_replica_on_a_node_that_reports_not_ready_is_the_last_resort() -> None:
    cluster, a, b = two_replicas()
    cluster.apply(without_runtime(ready_node(1)))
    assert hops(cluster) == [{b}] and message(cluster).startswith("Pod a is on node n1, which is not ready;")
    cluster.apply(ready_node(2, ready=False))
    assert hops(cluster) == [{a}]


def test_a_replica_that_answers_bfd_comes_first_even_if_its_node_reports_not_ready() -> None:
    cluster, a, _ = two_replicas(bfd=BFD)
    cluster.apply(without_runtime(ready_node(1)))
    answer(cluster, "a")
    assert hops(cluster) == [{a}]


def test_a_gateway_with_an_error_still_fails_over_also_after_a_restart() -> None:
    cluster, a, _ = two_replicas()
    cluster.apply(gateway(replicas=2, externalSubnet="nowhere"))
    cluster = cluster.restarted()
    cluster.delete(PODS, "b", TEAM)
    assert hops(cluster) == [{a}] and cluster.get(DEPLOYMENTS, "out", TEAM)
    assert status(cluster)["phase"] == "Pending" and "there is no Subnet 'nowhere'" in message(cluster)


def test_a_gateway_stays_if_its_external_subnet_is_invalid_when_the_controller_starts() -> None:
    cluster, a, b = two_replicas()
    cluster.apply(manifest("Subnet", "wire", gateway="nonsense"))
    cluster = cluster.restarted()
    assert hops(cluster) == [{a, b}] and cluster.get(DEPLOYMENTS, "out", TEAM) and cluster.pod_config("a", TEAM)


def test_sources_and_rates_change_without_a_new_pod_and_an_upgrade_starts_one_first() -> None:
    cluster, _, _ = two_replicas()
    cluster.writes, before = [], deployment(cluster)
    cluster.apply(gateway(replicas=2, policies=ROUTED, bandwidth={"ingress": 100, "egress": "1.5Gi"}))
    assert counts(cluster.writes)["patch", POD_CONFIGS.resource] == 2 and not deployment(cluster)
    assert "does not have its rules yet" in message(cluster)
    assert {RateLimit("net1", 3 * 2**29), RateLimit("eth0", 10**8, priority=1)} <= set(cluster.pod_network(EgressGatewayAgent, "a", TEAM))
    cluster.report_applied("a", TEAM)
    cluster.report_applied("b", TEAM, "the kernel has no htb")
    assert message(cluster) == "Pod b: the kernel has no htb"
    cluster.apply(controller("example.com/ovnloom:2"))
    images = [made["spec"]["template"]["spec"]["containers"][0]["image"] for made in (before, deployment(cluster))]
    assert images == [IMAGE, "example.com/ovnloom:2"] and before["spec"]["strategy"]["rollingUpdate"]["maxUnavailable"] == 0
    assert "Pod a is being replaced" in message(cluster) and len(hops(cluster)[0]) == 2


def test_fixed_addresses_on_a_vlan_and_without_them_again() -> None:
    fixed = {"internalIPs": ["10.84.0.77,fd00:84::77"], "externalIPs": ["10.5.204.77"], "nodeSelector": [{"matchLabels": {"a": "b"}}]}
    cluster = prepared(*physical(), gateway(externalSubnet="external", **fixed))
    review = cluster.review(pod("a", TEAM, "", **deployment(cluster)["spec"]["template"]["metadata"]))
    assert not review.errors and not review.warnings, "the webhook sees the template as a Pod"
    start(cluster, "a", "n1")
    assert [status(cluster)[field] for field in ("internalIPs", "externalIPs")] == [fixed["internalIPs"], fixed["externalIPs"]]
    assert deployment(cluster)["spec"]["strategy"]["rollingUpdate"]["maxSurge"] == 0 and not hops(cluster, family=6)
    assert not cluster.failures
    cluster.apply(gateway(externalSubnet="external", **dict.fromkeys(fixed, ())))
    template = deployment(cluster)["spec"]["template"]
    assert not [key for key in template["metadata"]["annotations"] if key.endswith(IP_POOL.removeprefix(ANNOTATION))]
    [term] = template["spec"]["affinity"]["nodeAffinity"]["requiredDuringSchedulingIgnoredDuringExecution"]["nodeSelectorTerms"]
    assert [expression["key"] for expression in term["matchExpressions"]] == ["net1.provider-network.kubernetes.io/ready"]


def test_multus_is_asked_only_for_what_the_agent_cannot_make() -> None:
    def definition(plugin: str) -> dict[str, Any]:
        config = f'{{"type": "{plugin}", "master": "eth7", "ipam": {{"type": "kube-ovn", "provider": "wire.kube-system"}}}}'
        metadata = {"name": "wire", "namespace": "kube-system"}
        return {"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "metadata": metadata, "spec": {"config": config}}

    cluster = prepared(definition("macvlan"), gateway())
    start(cluster, "a", "n1")
    assert (config := cluster.pod_config("a", TEAM)) and config.spec.interfaces[0].nic == "eth7"
    assert NETWORKS not in deployment(cluster)["spec"]["template"]["metadata"]["annotations"]
    cluster.apply(definition("ipvlan"))
    assert deployment(cluster)["spec"]["template"]["metadata"]["annotations"][NETWORKS] == "kube-system/wire"


def test_a_selected_pod_writes_only_its_own_addresses(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, a, b = two_replicas(selectors=WEB, policies=[])
    [policy] = [row for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 29170 and "ip4" in row["match"]]
    monkeypatch.setattr("ovnloom.plugins.egressgateway.plugin.decide", None)  # the gateway is not rendered again
    cluster.apply(pod("web", TEAM, labels={"app": "web"}), pod("db", TEAM))
    assert set(cluster.rows("Address_Set")[policy["match"].partition("$")[2].rstrip("}")]["addresses"]) == {address(cluster, "web")}
    assert set(policy["nexthops"]) == {a, b} and not cluster.failures


def test_explain_names_rule_replica_and_address() -> None:
    cluster, _, _ = two_replicas(selectors=WEB, policies=ROUTED, trafficPolicy="Local")
    cluster.apply(
        pod("web", TEAM, "n2", labels={"app": "web"}), pod("db", TEAM, "n3", annotations={ANNOTATION + "logical_switch": "other"})
    )
    web, db = ("\n".join(cluster.ask("explain", PODS, name, TEAM)) for name in ("web", "db"))
    assert "VpcEgressGateway team/out (spec.selectors[0]), whatever the routes say: it leaves as 172.18.0.3 by Pod b on node n2\n" in web
    assert (
        "(spec.policies[0]), whatever the routes say: it leaves as 10.85.0.2 by Pod a on node n1 or as 10.85.0.2 by Pod b on node n2" in db
    )
    assert "traffic from 10.85.0.0/24, fd00:85::/64 leaves with its own address" in cluster.ask("explain", GATEWAYS, "out", TEAM)


def test_hook_trace_follows_the_packet_through_the_local_replica_to_the_vlan() -> None:
    cluster = prepared(*physical(), gateway(replicas=2, externalSubnet="external", trafficPolicy="Local", bfd=BFD))
    start(cluster, "a", "n1")
    start(cluster, "b", "n2")
    cluster.apply(pod("web", TEAM, "n2", annotations={ANNOTATION + "logical_switch": "inside"}))
    said = report.text(tracer_of(cluster).desired(TraceRequest.read("team/web", "203.0.113.9:443")))
    assert "then: Pod b of VpcEgressGateway team/out, on node n2, translates its source to 10.5.204.3 (spec.policies[0])" in said
    assert "desired from there: allowed, reaches localnet.external" in said


def test_a_replica_sends_to_the_physical_gateway_though_the_router_has_a_port_there() -> None:
    cluster = prepared(*physical(), manifest("Vpc", "blue", enableExternal=True), gateway(externalSubnet="external"))
    start(cluster, "a", "n1")
    cluster.apply(pod("web", TEAM, "n2"))
    for source in ("team/web", "team/a@net1"):
        traced = tracer_of(cluster).desired(TraceRequest.read(source, "203.0.113.9:443"))
        assert [way.port for way in (traced.desired, *(way for _, way in traced.beyond)) if way][-1] == "localnet.external"
        assert len(traced.beyond) <= 1


def test_a_trace_from_outside_enters_the_vpc_by_a_gateway_that_routes() -> None:
    cluster, _, _ = two_replicas(policies=ROUTED)
    cluster.apply(pod("web", TEAM, "n3"), pod("db", TEAM, "n3", annotations={ANNOTATION + "logical_switch": "other"}))
    for target in ("team/db", address(cluster, "db")):
        said = report.text(tracer_of(cluster).desired(TraceRequest.read("203.0.113.9", f"{target}:80")))
        assert "on node n1, routes it into Vpc blue\ndesired: allowed, reaches db.team" in said
    assert "No gateway routes to it in Vpc blue" in report.text(tracer_of(cluster).desired(TraceRequest.read("203.0.113.9", "team/web:80")))


def test_the_older_gateway_keeps_its_sources() -> None:
    cluster = prepared(gateway(policies=[{"ipBlocks": ["10.84.0.128/25"]}]))
    cluster.apply(gateway("late"))
    assert sources(cluster, "late") == {"10.84.0.0/25"} and "10.84.0.128/25 is left out: VpcEgressGateway team/out" in message(
        cluster, "late"
    )
    cluster.delete(GATEWAYS, "out", TEAM)
    assert sources(cluster, "late") == {"10.84.0.0/24"}


def test_a_gateway_does_not_capture_the_subnet_of_another_team() -> None:
    theirs = manifest("Subnet", "theirs", vpc="blue", cidrBlock="10.84.1.0/24", namespaces=["rivals"])
    cluster = prepared(namespace("rivals"), gateway(policies=[{"snat": True, "ipBlocks": ["10.84.0.0/22"]}], selectors=WEB))
    start(cluster, "a", "n1")
    cluster.apply(theirs)
    assert sources(cluster) == {"10.84.0.0/24", "10.84.2.0/23"} and "Subnet theirs is left out: it is for other Namespaces" in message(
        cluster
    )
    cluster.apply({**theirs, "metadata": {"name": "theirs", "annotations": {ALLOWED_NAMESPACES: TEAM}}})
    assert sources(cluster) == {"10.84.0.0/24", "10.84.2.0/23"} and "Subnet theirs is left out: other Namespaces may" in message(cluster)
    cluster.apply({**theirs, "spec": {"namespaces": [TEAM]}})
    assert sources(cluster) == {"10.84.0.0/22"} and status(cluster)["ready"]


def test_a_tenant_carries_only_its_own_pods_in_the_default_subnet() -> None:
    def selected() -> set[str]:
        [match] = [row["match"] for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 29170]
        return set(cluster.rows("Address_Set")[match.partition("$")[2].partition("}")[0]]["addresses"])

    in_default = {"vpc": "", "internalSubnet": "", "selectors": WEB}
    cluster = prepared(namespace("rivals"), gateway(**in_default, policies=[{"snat": True, "ipBlocks": ["0.0.0.0/0"]}]))
    start(cluster, "a", "n1")
    ours = pod("web", TEAM, labels={"app": "web"}, annotations={ANNOTATION + "logical_switch": "ovn-default"})
    cluster.apply(ours, pod("web", "rivals", labels={"app": "web"}))
    assert not sources(cluster) and selected() == {address(cluster, "web")}
    assert "Subnet ovn-default is left out: other Namespaces may have Pods there" in message(cluster)
    assert "addresses outside the Subnets of Vpc ovn-cluster are left out" in message(cluster)
    assert "VpcEgressGateway" not in "".join(cluster.ask("explain", PODS, "web", "rivals"))
    cluster.apply(gateway(**in_default, policies=[]))
    assert status(cluster)["ready"] and message(cluster).startswith("spec.selectors match only Pods of Namespace team")
    everybody = {"namespaceSelector": {"matchExpressions": [{"key": "a", "operator": "DoesNotExist"}]}, **WEB[0]}
    cluster.apply(gateway(**{**in_default, "selectors": [everybody]}, policies=[]))
    assert selected() == {address(cluster, "web")} and message(cluster).startswith("spec.selectors match only Pods of Namespace team")
    assert status(cluster)["ready"], "the labels of other Namespaces are not its business"
    cluster.apply({**namespace("kube-system"), "metadata": {"name": "kube-system", "annotations": {"ovnloom.io/tenants": "trusting"}}})
    assert len(selected()) == 2 and status(cluster)["ready"] and not message(cluster)


@pytest.mark.parametrize(
    ("field", "subnet", "ips"), [("internalIPPool", "inside", "10.84.0.64/28"), ("externalIPPool", "wire", "172.18.0.64/28")]
)
def test_a_pool_must_exist_in_its_subnet_and_be_for_the_namespace(field: str, subnet: str, ips: str) -> None:
    cluster = prepared(manifest("IPPool", "elsewhere", subnet="other", ips=["10.85.0.9"]))
    assert f"is of Subnet other, not of {subnet}" in cluster.refused(gateway(**{field: "elsewhere"}))[0]
    assert "is not the name of an IPPool" in cluster.refused(gateway(**{field: "10.84.0.7;10.84.0.8"}))[0]
    cluster.apply(gateway(**{field: "few"}))
    assert message(cluster).startswith(f"spec.{field}: there is no IPPool 'few'") and not deployment(cluster)
    cluster.apply(manifest("IPPool", "few", subnet=subnet, ips=[ips], namespaces=["rivals"]))
    assert "IPPool few is for other Namespaces" in message(cluster) and not deployment(cluster)
    cluster.apply(manifest("IPPool", "few", namespaces=[TEAM]))
    assert "few" in deployment(cluster)["spec"]["template"]["metadata"]["annotations"].values()
    without_pools = FakeCluster(*(type(plugin) for plugin in cluster.plugins.plugins if plugin.name != "ippool"))
    assert "needs the plugin ippool" in prepared(cluster=without_pools).refused(gateway(**{field: "few"}))[0]


def test_rights_are_checked_for_the_last_valid_spec_too_and_copied_labels_get_nothing() -> None:
    cluster, a, b = two_replicas()
    template = deployment(cluster)["spec"]["template"]["metadata"]
    cluster.apply(namespace("rivals"), {**pod("copy", "rivals", labels=template["labels"]), "status": {"phase": "Running"}})
    assert hops(cluster) == [{a, b}] and cluster.pod_config("copy", "rivals") is None
    assert APPLIED_SPEC in cluster.get(GATEWAYS, "out", TEAM).metadata.annotations
    cluster.apply({**namespace(TEAM), "metadata": {"name": TEAM, "annotations": {ALLOW_ANY_SENDER: "false"}}})
    assert "may not route for others" in message(cluster) and not cluster.rows("Logical_Router_Policy", EgressGatewayPlugin)
    assert cluster.get(DEPLOYMENTS, "out", TEAM) is None and cluster.rows("Logical_Switch_Port")["a.team"]["port_security"]


def test_the_default_vpc_with_a_macvlan_in_the_network_of_the_nodes() -> None:
    spec = {"vpc": "", "internalSubnet": "", "externalSubnet": "nodes", "externalIPs": ["192.0.2.231"], "trafficPolicy": "Local"}
    cluster = prepared(manifest("Subnet", "nodes", cidrBlock="192.0.2.0/24", gateway="192.0.2.254", provider="nodes.team"))
    cluster.apply({**namespace("kube-system"), "metadata": {"name": "kube-system", "annotations": {"ovnloom.io/tenants": "trusting"}}})
    cluster.apply(gateway(**spec, policies=[{"snat": True, "ipBlocks": ["10.16.0.0/16", "100.64.0.0/10"]}]))
    start(cluster, "a", "n2")
    [local] = [row["match"] for row in cluster.rows("Logical_Router_Policy").values() if row["priority"] == 29150]
    assert local.startswith("ip4.src == $node.n2_v4 && ") and status(cluster)["ready"] and not cluster.failures
    assert min(sources(cluster) - {"10.16.0.0/16"}, key=net.network) == "100.65.0.0/16", "what nodes send is never carried"


def test_a_macvlan_does_not_reach_its_own_node() -> None:
    nodes = manifest("Subnet", "nodes", cidrBlock="192.0.2.0/24", gateway="192.0.2.254", provider="nodes.team")
    cluster = prepared(nodes, gateway(externalSubnet="nodes", externalIPs=["192.0.2.231"]))
    start(cluster, "a", "n2")
    cluster.apply(pod("web", TEAM, "n1", annotations={ANNOTATION + "logical_switch": "inside"}))
    own, other = (report.text(tracer_of(cluster).desired(TraceRequest.read("team/web", f"192.0.2.{host}:22"))) for host in (2, 3))
    limit = "and 192.0.2.2, because a macvlan does not reach its own node"
    assert limit in message(cluster) and limit in own and "macvlan" not in other


def test_explain_says_that_a_pod_on_a_plain_vlan_is_not_served() -> None:
    spec = {"vpc": "", "internalSubnet": "", "policies": [], "selectors": WEB}
    cluster = prepared(*physical(), gateway(**spec))
    cluster.apply({**namespace("kube-system"), "metadata": {"name": "kube-system", "annotations": {"ovnloom.io/tenants": "trusting"}}})
    cluster.apply(pod("web", TEAM, "n1", labels={"app": "web"}, annotations={ANNOTATION + "logical_switch": "external"}))
    said = "VpcEgressGateway team/out has no effect on it: Subnet external needs spec.u2oInterconnection"
    assert said in cluster.ask("explain", PODS, "web", TEAM)


def test_backups_leave_the_deployment_out() -> None:
    """A restored one has no owner, and would block the gateway."""
    assert deployment(prepared(gateway()))["metadata"]["labels"]["velero.io/exclude-from-backup"] == "true"


def test_a_deployment_of_somebody_else_stays() -> None:
    cluster = prepared({**controller(), "metadata": {"name": "out", "namespace": TEAM}}, gateway())
    assert "Deployment out does not belong to this gateway" in message(cluster) and not deployment(cluster)


def test_bgp_needs_no_capability_and_outlasts_its_bgp_conf() -> None:
    cluster = prepared(BGP, gateway(policies=ROUTED, bgpConf="fabric"))
    start(cluster, "a", "n1")
    before = deployment(cluster)
    assert before["spec"]["template"]["spec"]["containers"][0]["securityContext"]["capabilities"] == {"drop": ["ALL"], "add": []}
    assert "network fd00:85::/64" in before["spec"]["template"]["metadata"]["annotations"][FRR_CONFIG]
    assert message(cluster).startswith("0 of 1 Pods are connected to a BGP neighbour")
    cluster.delete(BGP_CONFS, "fabric")
    assert "there is no BgpConf 'fabric'" in message(cluster) and deployment(cluster) == before and hops(cluster)


def test_the_webhook_refuses_what_never_works_and_stores_what_may() -> None:
    cluster = prepared()
    assert "is not supported" in cluster.refused(gateway(observability={"conntrack": {"log": {"enabled": True}}}))[0]
    assert "without spaces" in cluster.refused({**BGP, "spec": {**BGP["spec"], "password": "a\n neighbor 192.0.2.9 remote-as 1"}})[0]
    review = cluster.review(gateway(externalSubnet="later"))
    assert not review.refused and "there is no Subnet 'later'" in review.warnings[0]


def test_a_workload_of_kube_ovn_keeps_working_and_its_policies_follow_its_pods() -> None:
    cluster = prepared()
    cluster.apply({**namespace("kube-system"), "metadata": {"name": "kube-system", "annotations": {"ovnloom.io/tenants": "trusting"}}})
    labels = {"app": "vpc-egress-gateway", ANNOTATION + "vpc-egress-gateway": "out"}
    config = '{"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "wire.kube-system"}}'
    cluster.apply(
        {"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", "spec": {"config": config}}
        | {"metadata": {"name": "wire", "namespace": "kube-system"}},
        {**controller(), "metadata": {"name": "out", "namespace": TEAM, "ownerReferences": [{"kind": GATEWAYS.kind, "name": "out"}]}},
        {**pod("old", TEAM, labels=labels, annotations={NETWORKS: "kube-system/wire"}), "status": {"phase": "Running"}},
    )
    uuid, ids = "00000000-0000-4000-8000-000000000001", {"vendor": "kube-ovn"}
    cluster.put(gateway(bfd=BFD, observability={"interfaceMetrics": {"enabled": True}}))
    match = f"ip4.src == ${cluster.get(GATEWAYS, 'out', TEAM).row_name}_ip4"
    columns: dict[str, Any] = {"priority": 29100, "match": match, "action": "reroute", "nexthops": ("10.84.0.99",)}
    cluster.external_write(
        Insert("Logical_Router_Policy", uuid, {**columns, "external_ids": ids}),
        Mutate("Logical_Router", cluster.rows("Logical_Router")["blue"].uuid, "policies", (Ref(uuid),)),
    )
    cluster.settle()
    assert hops(cluster) == [{address(cluster, "old")}] * 2 and not deployment(cluster) and not cluster.rows("BFD")
    assert status(cluster)["ready"] and "Kube-OVN made Deployment out" in message(cluster)
    cluster.apply(gateway(observability={"interfaceMetrics": {"enabled": False}}))
    cluster.delete(DEPLOYMENTS, "out", TEAM)
    assert deployment(cluster) and hops(cluster) == [{address(cluster, "old")}]


def test_routed_traffic_yields_to_source_ranges_and_to_administrators() -> None:
    cluster = prepared(gateway(policies=[{"snat": False, "subnets": ["other"]}]))
    start(cluster, "a", "n1")
    acls = [acl for acl in cluster.rows("ACL").values() if acl["action"] == "allow-stateless"]
    after_balancing = [acl for acl in acls if acl["options"]]
    assert after_balancing and all(acl["tier"] == 2 for acl in after_balancing), "the tier of AdminNetworkPolicies is 1"
    assert all(acl["priority"] < OTHER_CLIENTS for acl in acls)


def test_routed_traffic_is_untracked_at_the_localnet_port_of_every_node() -> None:
    """A Pod on the VLAN may reply through a replica on another node, so the replicas' frames pass that port in both directions."""
    cluster = prepared(*physical(), gateway(externalSubnet="external", policies=[{"snat": False, "subnets": ["other"]}]))
    start(cluster, "a", "n1")
    matches = [acl["match"] for acl in cluster.rows("ACL").values() if acl["action"] == "allow-stateless"]
    for side in ("inport", "outport"):
        for end in ("src", "dst"):
            assert any(match.startswith(f'{side} == "localnet.external" && eth.{end}') and f"ip4.{end}" in match for match in matches)


def test_the_status_names_each_node_once() -> None:
    cluster = prepared(gateway(replicas=2))
    start(cluster, "a", "n1")
    start(cluster, "b", "n1")
    assert status(cluster)["workload"]["nodes"] == ["n1"]
