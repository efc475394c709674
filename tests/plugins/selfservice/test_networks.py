"""A tenant's objects become Vpcs, Subnets and NAT rules, and say what is wrong with those."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.config import Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.plugins.selfservice.model import (
    ADDRESSES,
    CLASSES,
    NETWORK,
    NETWORKS,
    OVN_EIPS,
    OVN_FIPS,
    OVN_SNAT_RULES,
    PUBLIC_ADDRESSES,
    names_of,
)
from ovnloom.plugins.selfservice.plugin import SelfServicePlugin
from ovnloom.sdk import PODS, SUBNETS, VPCS, Kind
from ovnloom.sdk.names import LOGICAL_SWITCH
from ovnloom.sdk.simulation.dry_run import plain
from ovnloom.sdk.testing import FakeCluster, pod
from tests.conventions import repository
from tests.copies import built_once
from tests.plugins.vpc.objects import Manifest, gateway, manifest, physical

MADE: tuple[Kind[Any], ...] = (VPCS, SUBNETS, OVN_EIPS, OVN_FIPS, OVN_SNAT_RULES)


def own(kind: str, name: str, namespace: str = "", annotations: dict[str, str] | None = None, **spec: Any) -> Manifest:
    metadata = {"name": name, "annotations": annotations or {}, **({"namespace": namespace} if namespace else {})}
    return {"apiVersion": "ovnloom.io/v1", "kind": kind, "metadata": metadata, "spec": spec}


def standard(**spec: Any) -> Manifest:
    allowed = {"blocks": ["10.200.0.0/14", "fd00:200::/32"], "namespaceSelector": {"matchLabels": {"tenant": "true"}}}
    return own("TenantNetworkClass", "standard", **{**allowed, "externalSubnet": "external", **spec})


def tenant(name: str, **labels: str | None) -> Manifest:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": {"tenant": "true", NETWORK: "main", **labels}}}


def network(namespace: str, block: str = "10.200.0.0/24", *peers: str, addresses: str = "") -> Manifest:
    return own("TenantNetwork", "main", namespace, {ADDRESSES: addresses} if addresses else {}, cidrBlock=block, peers=peers)


def public(namespace: str, addresses: str = "") -> Manifest:
    return own("PublicAddress", "web", namespace, {ADDRESSES: addresses} if addresses else {}, pod="web")


@built_once
def platform() -> FakeCluster:
    """Returns a cluster with one class, and the empty Namespaces shop, bank and mill."""
    cluster = FakeCluster(*load(CONTROLLER, Config()).plugins, SelfServicePlugin)
    cluster.apply(gateway(1), *physical(cidr="10.5.204.0/24,fd00:204::/64"), standard(), *map(tenant, ("shop", "bank", "mill")))
    return cluster


def status(cluster: FakeCluster, kind: Kind[Any], name: str, namespace: str = "") -> Manifest:
    return dict(plain(cluster.get(kind, name, namespace))["status"])


def ready(cluster: FakeCluster, kind: Kind[Any], name: str, namespace: str = "") -> tuple[bool, str]:
    [condition] = (one for one in status(cluster, kind, name, namespace)["conditions"] if one["type"] == "Ready")
    return condition["status"] == "True", condition.get("message", "")


def subnet_of(cluster: FakeCluster, namespace: str, name: str = "web") -> str:
    return str(cluster.get(PODS, name, namespace).metadata.annotations.get(LOGICAL_SWITCH, ""))


def made(cluster: FakeCluster) -> list[str]:
    names = (obj.metadata.name for kind in MADE for obj in cluster.caches[kind.resource].all())
    return [name for name in names if name.startswith("t-")]


def nat(cluster: FakeCluster) -> set[tuple[str, str, str]]:
    return {(row["type"], row["external_ip"], row["logical_ip"]) for row in cluster.rows("NAT").values()}


def test_a_network_has_egress_and_a_public_address() -> None:
    cluster = platform()
    cluster.apply(network("shop"), pod("web", "shop"), public("shop"))
    assert ready(cluster, NETWORKS, "main", "shop") == ready(cluster, PUBLIC_ADDRESSES, "web", "shop") == (True, "")
    egress = status(cluster, NETWORKS, "main", "shop")["egressAddresses"]
    address = status(cluster, PUBLIC_ADDRESSES, "web", "shop")["addresses"]
    assert {("snat", egress, "10.200.0.0/24"), ("dnat_and_snat", address, "10.200.0.2")} <= nat(cluster)
    assert not [table for table in ("NAT", "Logical_Router", "Logical_Switch") if cluster.rows(table, SelfServicePlugin)]
    again = cluster.restarted()
    assert not again.units and not again.writes


def test_a_network_that_comes_first_causes_no_warning() -> None:
    cluster = platform()
    cluster.apply(network("shop", "10.200.0.0/24,fd00:200::/64"))
    cluster.apply(pod("web", "shop"))
    cluster.apply(public("shop"))
    assert not cluster.failures


def test_guests_get_the_clusters_dns_server_by_dhcp() -> None:
    cluster = platform()
    cluster.apply(network("shop", "10.200.0.0/24,fd00:200::/64"), network("bank", "10.201.0.0/24"))
    spec = {"clusterIP": "10.96.0.10", "clusterIPs": ["10.96.0.10", "fd00:96::a"]}
    cluster.apply({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "kube-dns", "namespace": "kube-system"}, "spec": spec})
    servers = {row["cidr"]: row["options"]["dns_server"] for row in cluster.rows("DHCP_Options").values()}
    assert servers == {"10.200.0.0/24": "10.96.0.10", "10.201.0.0/24": "10.96.0.10", "fd00:200::/64": "fd00:96::a"}
    assert sum(bool(row.get("ipv6_ra_configs")) for row in cluster.rows("Logical_Router_Port").values()) == 1
    assert not cluster.failures


def test_a_pod_waits_for_its_network() -> None:
    cluster = platform()
    cluster.apply(pod("web", "shop"), pod("db", "shop", annotations={NETWORK: ""}), pod("web", "default", annotations={NETWORK: "main"}))
    assert not subnet_of(cluster, "shop") and not subnet_of(cluster, "shop", "db") and not subnet_of(cluster, "default")
    assert "there is no TenantNetwork 'main'; the Pod starts when there is one" in cluster.failures[-1].message
    cluster.apply(network("shop", "10.16.0.0/24"))
    assert not subnet_of(cluster, "shop")
    cluster.apply(network("shop"))
    assert subnet_of(cluster, "shop") == subnet_of(cluster, "shop", "db") == names_of("shop", "main").subnet
    assert not subnet_of(cluster, "default")


def test_pods_cannot_leave_their_network_or_enter_another() -> None:
    cluster = platform()
    cluster.apply(network("shop"), network("bank"), tenant("mill", **{NETWORK: None}))
    theirs = names_of("bank", "main").subnet
    for namespace, subnet in (("shop", "ovn-default"), ("shop", "external"), ("shop", theirs), ("mill", theirs)):
        cluster.apply(pod("web", namespace, annotations={LOGICAL_SWITCH: subnet}))
        assert f"web.{namespace}" not in cluster.rows("Logical_Switch_Port")
        cluster.delete(PODS, "web", namespace)


def test_two_tenants_have_the_same_block() -> None:
    cluster = platform()
    for name in ("shop", "bank"):
        cluster.apply(network(name), pod("web", name), public(name))
        assert ready(cluster, PUBLIC_ADDRESSES, "web", name) == (True, "")
    assert len({external for kind, external, inner in nat(cluster) if inner == "10.200.0.2"}) == 2


def test_a_public_address_waits_for_its_pod_and_outlasts_it() -> None:
    cluster = platform()
    cluster.apply(network("shop"), public("shop"))
    is_ready, message = ready(cluster, PUBLIC_ADDRESSES, "web", "shop")
    assert not is_ready and "Pod web does not exist or has not started" in message
    addresses = status(cluster, PUBLIC_ADDRESSES, "web", "shop")["addresses"]
    for _ in range(2):
        cluster.apply(pod("web", "shop"))
        assert ready(cluster, PUBLIC_ADDRESSES, "web", "shop") == (True, "")
        cluster.delete(PODS, "web", "shop")
        assert not ready(cluster, PUBLIC_ADDRESSES, "web", "shop")[0]
    assert addresses and status(cluster, PUBLIC_ADDRESSES, "web", "shop")["addresses"] == addresses


def test_a_public_address_follows_a_virtual_machine() -> None:
    owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": "vm", "uid": "run", "controller": True}
    cluster = platform()
    cluster.apply(
        network("shop"), {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachine", "metadata": {"name": "vm", "namespace": "shop"}}
    )
    cluster.apply(own("PublicAddress", "web", "shop", virtualMachine="vm"), pod("first", "shop", ownerReferences=[owner]))
    rules = nat(cluster)
    cluster.delete(PODS, "first", "shop")
    cluster.apply(pod("other", "shop"), pod("second", "shop", ownerReferences=[owner]))
    assert ready(cluster, PUBLIC_ADDRESSES, "web", "shop") == (True, "") and nat(cluster) == rules


def test_the_manual_gives_a_virtual_machine_a_public_address() -> None:
    _, external, server, _ = repository.blocks(repository.text("docs/kubevirt.md"), "yaml")
    owner = {"apiVersion": "kubevirt.io/v1", "kind": "VirtualMachineInstance", "name": "server", "uid": "run", "controller": True}
    cluster = FakeCluster(*load(CONTROLLER, Config()).plugins, SelfServicePlugin)
    cluster.apply(gateway(1), {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": "default"}}, external)
    cluster.apply(server, pod("launcher", annotations={NETWORK: "main"}, ownerReferences=[owner]))
    assert ready(cluster, PUBLIC_ADDRESSES, "server", "default") == (True, "")
    assert ("dnat_and_snat", status(cluster, PUBLIC_ADDRESSES, "server", "default")["addresses"], "10.200.0.2") in nat(cluster)


def test_a_public_address_leads_to_no_pod_of_the_default_network() -> None:
    cluster = platform()
    cluster.apply(manifest("Vpc", "ovn-cluster", enableExternal=True), tenant("shop", **{NETWORK: None}), pod("web", "shop"))
    cluster.apply(network("shop"), own("PublicAddress", "web", "shop", pod="web", network="main"))
    is_ready, message = ready(cluster, PUBLIC_ADDRESSES, "web", "shop")
    assert not is_ready and f"create its Pod again with the annotation {NETWORK}: main" in message
    cluster.apply(pod("web", "shop", annotations={NETWORK: "main"}))
    assert any("a running Pod cannot move" in failure.message for failure in cluster.failures)
    assert "dnat_and_snat" not in {kind for kind, *_ in nat(cluster)}


def test_a_restore_brings_back_the_public_addresses() -> None:
    cluster, egress, address = platform(), "10.5.204.70,fd00:204::70", "10.5.204.71,fd00:204::71"
    cluster.apply(public("shop", address), pod("web", "shop"), network("shop", "10.200.0.0/24,fd00:200::/64", addresses=egress))
    assert status(cluster, NETWORKS, "main", "shop")["egressAddresses"] == egress
    assert status(cluster, PUBLIC_ADDRESSES, "web", "shop")["addresses"] == address

    before = nat(cluster)
    cluster.apply(network("bank"), pod("web", "bank"), public("bank", address))
    is_ready, message = ready(cluster, PUBLIC_ADDRESSES, "web", "bank")
    assert not is_ready and "10.5.204.71 is not free" in message and "shop" not in message
    assert before <= nat(cluster)


def test_errors_of_the_parts_appear_on_the_tenants_object() -> None:
    cluster = platform()
    cluster.apply(network("shop"), gateway(1, label="false"))
    is_ready, message = ready(cluster, NETWORKS, "main", "shop")
    assert not is_ready and "external-gw" in message
    cluster.apply(gateway(1))
    assert ready(cluster, NETWORKS, "main", "shop") == (True, "")


def test_a_network_keeps_working_when_its_class_goes() -> None:
    cluster = platform()
    cluster.apply(network("shop"), pod("web", "shop"), public("shop"))
    objects, rules = made(cluster), nat(cluster)
    cluster.delete(CLASSES, "standard")
    for each in (cluster, cluster.restarted()):
        assert not ready(each, NETWORKS, "main", "shop")[0]
        assert (made(each), nat(each)) == (objects, rules)


def test_deletion_waits_for_the_pods_and_frees_everything() -> None:
    cluster = platform()
    used = cluster.engine.rendering.view().addresses_in_use("external")
    cluster.apply(network("shop"), pod("web", "shop"), public("shop"))
    cluster.delete(PUBLIC_ADDRESSES, "web", "shop")
    cluster.delete(NETWORKS, "main", "shop")
    assert "stays until its Pods" in ready(cluster, NETWORKS, "main", "shop")[1]
    assert "snat" in {kind for kind, *_ in nat(cluster)}
    cluster.apply(pod("late", "shop"))
    assert not subnet_of(cluster, "shop", "late")
    cluster.delete(PODS, "web", "shop")
    assert not made(cluster) and not nat(cluster) and not list(cluster.caches[NETWORKS.resource].all())
    assert cluster.engine.rendering.view().addresses_in_use("external") == used


def routes(cluster: FakeCluster, namespace: str) -> set[str]:
    rows, vpc = cluster.rows("Logical_Router_Static_Route"), names_of(namespace, "main").vpc
    return {
        row["ip_prefix"] for key, row in rows.items() if key.startswith(f"{vpc}|") and row["ip_prefix"].startswith(("10.2", "fd00:200:"))
    }


def test_networks_are_peers_while_both_ask() -> None:
    cluster = platform()
    cluster.apply(
        network("shop", "10.200.0.0/24,fd00:200::/64", "bank/main", "nobody/main"), network("bank", "10.201.0.0/24,fd00:200:1::/64")
    )
    is_ready, message = ready(cluster, NETWORKS, "main", "shop")
    assert is_ready and "bank/main does not list shop/main yet" in message and "nobody/main does not list shop/main yet" in message
    assert not routes(cluster, "shop") and not routes(cluster, "bank")

    cluster.apply(network("bank", "10.201.0.0/24,fd00:200:1::/64", "shop/main"))
    assert routes(cluster, "shop") == {"10.201.0.0/24", "fd00:200:1::/64"} and routes(cluster, "bank") == {"10.200.0.0/24", "fd00:200::/64"}
    assert status(cluster, NETWORKS, "main", "bank")["peers"] == ["shop/main"] and ready(cluster, NETWORKS, "main", "bank") == (True, "")

    cluster.apply(network("shop", "10.200.0.0/24,fd00:200::/64"))
    assert not routes(cluster, "shop") and not routes(cluster, "bank")


@pytest.mark.parametrize(("block", "words"), [("10.200.0.0/25", "overlaps this one"), ("10.201.0.0/25", "has another peer that overlaps")])
def test_a_peer_takes_no_traffic_from_another(block: str, words: str) -> None:
    cluster = platform()
    cluster.apply(network("shop", "10.200.0.0/24", "bank/main", "mill/main"), network("bank", "10.201.0.0/24", "shop/main"))
    cluster.apply(network("mill", block, "shop/main"))
    assert routes(cluster, "shop") == {"10.201.0.0/24"} and not routes(cluster, "mill")
    assert words in ready(cluster, NETWORKS, "main", "mill")[1]
