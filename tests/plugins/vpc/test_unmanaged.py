"""A Vpc whose router another program manages."""

from __future__ import annotations

from ovnloom.core.ovn.ops import Delete, Insert
from ovnloom.plugins.vpc.model import UNMANAGED_ROUTER_LABEL
from tests.copies import default_cluster
from tests.plugins.vpc.objects import manifest, message, status

ROUTER = "00000000-0000-0000-0000-0000000000aa"


def test_its_author_is_told_while_the_router_is_missing() -> None:
    cluster, vpc = default_cluster(), manifest("Vpc", "neutron-1")
    vpc["metadata"]["labels"] = {UNMANAGED_ROUTER_LABEL: "true"}
    [warning] = cluster.review(vpc).warnings
    assert "neither creates nor configures the logical router neutron-1" in warning
    cluster.apply(vpc)
    assert message(cluster, "neutron-1").startswith("the logical router neutron-1 does not exist")

    cluster.external_write(Insert("Logical_Router", ROUTER, {"name": "neutron-1"}))
    cluster.settle()
    assert status(cluster, "neutron-1")["standby"] and status(cluster, "neutron-1")["conditions"][0]["status"] == "True"

    cluster.external_write(Delete("Logical_Router", ROUTER))
    cluster.settle()
    assert not status(cluster, "neutron-1")["standby"] and "does not exist" in message(cluster, "neutron-1")
