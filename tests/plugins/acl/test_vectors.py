"""Packets that were judged by others: the rows we write, evaluated, give the recorded verdict for each.

There are 106,000. A sample of each recording is asked for, unless ``OVNLOOM_TESTS=full``.
"""

from __future__ import annotations

import gzip
import json
from pathlib import Path
from typing import Any

import pytest

from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.walk import Packet, deciding_rule, verdict_of
from ovnloom.core.config import ClusterConfig
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.subnet.settings import SubnetConfig
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once
from tests.plugins.acl import words
from tests.thorough import FULL

VECTORS = Path(__file__).parents[2] / "vectors"
PARTS = {"netpol": 14, "adminpol": 6, "cnp": 6}
CHOSEN = [(name, part) for name, parts in PARTS.items() for part in range(parts if FULL else 1)]
STEP = 1 if FULL else 3  # from one line of a part that is asked for to the next
PER_LINE = {"netpol": 100, "adminpol": 60, "cnp": 60}


@built_once
def empty() -> FakeCluster:
    subnet = SubnetPlugin(SubnetConfig(cidr="10.16.0.0/16,fd00:10:16::/48"), ClusterConfig())
    return FakeCluster(VpcPlugin, subnet, NodePlugin, AclPlugin)


def fill(world: FakeCluster, case: dict[str, Any]) -> FakeCluster:
    world.put({"apiVersion": "v1", "kind": "Node", "metadata": {"name": "n1"}, "status": {"addresses": []}})
    for name, labels in case["namespaces"].items():
        world.put({"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name, "labels": labels}})
    for one in case["pods"]:
        notes = {"ovn.kubernetes.io/ip_address": one["ip"]}
        ports = [{"name": p["name"], "containerPort": p["port"], "protocol": p["protocol"]} for p in one["ports"]]
        spec = {"nodeName": "n1", "containers": [{"ports": ports}]}
        world.put({**pod(one["name"], one["ns"], labels=one["labels"], annotations=notes), "spec": spec})
    for policy in [*case["policies"], *case.get("anps", ()), *case.get("cnps", ()), case.get("banp")]:
        if policy:
            world.put(policy)
    world.settle()
    assert not world.failures, world.failures
    return world


class Judge:
    """The network that a world wants, ready to be asked."""

    def __init__(self, world: FakeCluster) -> None:
        self.network = LogicalNetwork(world.engine.store)
        self.switch = self.network.switches["ovn-default"]

    def dropped(self, direction: str, packet: Packet) -> bool:
        rules = [deciding_rule(self.network, self.switch, packet, direction, after_balancing=after) for after in (False, True)]
        verdicts = [verdict_of(rule) for rule in rules]
        return any(not verdict.passes for verdict in verdicts)

    def verdict(self, packet: Packet) -> str:
        leaving, entering = (self.dropped("from-lport", packet), self.dropped("to-lport", packet))
        return {(False, False): "A", (True, False): "E", (False, True): "I", (True, True): "B"}[leaving, entering]


def packet(case: dict[str, Any], source: int | str, target: int | str, protocol: str, port: int) -> Packet:
    def side(peer: int | str) -> tuple[str, str]:
        if isinstance(peer, str):
            return peer, ""
        found = case["pods"][peer]
        return found["ip"], f"{found['name']}.{found['ns']}"

    (src, inport), (dst, outport) = side(source), side(target)
    return words.packet(src, dst, protocol.lower(), port, inport, outport)


@pytest.mark.parametrize(("vectors", "part"), CHOSEN)
def test_every_packet_gets_the_recorded_verdict(vectors: str, part: int) -> None:
    lines = gzip.open(VECTORS / f"{vectors}.jsonl.gz", "rt").read().splitlines()[part :: PARTS[vectors] * STEP]  # noqa: SIM115
    wrong, judged = [], 0
    for line in lines:
        vector = json.loads(line)
        judge = Judge(fill(empty(), vector["in"]))
        for asked, wanted in zip(vector["in"]["packets"], vector["out"], strict=True):
            judged += 1
            if judge.verdict(packet(vector["in"], *asked)) != wanted:
                wrong.append((vector["id"], asked, wanted))
    assert judged == PER_LINE[vectors] * len(lines)
    assert not wrong, f"{len(wrong)} of {judged}: {wrong[:5]}"
