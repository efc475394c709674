"""A policy that comes ends the open connections that it forbids, in whichever tier it is. When it goes, they go on."""

from __future__ import annotations

from contextlib import AsyncExitStack
from typing import Any

import pytest

from ovnloom.plugins.acl.admin import BANPS
from ovnloom.plugins.acl.model import NETWORK_POLICIES
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.acl.security_group import GROUPS_ANNOTATION
from ovnloom.sdk.testing import pod
from tests.agent.conftest import Bed, a_node, bed
from tests.functional.gateway.live import live_cluster
from tests.functional.nat.test_ways import Site, answer_to, are_unanswered
from tests.plugins.underlay.objects import manifest

__all__ = ["a_node", "bed"]
pytestmark = [pytest.mark.node, pytest.mark.ovn]
ALL = {"namespaces": {}}


def policy(api_version: str, kind: str, **spec: Any) -> dict[str, Any]:
    metadata = {"name": "default", **({"namespace": "d"} if kind == "NetworkPolicy" else {})}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, "spec": spec}


def subnet_acls(*acls: dict[str, Any]) -> dict[str, Any]:
    return manifest("Subnet", "ovn-default", acls=list(acls))


async def test_an_open_flow_follows_policies(bed: Bed) -> None:
    isolation = policy("networking.k8s.io/v1", "NetworkPolicy", podSelector={}, policyTypes=["Ingress"])
    baseline = policy(BANPS.api_version, BANPS.kind, subject=ALL, ingress=[{"action": "Deny", "from": [ALL]}])
    tracking = {"direction": "to-lport", "priority": 1001, "match": "tcp", "action": "allow-related"}
    no_udp = {"direction": "from-lport", "priority": 1002, "match": "udp", "action": "drop"}
    async with live_cluster(bed, AclPlugin) as live, AsyncExitStack() as stack:
        site = Site(live, stack)
        await live.apply(subnet_acls(tracking), pod("web", "d", "node1"), pod("client", "d", "node1"))
        await site.serve("web")
        flow = await site.flow("client", live.address("web"))

        async def is_blocked_by(change: dict[str, Any]) -> bool:
            await live.settled()
            assert await answer_to(flow)
            await live.apply(change)
            site.heard.clear()
            return await are_unanswered(flow) and not site.heard

        assert await is_blocked_by(isolation)
        await live.ovn.delete(NETWORK_POLICIES, "default", "d")
        assert await is_blocked_by(baseline)
        await live.ovn.delete(BANPS, "default")
        assert await is_blocked_by(subnet_acls(tracking, no_udp))
        await live.apply(subnet_acls(tracking))
        assert await answer_to(flow)
        await live.apply(subnet_acls())
        assert await is_blocked_by(pod("web", "d", "node1", annotations={GROUPS_ANNOTATION: "missing"}))
