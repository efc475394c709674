"""Traces a packet in a live cluster: a dry run over the API server and a copy of the northbound database."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, cast

import structlog

from ovnloom.cli.live import Live, certificates, remote
from ovnloom.cli.trace.comparison import TraceComparison, Tracer
from ovnloom.cli.trace.ends import AddressEnd, TraceRequest
from ovnloom.cli.trace.excerpt import UNREADABLE, Excerpt, NeedsWholeCluster
from ovnloom.cli.trace.live import HINT, Database, TraceFailed
from ovnloom.cli.trace.network import Cause, LogicalNetwork
from ovnloom.cli.trace.northbound import Northbound
from ovnloom.cli.trace.question import Resolver
from ovnloom.core.base.errors import Invalid
from ovnloom.core.desired.hop import Arrival, Hop
from ovnloom.core.kube.client import Client
from ovnloom.core.plugin_host import loading, plugins

if TYPE_CHECKING:
    from ovnloom.core.config import Config
    from ovnloom.core.ovn.keys import RowKey
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.sdk.simulation.dry_run import DryRun

__all__ = ["TraceRequest"]

log = structlog.get_logger()

MAX_ROUNDS = 4  # in which an excerpt grows
DECIDING = ("ACL", "Load_Balancer", "Logical_Router_Policy", "Logical_Router_Static_Route")
AGREED, DISAGREED, REFUSED, UNKNOWN = 0, 1, 2, 3  # exit codes
FAILURES = (Invalid, TraceFailed)


async def make_tracer(live: Live) -> Tracer:
    """Raises ``ConfigError`` for what does not answer."""
    remote(live.sb, "--sb")
    settings = live.settings()
    return _tracer(live, settings, await live.dry_run(settings))


def _tracer(live: Live, settings: Config, dry_run: DryRun) -> Tracer:
    rows, macs = snapshot(dry_run.database.replica)
    dry_run.settle()
    network = LogicalNetwork(dry_run.engine.store, macs)
    southbound = Database(live.sb, certificates(live.tls))
    resolver = Resolver(network, dry_run.caches, settings, dry_run.engine.rendering.view())
    return Tracer(network, resolver, southbound, causes(network, rows), partial(hop, dry_run))


def hop(dry_run: DryRun, packet: Arrival) -> Hop | None:
    """What the first plugin that knows *packet* says of it."""
    for outcome in dry_run.plugins.fan_out("trace", packet=packet, view=dry_run.engine.rendering.view()):
        if outcome.error:
            return Hop(f"plugin {outcome.plugin.name} cannot follow it: {type(outcome.error).__name__}: {outcome.error}")
        if outcome.result:
            return cast("Hop", outcome.result[0])
    return None


def snapshot(replica: Replica) -> tuple[dict[str, tuple[RowKey, str]], dict[str, str]]:
    """What is in the database before the dry run: rows that may decide, by the beginnings of their UUIDs; MACs of router ports."""
    rows = {}
    for table in DECIDING:
        for uuid, row in replica.table(table).items():
            if row.key:
                rows[uuid[:HINT]] = row.key, f"{row['action']} if {row['match']}" if "match" in row else ""
    macs = {row["name"]: row["mac"] for row in replica.table("Logical_Router_Port").values()}
    return rows, cast("dict[str, str]", macs)


def causes(network: LogicalNetwork, rows: Mapping[str, tuple[RowKey, str]]) -> dict[str, Cause]:
    """Who says each of *rows*; of a row that nobody says only what it is."""
    known = network.causes
    return {hint: known.get(key) or Cause(key.table, key.key, detail=detail) for hint, (key, detail) in rows.items()}


async def comparison(live: Live, asked: TraceRequest, flows: str | None, ask_nodes: Callable[[str], str] | None = None) -> TraceComparison:
    """*flows* is what the nodes printed. Without it, *ask_nodes* gets the questions to them and returns that.

    Raises ``Invalid``, ``TraceFailed``, ``ConfigError``.
    """
    tracer, made = await _traced(live, asked)
    if flows is None and ask_nodes:
        flows = ask_nodes(await _questions(tracer, made))
    if flows is not None:
        await tracer.add_node_answers(made, flows)
    return made


async def probes(live: Live, asked: TraceRequest) -> str:
    """The questions to the nodes, one a line: node, condition of ``ovs-vsctl find Interface``, flow; tabs between. Raises as that."""
    return await _questions(*await _traced(live, asked))


async def _traced(live: Live, asked: TraceRequest) -> tuple[Tracer, TraceComparison]:
    """Asks the desired state and ovn-trace: in an excerpt of the cluster, or if that cannot answer in the whole."""
    remote(live.sb, "--sb")
    remote(live.nb, "--nb")
    settings = live.settings()
    try:
        tracer, made = await _desired_in_excerpt(live, settings, asked)
        await tracer.ask_southbound(made)
        require_agreement(made)
        return tracer, made
    except (NeedsWholeCluster, *UNREADABLE) as reason:  # what cannot be read gets its message below
        log.debug("trace.whole_cluster", reason=str(reason))
    tracer = await make_tracer(live)
    made = tracer.desired(asked)
    await tracer.ask_southbound(made)
    return tracer, made


async def _desired_in_excerpt(live: Live, settings: Config, asked: TraceRequest) -> tuple[Tracer, TraceComparison]:
    enabled = loading.load(plugins.CONTROLLER, settings)
    async with Client.load(live.kubeconfig) as client:
        excerpt = Excerpt(client, Northbound(live.nb, live.certificates()), enabled, settings)
        return await traced_in(excerpt, asked, partial(_tracer, live, settings))


async def traced_in(excerpt: Excerpt, asked: TraceRequest, tracer_of: Callable[[DryRun], Tracer]) -> tuple[Tracer, TraceComparison]:
    """Follows the desired state, and lets *excerpt* grow until it has all that the packet meets. Raises ``Invalid``, and as *excerpt*."""
    await excerpt.begin(asked)
    for _ in range(MAX_ROUNDS):
        tracer = tracer_of(await excerpt.dry_run())
        try:
            made = tracer.desired(asked)
        except Invalid as invalid:
            if isinstance(asked.source, AddressEnd) or isinstance(asked.target, AddressEnd):
                raise NeedsWholeCluster("an object that is left out may have the address") from invalid
            raise
        if not await excerpt.grow(made.journey, tracer.network):
            return tracer, made
    raise NeedsWholeCluster("the packet meets ever more Namespaces")


def require_agreement(made: TraceComparison) -> None:
    """Raises ``NeedsWholeCluster`` if ovn-trace differs, or has met a row whose object is unknown. It may be one that is left out."""
    for result in made.results:
        met = [result.cause, *(step.cause for step in result.steps)]
        if result.agrees is False or any(cause and not cause.object for cause in met):
            raise NeedsWholeCluster("ovn-trace takes another way")


async def _questions(tracer: Tracer, made: TraceComparison) -> str:
    return "".join(f"{probe}\n" for probe in await tracer.probes(made))


def exit_code(made: TraceComparison) -> int:
    return {True: AGREED, False: DISAGREED, None: UNKNOWN}[made.agree]
