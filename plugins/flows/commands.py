"""The program of ``kube-ovn-flows``."""

from __future__ import annotations

import asyncio

import msgspec
from prometheus_client import REGISTRY

from ovnloom.plugins.flows import naming
from ovnloom.plugins.flows.api import FlowsApi
from ovnloom.plugins.flows.collector import Collector, exporter
from ovnloom.plugins.flows.metrics import Metrics
from ovnloom.plugins.flows.model import CLUSTER_SCOPED, NAMESPACED
from ovnloom.plugins.flows.rules import Rules
from ovnloom.plugins.flows.samples import GROUP
from ovnloom.sdk.aggregation import AggregatedApi, Reviews
from ovnloom.sdk.commands import configure_log, run_until_signal
from ovnloom.sdk.kubernetes import NAMESPACES, Caches, Callers, Client
from ovnloom.sdk.ovn import Tls
from ovnloom.sdk.programs import ConfigError, serving


class Options(msgspec.Struct):
    """The options of ``ovnloom flows``, and the plugin's settings."""

    nb: str
    sb: str
    tls: str
    api_port: int
    port: int
    addresses: list[str]
    secure: bool
    kubeconfig: str
    log_level: str
    ipfix: str
    max_flows: int
    max_series: int


async def serve(options: Options) -> None:
    tls = Tls(*(f"{options.tls}/{name}" for name in ("key", "cert", "cacert"))) if options.tls else None
    caches, rules = Caches(naming.KINDS), Rules(options.nb, options.sb, tls)
    export = exporter(options.ipfix) if options.ipfix else None
    collector = Collector(naming.Naming(caches, rules), Metrics(options.max_series, REGISTRY), options.max_flows, export)
    async with Client.load(options.kubeconfig) as client, asyncio.TaskGroup() as tasks:
        tasks.create_task(rules.run())
        tasks.create_task(collector.run())
        await caches.watch(client, tasks)
        caches.on_creation(NAMESPACES, lambda key: collector.forget(key.name))
        api = AggregatedApi(client, GROUP)
        reviews = Reviews(client, lambda: [key.name for key in caches[NAMESPACES]], NAMESPACED.values(), CLUSTER_SCOPED.values())
        async with serving(
            options.port, lambda: [*rules.problems.values()], options.addresses, Callers(client) if options.secure else None
        ):
            await api.serve(FlowsApi(api, reviews, collector, caches, rules).routes(), options.api_port, options.addresses, tasks)


def main(given: str) -> None:
    options = msgspec.json.decode(given, type=Options)
    configure_log(options.log_level)
    try:
        run_until_signal(serve(options))
    except* (ConfigError, OSError) as errors:
        raise SystemExit(f"ovnloom: {errors.exceptions[0]}") from None
