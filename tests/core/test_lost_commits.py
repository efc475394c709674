"""The connection to the northbound database breaks while something is deleted: nobody knows whether that was done."""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from functools import partial

import pytest

from ovnloom.core.desired.values import Contribution, Row
from ovnloom.core.hooks import hookimpl
from ovnloom.core.kube.kinds import IPS, PODS, SUBNETS
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.ovn.committer import CommitStatus, UnitResult
from ovnloom.core.ovn.ops import Mutate, Ref, Unit
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import default_cluster
from tests.core.switches import Switches, key, namespace


def break_connection(cluster: FakeCluster, *, committed: bool) -> None:
    """The next transaction gets no answer. Then the replica is loaded again, as ``Controller._replica_reloaded`` hears."""
    commit = cluster.commit

    def unanswered(units: Sequence[Unit]) -> list[UnitResult]:
        if not units:
            return []
        cluster.commit = commit  # type: ignore[method-assign]  # the server's answer, at the seam where the cluster has it
        if committed:
            commit(units)
        cluster.engine.mark_all()
        return [UnitResult(unit, CommitStatus.AGAIN) for unit in units]

    cluster.commit = unanswered  # type: ignore[method-assign]


@pytest.mark.parametrize("committed", [True, False])
@pytest.mark.parametrize("limit", [1, 6, 500])
def test_the_address_of_a_deleted_pod_is_free(committed: bool, limit: int, monkeypatch: pytest.MonkeyPatch) -> None:
    cluster = default_cluster()
    cluster.apply(pod("web"), *(pod(f"p{number}") for number in range(6)))
    # in a large cluster the row may be deleted before everything is rendered again
    monkeypatch.setattr(cluster.engine, "step", partial(cluster.engine.step, limit=limit))
    address = cluster.get(IPS, "web.default").spec.v4_ip_address
    break_connection(cluster, committed=committed)
    cluster.delete(PODS, "web", "default")
    assert "web.default" not in cluster.rows("Logical_Switch_Port") and cluster.get(IPS, "web.default") is None
    assert cluster.engine.ipam.holder("ovn-default", address) is None
    cluster.apply(pod("next", annotations={"ovn.kubernetes.io/ip_address": address}))
    assert cluster.get(IPS, "next.default").spec.v4_ip_address == address


def test_the_address_of_a_port_that_somebody_deletes_is_free() -> None:
    """Ports whose pods were deleted while no controller ran wait for an approval, if there are many."""
    cluster = default_cluster()
    cluster.apply(*(pod(f"p{number}") for number in range(60)))
    for number in range(60):
        cluster.caches[PODS.resource].remove(Key(PODS.resource, "default", f"p{number}"))
        cluster.caches[IPS.resource].remove(Key(IPS.resource, "", f"p{number}.default"))
    cluster = cluster.restarted()
    assert cluster.engine.orphan_cleanup.awaiting_approval
    port = cluster.rows("Logical_Switch_Port")["p7.default"]
    [address] = [text.split()[1] for text in port["addresses"]]
    assert cluster.engine.ipam.holder("ovn-default", address)
    [switch] = cluster.database.replica.parents("Logical_Switch_Port", port.uuid)
    cluster.external_write(Mutate(switch.table, switch.uuid, switch.column, delete=(Ref(port.uuid),)))
    assert cluster.engine.ipam.holder("ovn-default", address) is None


def test_a_deletion_that_the_full_pass_completes_blocks_nothing() -> None:
    """The rows are deleted as orphans, in the cluster's unit. The Subnet that is created again must not wait for them."""
    cluster = default_cluster()
    break_connection(cluster, committed=False)
    cluster.delete(SUBNETS, "ovn-default")
    assert cluster.get(SUBNETS, "ovn-default").spec.gateway == "10.16.0.1"
    cluster.apply(pod("web"))
    assert cluster.get(IPS, "web.default")


class NamedSwitch(Switches):
    """The switch that the label of a Namespace names."""

    @hookimpl
    def desired_state(self, obj: Object) -> Iterable[Contribution]:
        if name := obj.metadata.labels.get("switch"):
            yield Row("Logical_Switch", {"name": name})


def test_a_row_that_another_object_takes_over_blocks_nothing() -> None:
    cluster = FakeCluster(NamedSwitch)
    cluster.apply(namespace("a", switch="first"))
    break_connection(cluster, committed=False)
    cluster.put(namespace("a", switch="second"))
    cluster.step()
    cluster.apply(namespace("b", switch="first"))
    assert cluster.engine.pending_rows.rows_committed(key("a"))  # else it is never Ready
