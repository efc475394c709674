"""Traces a packet in a live cluster: a dry run over the API server and a copy of the northbound database."""

from __future__ import annotations

from collections.abc import Callable, Mapping
from functools import partial
from typing import TYPE_CHECKING, cast

from ovnloom.cli.live import Live, certificates, remote
from ovnloom.cli.trace.comparison import TraceComparison, Tracer
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.live import HINT, Database, TraceFailed
from ovnloom.cli.trace.network import Cause, LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.core.base.errors import Invalid
from ovnloom.core.desired.hop import Arrival, Hop

if TYPE_CHECKING:
    from ovnloom.core.ovn.keys import RowKey
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.sdk.simulation.dry_run import DryRun

__all__ = ["TraceRequest"]

DECIDING = ("ACL", "Load_Balancer", "Logical_Router_Policy", "Logical_Router_Static_Route")
AGREED, DISAGREED, REFUSED, UNKNOWN = 0, 1, 2, 3  # exit codes
FAILURES = (Invalid, TraceFailed)


async def make_tracer(live: Live) -> Tracer:
    """Raises ``ConfigError`` for what does not answer."""
    remote(live.sb, "--sb")
    settings = live.settings()
    dry_run = await live.dry_run(settings)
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
    tracer = await make_tracer(live)
    made = tracer.desired(asked)
    await tracer.ask_southbound(made)
    if flows is None and ask_nodes:
        flows = ask_nodes(await _questions(tracer, made))
    if flows is not None:
        await tracer.add_node_answers(made, flows)
    return made


async def probes(live: Live, asked: TraceRequest) -> str:
    """The questions to the nodes, one a line: node, condition of ``ovs-vsctl find Interface``, flow; tabs between. Raises as that."""
    tracer = await make_tracer(live)
    return await _questions(tracer, tracer.desired(asked))


async def _questions(tracer: Tracer, made: TraceComparison) -> str:
    return "".join(f"{probe}\n" for probe in await tracer.probes(made))


def exit_code(made: TraceComparison) -> int:
    return {True: AGREED, False: DISAGREED, None: UNKNOWN}[made.agree]
