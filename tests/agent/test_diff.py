"""Wanted against held: only what differs is written, only what is ours is taken away."""

from __future__ import annotations

import re
from typing import Any

import pytest

from ovnloom.agent.firewall.nft import render
from ovnloom.agent.switch.diff import network_mtu, switch_writes, tunnel_writes
from ovnloom.agent.switch.port_ids import external_id_writes
from ovnloom.core.desired.host import Address, HostState, Link, NftRule, NftSet, OvsExternalId, OvsPort, PortExternalId, Sysctl, Unchanged
from ovnloom.sdk.internal.host_values import checked, merge
from ovnloom.sdk.switch.ovs import Bridge, Interface, Port, Switch


@pytest.mark.parametrize(
    ("configured", "tunnel", "ids", "mtu"),
    [
        (0, 1600, {"ovn-encap-type": "geneve", "ovn-encap-ip": "192.0.2.1"}, 1500),
        (0, 1600, {"ovn-encap-type": "geneve", "ovn-encap-ip": "fd00::1"}, 1480),
        (0, 1500, {"ovn-encap-type": "vxlan"}, 1450),
        (0, 1500, {"ovn-encap-type": "geneve,vxlan"}, 1400),
        (0, 1500, {}, 1400),
        (1300, 1600, {}, 1300),
        (0, 0, {}, 0),
    ],
)
def test_mtu_is_what_the_tunnels_leave(configured: int, tunnel: int, ids: dict[str, str], mtu: int) -> None:
    assert network_mtu(configured, tunnel, ids) == mtu


def held_switch(**interface: object) -> Switch:
    switch = Switch("unix:/nowhere")
    switch.external_ids = {"system-id": "one"}
    switch.bridges = {"br-int": Bridge("br-int", "b1", frozenset({"p1"}))}
    switch.ports = {"ovn0": Port("ovn0", "p1")}
    values = {"type": "internal", "mac": "0a:00:00:00:00:01", "external_ids": {"iface-id": "node-n1", "ovn-installed": "true"}} | interface
    switch.interfaces = {"ovn0": Interface("ovn0", "i1", **values)}  # type: ignore[arg-type]
    return switch


PORT = OvsPort("br-int", "ovn0", "internal", "0a:00:00:00:00:01", {"iface-id": "node-n1"})


def test_a_port_that_is_right_costs_nothing_whatever_others_added() -> None:
    assert switch_writes([PORT, OvsExternalId("system-id", "one")], held_switch()).operations == []


def test_a_temporary_key_is_marked_once_also_if_it_was_there() -> None:
    switch, temporary = held_switch(), OvsExternalId("system-id", "one", temporary=True)
    assert len(switch_writes([PORT, temporary], switch).operations) == 1
    switch.external_ids = {"system-id": "one", "ovnloom-temporary-system-id": "true"}
    assert switch_writes([PORT, temporary], switch).operations == []
    [unmark] = switch_writes([PORT, OvsExternalId("system-id", "one")], switch).operations
    deleted, inserted = (mutation[2][1] for mutation in unmark["mutations"])
    assert "ovnloom-temporary-system-id" in deleted and inserted == [["system-id", "one"]]


def test_the_mtu_is_asked_of_the_switch_as_soon_as_it_is_known() -> None:
    [update, _] = switch_writes([PORT], held_switch(), 1500).operations
    assert update["row"] == {"mtu_request": 1500}
    assert switch_writes([PORT], held_switch(mtu_request=1500), 1500).operations == []


@pytest.mark.parametrize(
    ("interface", "count"), [({"mac": "0a:00:00:00:00:02"}, 2), ({"external_ids": {"iface-id": "x"}}, 1), ({"type": ""}, 2)], ids=str
)
def test_a_port_that_differs_is_mended(interface: dict[str, object], count: int) -> None:
    assert len(switch_writes([PORT], held_switch(**interface)).operations) == count


def test_a_port_on_the_wrong_bridge_moves() -> None:
    switch = held_switch()
    switch.bridges = {"br-int": Bridge("br-int", "b1"), "br-x": Bridge("br-x", "b2", frozenset({"p1"}))}
    operations = switch_writes([PORT], switch).operations
    assert operations[0]["where"] == [["name", "==", "br-x"]] and operations[1]["op"] == "insert"


