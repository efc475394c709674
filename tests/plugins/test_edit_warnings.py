"""The author of an edit hears what it does to open connections. Applying the same again says nothing."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.process.admission import review_deletion
from ovnloom.plugins.nat.rules import OVN_FIPS
from ovnloom.sdk.names import LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.copies import default_cluster
from tests.plugins.nat.test_rules import NAT, fip, snat
from tests.plugins.nat.words import eip, outside
from tests.plugins.underlay.objects import manifest

WEB = manifest("Subnet", "web", cidrBlock="10.20.0.0/24", namespaces=["shop"], natOutgoing=True)
FIP = manifest("OvnFip", "web", ovnEip="web", ipName="old.shop")
DNAT = manifest("OvnDnatRule", "web", ovnEip="web", ipName="old.shop", protocol="tcp", externalPort="80", internalPort="80")
BALANCER = manifest("RouterLBRule", "web", vpc="ovn-cluster", ovnEip="web", selector=["app:blue"], ports=[{"port": 80, "targetPort": 80}])
EXCEPTION = {"action": "forward", "match": {"dstIPs": "192.0.2.0/24"}}


@pytest.mark.parametrize(
    ("stored", "edit", "words"),
    [
        (WEB, {"natOutgoing": False}, "keep their source address"),
        (WEB, {"natOutgoingPolicyRules": [EXCEPTION]}, "keep their source address"),
        (FIP, {"ipName": "new.shop"}, "at its own address on any port"),
        (DNAT, {"ipName": "new.shop"}, "may stay with the former target"),
        (BALANCER, {"selector": ["app:green"]}, "only when it sends"),
    ],
)
def test_only_an_edit_is_warned_of(stored: dict[str, Any], edit: dict[str, Any], words: str) -> None:
    cluster = default_cluster()
    cluster.apply(WEB, pod("old", "shop"), stored)
    edited = {**stored, "spec": stored["spec"] | edit}
    assert words in "".join(cluster.review(edited).warnings)
    assert words not in "".join(cluster.review(stored).warnings)


def test_a_new_router_lb_rule_with_a_selector() -> None:
    cluster = outside(*NAT)
    cluster.apply(eip("web"))
    rule = {**BALANCER, "spec": BALANCER["spec"] | {"vpc": "blue"}}
    assert "when a Pod stops matching" in "".join(cluster.review(rule).warnings)


@pytest.mark.parametrize("source", [{"vpcSubnet": "blue-1"}, {"ipName": "a.shop"}, {"vpc": "blue", "v4IpCidr": "10.80.0.0/25"}])
def test_a_new_ovnfip_for_a_pod_with_snat(source: dict[str, str]) -> None:
    cluster, words = outside(*NAT), "open connections keep their source address"
    cluster.apply(pod("a", "shop"), eip("e1"), eip("e2"), snat("others", ovnEip="e2", vpc="blue", v4IpCidr="10.80.0.128/25"))
    assert not cluster.review(fip()).warnings
    cluster.apply(snat(ovnEip="e2", **source))
    assert words in "".join(cluster.review(fip()).warnings)
    cluster.apply(fip())
    assert not cluster.review(fip()).warnings


@pytest.mark.parametrize("masqueraded", [True, False])
def test_an_ovnfip_in_the_default_vpc_comes_and_goes(masqueraded: bool) -> None:
    cluster = outside(manifest("Vpc", "ovn-cluster", enableExternal=True))
    cluster.apply({**WEB, "spec": WEB["spec"] | {"natOutgoing": masqueraded}}, pod("a", "shop"), eip("e1"))
    assert ("keep their source address" in "".join(cluster.review(fip()).warnings)) == masqueraded
    cluster.apply(fip())
    deletion = review_deletion(OVN_FIPS, cluster.get(OVN_FIPS, "f"), cluster.plugins, cluster.engine.rendering.view())
    assert not deletion.errors
    assert ("at its own address on any port" in "".join(deletion.warnings)) != masqueraded


def test_a_pod_hears_that_it_started_before_the_subnet_of_its_vpc() -> None:
    cluster = default_cluster()
    cluster.apply(pod("early", "shop"), pod("chose", "shop", annotations={LOGICAL_SWITCH: "ovn-default"}), pod("stranger"))
    cluster.apply(manifest("Vpc", "blue"), manifest("Subnet", "shop", vpc="blue", cidrBlock="10.20.0.0/24", namespaces=["shop"]))
    cluster.apply(pod("late", "shop"))
    assert {failure.key.name for failure in cluster.failures if failure.reason == "StartedBeforeSubnet"} == {"early"}
