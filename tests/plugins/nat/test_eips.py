"""OvnEips: addresses of a Subnet outside, chosen or given, kept and given back."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.plugins.nat.model import OVN_EIPS
from ovnloom.sdk import IPS
from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once
from tests.plugins.nat.words import eip, outside, told


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    return outside()


def status(cluster: FakeCluster, name: str) -> Any:
    return cluster.get(OVN_EIPS, name).status


def test_addresses_are_given_kept_and_given_back(cluster: FakeCluster) -> None:
    cluster.apply(eip("free"), eip("chosen", v4Ip="10.5.204.150", macAddress="0a:00:00:00:00:50"), eip("router", type="lrp"))
    assert not cluster.failures
    assert [(status(cluster, name).v4_ip, status(cluster, name).type) for name in ("free", "chosen", "router")] == [
        ("10.5.204.101", "nat"),
        ("10.5.204.150", "nat"),
        ("10.5.204.102", "lrp"),
    ]
    assert status(cluster, "chosen").mac_address == "0a:00:00:00:00:50" and status(cluster, "chosen").ready
    assert status(cluster, "free").conditions[0]["status"] == "True"
    again = cluster.restarted()
    assert not again.writes and not again.units
    again.delete(OVN_EIPS, "chosen")
    assert again.get(OVN_EIPS, "chosen") is None and again.get(IPS, "eip-chosen") is None
    again.apply(eip("next", v4Ip="10.5.204.150"))
    assert status(again, "next").ready


def test_one_for_a_port_of_the_switch_has_it(cluster: FakeCluster) -> None:
    cluster.apply(eip("by-lsp", type="lsp"))
    port = cluster.rows("Logical_Switch_Port")["by-lsp"]
    assert port["addresses"] == {f"{status(cluster, 'by-lsp').mac_address} 10.5.204.101"} and port["external_ids"]["ls"] == "external"
    assert not cluster.restarted().units
    cluster.delete(OVN_EIPS, "by-lsp")
    assert "by-lsp" not in cluster.rows("Logical_Switch_Port")


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"v4Ip": "10.5.204.150"}, "10.5.204.150"),
        ({"v4Ip": "10.5.205.1"}, "spec.v4Ip: 10.5.205.1 is not in 10.5.204.0/24 of Subnet external"),
        ({"v4Ip": "one"}, "spec.v4Ip: 'one' is not an IPv4 address"),
        ({"macAddress": "mine"}, "'mine' is not a MAC address"),
        ({"externalSubnet": "nowhere"}, "spec.externalSubnet: there is no Subnet 'nowhere'"),
        ({"externalSubnet": "ovn-default"}, "Subnet ovn-default is internal to Vpc ovn-cluster"),
    ],
)
def test_what_is_wrong_is_said(cluster: FakeCluster, spec: dict[str, str], message: str) -> None:
    cluster.apply(eip("first", v4Ip="10.5.204.150"))
    cluster.apply(eip("wrong", **spec))
    assert message in told(cluster, "wrong")
    found = status(cluster, "wrong")
    assert not found.ready and message in found.conditions[0]["message"]


def test_an_address_that_is_taken_stays_with_who_has_it(cluster: FakeCluster) -> None:
    cluster.apply(eip("first", v4Ip="10.5.204.150"), eip("second"))
    cluster.apply(eip("second", v4Ip="10.5.204.150"))
    assert status(cluster, "second").v4_ip == "10.5.204.101", "the last good one stays"
    assert "first" in told(cluster, "second") and not status(cluster, "second").ready
    cluster.delete(OVN_EIPS, "first")
    assert status(cluster, "second").v4_ip == "10.5.204.150" and status(cluster, "second").ready
