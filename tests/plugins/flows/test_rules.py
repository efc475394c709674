from __future__ import annotations

from ovnloom.plugins.flows.rules import Rules


def test_the_row_of_a_plugin_names_its_object() -> None:
    row = {"name": "shop/web", "direction": "from-lport", "action": "drop", "match": "ct.new", "external_ids": {"ovnloom": "allow-list/1"}}
    rule = Rules("", "", None)._rule(row, "ovn-default")
    assert (rule.kind, rule.name, rule.field) == ("Plugin", "allow-list", "shop/web")
