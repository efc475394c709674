from __future__ import annotations

import msgspec

from ovnloom.cli.kubectl_ko.flows import rule_name
from ovnloom.plugins.flows.rules import Rules


def test_the_row_of_a_plugin_names_its_object() -> None:
    row = {"name": "shop/web", "direction": "from-lport", "action": "drop", "match": "ct.new", "external_ids": {"ovnloom": "allow-list/1"}}
    rule = Rules("", "", None)._rule(row, "ovn-default")
    assert rule and (rule.kind, rule.name, rule.field) == ("Plugin", "allow-list", "shop/web")


def test_a_rule_for_a_domain_is_named_by_it() -> None:
    rules = Rules("", "", None)
    rules._groups = {"web.shop": {"np": "shop/web"}}
    ids = {"ovnloom": "acl/1", "parent": "web.shop", "domain": "*.example.com"}
    row = {"name": "np/web.shop/egress/dns/*.example.com", "direction": "from-lport", "action": "allow", "match": "ip", "external_ids": ids}
    assert rule_name(msgspec.to_builtins(rules._rule(row, "ovn-default"))) == "NetworkPolicy shop/web *.example.com"
