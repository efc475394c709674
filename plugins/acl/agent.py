"""The node's side: it enforces rules by DNS name while the node's ``kube-ovn-fqdn`` does not run."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from functools import partial

from ovnloom.plugins.acl.fqdn.service import FqdnService, Limits, clean_up, kinds
from ovnloom.plugins.acl.settings import AclConfig
from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.kubernetes import Caches, Client
from ovnloom.sdk.node import NodeContext, NodeWorker


class AclAgent(Plugin):
    name, config_class = "acl", AclConfig

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [self.back_up_fqdn if self.config.fqdn.enabled else self.remove_fqdn]

    async def back_up_fqdn(self, context: NodeContext) -> None:
        watched = kinds(context.node)
        caches = Caches(watched)
        limits = Limits(self.config.fqdn.min_ttl, self.config.fqdn.max_addresses)
        async with Client.load() as client, asyncio.TaskGroup() as tasks:
            await caches.watch(client, tasks)
            await FqdnService(caches, limits, partial(context.warn, watched[0]), backup=True).run()

    async def remove_fqdn(self, context: NodeContext) -> None:
        await clean_up()
