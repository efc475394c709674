"""The controller does not correct what an author wrote into a Subnet. Plugins read it in normal form all the same."""

from __future__ import annotations

from ipaddress import ip_network
from typing import Any

import pytest

from ovnloom.sdk import PODS, SUBNETS
from ovnloom.sdk.laws.state import Fact, differences, node_facts, objects_in, row_facts
from ovnloom.sdk.names import IP_ADDRESS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.conventions.test_plugins import PLUGINS, installed
from tests.copies import default_cluster
from tests.thorough import sample


def subnet(**spec: Any) -> dict[str, Any]:
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "web"}, "spec": spec}


def with_gateway(manifest: dict[str, Any]) -> dict[str, Any]:
    """Returns a Subnet that gets its addresses in the same step as a carelessly spelled one, so that their Pods draw the same MACs."""
    if manifest["kind"] != "Subnet":
        return manifest
    gateway = ",".join(str(ip_network(text)[1]) for text in manifest["spec"]["cidrBlock"].split(","))
    return manifest | {"spec": {"gateway": gateway} | manifest["spec"]}


def carelessly_spelled(manifest: dict[str, Any]) -> dict[str, Any]:
    """Returns a Subnet with host bits and a wrong protocol. If it has no gateway, it gets the default one of its first family."""
    if manifest["kind"] != "Subnet":
        return manifest
    blocks = [ip_network(text) for text in manifest["spec"]["cidrBlock"].split(",")]
    spec = {"cidrBlock": ",".join(f"{block[9]}/{block.prefixlen}" for block in blocks), "protocol": "IPv6"}
    spec["gateway"] = manifest["spec"].get("gateway", str(blocks[0][1]))
    return manifest | {"spec": manifest["spec"] | spec}


@pytest.mark.parametrize("name", sample(PLUGINS, "dhcp", "gateway", "nat", "underlay"))
def test_the_spelling_changes_no_row_and_no_node(name: str) -> None:
    plugin = installed(name)
    agent = plugin.scenario().agent

    def facts(cluster: FakeCluster) -> set[Fact]:
        return row_facts(cluster.database.replica) | node_facts(agent, objects_in(cluster.caches))

    normal, careless = plugin.cluster(*map(with_gateway, plugin.example)), plugin.cluster(*map(carelessly_spelled, plugin.example))
    assert not differences(facts(normal), facts(careless))
    assert {failure.reason for failure in careless.failures} == {failure.reason for failure in normal.failures}


def test_the_fields_of_the_author_stay() -> None:
    written = {"cidrBlock": "10.20.0.9/24,fd00:20::/64", "gateway": "10.20.0.1", "excludeIps": ["10.20.0.5"], "protocol": "IPv4"}
    cluster = default_cluster()
    cluster.apply(subnet(**written))
    spec = cluster.get(SUBNETS, "web").spec
    assert [spec.cidr_block, spec.gateway, spec.exclude_ips, spec.protocol] == list(written.values())
    assert cluster.rows("Logical_Router_Port")["ovn-cluster-web"]["networks"] == {"10.20.0.1/24", "fd00:20::1/64"}


def test_emptied_fields_are_written_again() -> None:
    """The law "apply again" shows that no row changes meanwhile."""
    cluster = default_cluster()
    cluster.apply(subnet(cidrBlock="10.20.0.0/24"))
    before = cluster.get(SUBNETS, "web")
    cluster.apply(subnet(cidrBlock="10.20.0.0/24", gateway="", gatewayType="", protocol="", provider="", vpc=""))
    after = cluster.get(SUBNETS, "web")
    assert (after.spec, after.metadata.annotations) == (before.spec, before.metadata.annotations)


def test_the_defaults_of_the_controller_follow_the_block() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(cidrBlock="10.20.0.0/24"))
    cluster = cluster.restarted()
    cluster.apply(subnet(cidrBlock="10.20.0.0/24,fd00:20::/64"))
    spec = cluster.get(SUBNETS, "web").spec
    assert (spec.gateway, spec.exclude_ips, spec.protocol) == ("10.20.0.1,fd00:20::1", ["10.20.0.1", "fd00:20::1"], "Dual")


def test_a_list_that_replaces_a_default_is_the_authors() -> None:
    cluster = default_cluster()
    cluster.apply(subnet(cidrBlock="10.20.0.0/24"))
    cluster.apply(subnet(excludeIps=["10.20.0.5"]))
    assert cluster.get(SUBNETS, "web").spec.exclude_ips == ["10.20.0.5"]


@pytest.mark.parametrize("after_a_default", [False, True])
def test_an_empty_list_is_the_authors(after_a_default: bool) -> None:
    cluster = default_cluster()
    if after_a_default:
        cluster.apply(subnet(cidrBlock="10.20.0.0/24"))
    cluster.apply(subnet(cidrBlock="10.20.0.0/24", excludeIps=[], namespaces=["shop"]), pod("web", "shop"))
    assert cluster.get(SUBNETS, "web").spec.exclude_ips == [] and not cluster.restarted().writes
    assert cluster.get(PODS, "web", "shop").metadata.annotations[IP_ADDRESS] == "10.20.0.2"
