"""Replicas whose node does not reach the external network get no traffic."""

from __future__ import annotations

from typing import Any

import pytest

from ovnloom.sdk import POD_CONFIGS
from ovnloom.sdk.testing import FakeCluster, node
from tests.plugins.egressgateway.objects import BFD, TEAM, address, answer, gateway, hops, message, prepared, start, status
from tests.plugins.vpc.objects import physical, unplugged


def report_macvlan(cluster: FakeCluster, pod: str, namespace: str, *, dead: bool) -> None:
    identity = {"apiVersion": POD_CONFIGS.api_version, "kind": POD_CONFIGS.kind, "metadata": {"name": f"{pod}.{namespace}"}}
    cluster.apply({**identity, "status": {"noCarrier": ["net1"] if dead else None}})


@pytest.mark.parametrize("subnet", ["external", "wire"])
@pytest.mark.parametrize("spec", [{}, {"bfd": BFD}])
def test_a_replica_without_carrier(subnet: str, spec: dict[str, Any]) -> None:
    def set_links(*dead: str) -> None:
        for number, name in enumerate("ab", 1):
            if subnet == "wire":
                report_macvlan(cluster, name, TEAM, dead=name in dead)
            else:
                cluster.apply(unplugged(number, "true" if name in dead else None))

    cluster = prepared(*physical(), gateway(externalSubnet=subnet, replicas=2, **spec))
    for name, on in (("a", "n1"), ("b", "n2")):
        start(cluster, name, on)
    for name in "ab":
        answer(cluster, name)
    both = {address(cluster, name) for name in "ab"}
    set_links("a")
    assert hops(cluster) == [{address(cluster, "b")}] and "of node n1 has no carrier" in message(cluster)
    set_links("a", "b")
    assert hops(cluster) == [both] and not status(cluster)["ready"], "its traffic must not take another way out"
    set_links()
    assert hops(cluster) == [both] and status(cluster)["ready"]


def test_a_replica_on_a_node_without_ovnloom() -> None:
    cluster = prepared(node("other", "192.0.2.9"), gateway(replicas=2))
    start(cluster, "a", "n1")
    start(cluster, "b", "other")
    assert hops(cluster) == [{address(cluster, "a")}] and "ovnloom does not run on node other" in message(cluster)
