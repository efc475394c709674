"""Recorded answers of Kube-OVN's webhook (``tests/vectors/webhook.jsonl.gz``), and where ours differ on purpose.

The caches are full and no address was handed out here: this is a replica of the controller that does not lead.
"""

from __future__ import annotations

import gzip
import json
import re
from collections import Counter
from collections.abc import Iterator
from itertools import islice
from pathlib import Path
from typing import Any

import msgspec

from ovnloom.core.kube.kinds import IPS, SUBNETS, VPCS
from ovnloom.core.kube.resource import Key
from ovnloom.core.process import admission
from ovnloom.plugins.acl.plugin import AclPlugin
from ovnloom.plugins.gateway.plugin import GatewayPlugin
from ovnloom.plugins.ippool.model import IP_POOLS
from ovnloom.plugins.ippool.plugin import IpPoolPlugin
from ovnloom.plugins.qos.plugin import QosPlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vip.model import VIPS
from ovnloom.plugins.vip.plugin import VipPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.thorough import FULL

Json = dict[str, Any]

VECTORS = Path(__file__).parents[1] / "vectors" / "webhook.jsonl.gz"
STEP = 1 if FULL else 5  # from one vector that is asked to the next
WORKLOADS = ("Pod", "Deployment", "StatefulSet", "DaemonSet", "Job", "CronJob")
HELD = {"Vpc": VPCS, "Subnet": SUBNETS, "IP": IPS, "IPPool": IP_POOLS, "Vip": VIPS}

# What only we refuse, and why: words of our message.
STRICTER = {
    r"is not supported by this version": "nothing would honour it",
    r"annotation ovn.kubernetes.io/\S+: ": "every annotation is read, of each pod and each template",
    r"is no (routing table|priority of a rule)": "its routes would be those of the whole node",
    r"leaves no address for the peer|is not a host address": "two routers need two addresses",
    r"is not <pod>.<namespace> of the pod": "an IP object is found by its name",
    r"spec.cidrBlock: \S+ overlaps \S+ of Subnet": "a Subnet that names no Vpc is in the default one",
    r"OVN ignores the route|only one of them counts": "OVN would leave it out without a word",
}
# What we let pass, and why: words of the recorded message.
LENIENT = {
    r"ip_pool|ippool": "what ip_address says counts, and ip_pool is not read then",
    r"^\s*\S+\s* is not a valid ovn.kubernetes.io/ip_address": "blanks around an address are none of it",
    r"static-ip \S+ is conflict with ip crd": "the IP object of a pod that is gone goes, too; who makes a Deployment is warned",
    r"vpc can only be changed": "a Subnet that nobody uses may move",
    r"can't update gateway": "without spec.gateway a Subnet keeps its first address as gateway",
    r"vip has been assigned": "the addresses of a Vip may be edited",
    r"^vip .* upper case": "the addresses of a Vip are brought to their usual spelling",
    r"still referenced by Ovn": "a Vpc and its rules may go in any order",
    r'subnets.kubeovn.io "\S+" not found': "it may still come",
}


class Replica(FakeCluster):
    """It holds the objects that a vector names, and no others."""

    def __init__(self) -> None:
        super().__init__(VpcPlugin, SubnetPlugin, GatewayPlugin, IpPoolPlugin, VipPlugin, AclPlugin, QosPlugin)
        self._held: list[Json] = []

    def hold(self, objects: list[Json]) -> None:
        if objects != self._held:
            for one in self._held:
                self.caches[HELD[one["kind"]].resource].remove(Key(HELD[one["kind"]].resource, "", one["metadata"]["name"]))
            for one in objects:
                self.put(one)
            self._held = objects

    def answer(self, request: Json) -> Json:
        body, view = msgspec.json.encode({"request": request}), self.engine.rendering.view()
        answered = admission.answer(body, self.kinds.values(), self.plugins, view, refuse=True)
        found: Json = msgspec.json.decode(answered)["response"]
        return found


def answers() -> Iterator[tuple[Json, Json]]:
    """The vectors about kinds that there are, as far as the chart has us asked, and our answer to each."""
    replica = Replica()
    with gzip.open(VECTORS, "rt") as lines:
        for vector in map(json.loads, islice(lines, 0, None, STEP)):
            request = vector["in"]["request"]
            kind, operation = request["kind"]["kind"], request["operation"]
            if kind in HELD or (kind in WORKLOADS and operation == "CREATE"):
                for one in filter(None, (request.get("object"), request.get("oldObject"))):
                    one["metadata"]["creationTimestamp"] = "2040-01-01T00:00:00Z"  # the API server writes it before it asks
                replica.hold([one for one in vector["in"]["objects"] if one["kind"] in HELD])
                yield vector, replica.answer(request)


def reason(vector: Json, answer: Json) -> str:
    """Why *answer* is another one than the recorded; ``""`` if nobody knows."""
    if vector["out"]["allowed"]:
        ours = re.split(r"; (?=[a-z]+: )", answer["status"]["message"])
        known = [next((why for words, why in STRICTER.items() if re.search(words, message)), "") for message in ours]
        return known[0] if all(known) else ""
    if vector["in"]["request"]["operation"] == "UPDATE" and answer["warnings"]:
        return "an object that was as wrong before can be changed"
    return next((why for words, why in LENIENT.items() if re.search(words, vector["out"]["message"] or "ippool")), "")


def test_the_webhook_refuses_what_the_reference_refuses_but_for_the_deviations() -> None:
    same, others = 0, Counter[str]()
    for vector, answer in answers():
        if answer["allowed"] == vector["out"]["allowed"]:
            same += 1
        else:
            why = reason(vector, answer)
            assert why, (vector["id"], vector["out"], answer)
            others[why] += 1
    assert same > 1600 // STEP, others
    if FULL:
        assert set(others) >= {*STRICTER.values(), *LENIENT.values()}, "a deviation that does not show is none"
