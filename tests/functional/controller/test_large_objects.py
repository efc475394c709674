"""Objects as large as the API server takes: whoever leads goes on leading, and others' pods get their network."""

from __future__ import annotations

import asyncio

import pytest

from ovnloom.core.kube.leader import ElectionTimes
from tests.functional.controller.conftest import LEASE, Cluster, until
from tests.plugins.acl.words import network_policy
from tests.plugins.test_limits import blocks, selecting

pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]

POLICIES = "/apis/networking.k8s.io/v1/namespaces/default/networkpolicies"
LARGE = {
    "refused": [{"from": blocks(22_000)}],
    "served": [{"from": [*blocks(5000), *selecting(1000)], "ports": [{"port": number} for number in range(1, 15)]}],
    "of-many-rules": [{"from": [one], "ports": [{"port": 80}]} for one in blocks(2400)],
}


async def test_large_policies_cost_no_term_and_no_pod(cluster: Cluster) -> None:
    async with cluster.controller() as controller:
        controller.leader._times = ElectionTimes(15, 10, 2)  # those of Kubernetes: the machine may be slow, and the default ones are short
        before = cluster.get(LEASE)["spec"]
        for name, rules in LARGE.items():
            await asyncio.to_thread(
                cluster.make, POLICIES, network_policy(name, podSelector={"matchLabels": {"app": "mine"}}, ingress=rules)
            )
        try:
            pod = await asyncio.to_thread(cluster.pod)
            await until(lambda: cluster.routed(pod))
            [event] = await until(lambda: cluster.events("TooLarge"))
            assert event["involvedObject"]["name"] == "refused"
            assert "has 22001 rules, peers, exceptions and ports; give at most 20000" in event["message"]
            await until(lambda: len(cluster.ovn.nbctl("--bare", "--columns=_uuid", "find", "ACL", "priority=2001").split()) > 2400)
            after = cluster.get(LEASE)["spec"]
            assert (after["holderIdentity"], after["leaseTransitions"]) == (before["holderIdentity"], before["leaseTransitions"])
        finally:
            for name in LARGE:
                await asyncio.to_thread(cluster.api.request, "DELETE", f"{POLICIES}/{name}")
