"""The program of ``kube-ovn-fqdn``."""

from __future__ import annotations

import asyncio
from functools import partial

import msgspec

from ovnloom.plugins.acl.fqdn.service import FqdnService, Limits, kinds
from ovnloom.sdk.commands import configure_log, run_until_signal
from ovnloom.sdk.kubernetes import Caches, Callers, Client, event_recorder
from ovnloom.sdk.programs import ConfigError, serving


class Options(msgspec.Struct):
    """The options of ``ovnloom acl fqdn``, and the plugin's settings."""

    node: str
    port: int
    secure: bool
    kubeconfig: str
    log_level: str
    limits: Limits


async def serve(options: Options) -> None:
    watched = kinds(options.node)
    caches = Caches(watched)
    async with Client.load(options.kubeconfig) as client, asyncio.TaskGroup() as tasks:
        events = event_recorder(client, "kube-ovn-fqdn")
        tasks.create_task(events.run())
        await caches.watch(client, tasks)
        service = FqdnService(caches, options.limits, partial(events.warn, watched[0]), backup=False)
        callers = Callers(client, open_probes=True) if options.secure else None
        async with serving(options.port, service.problems, callers=callers):
            await service.run()


def main(given: str) -> None:
    options = msgspec.json.decode(given, type=Options)
    configure_log(options.log_level)
    try:
        run_until_signal(serve(options))
    except* (ConfigError, OSError) as errors:
        raise SystemExit(f"ovnloom: {errors.exceptions[0]}") from None
