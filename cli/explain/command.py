"""`ovnloom explain KIND/[NAMESPACE/]NAME`: asks, and prints the report as text or JSON."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from typing import Any

from ovnloom.cli.explain.answer import explain as answer
from ovnloom.cli.explain.collect import Sources
from ovnloom.cli.explain.desired import DryRunResult
from ovnloom.cli.explain.stages import Report, Stage, State
from ovnloom.cli.live import Live, certificates
from ovnloom.core.kube.client import Client
from ovnloom.core.process import log
from ovnloom.sdk.simulation.memory import Database


async def explain(live: Live, text: str) -> Report:
    """Raises ``ConfigError`` for what cannot be asked, or is not there."""
    settings = live.settings()
    log.configure("critical")  # what plugins fail at is said in the report
    async with Client.load(live.kubeconfig) as client:
        sources = Sources(client, live.nb, live.sb, certificates(live.tls), settings)
        nb_cfg = await sources.generation()
        dry_run = await live.dry_run(settings, Database() if isinstance(nb_cfg, str) else None)
        return await answer(text, sources, DryRunResult(dry_run, known=not isinstance(nb_cfg, str)), nb_cfg)


def as_json(report: Report) -> str:
    blocked = report.blocked
    document: dict[str, Any] = {**asdict(report), "blocked": blocked.name if blocked else None, "healthy": report.healthy}
    document["facts"] = [{"plugin": plugin, "message": message} for plugin, message in report.facts]
    return json.dumps(with_older_keys(document), indent=2, default=lambda value: value.isoformat())


def as_text(report: Report, now: datetime | None = None) -> str:
    lines = [f"{report.object}: {report.verdict}"]
    if report.stages:
        lines += ["", *table(list(_timeline(report.stages, now or datetime.now(UTC))))]
    for interface in report.interfaces:
        timeline = list(_timeline(interface.stages, now or datetime.now(UTC)))
        lines += ["", f"interface {interface.name}, in network {interface.network}", *table(timeline)]
    if report.also:
        lines += ["", "also wrong", *(f"  {message}" for message in report.also)]
    if report.rows:
        lines += ["", "wanted by plugins", *table([(row.plugin, row.state, row.what) for row in report.rows])]
    if report.facts:
        lines += ["", "to know", *table([(plugin, message) for plugin, message in report.facts])]
    if report.events:
        lines += ["", "warnings of the past, from Events", *(f"  {event}" for event in report.events)]
    return "\n".join(lines)


def _timeline(stages: Sequence[Stage], now: datetime) -> Iterator[tuple[str, ...]]:
    """Name, state, how long it took after the one before (or has been waited for), and what is known."""
    before: datetime | None = None
    for stage in stages:
        since = ""
        if stage.state is State.DONE and stage.at:
            since = f"+{max(0.0, (stage.at - before).total_seconds()):.0f} s" if before else f"{stage.at:%H:%M:%S}"
            before = max(before, stage.at) if before else stage.at
        elif stage.state is State.BLOCKED and before:
            since = f"for {max(0.0, (now - before).total_seconds()):.0f} s"
        yield stage.name, stage.state.value, since, stage.detail


def with_older_keys(document: Any) -> Any:
    """For ``-o json``: each ``message`` is there as ``sentence``, too, for programs that know it by this name."""
    if isinstance(document, dict):
        older = {"sentence": document["message"]} if "message" in document else {}
        return {key: with_older_keys(value) for key, value in document.items()} | older
    return [with_older_keys(value) for value in document] if isinstance(document, list | tuple) else document


def table(rows: Sequence[tuple[str, ...]]) -> Iterator[str]:
    """*rows* in columns."""
    widths = [max(len(row[column]) for row in rows) for column in range(len(rows[0]))] if rows else []
    for row in rows:
        yield "  " + "  ".join(cell.ljust(width) for cell, width in zip(row, widths, strict=True)).rstrip()
