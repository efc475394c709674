"""What `ovnloom explain` says of objects that hold in part."""

from __future__ import annotations

from typing import Any, cast

from ovnloom.cli.explain.answer import explain
from ovnloom.cli.explain.collect import Sources
from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.core.config import Config
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION
from ovnloom.sdk.testing import FakeCluster, pod
from tests.cli.explain.test_pod import CLUSTER, READY
from tests.plugins.acl.words import admin_policy


class Fine:
    """Whoever else is asked finds nothing wrong."""

    config = Config()

    async def events(self, *_: object) -> list[Any]:
        return []

    async def live_object(self, *_: object) -> object:
        return READY

    async def cluster(self, *_: object) -> object:
        return CLUSTER


async def verdict(world: FakeCluster, text: str) -> str:
    report = await explain(text, cast("Sources", Fine()), DryRunResult(world, known=True), 7)
    assert not report.healthy and not report.also
    return report.verdict


async def test_a_pod_that_a_missing_security_group_shuts_off(world: FakeCluster) -> None:
    world.apply(pod("web", "shop", annotations={GROUPS_ANNOTATION: "late"}))
    said = await verdict(world, "pod/shop/web")
    assert said.startswith(
        "blocked at northbound: annotation ovn.kubernetes.io/security_groups: there is no SecurityGroup 'late', so it lets "
    )
    assert said.endswith("nothing through to or from pod shop/web; create it, or name another one")


async def test_a_policy_that_holds_in_part(world: FakeCluster) -> None:
    world.apply(admin_policy(egress=[{"action": "Deny", "to": [{"networks": ["192.0.2.0/33"]}]}]))
    said = await verdict(world, "adminnetworkpolicy/strict")
    assert said.startswith(
        "blocked at valid: AdminNetworkPolicy strict is not valid, and applied only in part: spec.egress[0].to[0].networks"
    )