def test_a_missing_bridge_blocks() -> None:
    switch = held_switch()
    switch.bridges = {}
    writes = switch_writes([PORT], switch)
    assert not writes.operations and writes.blocked == {PORT.key: "the switch has no bridge br-int yet"}


def test_two_plugins_that_contradict_each_other_are_both_named() -> None:
    merged, conflicts = merge([("node", [Link("ovn0", mtu=1400)]), ("other", [Link("ovn0", mtu=1300), Sysctl("a", "1")])])
    assert merged["link ovn0"] == Link("ovn0", mtu=1400) and "sysctl a" in merged
    assert "node" in str(conflicts[0]) and "other" in str(conflicts[0])


def test_sets_of_several_plugins_are_united() -> None:
    merged, conflicts = merge([("a", [NftSet("s", 4, frozenset({"10.0.0.0/8"}))]), ("b", [NftSet("s", 4, frozenset({"10.1.0.0/16"}))])])
    assert merged["nft set s"] == NftSet("s", 4, frozenset({"10.0.0.0/8", "10.1.0.0/16"})) and not conflicts


def test_rules_come_by_priority_and_no_rules_means_no_table() -> None:
    text = render([NftRule("postrouting", 200, "second"), NftRule("postrouting", 100, "first")])
    assert text.index("first") < text.index("second")
    assert render([NftSet("s", 4)]) == ""


def test_what_is_no_network_or_no_chain_never_reaches_nft() -> None:
    rule = NftRule("postrouting", 1, "masquerade")
    with pytest.raises(ValueError, match="CIDR"):
        render([rule, NftSet("s", 4, frozenset({"10.0.0.0/8 }; flush ruleset"}))])
    with pytest.raises(ValueError, match="no chain nowhere"):
        render([NftRule("nowhere", 1, "accept")])


@pytest.mark.parametrize(
    ("value", "words"),
    [
        ("up", "'up' is no value of ovnloom.sdk.node"),
        (OvsExternalId("speed", 7), "open_vswitch external_ids:speed: Expected `str`, got `int`"),  # type: ignore[arg-type]
        (NftSet("s", 4, frozenset({"2001:db8::1"})), "nft set s is for IPv4: 2001:db8::1/128 is none"),
        (NftSet("s", 4, frozenset({"everybody"})), "is not a CIDR block"),
        (NftRule("egress", 1, "accept"), "there is no chain egress; use one of prerouting"),
        (Address("lo", "10.0.0.1"), "is not a CIDR block"),
    ],
)
def test_what_no_node_could_make_true_is_named(value: HostState, words: str) -> None:
    with pytest.raises(ValueError, match=re.escape(words)):
        checked([Link("lo"), value])


def test_tunnels_end_at_further_addresses_as_long_as_somebody_wants_them() -> None:
    ids = {"ovn-encap-ip": "192.0.2.1"}
    [write] = tunnel_writes({"198.51.100.1", "192.0.2.1"}, ids)
    after = {"ovn-encap-ip": "192.0.2.1,198.51.100.1", "ovn-encap-ip-default": "192.0.2.1"}
    assert dict(write["mutations"][1][2][1]) == after
    assert tunnel_writes({"198.51.100.1"}, after) == []
    [write] = tunnel_writes((), after)
    assert dict(write["mutations"][1][2][1])["ovn-encap-ip"] == "192.0.2.1"
    assert tunnel_writes((), {"ovn-encap-ip": "192.0.2.1,192.0.2.2"}) == [], "somebody else's own addresses stay"
    assert tunnel_writes({"198.51.100.1"}, {}) == [], "the switch is not set up yet"


def test_ids_of_a_pods_port_go_when_nobody_wants_them() -> None:
    def writes(*wanted: HostState, **ids: str) -> list[Any]:
        units = external_id_writes(wanted, held_switch(external_ids={"iface-id": "a.b", **ids}))
        return [operation["mutations"] for [operation] in units]

    value = PortExternalId("ovn0", "encap-ip", "198.51.100.1")
    held = {"encap-ip": "198.51.100.1", "ovnloom-wanted": "encap-ip"}
    [[removed, inserted]] = writes(value)
    assert dict(inserted[2][1]) == held
    assert writes(value, **held) == [] == writes()
    [[removed, inserted]] = writes(**held)
    assert removed == ["external_ids", "delete", ["set", sorted(held)]] and inserted[2] == ["map", []]
    assert writes(Unchanged("ovn0"), **held) == []
