"""Deletes the chassis of deleted Nodes from the southbound database.

OVN gives a tunnel address to one chassis only. So a new node with the address of an old one gets no tunnels while the old chassis exists.
"""

from __future__ import annotations

import uuid
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass

import structlog

from ovnloom.sdk import NODES, View, WorkerContext
from ovnloom.sdk.names import CHASSIS, VENDOR
from ovnloom.sdk.ovn import Chassis, Tls, delete_chassis, southbound

log = structlog.get_logger()


@dataclass(frozen=True, slots=True)
class NodeChassis:
    """The name of a Node's chassis, as its agent has published it, and the Node's addresses."""

    chassis: str
    addresses: frozenset[str]


class ChassisCleanup:
    """*remote*: the southbound database."""

    def __init__(self, remote: str, tls: Tls | None) -> None:
        self._remote, self._tls = remote, tls
        self._before: Mapping[str, NodeChassis] = {}

    async def run(self, context: WorkerContext) -> None:
        """The worker. It compares only when Nodes, or their chassis, change. Otherwise it would fight for ever with an ovn-controller that
        still runs on a deleted Node and adds its row again.
        """
        seen: Mapping[str, NodeChassis] | None = None

        def others(view: View) -> Mapping[str, NodeChassis] | None:
            now = chassis_of_nodes(view)
            return now if now != seen else None

        while True:
            await context.wait_for(NODES, others)
            found = (await southbound(self._remote, (), self._tls)).chassis
            nodes = await context.wait_for(NODES, chassis_of_nodes)  # after the chassis: a Node may join meanwhile
            gone = list(stale_chassis(found, nodes, frozenset(known.chassis for known in self._before.values())))
            if gone:
                log.info("chassis.forgotten", chassis={chassis.name: chassis.hostname for chassis in gone})
                await delete_chassis(self._remote, [chassis.name for chassis in gone], self._tls)
            self._before = seen = nodes


def chassis_of_nodes(view: View) -> Mapping[str, NodeChassis]:
    return {
        node.metadata.name: NodeChassis(node.metadata.annotations.get(CHASSIS, ""), frozenset(node.internal_ips))
        for node in view.list(NODES)
    }


def stale_chassis(found: Iterable[Chassis], nodes: Mapping[str, NodeChassis], before: frozenset[str]) -> Iterator[Chassis]:
    """Those of *found* that belonged to a Node and belong to none now. *before*: names of chassis that Nodes had.

    The database may have other chassis, too: gateways, hosts without a Node. One belonged to a Node if its name is derived from the Node's
    (start-ovs.sh), if Kube-OVN labelled it, if a Node had published it, or if another Node has its address now.
    """
    found = list(found)
    names, addresses = {chassis.name for chassis in found}, {address for node in nodes.values() for address in node.addresses}
    named = {node.chassis for node in nodes.values()}
    for chassis in found:
        if chassis.name in named:
            continue
        if (node := nodes.get(chassis.hostname)) is not None:
            # the node was installed again: its old chassis keeps the new one from being added
            if node.chassis and node.chassis not in names:
                yield chassis
        elif (
            chassis.name in before
            or chassis.name == str(uuid.uuid5(uuid.NAMESPACE_URL, f"ovnloom/chassis/{chassis.hostname}"))
            or chassis.external_ids.get("vendor") == VENDOR
            or any(encap.address in addresses for encap in chassis.encaps)
        ):
            yield chassis
