"""``monitor`` has the same rows as a query, after every kind of change."""

from __future__ import annotations

import asyncio
import signal

import pytest

from ovnloom.sdk.internal.ovn.monitor import Conditions, Tables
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


async def test_conditions_may_depend_on_the_rows(nb: Ovn) -> None:
    def ports_of_switches(tables: Tables) -> Conditions:
        return {TABLE: [["name", "==", f"{row['name']}-port"] for row in tables["Logical_Switch"].values()]}

    nb.nbctl(*["ls-add", "s", "--", "lsp-add", "s", "s-port", "--", "lsp-add", "s", "other"])
    async for tables in monitor(
        nb.remote("nb"), "OVN_Northbound", {"Logical_Switch": ["name"], TABLE: ["name"]}, None, where=ports_of_switches
    ):
        if tables[TABLE]:
            assert [*tables[TABLE].values()] == [{"name": "s-port"}]
            break


async def test_a_column_that_the_server_lacks_is_refused(nb: Ovn) -> None:
    with pytest.raises(ConnectionError, match="has no column 'colour'"):
        await anext(monitor(nb.remote("nb"), "OVN_Northbound", {TABLE: ["colour"]}, None))


async def test_it_moves_on_from_a_dead_member_and_from_one_that_is_cut_off(cluster: Ovn) -> None:
    leader = cluster.leader("n1", "n2", "n3")
    first, second = sorted({"n1", "n2", "n3"} - {leader})
    updates = monitor(cluster.remote(first, second), "OVN_Northbound", {"Logical_Switch": ["name"]}, None)
    assert await anext(updates) == {"Logical_Switch": {}}
    cluster.end(first, signal.SIGKILL)
    assert await asyncio.wait_for(anext(updates), 60) == {"Logical_Switch": {}}  # from the second member
    cluster.end(leader, signal.SIGKILL)
    with pytest.raises(ConnectionError, match=r"connection has ended.*no contact with the other members"):
        await asyncio.wait_for(anext(updates), 60)
