"""``monitor`` has the same rows as a query, after every kind of change."""

from __future__ import annotations

import pytest

from ovnloom.sdk.ovn import monitor, rows, select, transact
from tests.functional.ovn_server import Ovn

pytestmark = pytest.mark.ovn
TABLE, COLUMNS = "Logical_Switch_Port", ["type", "addresses", "options", "tag_request"]
CHANGES = [
    "ls-add s -- lsp-add s p -- lsp-add s other",
    f"set {TABLE} p type=localport addresses=unknown options:a=1 tag_request=5",
    f"set {TABLE} p addresses=unknown,router options:a=2 options:b=1 tag_request=0",
    f'set {TABLE} p type="" addresses=router -- remove {TABLE} p options a',
    f"clear {TABLE} p addresses options tag_request",
    "lsp-del p",
]


async def test_it_follows_the_rows_that_meet_a_condition(nb: Ovn) -> None:
    remote, named = nb.remote("nb"), [["name", "==", "p"]]
    updates = monitor(remote, "OVN_Northbound", {TABLE: COLUMNS}, None, where=lambda _: {TABLE: named})
    assert await anext(updates) == {TABLE: {}}
    for change in CHANGES:
        nb.nbctl(*change.split())
        [result] = await transact(remote, "OVN_Northbound", [select(TABLE, COLUMNS, named)], None)
        assert [*(await anext(updates))[TABLE].values()] == [*rows(result)], change
