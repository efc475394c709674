"""Sends the request of each case several times in a row. One wrong outcome is a fault, and nothing is tried again."""

from __future__ import annotations

from collections.abc import Sequence

from tests.e2e.cluster import IN_A_ROW
from tests.e2e.paths.case import Case
from tests.e2e.paths.probes import HAS_TO_FAIL, HAS_TO_PASS, MAY_BE_LOST, Outcome, Patience
from tests.e2e.paths.site import Site

# Packets that may be lost first: by the limitations next-hop-resolution and first-fragments, and at each narrower link in either direction.
DISCOVERIES = 5
DISCOVERIES_IF_FAILING = 3


def judge(site: Site, cases: Sequence[Case]) -> tuple[dict[int, str], list[Outcome]]:
    """Returns the first fault of each wrong case by its index, and the outcomes of the last round."""
    faults = _discover(site, cases)
    outcomes: dict[int, Outcome] = {}
    for number in range(1, IN_A_ROW + 1):
        chosen = [index for index, case in enumerate(cases) if number == IN_A_ROW or not case.limitation]  # known failures: only last
        outcomes = dict(zip(chosen, ask(site, [cases[index] for index in chosen]), strict=True))
        for index, outcome in outcomes.items():
            if fault := cases[index].fault(outcome):
                faults.setdefault(index, f"{fault} (attempt {number})")
    return faults, list(outcomes.values())


def ask(site: Site, cases: Sequence[Case], patience: Patience = HAS_TO_PASS) -> list[Outcome]:
    """Sends each request once. *patience* is for those that are expected to pass."""
    site.neighbours.keep()
    return site.probes.ask([(case.request, patience if case.passes else HAS_TO_FAIL) for case in cases])


def _discover(site: Site, cases: Sequence[Case]) -> dict[int, str]:
    """Lets routers resolve their next hops and hosts learn path MTUs. Packets may be lost, but not pass a policy or have a wrong source.

    Each round has all large datagrams: a node keeps one path MTU per destination, so what one case teaches it can cost another a packet.
    """
    faults: dict[int, str] = {}
    chosen = [index for index, case in enumerate(cases) if case.passes or case.request.size]
    for number in range(DISCOVERIES):
        if number == DISCOVERIES_IF_FAILING:
            chosen = [index for index in chosen if cases[index].passes]
        outcomes = dict(zip(chosen, ask(site, [cases[index] for index in chosen], MAY_BE_LOST), strict=True))
        for index, outcome in outcomes.items():
            if violation := cases[index].violation(outcome):
                faults.setdefault(index, violation)
        if not any(outcome.failure for outcome in outcomes.values()):
            break
        chosen = [index for index in chosen if outcomes[index].failure or cases[index].request.size]
    return faults
