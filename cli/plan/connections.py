"""Which connections a plan would cut or open. A document ``SeenConnections`` among the manifests lists those to look at."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from functools import partial
from typing import TYPE_CHECKING, Annotated

import msgspec

from ovnloom.cli import differences
from ovnloom.cli.plan.manifests import Manifest, wrong_type
from ovnloom.cli.trace.command import hop, snapshot
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.cli.trace.journey import travel
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.trace.question import Resolver
from ovnloom.cli.trace.walk import Verdict
from ovnloom.core.base.errors import ConfigError, Invalid

if TYPE_CHECKING:
    from ovnloom.core.config import Config
    from ovnloom.sdk.simulation.dry_run import DryRun

Outcome = tuple[Verdict, str]  # with its reason


class Connection(msgspec.Struct):
    """*question* is a line for ``ovnloom trace --stdin``. Those with the same *name* count as one."""

    name: str
    question: str


class SeenConnection(Connection):
    """*domain* is the name by which the source has looked up the destination."""

    domain: str = ""


class Changed(Connection):
    cut: bool
    reason: str


class Effects(msgspec.Struct):
    changed: list[Changed]
    checked: int
    unchecked: int
    warnings: list[str]

    def text(self) -> Iterator[str]:
        cut = [f"  - {one.name}: {one.reason}" for one in self.changed if one.cut]
        opened = [f"  + {one.name}" for one in self.changed if not one.cut]
        yield f"of {self.checked} connections that were seen, {len(cut) or 'none'} would be cut and {len(opened) or 'none'} opened"
        yield from differences.few(cut, differences.DETAILED)
        yield from differences.few(opened, differences.DETAILED)
        if self.unchecked:
            yield f"note: {self.unchecked} more were not checked: an end is gone, a trace cannot follow them, or they are too many"
        yield from (f"note: {warning}" for warning in self.warnings)


class Seen(msgspec.Struct):
    connections: Annotated[list[SeenConnection], msgspec.Meta(max_length=10_000)] = []
    omitted: int = 0
    warnings: list[str] = []

    def outcomes(self, dry_run: DryRun, settings: Config) -> list[Outcome]:
        """In the present state of *dry_run*."""
        network = LogicalNetwork(dry_run.engine.store, snapshot(dry_run.database.replica)[1])
        resolver = Resolver(network, dry_run.caches, settings, dry_run.engine.rendering.view())

        def outcome(connection: SeenConnection) -> Outcome:
            try:
                asked = replace(TraceRequest.of_line(connection.question), domain=connection.domain)
                found = travel(resolver, partial(hop, dry_run), resolver.question(asked)).outcome
            except Invalid as invalid:
                return Verdict.UNKNOWN, str(invalid)
            return found.verdict, found.reason or found.verdict.value

        return [outcome(connection) for connection in self.connections]

    def effects(self, before: Sequence[Outcome], after: Sequence[Outcome]) -> Effects:
        checked, changed = set[str](), dict[tuple[bool, str], Changed]()
        for one, (old, _), (new, why) in zip(self.connections, before, after, strict=True):
            if old is not Verdict.UNKNOWN:
                checked.add(one.name)
                if old.passes != new.passes:
                    changed[new.passes, one.name] = Changed(one.name, one.question, old.passes, why if old.passes else "")
        unchecked = len({one.name for one in self.connections} - checked) + self.omitted
        return Effects([changed[key] for key in sorted(changed)], len(checked), unchecked, self.warnings)


def split(manifests: Sequence[Manifest]) -> tuple[list[Manifest], Seen | None]:
    """The objects among *manifests*, and the connections. Raises ``ConfigError``."""
    objects, lists = list[Manifest](), list[Seen]()
    for manifest in manifests:
        if manifest.body["kind"] != "SeenConnections":
            objects.append(manifest)
            continue
        try:
            lists.append(msgspec.convert(manifest.body, Seen))
        except msgspec.ValidationError as error:
            raise ConfigError([f"{manifest.where}: {wrong_type(error)}"]) from None
    if not lists:
        return objects, None
    if not objects:
        raise ConfigError(["the manifests have no object; give one with apiVersion, kind and metadata"])
    connections, warnings = [one for seen in lists for one in seen.connections], [one for seen in lists for one in seen.warnings]
    return objects, Seen(connections, sum(seen.omitted for seen in lists), warnings)
