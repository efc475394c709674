"""The results of one step of the engine: rows to commit, failures, repairs."""

from __future__ import annotations

from dataclasses import dataclass, field

from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.resource import Key
from ovnloom.core.ovn.keys import DiffTarget, RowKey
from ovnloom.core.ovn.ops import Unit


@dataclass(frozen=True, slots=True)
class Repair:
    """Another program or a person changed *row*, which *plugin* contributes for *key*. This batch restores it."""

    key: Key
    plugin: str
    row: RowKey


@dataclass(slots=True)
class Batch:
    """The result of one step. *units* are committed in one transaction; *diff_targets* has, by object, what its unit changes, each with the
    number of operations.

    *refresh* names kinds that must be listed again, because their cache is too old. *now* is the time of the step in seconds.
    *timers* say after how many seconds to call ``Engine.retry`` with which key.
    """

    units: list[Unit] = field(default_factory=list)
    diff_targets: dict[Key, dict[DiffTarget, int]] = field(default_factory=dict)
    rendered: list[Key] = field(default_factory=list)
    refresh: set[str] = field(default_factory=set)
    failures: list[Failure] = field(default_factory=list)
    repairs: list[Repair] = field(default_factory=list)
    now: float = 0.0
    timers: list[tuple[float, Key]] = field(default_factory=list)


keep_older_names(__name__, WAITING="ovnloom.core.kube.failure.WAITING")
