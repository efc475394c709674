"""Several objects contribute one row, one element or one key: the first one counts, and the row stays until the last one goes."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.core.desired.values import Contribution, MapEntries, Row, SetElement
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import NAMESPACES, Namespace
from ovnloom.core.kube.resource import Kind
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.sdk.testing import FakeCluster
from tests.core.switches import namespace

GROUP = RowKey("Port_Group", "shared")


class Sharing(Plugin):
    name, cluster_object = "sharing", False

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Namespace]]:
        return [NAMESPACES]

    @hookimpl
    def desired_state(self, obj: Namespace) -> Iterable[Contribution]:
        yield Row("Port_Group", {"name": "shared"})
        yield Row("Address_Set", {"name": "shared"})
        yield SetElement(RowKey("Address_Set", "shared"), "addresses", "192.0.2.1")
        for color in obj.metadata.labels.get("color", "").split("-"):
            yield MapEntries(GROUP, "external_ids", {"color": color})


def color(cluster: FakeCluster) -> str:
    return str(dict(cluster.rows("Port_Group")["shared"]["external_ids"]).get("color"))


def test_a_row_of_many_objects_goes_with_the_last() -> None:
    cluster = FakeCluster(Sharing)
    names = [f"n{number}" for number in range(20)]
    cluster.apply(*map(namespace, names))
    for name in names:  # the oldest goes first, so the row is another one's each time
        row, uid = cluster.rows("Port_Group")["shared"], cluster.get(NAMESPACES, name).metadata.uid
        assert row["external_ids"]["ovnloom"] == f"sharing/{uid}"
        assert cluster.rows("Address_Set")["shared"]["addresses"] == {"192.0.2.1"}
        transactions = cluster.database.transactions
        assert cluster.restarted().database.transactions == transactions
        cluster.delete(NAMESPACES, name)
    assert not cluster.rows("Port_Group") and not cluster.rows("Address_Set") and not cluster.failures


def test_the_first_value_counts_and_the_others_hear_of_it() -> None:
    cluster = FakeCluster(Sharing)
    cluster.apply(*(namespace(name, color="red") for name in ("a", "b", "c")))
    assert not cluster.failures
    cluster.apply(namespace("c", color="blue"))
    assert color(cluster) == "red" and [failure.key.name for failure in cluster.failures] == ["c"]
    cluster.apply(namespace("a", color="green"))
    assert color(cluster) == "green" and [failure.key.name for failure in cluster.failures] == ["c", "b"]
    assert "belongs to sharing for namespaces/a" in cluster.failures[-1].message
    cluster.delete(NAMESPACES, "a")
    assert color(cluster) == "red"


def test_of_two_values_that_one_object_wants_the_last_counts_whatever_came_before() -> None:
    cluster = FakeCluster(Sharing)
    cluster.apply(namespace("a", color="red-blue"))
    for wanted in ("green-blue", "green", "red-green", "green-red"):
        cluster.apply(namespace("a", color=wanted))
        assert color(cluster) == wanted.rpartition("-")[2]
