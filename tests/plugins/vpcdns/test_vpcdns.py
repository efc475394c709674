"""What becomes of a VpcDns, and what its author is told."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.vpcdns.corefile import Corefile
from ovnloom.plugins.vpcdns.deployment import DEPLOYMENTS
from ovnloom.plugins.vpcdns.model import SWITCH_LB_RULES, VPC_DNSES
from ovnloom.sdk import CONFIG_MAPS, PODS, SUBNETS
from ovnloom.sdk.names import COREFILE, IP_ADDRESS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.service.words import endpoint, members, piece, service, vips
from tests.plugins.vpc.objects import manifest

SYSTEM = "kube-system"
# as Kube-OVN's manual has them
ASKS_THE_API = (
    ".:53 {\n  ready\n  kubernetes cluster.local in-addr.arpa ip6.arpa {\n    pods insecure\n  }\n  forward . /etc/resolv.conf\n}\n"
)
USUAL_CONFIG = {"coredns-vip": "10.96.0.3", "enable-vpc-dns": "true", "nad-name": "ovn-nad", "nad-provider": "ovn-nad.default.ovn"}


def dns(name: str = "one", **spec: Any) -> dict[str, Any]:
    return manifest("VpcDns", name, **{"vpc": "blue", "subnet": "web", **spec})


def config_map(name: str, data: dict[str, Any]) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name, "namespace": SYSTEM}, "data": data}


def namespace(name: str, **labels: str) -> dict[str, Any]:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}}


def deployment(name: str = "vpc-dns-one", **parts: Any) -> dict[str, Any]:
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": name, "namespace": SYSTEM}, **parts}


def with_vpcs(*objects: Any) -> FakeCluster:
    """Vpc ``blue`` with the Subnet ``web`` for Namespace ``shop``, and Vpc ``green``, which is open to all."""
    cluster = default_cluster()
    cluster.apply(namespace(SYSTEM), namespace("shop"), service("kube-dns", SYSTEM), manifest("Vpc", "blue"), manifest("Vpc", "green"))
    cluster.apply(manifest("Subnet", "web", vpc="blue", cidrBlock="10.20.0.0/24,fd00:20::/64", namespaces=["shop"]))
    cluster.apply(manifest("Subnet", "open", vpc="green", cidrBlock="10.21.0.0/24"))
    cluster.apply(*objects)
    return cluster


def template(cluster: FakeCluster, name: str = "vpc-dns-one") -> Any:
    """The Pods of a Deployment, as the controller wrote them last."""
    written = (one.body for one in reversed(cluster.writes) if one.key == (DEPLOYMENTS.resource, SYSTEM, name))
    return next(body["spec"]["template"] for body in written if "spec" in body)


def servers(cluster: FakeCluster) -> list[str]:
    """The Deployments; each has a SwitchLBRule."""
    names = [sorted(key.name for key in cluster.caches[kind.resource]) for kind in (DEPLOYMENTS, SWITCH_LB_RULES)]
    assert names[0] == names[1]
    return names[0]


def state(cluster: FakeCluster, name: str = "one") -> tuple[bool, str, str]:
    """Whether it is active, and the reason and message of ``Ready``."""
    status = cluster.get(VPC_DNSES, name).status
    [ready] = status.conditions
    assert (ready["status"] == "True") == (ready["reason"] == "ReconcileSucceeded")
    return status.active, ready["reason"], ready["message"]


def test_without_any_configmap_pods_of_the_vpc_reach_a_server() -> None:
    cluster = with_vpcs(dns())
    made = template(cluster)
    assert (made["spec"]["dnsConfig"], made["spec"]["automountServiceAccountToken"]) == ({"nameservers": ["10.96.0.10"]}, False)
    assert state(cluster)[:2] == (True, "NoPodReady") and cluster.get(VPC_DNSES, "one").status.vip == "10.96.0.3"
    cluster.apply(pod("server", SYSTEM, **made["metadata"]))  # in a Subnet that is for another Namespace
    address = cluster.get(PODS, "server", SYSTEM).metadata.annotations[IP_ADDRESS].partition(",")[0]
    ports = [{"name": "dns", "protocol": "UDP", "port": 53}]
    cluster.apply(piece(endpoint(address, "server"), of="slr-vpc-dns-one", namespace=SYSTEM, ports=ports))
    cluster.apply(deployment(status={"readyReplicas": 1}))
    assert vips(cluster, "switch-lb-rule:vpc-dns-one:udp") == {"10.96.0.3:53": "10.20.0.2:53"}
    assert "switch-lb-rule:vpc-dns-one:udp" in members(cluster, "blue") - members(cluster)
    assert state(cluster) == (True, "ReconcileSucceeded", "") and not cluster.failures
    assert cluster.ask("explain", VPC_DNSES, "one")[-1].endswith("these Namespaces: shop")
    assert "its pods can ask VpcDns one at 10.96.0.3, if their dnsConfig names that" in cluster.ask("explain", SUBNETS, "web")
    again = cluster.restarted()
    assert (again.units, again.writes) == ([], [])


def test_the_manifests_of_kube_ovns_manual() -> None:
    cluster = with_vpcs(config_map("vpc-dns-corefile", {"Corefile": ASKS_THE_API}), config_map("vpc-dns-config", USUAL_CONFIG), dns())
    made = template(cluster)
    assert (made["spec"]["serviceAccountName"], made["spec"]["volumes"][0]["configMap"]) == ("vpc-dns", {"name": "vpc-dns-corefile"})
    assert not cluster.failures
    missing = {"type": "ReplicaFailure", "status": "True", "message": 'serviceaccount "vpc-dns" not found'}
    cluster.apply(deployment(status={"conditions": [missing]}))
    assert state(cluster) == (True, "NoPodReady", 'none of its Pods is ready; serviceaccount "vpc-dns" not found')
    cluster.apply(config_map("vpc-dns-corefile", {"Corefile": ASKS_THE_API + "# changed\n"}))
    assert template(cluster)["metadata"] != made["metadata"], "the Pods are replaced"
    cluster.delete(CONFIG_MAPS, "vpc-dns-corefile", SYSTEM)
    assert template(cluster)["spec"]["automountServiceAccountToken"] is False


@pytest.mark.parametrize(
    ("text", "token", "ready"),
    [
        (ASKS_THE_API, True, True),
        (".:53 { kubernetes }", True, False),
        (".:53 {\n import more/*\n ready :9000\n}", True, False),
        (".:53 {\n # kubernetes cluster.local\n forward kubernetes.example 10.0.0.1\n ready # yes\n}", False, True),
    ],
)
def test_what_a_corefile_needs(text: str, token: bool, ready: bool) -> None:
    assert (Corefile(text).needs_token, Corefile(text).has_ready_endpoint) == (token, ready)


def test_a_vpc_sees_the_names_of_its_namespaces() -> None:
    def zones(name: str = "vpc-dns-one") -> set[str]:
        words = template(cluster, name)["metadata"]["annotations"][COREFILE].split()
        return {word.removesuffix(".svc.cluster.local:53") for word in words if word.endswith(".svc.cluster.local:53")}

    cluster = with_vpcs(dns(), dns("open", vpc="green", subnet="open"))
    for_all = {"kubernetes.default", "kube-dns.kube-system"}
    assert zones() == {"shop", *for_all} and not zones("vpc-dns-open")
    cluster.apply(manifest("Subnet", "more", vpc="blue", cidrBlock="10.22.0.0/24", namespaceSelectors=[{"matchLabels": {"team": "blue"}}]))
    cluster.apply(namespace("store", team="blue"), namespace("others"), manifest("Vpc", "blue", namespaces=["shop", "store", "a {\n b"]))
    assert zones() == {"shop", "store", *for_all}


def test_the_image_and_both_families() -> None:
    running = {"template": {"spec": {"containers": [{"name": "coredns", "image": "example.com/coredns:1"}]}}}
    cluster = with_vpcs(deployment("coredns", spec=running), dns())
    assert template(cluster)["spec"]["containers"][0]["image"] == "example.com/coredns:1"
    cluster.apply(config_map("vpc-dns-config", {"coredns-image": "example.com/coredns:2", "coredns-vip": "10.96.0.4, fd00:96::4"}))
    assert template(cluster)["spec"]["containers"][0]["image"] == "example.com/coredns:2"
    cluster.apply(dns("open", vpc="green", subnet="open"))
    assert [cluster.get(VPC_DNSES, name).status.vip for name in ("one", "open")] == ["10.96.0.4,fd00:96::4", "10.96.0.4"]


def test_a_second_one_is_told_and_takes_over() -> None:
    cluster = with_vpcs(dns("one", subnet="later"), dns("two"))
    assert "VpcDns two is the server of Vpc blue" in cluster.review(dns("three")).warnings[0]
    cluster.apply(dns("one"))
    assert servers(cluster) == ["vpc-dns-two"], "the one that runs stays, though the other is older"
    assert state(cluster) == (False, "AnotherIsActive", cluster.failures[-1].message)
    cluster.delete(VPC_DNSES, "two")
    assert servers(cluster) == ["vpc-dns-one"] and state(cluster)[0]


def test_one_that_moves_to_another_vpc_makes_room() -> None:
    cluster = with_vpcs(dns("one"), dns("two"))
    cluster.apply(dns("one", vpc="green"))
    assert servers(cluster) == ["vpc-dns-one"], "with an error it still runs where it did"
    cluster.apply(dns("one", vpc="green", subnet="open"))
    assert servers(cluster) == ["vpc-dns-one", "vpc-dns-two"]


@pytest.mark.parametrize(
    ("wrong", "message"),
    [
        (dns(subnet="nowhere"), "there is no Subnet 'nowhere'"),
        (dns(vpc="ovn-cluster", subnet="join"), "is not a Subnet for eth0 of Pods"),
        (config_map("vpc-dns-corefile", {"corefile": "."}), "has no key Corefile"),
        (config_map("vpc-dns-config", {"coredns-vip": "10.96.0.10"}), "is the ClusterIP of Service kube-system/kube-dns"),
        (config_map("vpc-dns-config", {"coredns-vip": "10.96.0.3,10.96.0.4"}), "or one of each family"),
    ],
)
def test_a_wrong_change_leaves_the_server_as_it_is(wrong: dict[str, Any], message: str) -> None:
    cluster = with_vpcs(dns())
    cluster.writes.clear()
    cluster.apply(wrong)
    for one in (cluster, cluster.restarted()):
        assert state(one)[:2] == (True, "ValidateVpcDnsFailed") and message in state(one)[2]
        assert servers(one) == ["vpc-dns-one"] and all(write.verb == "status" for write in one.writes)


@pytest.mark.parametrize("while_down", [False, True])
def test_the_configmap_switches_all_off(while_down: bool) -> None:
    cluster = with_vpcs(dns())
    cluster.put(config_map("vpc-dns-config", {"enable-vpc-dns": "false"}))
    cluster = cluster.restarted() if while_down else cluster
    cluster.settle()
    assert servers(cluster) == [] and state(cluster)[:2] == (False, "Disabled")


def test_a_deployment_is_put_right_but_may_be_restarted() -> None:
    cluster = with_vpcs(dns(replicas=3))
    cluster.writes.clear()
    cluster.apply(deployment(spec={"template": {"metadata": {"annotations": {"kubectl.kubernetes.io/restartedAt": "now"}}}}))
    assert not cluster.writes
    cluster.apply(deployment(spec={"replicas": 1}))
    assert cluster.get(DEPLOYMENTS, "vpc-dns-one", SYSTEM).spec.replicas == 3


def test_the_deployment_of_kube_ovn_stays_until_somebody_deletes_it() -> None:
    cluster = with_vpcs(deployment(spec={"replicas": 1}), dns())
    assert state(cluster)[:2] == (True, "DeploymentExists") and cluster.get(DEPLOYMENTS, "vpc-dns-one", SYSTEM).spec.replicas == 1
    cluster.delete(DEPLOYMENTS, "vpc-dns-one", SYSTEM)
    assert cluster.get(DEPLOYMENTS, "vpc-dns-one", SYSTEM).spec.replicas == 2


def test_a_server_that_cannot_ask_the_clusters_dns_is_not_ready() -> None:
    cluster = with_vpcs(manifest("Subnet", "same", vpc="green", cidrBlock="10.16.0.0/24"), dns(vpc="green", subnet="same"))
    cluster.apply(deployment(status={"readyReplicas": 2}))
    assert state(cluster)[:2] == (True, "NoUpstream")


def test_a_subnet_without_balancers_is_named() -> None:
    cluster = with_vpcs(dns(), manifest("Subnet", "web", enableLb=False))
    cluster.apply(deployment(status={"readyReplicas": 2}))
    assert "Pods of Subnet web do not reach it" in state(cluster)[2]


def test_a_long_name_fits_into_a_label() -> None:
    cluster = with_vpcs(dns("a.b" * 70))
    [name] = servers(cluster)
    assert len(name) <= 63 and template(cluster, name)["metadata"]["labels"]["k8s-app"] == name and not cluster.failures
