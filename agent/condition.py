"""The Node's condition ``NetworkUnavailable``. While it is True, the scheduler assigns no pods to the node.

Cloud controllers set it on new Nodes, and the network plugin has to clear it (Kubernetes, "Node status"). The reasons are Kube-OVN's.
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime

import msgspec
import structlog

from ovnloom.core.kube import backoff
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.kinds import NODES, Node, NodeStatus
from ovnloom.core.kube.resource import Kind
from ovnloom.core.kube.wire import decode
from ovnloom.core.wait import Signal

log = structlog.get_logger()

TYPE = "NetworkUnavailable"
STRATEGIC_MERGE = "application/strategic-merge-patch+json"  # takes conditions by their type
GRACE_PERIOD = 30.0  # seconds that the network may be down, as while its switch restarts, before the condition becomes True
LONGEST_MESSAGE = 1000


class Condition(msgspec.Struct, frozen=True):
    type: str = ""
    status: str = ""


class Conditions(NodeStatus):
    conditions: list[Condition] = []


class NodeWithConditions(Node):
    """A Node with its conditions, but without their timestamps, which change with every heartbeat."""

    status: Conditions = msgspec.field(default_factory=Conditions)

    @property
    def unavailable(self) -> str:
        return next((condition.status for condition in self.status.conditions if condition.type == TYPE), "")


NODES_WITH_CONDITIONS = Kind(NODES.group, NODES.version, NODES.plural, NODES.kind, NodeWithConditions, namespaced=False)


def without_conditions(node: Node) -> Node:
    return Node(metadata=node.metadata, status=NodeStatus(node.status.addresses))


class NetworkCondition:
    """Keeps the condition of the Node *name* current. *reasons* returns why pods get no network here, if they do not. *changes* signals
    changes of that and of *nodes*.
    """

    def __init__(
        self, client: Client, nodes: Cache[NodeWithConditions], name: str, reasons: Callable[[], list[str]], changes: Signal
    ) -> None:
        self._client, self._nodes, self._name, self._reasons, self._changes = client, nodes, name, reasons, changes
        self._published = ""

    async def run(self) -> None:
        """Runs until cancelled. It does nothing while nothing changes."""
        failures = 0
        while True:
            if await self._changes.wait_for(self._unpublished):
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._changes.wait_until(lambda: not self._unpublished()), GRACE_PERIOD)
                    continue
            if (reason := self._unpublished()) is None:
                continue
            try:
                await self._publish(reason)
                failures = 0
            except ApiError as error:
                failures += 1
                log.warning("condition.unpublished", reason=str(error))
                await asyncio.sleep(backoff.delay(failures, first=0.5, most=30.0))

    def _unpublished(self) -> str | None:
        """Why pods get no network here, or ``""`` if they do; ``None`` if the Node's condition says so already."""
        if (node := self._nodes.get("", self._name)) is None:
            return None
        reason = "; ".join(self._reasons())[:LONGEST_MESSAGE]
        current = node.unavailable == "True" and reason == self._published if reason else node.unavailable == "False"
        return None if current else reason

    async def _publish(self, reason: str) -> None:
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        condition = {
            "type": TYPE,
            "status": str(bool(reason)),
            "reason": "JoinSubnetGatewayUnreachable" if reason else "JoinSubnetGatewayReachable",
            "message": reason or "the node's port ovn0 has its flows",
            "lastHeartbeatTime": now,
            "lastTransitionTime": now,
        }
        body = json.dumps({"status": {"conditions": [condition]}}).encode()
        path = NODES.path(name=self._name, subresource="status")
        answer = await self._client.request("PATCH", path, body=body, content_type=STRATEGIC_MERGE)
        self._nodes.upsert(decode(self._nodes.kind, answer))
        self._published = reason
        log.info("condition.published", available=not reason, reason=reason)
