"""What the controller makes of domains in policies, and what their authors are told."""

from __future__ import annotations

from typing import Any

import pytest
from pydantic import ValidationError

from ovnloom.plugins.acl.admin import ANPS
from ovnloom.plugins.acl.fqdn.model import RULE_SETS, DomainRule
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.settings import AclConfig, FqdnConfig
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.names import AUDIT, EGRESS_DOMAINS
from ovnloom.sdk.testing import FakeCluster
from tests.plugins.acl.words import admin_policy, namespace, network_policy, node, said
from tests.plugins.service.words import service


def with_fqdn(**settings: Any) -> FakeCluster:
    acl = AclPlugin(AclConfig(fqdn=FqdnConfig(**{"enabled": True, **settings})), ClusterConfig())
    world = FakeCluster(VpcPlugin, SubnetPlugin, NodePlugin(NodeConfig(local_dns=("169.254.20.10",)), ClusterConfig()), acl)
    world.apply(node("n1", "192.168.0.2"), namespace("default"), service("kube-dns", "kube-system"))
    return world


def allowing(domains: str, name: str = "out", in_namespace: str = "default", **annotations: str) -> dict[str, Any]:
    return network_policy(name, in_namespace, {EGRESS_DOMAINS: domains, **annotations}, policyTypes=["Egress"])


def rules(world: FakeCluster) -> dict[str, DomainRule]:
    """Returns what the nodes are told, by domain."""
    found = {}
    for rule_set in world.caches[RULE_SETS.resource].all():
        found |= {rule.domain: rule for rule in rule_set.spec.rules}
    return found


def test_entries_as_people_write_them() -> None:
    world = with_fqdn()
    world.apply(allowing("API.Example.com.:443,\r\n  *.example.org\tntp.example.net:123/UDP, _x.example.com:8000-8099/tcp,\n"))
    ports = {domain: [(one.protocol, one.first, one.last) for one in rule.ports] for domain, rule in rules(world).items()}
    assert ports == {
        "api.example.com": [("TCP", 443, 443)],
        "*.example.org": [],
        "ntp.example.net": [("UDP", 123, 123)],
        "_x.example.com": [("TCP", 8000, 8099)],
    }
    assert not said(world)
    world.delete(NETWORK_POLICIES, "out", "default")
    assert not rules(world)


@pytest.mark.parametrize(
    ("entry", "message"),
    [
        ("https://example.com", "is a URL"),
        ("192.0.2.1:443", "is an address; allow it by an ipBlock"),
        ("192.0.2.0/24", "is an address"),
        ("2001:db8::1", "is an address"),
        ("*", "is not a DNS name"),
        ("api.*.com", "is not a DNS name"),
        ("bücher.example", "Punycode"),
        ('a"||1', "is not a DNS name"),
        ("example.com:https", "has no port after the colon"),
        ("example.com:0", "port numbers are 1 to 65535"),
        ("example.com:80-0", "port numbers are 1 to 65535"),
        ("example.com:90-80", "turn it round"),
        ("example.com:80/icmp", "protocol 'ICMP' is unknown"),
    ],
)
def test_a_wrong_entry_allows_nothing_and_costs_no_other(entry: str, message: str) -> None:
    world = with_fqdn()
    world.apply(allowing(f"{entry} good.example.com"))
    assert list(rules(world)) == ["good.example.com"]
    assert message in said(world)


def test_a_policy_says_why_its_domains_have_no_effect(world: FakeCluster) -> None:
    world.apply(allowing("example.com"))
    assert "an administrator sets fqdn.enabled" in said(world)
    assert not any(row["label"] for row in world.rows("ACL").values() if "label" in row)

    world = with_fqdn(resolvers=("kube-system/other",))
    world.apply(network_policy("in", annotations={EGRESS_DOMAINS: "example.org"}), allowing("example.com"))
    assert "add Egress to spec.policyTypes" in said(world)
    assert "no resolver has an address (kube-system/other)" in said(world)


def test_older_policies_have_the_namespace_s_room_first() -> None:
    world = with_fqdn(max_domains=3)
    world.apply(allowing("a.test b.test", "first"))
    world.apply(allowing("c.test d.test", "second"), allowing("e.test", in_namespace="other"))
    assert sorted(rules(world)) == ["a.test", "b.test", "c.test", "e.test"]
    assert "the Namespace may name 3 domains, so those from 'd.test' on are not allowed" in said(world)
    world.delete(NETWORK_POLICIES, "first", "default")
    assert sorted(rules(world)) == ["c.test", "d.test", "e.test"]


def test_a_rule_keeps_its_id_through_other_edits_and_the_end_of_an_audit() -> None:
    world = with_fqdn()
    world.apply(allowing("a.test:443", **{AUDIT: "true"}))
    [audited] = world.caches[RULE_SETS.resource].all()
    world.apply(allowing("new.test a.test:443", **{AUDIT: "false"}))
    [enforced] = world.caches[RULE_SETS.resource].all()
    assert (audited.spec.audit, enforced.spec.audit) == (True, False)
    assert audited.spec.rules[0] in enforced.spec.rules


def test_nodes_keep_the_last_valid_rules_of_an_administrator() -> None:
    world = with_fqdn()
    deny = [{"action": "Deny", "to": [{"domainNames": ["*.Example.com."]}]}]
    world.apply(admin_policy(egress=deny))
    assert b"ReconcileSucceeded" in bytes(world.get(ANPS, "strict").status)
    before = rules(world)
    assert [(rule.domain, rule.tier, rule.priority) for rule in before.values()] == [("*.example.com", 1, 29500)]
    world.apply(admin_policy(priority=100, egress=[{"action": "Deny", "to": [{"domainNames": ["example.org"]}]}]))
    assert rules(world) == before


def test_the_resolvers_are_those_of_the_settings_and_of_other_plugins() -> None:
    world = with_fqdn(resolvers=("kube-system/kube-dns", "2001:DB8::53"))
    sets = world.rows("Address_Set")
    assert sets["dns.resolvers_v4"]["addresses"] == {"10.96.0.10", "169.254.20.10"}
    assert sets["dns.resolvers_v6"]["addresses"] == {"2001:db8::53"}
    with pytest.raises(ValidationError, match="neither a Service as namespace/name nor an address"):
        FqdnConfig(resolvers=("kube-dns",))
