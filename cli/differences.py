"""A plan as text for people, or as JSON. Readable for one row and for five hundred: the more there are, the less is said of each."""

from __future__ import annotations

import json
from collections import defaultdict
from collections.abc import Iterator, Mapping
from typing import TYPE_CHECKING, Any

from ovnloom.core.ovn.schema import OWNER_TAG

if TYPE_CHECKING:
    from ovnloom.cli.plan.plan import Change, Plan
    from ovnloom.core.desired.publish import Write

SIGNS = {"create": "+", "change": "~", "delete": "-"}
DETAILED = 40  # rows up to which each is shown with its columns
LISTED = 10  # rows of one table and kind of change that are named when there are more than that
WIDTH = 160  # characters of a value
_OWNER_KEYS = ("vendor", OWNER_TAG)  # in external_ids of each row of ours: the title says it


def as_json(plan: Plan) -> dict[str, Any]:
    return {
        "rows": [
            {
                "action": change.verb,
                "table": change.row.table,
                "key": change.row.key,
                "uuid": change.uuid,
                "reasons": [reason._asdict() for reason in change.reasons],
                "columns": change.columns,
            }
            for change in plan.rows
        ],
        "writes": [{"action": write.verb, "object": str(write.key), "body": write.body} for write in plan.writes],
        "problems": [
            {"object": str(key), "message": message, "sentence": message}
            for key, messages in (plan.problems or {}).items()
            for message in messages
        ],
    }


def as_text(plan: Plan) -> Iterator[str]:
    """Lines: rows by plugin, then what is written to Kubernetes, then what would not work."""
    shown = [change for change in plan.rows if not change.housekeeping]
    plugins: dict[str, list[Change]] = defaultdict(list)
    for change in shown:
        plugins[change.reasons[0].plugin].append(change)
    for plugin in sorted(plugins):
        yield f"{plugin or 'nobody'}:"
        yield from _detailed(plugins[plugin]) if len(shown) <= DETAILED else _listed(plugins[plugin])
    if plan.writes:
        yield "written to Kubernetes:"
        yield from few([f"  {_write(write)}" for write in plan.writes], DETAILED if len(plan.writes) <= DETAILED else LISTED)
    if plan.problems:
        yield "what would not work:"
        yield from (f"  ! {key}: {message}" for key, messages in plan.problems.items() for message in messages)


def summary(plan: Plan) -> str:
    """``1 row created, 2 changed, 0 deleted; 3 writes to Kubernetes; 1 problem``."""
    problems = sum(len(messages) for messages in (plan.problems or {}).values())
    return f"{rows(plan)}; {_number(len(plan.writes), 'write')} to Kubernetes" + (f"; {_number(problems, 'problem')}" if problems else "")


def rows(plan: Plan) -> str:
    verbs = [change.verb for change in plan.rows if not change.housekeeping]
    created, changed, deleted = verbs.count("create"), verbs.count("change"), verbs.count("delete")
    return f"{_number(created, 'row')} created, {changed} changed, {deleted} deleted"


def _number(count: int, noun: str) -> str:
    return f"{count} {noun}" + ("" if count == 1 else "s")


def _title(change: Change) -> str:
    because = ", ".join(dict.fromkeys(reason.object for reason in change.reasons if reason.object))
    return f"  {SIGNS[change.verb]} {change.row.table} {change.row.key}" + (f"  ({_short(because)})" if because else "")


def _detailed(changes: list[Change]) -> Iterator[str]:
    for change in changes:
        yield _title(change)
        if change.verb == "delete":
            continue
        for name, value in change.columns.items():
            if change.verb == "create":
                shown = {k: v for k, v in value.items() if k not in _OWNER_KEYS} if name == "external_ids" else value
                if shown or not value:
                    yield f"      {name}: {_shown(shown)}"
            elif "before" in value:
                yield f"      {name}: {_shown(value['before'])} -> {_shown(value['after'])}"
            else:
                yield f"      {name}: {' '.join(_elements(value))}"


def _elements(value: Mapping[str, Any]) -> Iterator[str]:
    for sign, side in (("-", value["removed"]), ("+", value["added"])):
        items = [f"{name}={text}" for name, text in side.items()] if isinstance(side, Mapping) else [str(element) for element in side]
        if items:
            yield _short(" ".join(f"{sign}{item}" for item in items))


def _listed(changes: list[Change]) -> Iterator[str]:
    groups: dict[tuple[str, str], list[str]] = defaultdict(list)
    for change in changes:
        groups[change.verb, change.row.table].append(_title(change))
    for (verb, table), titles in sorted(groups.items()):
        yield f"  {SIGNS[verb]} {table}: {_number(len(titles), 'row')}"
        yield from (f"  {line}" for line in few(titles, LISTED))


def few(lines: list[str], most: int) -> Iterator[str]:
    yield from lines[:most]
    if len(lines) > most:
        yield f"    … and {len(lines) - most} more (-o json names them all)"


def _write(write: Write) -> str:
    meta: Mapping[str, Any] = write.body.get("metadata", {})
    notes = [f"{name}={value}" for name, value in (meta.get("annotations") or {}).items()] if write.verb == "patch" else []
    rest = {"metadata": {k: v for k, v in meta.items() if k not in ("annotations", "resourceVersion")}}
    fields = {**(rest if rest["metadata"] else {}), **{k: v for k, v in write.body.items() if k != "metadata"}}
    said = [_short(" ".join(notes))] if notes else []
    if write.verb in ("patch", "status") and fields:
        said.append(_short(json.dumps(fields, ensure_ascii=False)))
    return " ".join([write.verb, str(write.key), *said])


def _shown(value: Any) -> str:
    if isinstance(value, Mapping):
        return _short(" ".join(f"{name}={text}" for name, text in value.items()) or "{}")
    if isinstance(value, list):
        return _short(" ".join(str(element) for element in value) or "[]")
    return "-" if value is None or value == "" else _short(json.dumps(value) if isinstance(value, bool) else str(value))


def _short(text: str) -> str:
    return text if len(text) <= WIDTH else text[: WIDTH - 1] + "…"
