"""The addresses that port security lets through besides a pod's own are no way round a rule that keeps it out: the link-local one, which it
has from its MAC, and those that it shares.
"""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.core.base.net import link_local
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.plugins.acl.test_vectors import Judge, empty
from tests.plugins.acl.words import admin_policy, cluster_policy, namespace, network_policy, node, packet, security_group, subnet

GROUPS = "ovn.kubernetes.io/security_groups"
EVIL = "fd00:10:16::e"
ANYBODY = {"ipVersion": "ipv6", "protocol": "all", "priority": 9, "policy": "allow", "remoteType": "address", "remoteAddress": "::/0"}
ANYBODY_IPV4 = {**ANYBODY, "ipVersion": "ipv4", "remoteAddress": "0.0.0.0/0"}
DROP = {**ANYBODY, "priority": 1, "policy": "drop"}
TO_ANYBODY = {"egressRules": [ANYBODY]}


def to_bank(**spec: Any) -> dict[str, Any]:
    """An AdminNetworkPolicy for the pods of the Namespace bank."""
    return admin_policy(subject={"namespaces": {"matchLabels": {"team": "bank"}}}, **spec)


def deny(**peer: Any) -> list[dict[str, Any]]:
    return [{"action": "Deny", "from": [peer]}]


def keeping_out(*rules: dict[str, Any]) -> dict[str, Any]:
    return security_group("bank", ingressRules=[*rules, ANYBODY], **TO_ANYBODY)


SHARED = {"bank": ("10.16.9.1", "fd00:10:16::9:1"), "evil": ("10.16.9.2", "fd00:10:16::9:2"), "shop": ("10.16.9.3", "fd00:10:16::9:3")}
EVIL_ONES = {"namespaces": {"matchLabels": {"team": "evil"}}}
RULES = {
    "pods of an AdminNetworkPolicy": to_bank(ingress=deny(**EVIL_ONES)),
    "all pods": to_bank(ingress=deny(namespaces={})),
    "networks of an AdminNetworkPolicy": to_bank(ingress=deny(networks=["10.0.0.0/8", f"{EVIL}/127"])),
    "pods of a ClusterNetworkPolicy": cluster_policy(subject={"namespaces": {"matchLabels": {"team": "bank"}}}, ingress=deny(**EVIL_ONES)),
    "a block of a SecurityGroup": keeping_out({**DROP, "remoteAddress": f"{EVIL}/127"}),
    "an address of a SecurityGroup": keeping_out({**DROP, "remoteAddress": EVIL}),
    "a SecurityGroup": keeping_out({**DROP, "remoteType": "securityGroup", "remoteSecurityGroup": "evil"}),
    "exceptions of a NetworkPolicy": network_policy(
        "p", "bank", ingress=[{"from": [{"ipBlock": {"cidr": "::/0", "except": [f"{EVIL}/127"]}}]}]
    ),
    "a list of a Subnet": {
        **subnet("ovn-default"),
        "spec": {"acls": [{"direction": "to-lport", "priority": 1200, "match": f"ip6.src == {{{EVIL}, 2001:db8::/32}}", "action": "drop"}]},
    },
}


BY_BLOCKS = ("exceptions of a NetworkPolicy",)  # which let in who is in none of them


def made(*manifests: dict[str, Any]) -> FakeCluster:
    world = empty()
    world.apply(node("n1"), namespace("bank", team="bank"), namespace("evil", team="evil"), namespace("shop", team="shop"))
    world.apply(security_group("evil", egressRules=[ANYBODY, ANYBODY_IPV4], ingressRules=[ANYBODY]), *manifests)
    grouped = any(manifest["kind"] == "SecurityGroup" for manifest in manifests)
    for name, address in (("bank", "fd00:10:16::b"), ("evil", EVIL), ("shop", "fd00:10:16::5:5")):
        notes = {"ovn.kubernetes.io/ip_address": f"10.16.0.{ord(name[0])},{address}", "ovn.kubernetes.io/port_vips": ",".join(SHARED[name])}
        notes[GROUPS] = name if grouped and name != "shop" else ""
        world.apply(pod("p", name, annotations=notes))
    return world


def arrives(world: FakeCluster, source: str, target: str = "bank", *, src: str = "", dst: str = "") -> bool:
    """Whether a packet from the link-local address of a pod reaches another one."""
    [mine], [theirs] = (world.rows("Logical_Switch_Port")[f"p.{name}"]["addresses"] for name in (source, target))  # type: ignore[misc]
    src, dst = (given or link_local(str(row).split()[0]) for given, row in ((src, mine), (dst, theirs)))
    return Judge(world).verdict(packet(src, dst, "tcp", 80, f"p.{source}", f"p.{target}")) == "A"


@pytest.mark.parametrize("rule", RULES)
def test_a_rule_that_keeps_a_pod_out_means_all_its_addresses(rule: str) -> None:
    world = made(RULES[rule])
    assert not world.failures
    assert not arrives(world, "evil", src=EVIL)
    assert not arrives(world, "evil", dst="fd00:10:16::b")
    assert not arrives(world, "evil")
    assert not arrives(world, "evil", src=SHARED["evil"][1]) or rule in BY_BLOCKS


def over_ipv4(*values: dict[str, Any]) -> dict[str, Any]:
    """A SecurityGroup of the bank that drops what *values* say, and lets in the rest."""
    dropped = [{**ANYBODY_IPV4, "priority": 1, "policy": "drop", **value} for value in values]
    return security_group("bank", ingressRules=[*dropped, ANYBODY_IPV4])


