"""Warns of Pods of two Vpcs that have the same address on this node. Its kernel can route to only one of them."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.sdk import PODS, SUBNETS, Pod, View
from ovnloom.sdk.names import IP_ADDRESS, LOGICAL_SWITCH, REACHED_THROUGH_NODE
from ovnloom.sdk.node import NodeContext


class Twin(NamedTuple):
    """A Pod whose *address* a Pod of another Subnet has too."""

    pod: Pod
    address: str


async def warn_of_twins(context: NodeContext) -> None:
    """Tells each such Pod once. The message does not name the other one, which may be another team's."""
    told: set[str] = set()

    def changed_twins(view: View) -> dict[str, Twin] | None:
        twins = {twin.pod.metadata.uid: twin for twin in _twins(context.node, view)}
        return None if twins.keys() == told else twins

    while True:
        twins = await context.wait_for(PODS, changed_twins)
        for uid in twins.keys() - told:
            pod, address = twins[uid]
            message = (
                f"a Pod of another Vpc also has {address} on node {context.node}, so only one of the two has probes and DNS; "
                "give this one another address, or move it to another node"
            )
            context.warn(PODS, pod, message, "SameAddressOnNode")
        told.clear()
        told.update(twins)


def _twins(node: str, view: View) -> Iterator[Twin]:
    pods_by_address: dict[str, list[Pod]] = {}
    for pod in view.list(PODS):
        annotations = pod.metadata.annotations
        if pod.spec.node_name != node or pod.finished or IP_ADDRESS not in annotations:
            continue
        subnet = view.get(SUBNETS, annotations.get(LOGICAL_SWITCH, ""))
        if subnet and REACHED_THROUGH_NODE in subnet.metadata.annotations:
            for address in annotations[IP_ADDRESS].split(","):
                pods_by_address.setdefault(address, []).append(pod)
    for address, pods in pods_by_address.items():
        if len({pod.metadata.annotations[LOGICAL_SWITCH] for pod in pods}) > 1:
            yield from (Twin(pod, address) for pod in pods)
