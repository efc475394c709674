"""What the agent says of its node in annotations of the Node: the chassis, its addresses, its pods' MTU, and what its switch can do."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Mapping

import structlog

from ovnloom.agent.node.condition import NodeWithConditions
from ovnloom.agent.node.host import Host
from ovnloom.core.base.wait import Signal
from ovnloom.core.kube import backoff
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import MERGE_PATCH, ApiError, Client
from ovnloom.core.kube.kinds import NODES
from ovnloom.core.kube.names import CHASSIS
from ovnloom.core.kube.wire import decode
from ovnloom.sdk.names import JOIN_ADDRESSES, POD_MTU, REMEMBERS_CLIENTS, TUNNEL_ADDRESSES, USERSPACE_DATAPATH
from ovnloom.sdk.pipeline import Pipeline, PipelineWatch
from ovnloom.sdk.switch.ovs import Switch

log = structlog.get_logger()


class NodeAnnotations:
    """*changed* signals changes of the node, the host, OVN's layout and, from now on, the switch."""

    def __init__(
        self,
        client: Client,
        nodes: Cache[NodeWithConditions],
        node_name: str,
        switch: Switch,
        host: Host,
        watch: PipelineWatch,
        changed: Signal,
    ) -> None:
        self._client, self._nodes, self._node_name = client, nodes, node_name
        self._switch, self._host, self._changed = switch, host, changed
        self._watch = watch

    async def run(self) -> None:
        """Keeps them current."""
        failures = 0
        self._switch.changes.listen(self._changed.changed)
        while True:
            annotations = await self._changed.wait_for(self._outdated)
            body = json.dumps({"metadata": {"annotations": annotations}}).encode()
            try:
                answer = await self._client.request("PATCH", NODES.path(name=self._node_name), body=body, content_type=MERGE_PATCH)
            except ApiError as error:
                failures += 1
                log.warning("chassis.unpublished", reason=str(error))
                await asyncio.sleep(backoff.delay(failures, first=0.5, most=30.0))
                continue
            failures = 0
            self._nodes.upsert(decode(self._nodes.kind, answer))

    def _outdated(self) -> Mapping[str, str] | None:
        """The annotations that the Node does not have, with their values."""
        node, ids = self._nodes.get("", self._node_name), self._switch.external_ids
        values = {CHASSIS: ids.get("system-id", ""), TUNNEL_ADDRESSES: ids.get("ovn-encap-ip", ""), POD_MTU: str(self._host.mtu or "")}
        values[JOIN_ADDRESSES] = self._host.join_addresses
        present = node.metadata.annotations if node else values
        if values[CHASSIS] and (self._switch.userspace or USERSPACE_DATAPATH in present):
            values[USERSPACE_DATAPATH] = str(self._switch.userspace).lower()
        if values[CHASSIS]:
            layout = self._watch.current
            # A new node has no layout before its first port, and must not turn the memory of the others off meanwhile.
            values[REMEMBERS_CLIENTS] = str(isinstance(layout, Pipeline)).lower() if layout else present.get(REMEMBERS_CLIENTS, "true")
        return {key: value for key, value in values.items() if value and present.get(key) != value} or None