OVER_IPV4 = {
    "pods": RULES["pods of an AdminNetworkPolicy"],
    "all pods": RULES["all pods"],
    "networks": to_bank(ingress=deny(networks=["10.16.0.101/32"])),
    "a SecurityGroup": over_ipv4({"remoteType": "securityGroup", "remoteSecurityGroup": "evil"}),
    "a block of a SecurityGroup": over_ipv4({"remoteAddress": "10.16.0.100/31"}),
    "a list of a Subnet": {
        **subnet("ovn-default"),
        "spec": {"acls": [{"direction": "to-lport", "priority": 1200, "match": "ip4.src==10.16.0.101", "action": "drop"}]},
    },
}


@pytest.mark.parametrize("rule", OVER_IPV4)
def test_shared_addresses_of_ipv4(rule: str) -> None:
    world = made(OVER_IPV4[rule])
    bank = "10.16.0.98"
    assert not world.failures
    assert not arrives(world, "evil", src="10.16.0.101", dst=bank)
    assert not arrives(world, "evil", src=SHARED["evil"][0], dst=bank)
    assert arrives(world, "shop", src=SHARED["shop"][0], dst=bank) or rule == "all pods"
    world.put(pod("p", "evil", annotations={"ovn.kubernetes.io/port_vips": "10.16.9.9"}))
    world.settle()
    assert not arrives(world, "evil", src="10.16.9.9", dst=bank), "another one since"


def test_a_named_port_at_a_shared_address() -> None:
    """The port is the pod's at whatever address."""
    world = empty()
    world.apply(node("n1"), namespace("bank", team="bank"), namespace("evil"))
    containers = [{"ports": [{"name": "web", "containerPort": 80}]}]
    served = pod("p", "bank", annotations={"ovn.kubernetes.io/port_vips": "10.16.9.1"})
    asking = pod("p", "evil", annotations={"ovn.kubernetes.io/ip_address": "10.16.0.101"})
    world.apply({**served, "spec": {"nodeName": "n1", "containers": containers}}, asking)
    world.apply(to_bank(ingress=[{**deny(namespaces={})[0], "ports": [{"namedPort": "web"}]}]))
    assert not arrives(world, "evil", src="10.16.0.101", dst="10.16.9.1")


def test_a_vip_that_pods_of_a_group_share() -> None:
    """Another plugin puts it into the port security, maybe only after the pod was put into its groups."""
    world = default_cluster()
    world.apply(node("n1"), namespace("evil"), security_group("evil", egressRules=[ANYBODY_IPV4]))
    vip = {"apiVersion": "kubeovn.io/v1", "kind": "Vip", "metadata": {"name": "v"}, "spec": {"subnet": "ovn-default", "v4ip": "10.16.9.5"}}
    vip["spec"]["namespace"] = "evil"  # type: ignore[index]
    world.apply(vip, over_ipv4({"remoteType": "securityGroup", "remoteSecurityGroup": "evil"}))
    world.apply(pod("p", "evil", annotations={GROUPS: "evil", "ovn.kubernetes.io/aaps": "v"}), pod("p", annotations={GROUPS: "bank"}))
    assert world.rows("Address_Set")["ovn.sg.evil.others.v4"]["addresses"] == {"10.16.9.5"}
    assert not world.restarted().units


@pytest.mark.parametrize("rule", [name for name in RULES if name not in ("all pods", "exceptions of a NetworkPolicy")])
def test_others_keep_theirs(rule: str) -> None:
    """Routers that are elected among pods speak with these addresses (RFC 9568)."""
    assert arrives(made(RULES[rule]), "shop")


def test_what_a_pod_may_not_reach() -> None:
    """A packet to the link-local address, by the rules of whom it comes from."""
    world = made(admin_policy(subject=EVIL_ONES, egress=[{"action": "Deny", "to": [{"namespaces": {"matchLabels": {"team": "bank"}}}]}]))
    assert not arrives(world, "evil") and arrives(world, "evil", "shop") and arrives(world, "shop")


def test_a_rule_for_one_address_of_the_group() -> None:
    """``localAddress``: the pod that has it is meant by its other address, too."""
    world = made(keeping_out({**DROP, "remoteAddress": "fd00::/16", "localAddress": "fd00:10:16::b"}))
    assert not arrives(world, "evil", src=EVIL, dst="fd00:10:16::b") and not arrives(world, "evil")


def test_who_leaves_a_block_leaves_its_set() -> None:
    world = made(RULES["a block of a SecurityGroup"])
    [name] = [name for name in world.rows("Address_Set") if name.startswith("others.") and name.endswith("_v6")]
    assert len(world.rows("Address_Set")[name]["addresses"]) == 2, "the link-local one, and one that it shares"  # type: ignore[arg-type]
    world.delete(world.caches["pods"].kind, "p", "evil")
    assert not world.rows("Address_Set")[name]["addresses"]
    world.apply(keeping_out())
    assert name not in world.rows("Address_Set")


@pytest.mark.parametrize("rule", ["pods of an AdminNetworkPolicy", "a SecurityGroup", "a block of a SecurityGroup"])
def test_explain_names_these_addresses(rule: str) -> None:
    world = made(RULES[rule])
    [mac, *_] = str(*world.rows("Logical_Switch_Port")["p.evil"]["addresses"]).split()  # type: ignore[misc]
    kind = world.kind_of(RULES[rule])
    said = world.ask("explain", kind, RULES[rule]["metadata"]["name"])
    assert any("a peer is whoever is in $" in line and line.endswith(f": 1 address: {link_local(mac)}") for line in said), said
