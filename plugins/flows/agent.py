"""The node's side: samples the switch, and sends reports to ``kube-ovn-flows`` through the API server."""

from __future__ import annotations

import asyncio
from collections.abc import Iterable
from contextlib import suppress

import msgspec
import structlog
from aiohttp import ClientWebSocketResponse

from ovnloom.plugins.flows.sampler import Sampler
from ovnloom.plugins.flows.samples import GROUP
from ovnloom.plugins.flows.settings import FlowsConfig
from ovnloom.sdk import Plugin, delay, hookimpl
from ovnloom.sdk.aggregation import withdraw_while_unavailable
from ovnloom.sdk.kubernetes import ApiError, Client
from ovnloom.sdk.node import NodeContext, NodeWorker

log = structlog.get_logger()


class FlowsAgent(Plugin):
    name, config_class = "flows", FlowsConfig

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [self.sample, self.withdraw_api]

    async def withdraw_api(self, context: NodeContext) -> None:
        async with Client.load() as client:
            await withdraw_while_unavailable(client, GROUP)

    async def sample(self, context: NodeContext) -> None:
        sampler = Sampler(self.config.rate)
        async with Client.load() as client, asyncio.TaskGroup() as tasks:
            tasks.create_task(sampler.run())
            failures = 0
            while True:
                try:  # the API server lets a request for a subresource of this name last
                    socket = await client.websocket(f"/apis/{GROUP}/v1/reports/{context.node}/attach")
                except ApiError as error:
                    failures += 1
                    if failures.bit_count() == 1:
                        log.warning("flows.not_reported", reason=str(error), attempts=failures)
                else:
                    failures, sending = 0, tasks.create_task(_send(sampler, socket))
                    await socket.receive()  # answers pings until the connection ends
                    sending.cancel()
                    await socket.close()
                await asyncio.sleep(delay(failures + 1, first=1.0, most=15.0))


async def _send(sampler: Sampler, socket: ClientWebSocketResponse) -> None:
    with suppress(OSError):
        while True:
            await socket.send_bytes(msgspec.msgpack.encode(await sampler.report()))
