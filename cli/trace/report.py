"""The answers about a packet as text for people and as JSON for programs."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from typing import Any

import msgspec

from ovnloom.cli.trace.comparison import ComparedResult, TraceComparison, summary
from ovnloom.cli.trace.journey import HOST, Course, Journey, Outcome, Passage
from ovnloom.cli.trace.network import Cause, socket
from ovnloom.cli.trace.walk import PacketPath, Stage, Step, Verdict
from ovnloom.core.desired.hop import Hop
from ovnloom.core.kube.cluster import CLUSTER_KEY

SHOWN = 160  # characters of a match
AGREED = {True: "yes", False: "NO", None: "cannot be said"}


def text(comparison: TraceComparison) -> str:
    return "\n".join(_lines(comparison))


def _lines(comparison: TraceComparison) -> Iterator[str]:
    names, addresses = summary(comparison)
    yield f"{names}: {addresses}"
    yield from (f"  {note}" for note in comparison.notes)
    yield from (f"first{' dropped' if hop.dropped else ''}: {hop.message}" for hop in comparison.before)
    path, outcome = comparison.desired, comparison.journey.outcome
    if (overall := _desired_verdict(comparison)) is path.verdict or comparison.passage is None:
        yield _headline("desired", overall.value, path.port if overall.passes else "", "", None)
    else:
        yield f"desired: {overall.value}, after the request has reached {path.port}"
    yield from _steps(path)
    for backend, verdict in comparison.others:
        if verdict is not outcome.verdict:
            yield f"  balanced to {socket(*backend)} instead: {verdict.value}"
    for result in comparison.results:
        yield _headline(result.by, result.verdict.value, result.port, result.note, result.agrees)
        for step in result.steps:
            if not step.verdict.passes or result.agrees is False:
                yield from _step(step)
        if result.cause and not any(step.cause == result.cause for step in result.steps):
            yield f"    by {_by(result.cause, result.verdict)}"
    for hop, onward in comparison.beyond:
        yield f"then{' dropped' if hop.dropped else ''}: {hop.message}"
        yield from _path("desired from there", onward) if onward else ()
    yield from _conclusion(comparison)
    asked = ", ".join(["desired state", *(result.by for result in comparison.results)])
    yield f"agree: {AGREED[comparison.agree]} ({asked})"


def _desired_verdict(comparison: TraceComparison) -> Verdict:
    """That of the whole journey. If only a later part of it is unknown, that of the passage which the sources are asked about."""
    verdict = comparison.journey.outcome.verdict
    return comparison.desired.verdict if verdict is Verdict.UNKNOWN else verdict


def _contradiction(comparison: TraceComparison) -> ComparedResult | None:
    """The source nearest to the real packet that loses what should pass, or passes what should not."""
    wrong = (result for result in reversed(comparison.results) if result.agrees is False)
    return next((result for result in wrong if result.verdict.passes != comparison.desired.verdict.passes), None)


def _conclusion(comparison: TraceComparison) -> Iterator[str]:
    journey, outcome = comparison.journey, comparison.journey.outcome
    if journey.reply:
        yield f"target: {_receiver(outcome)} sees the source {outcome.seen}"
        yield from _reply(journey.reply, outcome)
    yield from (f"assumed: {sentence}" for sentence in journey.assumed)
    yield from (f"warning: {sentence}" for sentence in journey.warnings)
    condition = f", if the physical network has a route to {journey.needs_route}" if journey.needs_route and outcome.verdict.passes else ""
    verdict = f"{outcome.verdict.value}{condition}" + (f": {outcome.reason}" if outcome.reason else "")
    if live := _contradiction(comparison):
        verdict = f"{live.verdict.value} according to {live.by}; desired: {verdict}"
    yield f"verdict: {verdict}"
    for other in comparison.alternatives:
        if (other.verdict, other.seen) != (outcome.verdict, outcome.seen):
            yield f"  by another endpoint or next hop: {other.verdict.value}: {other.reason or f'{_receiver(other)} sees {other.seen}'}"


def _receiver(outcome: Outcome) -> str:
    return "a host outside" if outcome.reaches == HOST else outcome.reaches


def _reply(reply: Course, outcome: Outcome) -> Iterator[str]:
    """Of a reply that is right only what changes it, otherwise its whole way."""
    yield f"reply: arrives from {reply.flow.sender}" if reply.verdict.passes else f"reply: {outcome.verdict.value.removeprefix('reply ')}"
    for leg in reply.legs:
        if not isinstance(leg, Passage):
            yield f"  {leg.message}"
            continue
        for step in leg.path.steps:
            if not step.verdict.passes or (step.translates if outcome.verdict.passes else step.cause or step.note):
                yield from _step(step)
            if not step.verdict.passes:
                break


def _path(title: str, path: PacketPath) -> Iterator[str]:
    yield _headline(title, path.verdict.value, path.port if path.verdict.passes else "", "", None)
    yield from _steps(path)


def _steps(path: PacketPath) -> Iterator[str]:
    steps = _notable_steps(path)
    for step in steps:
        yield from _step(step)
        if step is path.deciding and step is not steps[-1]:
            yield "  if it got past that:"


def _headline(by: str, verdict: str, port: str, note: str, agrees: bool | None) -> str:
    reached = f", reaches {port}" if port else ""
    behind = f" ({note})" if note else ""
    return f"{by}: {verdict}{reached}{behind}" + ("   <- DISAGREES" if agrees is False else "")


def _notable_steps(path: PacketPath) -> list[Step]:
    """Steps with something to tell: a rule decided, or none did at the sender or the receiver."""
    ends = {id(step) for stage in (Stage.EGRESS, Stage.INGRESS) if (step := path.at(stage))}
    return [step for step in path.steps if step.cause or step.note or not step.verdict.passes or id(step) in ends]


def _step(step: Step) -> Iterator[str]:
    note = f" ({step.note})" if step.note else ""
    where = f", {step.place}" if step.place else ""
    if step.cause:
        yield f"  {step.stage.value}{where}: {step.verdict.value} by {_by(step.cause, step.verdict)}{note}"
        if step.cause.detail:
            yield f"    {_cut(step.cause.detail)}"
    else:
        nobody = "" if step.note else ": no rule matches"
        yield f"  {step.stage.value}{where}: {step.verdict.value}{nobody}{note}"


def _by(cause: Cause, verdict: Verdict) -> str:
    who = cause.author or "nobody known here"
    if (cause.object, cause.plugin) == (CLUSTER_KEY, "acl") and not verdict.passes:
        who += ", none of which allows this"
    plugin = f" (plugin {cause.plugin})" if cause.object else ""
    return f"{who}{plugin}, {cause.table}{f' {cause.name}' if cause.name else ''}"


def _cut(line: str) -> str:
    return line if len(line) <= SHOWN else line[: SHOWN - 1] + "…"


def json(comparison: TraceComparison) -> str:
    names, _ = summary(comparison)
    packet, path = comparison.packet, comparison.desired
    document: dict[str, Any] = {
        "trace": names,
        "packet": {
            "protocol": packet.protocol,
            "source": str(packet.src),
            "destination": str(packet.dst),
            "port": packet.port or None,
            "inport": packet.inport,
        },
        "notes": comparison.notes,
        **verdict_as_json(comparison.journey, comparison.alternatives),
        **({"verdict": live.verdict.value, "reason": f"according to {live.by}"} if (live := _contradiction(comparison)) else {}),
        "desired": {
            "verdict": _desired_verdict(comparison).value,
            "port": path.port,
            "backend": socket(*path.backend) if path.backend else None,
            "otherBackends": {socket(*backend): verdict.value for backend, verdict in comparison.others},
            "steps": [_step_as_json(step) for step in path.steps],
        },
        "judgements": [_result(result) for result in comparison.results],
        "agree": comparison.agree,
    }
    if comparison.before:
        document["first"] = "; ".join(hop.message for hop in comparison.before)
    if reply := comparison.journey.reply:
        document["reply"] = {"verdict": reply.verdict.value, "steps": [step for leg in reply.legs for step in _leg_as_json(leg)]}
    if comparison.beyond:
        document["then"] = [
            {"message": hop.message, "dropped": hop.dropped, **({"verdict": onward.verdict.value, "port": onward.port} if onward else {})}
            for hop, onward in comparison.beyond
        ]
    return msgspec.json.format(msgspec.json.encode(document), indent=2).decode()


def verdict_as_json(journey: Journey, alternatives: Sequence[Outcome]) -> dict[str, Any]:
    return {
        **_outcome(journey.outcome),
        "needsRoute": str(journey.needs_route) if journey.needs_route else None,
        "alternatives": [_outcome(other) for other in alternatives],
        "assumed": list(journey.assumed),
        "warnings": list(journey.warnings),
    }


def _outcome(outcome: Outcome) -> dict[str, Any]:
    return {
        "verdict": outcome.verdict.value,
        "reaches": outcome.reaches or None,
        "seenSource": str(outcome.seen) if outcome.seen else None,
        "replySource": str(outcome.replied) if outcome.replied else None,
        "reason": outcome.reason,
    }


def _leg_as_json(leg: Passage | Hop) -> list[dict[str, Any]]:
    return [_step_as_json(step) for step in leg.path.steps] if isinstance(leg, Passage) else [{"message": leg.message}]


def _result(result: ComparedResult) -> dict[str, Any]:
    return {
        "by": result.by,
        "verdict": result.verdict.value,
        "port": result.port,
        "note": result.note,
        "flow": result.flow or None,
        "cause": _cause(result.cause),
        "steps": [_step_as_json(step) for step in result.steps],
        "agrees": result.agrees,
    }


def _step_as_json(step: Step) -> dict[str, Any]:
    return {
        "stage": step.stage.value,
        "place": step.place,
        "verdict": step.verdict.value,
        "note": step.note,
        "cause": _cause(step.cause),
    }


def _cause(cause: Cause | None) -> dict[str, Any] | None:
    if cause is None:
        return None
    owner = str(cause.object) if cause.object else None
    return {"table": cause.table, "key": cause.key, "name": cause.name, "object": owner, "plugin": cause.plugin, "detail": cause.detail}
