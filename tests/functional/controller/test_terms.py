"""A controller that leads, follows, and leads again."""

from __future__ import annotations

from functools import partialmethod

import pytest

from ovnloom.core.engine.engine import Engine
from ovnloom.core.ovn.ops import Insert
from tests.functional.controller.conftest import Cluster, at_rest, until

pytestmark = [pytest.mark.kube, pytest.mark.ovn]

LEASE = "/apis/coordination.k8s.io/v1/namespaces/kube-system/leases/kube-ovn-controller"


def hold(cluster: Cluster, holder: str | None, seconds: int) -> None:
    spec = {"spec": {"holderIdentity": holder, "leaseDurationSeconds": seconds}}
    cluster.api.request("PATCH", LEASE, spec, content_type="application/merge-patch+json")


async def test_what_another_leader_has_changed_is_not_written_again(cluster: Cluster, monkeypatch: pytest.MonkeyPatch) -> None:
    """One object a step, as if there were many: rows must not come back before their objects are looked at."""
    monkeypatch.setattr(Engine, "step", partialmethod(Engine.step, limit=1))
    async with cluster.controller() as controller:
        gone, stays = cluster.pod(), cluster.pod()
        await until(lambda: cluster.routed(gone) and cluster.routed(stays) and at_rest(controller))
        hold(cluster, "another", 60)
        await until(lambda: not controller._leading)
        cluster.api.request("DELETE", gone, {"kind": "DeleteOptions", "apiVersion": "v1", "gracePeriodSeconds": 0})
        port = f"{gone.rpartition('/')[2]}.default"
        cluster.api.request("DELETE", f"/apis/kubeovn.io/v1/ips/{port}")
        cluster.ovn.nbctl("lsp-del", port)
        standby = controller.engine.standby
        await until(lambda: [key.name for key in standby._prepared] == [stays.rpartition("/")[2]], what="the standby does not follow")
        written: list[str] = []
        commit = controller.session.commit

        async def record(units):  # type: ignore[no-untyped-def]
            written.extend(str(op.columns.get("name")) for unit in units for op in unit.ops if isinstance(op, Insert))
            return await commit(units)

        monkeypatch.setattr(controller.session, "commit", record)
        hold(cluster, None, 1)
        await until(lambda: controller._leading and at_rest(controller))
        assert port not in written
        assert cluster.ports() == {f"{stays.rpartition('/')[2]}.default"}
