"""Which parts of the full tier have passed on which commit. Each result is a file in the cache, so machines can pool theirs."""

from __future__ import annotations

import json
from collections.abc import Sequence
from dataclasses import asdict, dataclass
from datetime import UTC, datetime
from pathlib import Path

from rich.table import Column, Table

from ovnloom.sandbox import command
from ovnloom.sandbox.paths import CHECKOUT, Cache
from ovnloom.sandbox.phases import Run, clock

LONGEST_PART = 40 * 60  # seconds


@dataclass(frozen=True, slots=True)
class Result:
    part: str
    commit: str
    passed: bool
    seconds: float
    ended: str
    second_tries: list[str]


def clean_commit(checkout: Path = CHECKOUT) -> str:
    """Returns the commit that is checked out; empty if files differ from it, or if there is no Git repository."""
    try:
        if command.run(["git", "status", "--porcelain"], cwd=checkout):
            return ""
        return command.run(["git", "rev-parse", "HEAD"], cwd=checkout).strip()
    except command.CommandFailed:
        return ""


def record(cache: Cache, part: str, commit: str, run: Run) -> None:
    ended = datetime.now(UTC).strftime("%Y-%m-%d %H:%M")
    result = Result(part, commit, run.passed, round(run.seconds), ended, [failure.test for failure in run.second_tries])
    file = _file(cache, part, commit)
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_text(json.dumps(asdict(result), indent=1) + "\n")


def recorded(cache: Cache, part: str, commit: str) -> Result | None:
    file = _file(cache, part, commit)
    return Result(**json.loads(file.read_text())) if file.exists() else None


def missing(cache: Cache, parts: Sequence[str], commit: str) -> list[str]:
    """Returns those of *parts* whose last run on *commit* failed, or that have none."""
    return [part for part in parts if not (result := recorded(cache, part, commit)) or not result.passed]


def table(cache: Cache, parts: Sequence[str], commit: str) -> Table:
    view = Table(Column("part", overflow="fold", no_wrap=True), "result", "time", "ended (UTC)", "second tries", box=None)
    for part in parts:
        result = recorded(cache, part, commit)
        if result is None:
            view.add_row(part, "not run")
            continue
        time = clock(result.seconds) + (" (too long)" if result.seconds > LONGEST_PART else "")
        view.add_row(part, "passed" if result.passed else "FAILED", time, result.ended, str(len(result.second_tries)))
    return view


def _file(cache: Cache, part: str, commit: str) -> Path:
    return cache.top / "results" / commit / f"{part}.json"
