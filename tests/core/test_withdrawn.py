"""What a write that did not do leaves behind."""

from __future__ import annotations

from typing import Any

from ovnloom.core.desired.publish import Write
from ovnloom.core.kube.kinds import SUBNETS
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster


class Busy(FakeCluster):
    """Its API server answers *conflicts* patches of Subnets with a conflict."""

    conflicts = 0

    def write(self, write: Write) -> bool:
        if self.conflicts and write.verb == "patch" and write.key.resource == "subnets.kubeovn.io":
            self.conflicts -= 1
            return False
        return super().write(write)


def test_a_finalizer_is_taken_off_although_the_first_patch_meets_a_conflict() -> None:
    world = Busy(VpcPlugin, SubnetPlugin)
    meta, spec = {"name": "blue"}, {"cidrBlock": "10.30.0.0/24"}
    blue: dict[str, Any] = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": meta, "spec": spec}
    world.apply(blue)
    assert world.get(SUBNETS, "blue").metadata.finalizers
    world.conflicts = 2
    world.delete(SUBNETS, "blue")
    assert not world.conflicts and world.get(SUBNETS, "blue") is None


def test_what_became_invalid_can_be_deleted() -> None:
    world = FakeCluster(VpcPlugin, SubnetPlugin)
    blue: dict[str, Any] = {
        "apiVersion": "kubeovn.io/v1",
        "kind": "Subnet",
        "metadata": {"name": "blue"},
        "spec": {"cidrBlock": "10.30.0.0/24"},
    }
    world.apply(blue)
    world.apply({**blue, "spec": {"gateway": "192.0.2.1"}})
    assert world.engine.errors, "the last good state stays"
    world.delete(SUBNETS, "blue")
    assert world.get(SUBNETS, "blue") is None
    assert "blue" not in world.rows("Logical_Switch")
