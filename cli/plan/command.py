"""`ovnloom plan`: what manifests, their deletion, or another configuration would change, against the live cluster and without a write."""

from __future__ import annotations

import json
import os
import sys
from collections.abc import Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import TYPE_CHECKING, Any

import msgspec

from ovnloom.cli import differences
from ovnloom.cli.plan import audits
from ovnloom.cli.plan.connections import Effects, split
from ovnloom.cli.plan.manifests import BadManifest, Manifest, parse
from ovnloom.cli.plan.plan import Plan, apply, contributors, delete, plan_changes, without_rows
from ovnloom.cli.plan.schemas import unknown_fields
from ovnloom.core import config as configuration
from ovnloom.core.base.documents import BadDocument, text
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.client import Client

if TYPE_CHECKING:
    from ovnloom.cli.live import Live
    from ovnloom.cli.plan.plan import Verb
    from ovnloom.core.config import Config
    from ovnloom.core.kube.resource import Key

PENDING = "Not done yet, whatever is applied (the controller is busy or down, or rows were changed by hand):"
FAULTY = "Existing problems, not caused by this change:"


@dataclass(frozen=True, slots=True)
class PlanRequest:
    """What the user wants to know the consequences of: of manifests, or of a *config* that would replace the one in effect."""

    manifests: tuple[Manifest, ...] = ()
    deleted: bool = False
    namespace: str = "default"
    config: Config | None = None


@dataclass(frozen=True, slots=True)
class Answer:
    """*pending*: what is to be done anyway. *plan*: what follows from the request. *notes*: messages about what cannot follow.

    *requested*: what becomes of the objects that the user names; see ``Applied``.
    """

    pending: Plan
    plan: Plan
    notes: list[str] = field(default_factory=list)
    requested: Mapping[Key, Verb | None] = field(default_factory=dict)
    connections: Effects | None = None

    def json(self) -> dict[str, Any]:
        objects = [{"action": verb, "object": str(key)} for key, verb in self.requested.items()]
        seen = {"connections": msgspec.to_builtins(self.connections)} if self.connections else {}
        return {
            "requested": objects,
            **differences.as_json(self.plan),
            "pending": differences.as_json(self.pending),
            "notes": self.notes,
            **seen,
        }

    def text(self) -> Iterator[str]:
        for heading, part in ((PENDING, replace(self.pending, problems=None)), (FAULTY, Plan(problems=self.pending.problems))):
            if not part.empty or part.problems:
                yield heading
                yield from (f"  {line}" for line in differences.as_text(part))
                yield ""
        if self.requested:
            yield "asked for:"
            yield from differences.few([_title(key, verb) for key, verb in self.requested.items()], differences.DETAILED)
        yield from differences.as_text(self.plan)
        yield from self.connections.text() if self.connections else ()
        yield from (f"note: {note}" for note in self.notes)
        nothing = "Nothing else changes." if any(self.requested.values()) else "Nothing changes."
        yield nothing if self.plan.empty and not self.plan.problems else f"Plan: {differences.summary(self.plan)}."


async def answer(live: Live, request: PlanRequest) -> Answer:
    """Raises ``ConfigError`` for what is wrong with the request, or does not answer."""
    (manifests, seen), settings = split(request.manifests), live.settings()
    dry_run = await live.dry_run(settings)
    async with Client.load(live.kubeconfig) as client:
        misspelt = [] if request.deleted else await unknown_fields(client, manifests)
    pending = plan_changes(dry_run)
    known, outcomes = contributors(dry_run.engine.store), seen.outcomes(dry_run, settings) if seen else []
    if request.config is not None:
        before, dry_run = dry_run, await live.dry_run(request.config, dry_run.database)
        dry_run.follow(before)
    try:
        done = (delete if request.deleted else apply)(dry_run, manifests, request.namespace)
    except BadManifest as bad:
        raise ConfigError([str(bad)]) from bad
    plan = plan_changes(dry_run, known)
    effects = seen.effects(outcomes, seen.outcomes(dry_run, request.config or settings)) if seen else None
    notes = misspelt + done.notes + without_rows(dry_run, done.created) + ([] if request.deleted else audits.notes(manifests))
    return Answer(pending, plan, notes, done.requested, effects)


def _title(key: Key, verb: Verb | None) -> str:
    return f"  {differences.SIGNS[verb]} {key}" if verb else f"  = {key}  (as it is)"


def configurations(given: Path | None) -> tuple[Path | None, Config | None]:
    """The file of the configuration in effect, and the one that would replace it.

    Where ``OVNLOOM_CONFIG`` names the one in effect, *given* is what would replace it. Elsewhere *given* is in effect.
    """
    in_force = os.environ.get("OVNLOOM_CONFIG")
    if not in_force or given is None or str(given) == in_force:
        return given, None
    return Path(in_force), configuration.load(given)


def read(files: list[str]) -> tuple[Manifest, ...]:
    """The objects in *files*: paths (several with commas between), folders, or ``-`` for standard input.

    Raises ``ConfigError`` with every fault.
    """
    manifests, problems = read_all(files)
    if problems:
        raise ConfigError(problems)
    return manifests


def read_all(files: list[str], stdin: bytes | None = None) -> tuple[tuple[Manifest, ...], list[str]]:
    """The objects in *files* that can be read, and what is wrong with the others. *stdin*: what ``-`` stands for, if that was read."""
    manifests: list[Manifest] = []
    problems: list[str] = []
    for file in [name for names in files for name in _names(names)]:
        before = len(manifests), len(problems)
        for name, content in _contents(file, problems, stdin):
            try:
                manifests += parse(text(content), name, problems)
            except (BadManifest, BadDocument) as bad:
                problems.append(bad.about(name) if isinstance(bad, BadDocument) else str(bad))
        if before == (len(manifests), len(problems)):
            problems.append(f"{'standard input' if file == '-' else file}: has no object; give one with apiVersion, kind and metadata")
    return tuple(manifests), problems


def _names(file: str) -> list[str]:
    return [name for name in file.split(",") if name] if "," in file and not Path(file).exists() else [file]


def _contents(file: str, problems: list[str], stdin: bytes | None) -> Iterator[tuple[str, bytes]]:
    if file == "-":
        yield "standard input", sys.stdin.buffer.read() if stdin is None else stdin
        return
    if file.startswith(("http://", "https://")):
        problems.append(f"{file}: only files are read; fetch it and give it as -f -")
        return
    path = Path(file)
    try:
        inside = sorted(p for p in path.iterdir() if p.suffix in (".yaml", ".yml", ".json") and p.is_file()) if path.is_dir() else [path]
        if not inside:
            problems.append(f"{file}: this folder has no file that ends in .yaml, .yml or .json")
        for member in inside:
            yield str(member), member.read_bytes()
    except OSError as error:
        problems.append(f"{error.filename or file}: {error.strerror}")


def printed(consequences: Answer, form: str) -> None:
    if form == "json":
        print(json.dumps(consequences.json(), indent=1, ensure_ascii=False))
    else:
        print(*consequences.text(), sep="\n")
