"""The node's side: withdraws the page's API while ``kube-ovn-page`` is down, because it would keep Namespaces from being deleted."""

from __future__ import annotations

from collections.abc import Iterable

from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.aggregation import withdraw_while_unavailable
from ovnloom.sdk.kubernetes import Client
from ovnloom.sdk.node import NodeContext, NodeWorker

GROUP = "page.ovnloom.io"


class PageAgent(Plugin):
    name = "page"

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [self.withdraw_api]

    async def withdraw_api(self, context: NodeContext) -> None:
        async with Client.load() as client:
            await withdraw_while_unavailable(client, GROUP)
