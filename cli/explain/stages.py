"""What an explanation is made of: stages in order, of which the first that is not done blocks, with a message that says what to do."""

from __future__ import annotations

from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from enum import StrEnum


class State(StrEnum):
    DONE = "done"
    BLOCKED = "blocked"
    WAITING = "waiting"  # for an earlier stage
    UNKNOWN = "unknown"  # the server that knows it did not answer


@dataclass(frozen=True, slots=True)
class Stage:
    """*at*: when it was reached, if the API says. *message*: why it is not, and what to do.

    *ours*: whether the network is to blame.
    """

    name: str
    state: State
    detail: str = ""
    message: str = ""
    at: datetime | None = None
    ours: bool = True


@dataclass(frozen=True, slots=True)
class Contributed:
    """A row or element that *plugin* contributes because of the object. *state*: whether the northbound database has it."""

    plugin: str
    what: str
    state: str

    @property
    def pending(self) -> bool:
        return self.state not in (AS_DESIRED, UNKNOWN)


AS_DESIRED, UNKNOWN, MISSING = "in OVN as desired", "unknown", "missing in OVN"


@dataclass(frozen=True, slots=True)
class InterfaceStages:
    """How far a secondary interface of a Pod has got: *name* is ``net1``, *network* its provider."""

    name: str
    network: str
    stages: Sequence[Stage]


@dataclass(frozen=True, slots=True)
class Report:
    """The whole answer about one object. *also*: what else is wrong, beside the stage that blocks. *facts*: (plugin, message).

    *interfaces*: those of a Pod beside ``eth0``, of which *stages* tells.
    """

    object: str
    verdict: str
    stages: Sequence[Stage] = ()
    also: Sequence[str] = ()
    rows: Sequence[Contributed] = ()
    facts: Sequence[tuple[str, str]] = ()
    events: Sequence[str] = ()
    interfaces: Sequence[InterfaceStages] = ()

    @property
    def blocked(self) -> Stage | None:
        return blocking(self.stages, self.interfaces)[0]

    @property
    def healthy(self) -> bool:
        return self.blocked is None and not self.also


def in_order(stages: Sequence[Stage]) -> list[Stage]:
    """*stages*, of which only the first that blocks is blocked: later ones wait for it."""
    stages_in_order: list[Stage] = []
    blocked = False
    for stage in stages:
        if blocked and stage.state is State.BLOCKED:
            stage = Stage(stage.name, State.WAITING)
        blocked |= stage.state is State.BLOCKED
        stages_in_order.append(stage)
    return stages_in_order


def blocking(stages: Sequence[Stage], interfaces: Sequence[InterfaceStages] = ()) -> tuple[Stage | None, str]:
    """The stage that blocks, and its interface (empty for ``eth0``). Of several it is the earliest: the others follow from it."""
    order = [stage.name for stage in stages]
    blocked = [(stage, "") for stage in stages if stage.state is State.BLOCKED]
    blocked += [(stage, interface.name) for interface in interfaces for stage in interface.stages if stage.state is State.BLOCKED]
    return min(blocked, key=lambda each: order.index(each[0].name) if each[0].name in order else 0, default=(None, ""))
