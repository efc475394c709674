"""What our rows cost a real ovn-northd and ovn-controller, in counts. `./loom bench whole` has the times."""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Awaitable
from typing import Any, NamedTuple

import pytest

from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.gateway.plugin import GatewayPlugin
from ovnloom.sdk import PODS, testing
from ovnloom.sdk.names import CHASSIS
from tests.functional.acl.chassis import Chassis
from tests.functional.ovn.conftest import Open
from tests.functional.ovn_server import Ovn
from tests.functional.service.bridge import Bridge
from tests.plugins.acl.words import network_policy, node, subnet
from tests.plugins.service.words import endpoint, piece, service

pytestmark = pytest.mark.ovn

SUBNETS = 3
COSTLY = {"northd": "northd|lflow", "controller": "logical_flow_output|lflow_output"}  # nodes of their engines


class Cost(NamedTuple):
    recomputed: set[str]
    logical: int  # flows, once for each datapath that has them
    openflow: int


def pod(name: str, number: int, on: str) -> dict[str, Any]:
    return testing.pod(name, f"s{number}", on, labels={"app": "web"})


async def test_recomputes_and_flows_of_each_change(ovn: Ovn, connect: Open) -> None:
    ovn.northd()
    cluster, chassis = Bridge(ovn, await connect(ovn.remote("nb")), AclPlugin, GatewayPlugin), Chassis(ovn)
    await cluster.apply(*(subnet(f"s{n}", cidrBlock=f"10.{40 + n}.0.0/24", namespaces=[f"s{n}"]) for n in range(SUBNETS)))
    await cluster.apply(testing.node(annotations={CHASSIS: "n1"}), *(pod("first", n, "n1") for n in range(SUBNETS)))
    await cluster.apply(network_policy("web", "s0"), service(), piece(endpoint("10.40.0.2")))
    chassis.plug("node-n1", *(f"first.s{n}" for n in range(SUBNETS)))

    def counts() -> tuple[Counter[str], int, int]:
        openflow, recomputes = chassis.flows(), Counter[str]()
        for daemon, nodes in COSTLY.items():
            found = re.findall(rf"Node: ({nodes})\n- recompute: +(\d+)", ovn.appctl(daemon, "inc-engine/show-stats"))
            assert found
            recomputes.update({name: int(count) for name, count in found})
        return recomputes, ovn.sbctl("lflow-list").count("table="), openflow

    async def cost(change: Awaitable[None]) -> Cost:
        before = counts()
        await change
        after = counts()
        return Cost(set(after[0] - before[0]), after[1] - before[1], after[2] - before[2])

    assert await cost(cluster.apply(node("n2", "192.0.2.22"))) == ({"northd", "lflow"}, 8, 19)
    for name, number in (("a", 0), ("b", 0), ("c", 1)):  # the first of a Subnet on its node costs no more than the second
        assert await cost(cluster.apply(pod(name, number, "n2"))) == (set(), 5, 6)
    assert await cost(cluster.delete(PODS, "c", "s1")) == (set(), -5, -6)
    assert await cost(cluster.apply(piece(endpoint("10.40.0.2"), endpoint("10.40.0.3")))) == (set(), 0, 2)
    assert await cost(cluster.apply(service("more", clusterIP="10.96.7.7"), piece(endpoint("10.40.0.4"), of="more"))) == (set(), 8, 14)
    recomputed = {"lflow"} if "25.03" in ovn.run("ovn-northd", "--version") else set()
    assert await cost(cluster.apply(network_policy("web", "s1"))) == (recomputed, 4, 4)

    await cluster.apply(subnet("central", cidrBlock="10.50.0.0/24", gatewayType="centralized", gatewayNode="n1"))
    assert "is_chassis_resident" in ovn.nbctl("qos-list", "join")
    assert await cost(cluster.apply(pod("d", 0, "n2"))) == (set(), 5, 6)
