"""The Node's condition ``NetworkUnavailable``. While it is True, the scheduler assigns no pods to the node.

Cloud controllers set it on new Nodes, and the network plugin has to clear it (Kubernetes, "Node status").
"""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from contextlib import suppress
from datetime import UTC, datetime
from typing import NamedTuple

import msgspec
import structlog

from ovnloom.core.base.wait import Signal
from ovnloom.core.kube import backoff
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.kinds import NODES, Node, NodeStatus
from ovnloom.core.kube.resource import Kind
from ovnloom.core.kube.wire import decode

log = structlog.get_logger()

TYPE = "NetworkUnavailable"
STRATEGIC_MERGE = "application/strategic-merge-patch+json"  # takes conditions by their type
GRACE_PERIOD = 30.0  # seconds that the network may be down, as while its switch restarts, before the condition becomes True
LONGEST_MESSAGE = 1000
# `ovnloom status` and `kubectl ko env-check` look for these reasons; the others are Kube-OVN's.
FIREWALL_DROPS, UNSUPPORTED_OVN = _OF_WARNINGS = "FirewallDropsTraffic", "UnsupportedOvnVersion"


class Condition(msgspec.Struct, frozen=True):
    type: str = ""
    status: str = ""
    reason: str = ""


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


class Verdict(NamedTuple):
    unavailable: bool
    reason: str
    message: str


WORKS = Verdict(False, "JoinSubnetGatewayReachable", "the node's port ovn0 has its flows")


class NetworkCondition:
    """Keeps the condition of the Node *name* current. *errors* returns why pods get no network here, *warnings* what is wrong although
    they get one, by reason. *changes* signals changes of these and of *nodes*.
    """

    def __init__(
        self,
        client: Client,
        nodes: Cache[NodeWithConditions],
        name: str,
        errors: Callable[[], list[str]],
        warnings: Callable[[], dict[str, str]],
        changes: Signal,
    ) -> None:
        self._client, self._nodes, self._name, self._changes = client, nodes, name, changes
        self._errors, self._warnings = errors, warnings
        self._published = WORKS  # the cache has no messages

    async def run(self) -> None:
        """Runs until cancelled. It does nothing while nothing changes."""
        failures = 0
        while True:
            if (await self._changes.wait_for(self._unpublished)).unavailable:
                with suppress(TimeoutError):
                    await asyncio.wait_for(self._changes.wait_until(lambda: not self._errors()), GRACE_PERIOD)
            if (verdict := self._unpublished()) is None:
                continue
            try:
                await self._publish(verdict)
                failures = 0
            except ApiError as error:
                failures += 1
                log.warning("condition.unpublished", reason=str(error))
                await asyncio.sleep(backoff.delay(failures, first=0.5, most=30.0))

    def _unpublished(self) -> Verdict | None:
        """``None`` if the Node's condition says it already."""
        if (node := self._nodes.get("", self._name)) is None:
            return None
        verdict = WORKS
        if errors := self._errors():
            verdict = Verdict(True, "JoinSubnetGatewayUnreachable", "; ".join(errors)[:LONGEST_MESSAGE])
        elif warnings := self._warnings():
            verdict = Verdict(False, next(iter(warnings)), "; ".join(warnings.values())[:LONGEST_MESSAGE])
        outdated = verdict is WORKS and any(condition.reason in _OF_WARNINGS for condition in node.status.conditions)
        return verdict if outdated or node.unavailable != str(verdict.unavailable) or verdict != self._published else None

    async def _publish(self, verdict: Verdict) -> None:
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%SZ")
        condition = {
            "type": TYPE,
            "status": str(verdict.unavailable),
            "reason": verdict.reason,
            "message": verdict.message,
            "lastHeartbeatTime": now,
            "lastTransitionTime": now,
        }
        body = json.dumps({"status": {"conditions": [condition]}}).encode()
        path = NODES.path(name=self._name, subresource="status")
        answer = await self._client.request("PATCH", path, body=body, content_type=STRATEGIC_MERGE)
        self._nodes.upsert(decode(self._nodes.kind, answer))
        self._published = verdict
        log.info("condition.published", available=not verdict.unavailable, message=verdict.message)
