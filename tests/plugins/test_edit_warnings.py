"""The author of an edit hears what it does to open connections. Applying the same again says nothing."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.sdk.names import LOGICAL_SWITCH
from ovnloom.sdk.testing import pod
from tests.copies import default_cluster
from tests.plugins.underlay.objects import manifest

WEB = manifest("Subnet", "web", cidrBlock="10.20.0.0/24", namespaces=["shop"], natOutgoing=True)
FIP = manifest("OvnFip", "web", ovnEip="web", ipName="old.shop")
DNAT = manifest("OvnDnatRule", "web", ovnEip="web", ipName="old.shop", protocol="tcp", externalPort="80", internalPort="80")
BALANCER = manifest("RouterLBRule", "web", vpc="ovn-cluster", ovnEip="web", selector=["app:blue"], ports=[{"port": 80}])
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


def test_a_pod_hears_that_it_started_before_the_subnet_of_its_vpc() -> None:
    cluster = default_cluster()
    cluster.apply(pod("early", "shop"), pod("chose", "shop", annotations={LOGICAL_SWITCH: "ovn-default"}), pod("stranger"))
    cluster.apply(manifest("Vpc", "blue"), manifest("Subnet", "shop", vpc="blue", cidrBlock="10.20.0.0/24", namespaces=["shop"]))
    cluster.apply(pod("late", "shop"))
    assert {failure.key.name for failure in cluster.failures if failure.reason == "StartedBeforeSubnet"} == {"early"}
