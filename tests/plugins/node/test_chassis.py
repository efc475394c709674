"""Which rows of the southbound database were a Node's that is gone."""

from __future__ import annotations

import uuid

import pytest

from ovnloom.plugins.node.chassis import NodeChassis, stale_chassis
from ovnloom.sdk.internal.ovn.southbound import Chassis, Encap

NODES = {"n1": NodeChassis("c1", frozenset({"192.0.2.1"}))}
OF_N2 = str(uuid.uuid5(uuid.NAMESPACE_URL, "ovnloom/chassis/n2"))


@pytest.mark.parametrize(
    ("name", "hostname", "address", "vendor", "goes"),
    [
        ("c1", "n1", "192.0.2.1", "", False),
        ("c1", "n1.example.org", "192.0.2.1", "kube-ovn", False),  # its host has another name than n1, which names it
        ("c0", "n1", "192.0.2.1", "", True),  # the disk of n1 is new, and c1 cannot register
        (OF_N2, "n2", "192.0.2.2", "", True),
        ("c2", "n2", "192.0.2.2", "kube-ovn", True),
        ("was-a-node's", "n2", "192.0.2.2", "", True),
        ("c2", "n2", "192.0.2.1", "", True),  # n1 has its address now
        ("c2", "n2", "192.0.2.2", "", False),  # nobody knows whose it is
    ],
)
def test_stale(name: str, hostname: str, address: str, vendor: str, goes: bool) -> None:
    chassis = Chassis(name, hostname, (Encap("geneve", address),), external_ids={"vendor": vendor} if vendor else {})
    assert list(stale_chassis([chassis], NODES, frozenset({"was-a-node's"}))) == ([chassis] if goes else [])


def test_two_chassis_of_one_node_that_get_on_with_each_other_are_left() -> None:
    assert not list(stale_chassis([Chassis("c1", "n1", ()), Chassis("other", "n1", ())], NODES, frozenset()))
