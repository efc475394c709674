"""Commits units in one transaction. If the server refuses it, the units at fault are found by bisection, and the others are committed."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import dataclass, replace
from enum import Enum
from itertools import islice
from typing import Any, Protocol

from ovnloom.core.ovn import recompute
from ovnloom.core.ovn.columns import BadValue, Schema
from ovnloom.core.ovn.connection import Answer, Status
from ovnloom.core.ovn.encode import encode
from ovnloom.core.ovn.ops import Insert, Mutate, Ref, Unit, Update


class CommitStatus(Enum):
    """``AGAIN``: it is not known whether the database has the unit, so compare again. ``REJECTED``: the
    server, or its schema, refuses it.
    """

    COMMITTED = "committed"
    REJECTED = "rejected"
    AGAIN = "again"
    NOT_LOCKED = "not locked"


@dataclass(frozen=True, slots=True)
class UnitResult:
    """*parts* has the result of each part of a unit that was refused as a whole."""

    unit: Unit
    status: CommitStatus
    reason: str = ""
    parts: Sequence[UnitResult] = ()

    @property
    def committed_units(self) -> Iterator[Unit]:
        """The unit, or those of its parts that the database has."""
        if self.status is CommitStatus.COMMITTED:
            yield self.unit
        for part in self.parts:
            yield from part.committed_units


class Transactor(Protocol):
    """What this module needs of a ``Session``."""

    @property
    def schema(self) -> Schema: ...

    async def transact(self, operations: list[dict[str, Any]]) -> Answer: ...


@dataclass(frozen=True, slots=True)
class _Operations:
    position: int
    operations: list[dict[str, Any]]


async def commit(session: Transactor, units: Sequence[Unit]) -> list[UnitResult]:
    """One result for each unit, in their order. One transaction if nothing is wrong, none if nothing would change.

    If the server refuses a unit, its parts are tried in a second transaction.
    """
    results = await _commit_all(session, units)
    parts_by_position = {position: parts for position, result in enumerate(results) if (parts := parts_of(result))}
    if parts_by_position:
        answers = iter(await _commit_all(session, [part for parts in parts_by_position.values() for part in parts]))
        for position, parts in parts_by_position.items():
            results[position] = replace(results[position], parts=list(islice(answers, len(parts))))
    return results


def parts_of(result: UnitResult) -> Sequence[Unit]:
    """The parts of a refused unit, to try them alone. Empty if it was not refused or has only one part."""
    parts = result.unit.parts() if result.status is CommitStatus.REJECTED else ()
    return parts if len(parts) > 1 else ()


async def _commit_all(session: Transactor, units: Sequence[Unit]) -> list[UnitResult]:
    results: dict[int, UnitResult] = {}
    jobs = []
    for position, unit in enumerate(units):
        try:
            operations = encode(unit.ops, session.schema)
        except BadValue as bad:
            results[position] = UnitResult(unit, CommitStatus.REJECTED, str(bad))
            continue
        if operations:
            jobs.append(_Operations(position, operations))
        else:
            results[position] = UnitResult(unit, CommitStatus.COMMITTED)
    if any(result.status is CommitStatus.REJECTED for result in results.values()):
        jobs = _without_dependent(jobs, units, results)
    await _commit(session, jobs, units, results)
    return [results[position] for position in range(len(units))]


async def _commit(session: Transactor, jobs: list[_Operations], units: Sequence[Unit], results: dict[int, UnitResult]) -> None:
    """Sends *jobs* until each has its entry in *results*. After a refusal, those that are not at fault are sent again."""
    while jobs:
        transaction = _transaction(jobs, session.schema)
        answer = await session.transact([operation for operation, _ in transaction])
        if answer.status is not Status.ERROR:
            _record_results(jobs, transaction, answer, units, results)
            return
        if len(jobs) > 1 and any(units[job.position].depends_on_others for job in jobs):
            jobs = _without_dependent(jobs, units, results)
            continue
        if len(jobs) > 1 and answer.index is None:
            # refused at the commit (a duplicate name, a dangling reference): the server does not say which operation is at fault
            await _commit_halves(session, jobs, units, results)
            return
        at_fault = jobs[0] if answer.index is None else transaction[answer.index][1]
        _record_results([at_fault], transaction, answer, units, results)
        jobs = [job for job in jobs if job is not at_fault]


def _transaction(jobs: list[_Operations], schema: Schema) -> list[tuple[dict[str, Any], _Operations]]:
    """Returns the operations of *jobs* in the order in which they are sent, each with its job."""
    inserts, changes = [], []
    for job in jobs:
        for operation in job.operations:
            if operation["op"] == "insert":
                inserts.append((operation, job))
            else:
                changes.append((operation, job))
    creator = next((job for operation, job in inserts if operation["table"] in recompute.DATAPATHS), None)
    if creator:
        changes += [(operation, creator) for operation in recompute.operations(schema)]
    return inserts + changes  # a change of a row that does not exist yet has no effect, and is no error


async def _commit_halves(session: Transactor, jobs: list[_Operations], units: Sequence[Unit], results: dict[int, UnitResult]) -> None:
    ranks = _inserts_first(units)
    jobs = sorted(jobs, key=lambda job: ranks[job.position])
    half = len(jobs) // 2
    await _commit(session, jobs[:half], units, results)
    await _commit(session, jobs[half:], units, results)


def _record_results(
    jobs: list[_Operations],
    transaction: list[tuple[dict[str, Any], _Operations]],
    answer: Answer,
    units: Sequence[Unit],
    results: dict[int, UnitResult],
) -> None:
    """Enters into *results* what the *answer* to *transaction* means for each of *jobs*."""
    missed = {job.position for (op, job), result in zip(transaction, answer.results, strict=False) if _found_nothing(op, result)}
    for job in jobs:
        unit = units[job.position]
        if job.position in missed:
            results[job.position] = UnitResult(unit, CommitStatus.AGAIN, "a row that it changes is gone")
        else:
            results[job.position] = UnitResult(unit, _COMMIT_STATUS[answer.status], answer.error)


def _without_dependent(jobs: list[_Operations], units: Sequence[Unit], results: dict[int, UnitResult]) -> list[_Operations]:
    for job in jobs:
        if units[job.position].depends_on_others:
            results[job.position] = UnitResult(units[job.position], CommitStatus.AGAIN, "another unit was refused")
    return [job for job in jobs if job.position not in results]


_COMMIT_STATUS = {
    Status.DONE: CommitStatus.COMMITTED,
    Status.AGAIN: CommitStatus.AGAIN,
    Status.NOT_LOCKED: CommitStatus.NOT_LOCKED,
    Status.ERROR: CommitStatus.REJECTED,
}


def _found_nothing(operation: dict[str, Any], result: Any) -> bool:
    """Whether *operation* changed no row, because it does not exist. The server reports no error then and commits the rest."""
    return operation["op"] in ("update", "mutate") and isinstance(result, dict) and result.get("count") == 0


def _inserts_first(units: Sequence[Unit]) -> dict[int, int]:
    """Ranks the units so that one which refers to a row comes after the one that inserts it, for when they go into two transactions."""
    inserted_by = {op.uuid: position for position, unit in enumerate(units) for op in unit.ops if isinstance(op, Insert)}
    order: dict[int, None] = {}
    for position in range(len(units)):
        stack = [position]
        seen = {position}
        while stack:
            needs = {inserted_by[uuid] for uuid in _needed(units[stack[-1]]) if uuid in inserted_by} - order.keys() - seen
            if needs:
                seen |= needs
                stack += sorted(needs, reverse=True)
            else:
                order[stack.pop()] = None
    return {position: rank for rank, position in enumerate(order)}


def _needed(unit: Unit) -> set[str]:
    uuids: set[str] = set()
    for op in unit.ops:
        if not isinstance(op, Insert):
            uuids.add(op.uuid)
        if isinstance(op, Insert | Update):
            for value in op.columns.values():
                uuids |= _refs(value)
        elif isinstance(op, Mutate):
            uuids |= _refs(op.insert)
    return uuids


def _refs(value: object) -> set[str]:
    elements = value if isinstance(value, tuple | frozenset | set) else (value,)
    return {element.uuid for element in elements if isinstance(element, Ref)}
