"""Tables that core does not know are declared by the plugin that writes them."""

from __future__ import annotations

import json
from collections.abc import Iterable, Iterator, Mapping
from importlib.resources import files
from types import MappingProxyType
from typing import Any

import pytest

from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.kinds import NAMESPACES
from ovnloom.core.ovn import schema
from ovnloom.core.ovn.columns import Schema
from ovnloom.core.ovn.replica import Replica
from ovnloom.sdk import Contribution, Kind, Namespace, Object, ParentColumn, ParentTable, Plugin, Row, RowKey, Table, hookimpl
from ovnloom.sdk.simulation.memory import Database
from ovnloom.sdk.testing import FakeCluster
from tests.core.switches import namespace

TEXT = {"type": "string"}
WIDGET = Table(key=("label",), parents=(ParentTable("Logical_Switch", "widgets"),), by_parent=True, volatile=frozenset({"seen"}))


class Widgets(Plugin):
    """Each Namespace is a switch with a Widget, a table of an OVN that is newer than this code."""

    name = "widgets"
    tables: Mapping[str, Table] = MappingProxyType({"Widget": WIDGET})

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Any]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if isinstance(obj, Namespace):
            yield Row("Logical_Switch", {"name": obj.metadata.name})
            holder = ParentColumn(RowKey("Logical_Switch", obj.metadata.name), "widgets")
            yield Row("Widget", {"label": "a", "size": len(obj.metadata.labels)}, holder)


@pytest.fixture(autouse=True)
def only_here() -> Iterator[None]:
    """What a test declares is not known to others."""
    before = dict(schema.TABLES), {name: dict(columns) for name, columns in schema.CHILD_COLUMNS.items()}
    yield
    for now, then in zip((schema.TABLES, schema.CHILD_COLUMNS), before, strict=True):
        now.clear()  # type: ignore[attr-defined]
        now.update(then)  # type: ignore[attr-defined]


def newer(root: bool = False) -> Database:
    """A database of a schema with the table Widget. Made after the plugins are loaded, as a session is."""
    text = json.loads(files("ovnloom.sdk.simulation").joinpath("ovn-nb.ovsschema").read_text())
    text["tables"]["Widget"] = {
        "columns": {name: {"type": kind} for name, kind in (("label", "string"), ("size", "integer"), ("seen", "string"))},
        "isRoot": root,
    }
    reference = {"key": {"type": "uuid", "refTable": "Widget", "refType": "strong"}, "min": 0, "max": "unlimited"}
    text["tables"]["Logical_Switch"]["columns"]["widgets"] = {"type": reference}
    server = Schema(text)
    return Database(Replica(server, {table.name: table for table in server.known(tuple(schema.TABLES))}))


def test_rows_of_a_declared_table_come_change_and_go() -> None:
    schema.declare("Widget", WIDGET)
    cluster = FakeCluster(Widgets, database=newer())
    cluster.apply(namespace("shop"))
    assert not cluster.failures and [row["size"] for row in cluster.rows("Widget").values()] == [0]
    assert set(cluster.rows("Widget")) == {"shop|a"}
    cluster.apply(namespace("shop", color="red"))
    assert [row["size"] for row in cluster.rows("Widget").values()] == [1]
    assert not cluster.restarted().units
    cluster.delete(NAMESPACES, "shop")
    assert not cluster.rows("Widget")


@pytest.mark.parametrize(
    ("table", "message"),
    [
        (Table(key=("name",), parents=WIDGET.parents), r"table Widget of OVN_Northbound \S+ has no column name, only label, seen, size"),
        (Table(key=("label",)), r"rows of Widget live only in other rows: name the column in parents \(Logical_Switch\.widgets\)"),
        (Table(key=("label",), parents=(ParentTable("Logical_Switch", "ports"),)), r"no row of Widget lives in Logical_Switch\.ports"),
        (Table(key=("label",), parents=(ParentTable("Thing", "widgets"),)), "table Widget lives in Thing, which is not declared"),
    ],
)
def test_a_table_that_is_not_as_declared_is_refused_at_the_start(table: Table, message: str) -> None:
    class Wrong(Widgets):
        name = "wrong"
        tables = {"Widget": table}

    with pytest.raises(ConfigError, match=f"plugins: wrong: {message}"):
        FakeCluster(Wrong, database=newer())


def test_a_server_that_is_too_old_is_told_at_the_start() -> None:
    with pytest.raises(
        ConfigError, match=r"plugins: widgets: OVN_Northbound \S+ of this cluster has no table Widget; upgrade OVN, or disable"
    ):
        FakeCluster(Widgets)


def test_nobody_declares_otherwise_what_is_known() -> None:
    class Otherwise(Widgets):
        tables = {"QoS": Table(key=("match",))}

    with pytest.raises(ConfigError, match="table QoS is known already, with the natural key direction, priority, match: leave it out"):
        FakeCluster(Otherwise)
