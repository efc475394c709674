"""Warns Pods that started before encryption lowered the MTU. Newer Pods and the node's port do not take their full-size packets."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

from ovnloom.plugins.encryption.switch import DATABASE
from ovnloom.sdk import NODES, PODS, SUBNETS, Pod, View
from ovnloom.sdk.names import LOGICAL_SWITCH, POD_MTU, port_of
from ovnloom.sdk.node import NodeContext
from ovnloom.sdk.ovn import transact
from ovnloom.sdk.programs import delay


async def warn_older_pods(context: NodeContext, folder: Path) -> None:
    """Looks at the Pods of the node once, and again when its MTU changes. *folder* has the switch's sockets."""
    checked, failures = 0, 0

    def new_mtu(view: View) -> tuple[int, list[Pod]] | None:
        node = view.get(NODES, context.node)
        text = node.metadata.annotations.get(POD_MTU, "")[:6] if node else ""
        return (int(text), list(_with_usual_mtu(context.node, view))) if text.isdecimal() and int(text) != checked else None

    while True:
        usual, pods = await context.wait_for(NODES, new_mtu)
        try:
            mtus = await _mtus_by_port(folder)
        except OSError:  # the switch is starting
            failures += 1
            await context.sleep(delay(failures, first=1.0, most=60.0))
            continue
        checked, failures = usual, 0
        for pod in pods:
            if (own := mtus.get(port_of(pod.metadata), 0)) > usual:
                message = f"the Pod has the MTU {own}, but newer ones have {usual} and lose its larger packets; restart it"
                context.warn(PODS, pod, message, "MtuLowered")


def _with_usual_mtu(node: str, view: View) -> Iterator[Pod]:
    for pod in view.list(PODS):
        subnet = view.get(SUBNETS, pod.metadata.annotations.get(LOGICAL_SWITCH, ""))
        if pod.spec.node_name == node and subnet and not subnet.spec.mtu and not subnet.spec.vlan:
            yield pod


async def _mtus_by_port(folder: Path) -> Mapping[str, int]:
    """Returns the MTUs of the node's ends of the Pods' links, by their ports of OVN. Raises ``OSError``."""
    question = {"op": "select", "table": "Interface", "where": [], "columns": ["external_ids", "mtu"]}
    answers: list[Any] = list(await transact(f"unix:{folder}/db.sock", DATABASE, [question], None))
    rows = (row for row in answers[0]["rows"] if isinstance(row["mtu"], int))
    return {dict(row["external_ids"][1]).get("iface-id", ""): row["mtu"] for row in rows}
