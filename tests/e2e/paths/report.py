"""Thousands of cases can have one cause. This groups wrong cases by the fewest values that only wrong cases have."""

from __future__ import annotations

from collections import Counter
from collections.abc import Sequence
from itertools import combinations

from tests.e2e.paths.case import Case

MOST_GROUPS, MOST_VALUES = 12, 3


def values(case: Case) -> tuple[str, ...]:
    request, target = case.request, case.server.target
    protocol = "large datagram" if request.size else request.protocol
    way = f"asked at {case.way}" if case.way else "own connection"
    return (
        way,
        case.peer,
        f"IPv{request.family}",
        protocol,
        f"has {target.way_in}",
        f"leaves by {target.way_out}",
        target.place,
        *target[3:],
    )


def groups_of(case: Case) -> list[tuple[str, ...]]:
    return [group for size in range(1, MOST_VALUES + 1) for group in combinations(values(case), size)]


def describe(case: Case) -> str:
    request = case.request
    return f"{request.client.name} -> {request.address} port {request.port} ({case.server.name}: {', '.join(values(case))})"


def report(wrong: Sequence[tuple[Case, str]], asked: Sequence[Case]) -> str:
    """*wrong* has each case with its fault."""
    sizes = Counter(group for case in asked for group in groups_of(case))
    lines, left = [f"{len(wrong)} of {len(asked)} cases are wrong"], [(case, fault, groups_of(case)) for case, fault in wrong]
    all_hits = Counter(group for *_, groups in left for group in groups)
    while left and len(lines) <= 2 * MOST_GROUPS:
        hits = Counter(group for *_, groups in left for group in groups)
        best = max(hits, key=lambda group: (hits[group] * (all_hits[group] / sizes[group]) ** 3, -len(group)))
        members = [(case, fault) for case, fault, groups in left if best in groups]
        faults = Counter(fault.partition(" (")[0] for _, fault in members)
        lines.append(f"{len(members)} of {sizes[best]} with {' + '.join(best)}: {dict(faults)}")
        lines.append(f"    {describe(members[0][0])}: {members[0][1]}")
        left = [entry for entry in left if best not in entry[2]]
    return "\n".join([*lines, f"and {len(left)} more"] if left else lines)
