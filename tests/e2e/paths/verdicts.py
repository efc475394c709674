"""Sends the request of each case several times in a row. One wrong outcome is a fault, and nothing is tried again."""

from __future__ import annotations

from collections.abc import Sequence
from datetime import UTC, datetime

from tests.e2e.cluster import IN_A_ROW
from tests.e2e.paths import flow_caches, model
from tests.e2e.paths.case import Case
from tests.e2e.paths.probes import HAS_TO_FAIL, HAS_TO_PASS, MAY_BE_LOST, Outcome, Patience
from tests.e2e.paths.site import Site
from tests.thorough import FULL

# Large datagrams that may be lost first: one at each narrower link in either direction, which answers with its MTU.
DISCOVERIES = 5
DISCOVERIES_IF_FAILING = 3
Faults = dict[int, str]  # by the index of the case


def judge(site: Site, cases: Sequence[Case]) -> tuple[Faults, list[Outcome]]:
    """Returns the first fault of each wrong case, and the outcomes of the last round."""
    faults = _send_first_packets(site, cases)
    site.settle()  # the flows for the next hops that routers have resolved: see the limitation first-fragments
    faults = _discover_mtus(site, cases) | faults
    outcomes: dict[int, Outcome] = {}
    for number in range(1, IN_A_ROW + 1):
        chosen = [index for index, case in enumerate(cases) if _is_due(case, number)]
        outcomes = ask_in_batches(site, cases, chosen)
        for index, outcome in outcomes.items():
            if fault := cases[index].fault(outcome):
                faults.setdefault(index, f"{fault} (attempt {number}, {_clock(outcome)})")
    return faults, [outcomes[index] for index in range(len(cases))]


def ask(site: Site, cases: Sequence[Case], patience: Patience = HAS_TO_PASS, *, one_by_one: bool = False) -> list[Outcome]:
    """Sends each request once. *patience* is for those that are expected to pass."""
    requests = [(case.request, patience if case.passes else HAS_TO_FAIL) for case in cases]
    return site.probes.ask(requests, one_by_one=one_by_one)


def ask_in_batches(
    site: Site, cases: Sequence[Case], chosen: Sequence[int], patience: Patience = HAS_TO_PASS, *, one_by_one: bool = False
) -> dict[int, Outcome]:
    """Sends the cases with the *chosen* indexes once. In batches, those that have to fail wait for their timeouts together."""
    if not FULL:  # few enough for one batch
        answers = ask(site, [cases[index] for index in chosen], patience, one_by_one=one_by_one)
        return dict(zip(chosen, answers, strict=True))
    in_order = sorted(chosen, key=lambda index: cases[index].passes)
    outcomes: dict[int, Outcome] = {}
    for start in range(0, len(in_order), flow_caches.REQUESTS_PER_BATCH):
        batch = in_order[start : start + flow_caches.REQUESTS_PER_BATCH]
        answers = ask(site, [cases[index] for index in batch], patience, one_by_one=one_by_one)
        outcomes.update(zip(batch, answers, strict=True))
        flow_caches.make_room(site.cluster)
    return outcomes


def _clock(outcome: Outcome) -> str:
    """Returns when the request was sent, as the switches log times."""
    return datetime.fromtimestamp(outcome.sent_at, UTC).time().isoformat("milliseconds")


def _is_due(case: Case, attempt: int) -> bool:
    if case.limitation:
        return attempt == IN_A_ROW
    return attempt > 1 or bool(case.request.size)  # the first packet of a small request was its first attempt


def _send_first_packets(site: Site, cases: Sequence[Case]) -> Faults:
    """Judges the very first packet of each path. In place of a large datagram that is a small one.

    Each of the four probes has one on its way, because a router queues four packets while it resolves a next hop.
    """
    small = [model.classified(site, case._replace(request=case.request._replace(size=0))) for case in cases]
    chosen = [index for index, case in enumerate(small) if not case.limitation]
    chosen.sort(key=lambda index: small[index].passes)  # what a policy forbids comes first
    faults = {}
    for index, outcome in ask_in_batches(site, small, chosen, one_by_one=True).items():
        if fault := small[index].fault(outcome):
            faults[index] = f"{fault} (first packet, {_clock(outcome)})"
    return faults


def _discover_mtus(site: Site, cases: Sequence[Case]) -> Faults:
    """Lets hosts learn path MTUs. These datagrams may be lost, but not pass a policy or have a wrong source.

    Each round has all of them: a node keeps one path MTU per destination, so what one case teaches it can cost another a packet.
    """
    faults: Faults = {}
    chosen = [index for index, case in enumerate(cases) if case.request.size]
    for number in range(DISCOVERIES):
        if number == DISCOVERIES_IF_FAILING:
            chosen = [index for index in chosen if cases[index].passes]
        outcomes = ask_in_batches(site, cases, chosen, MAY_BE_LOST)
        for index, outcome in outcomes.items():
            if violation := cases[index].violation(outcome):
                faults.setdefault(index, violation)
        if not any(outcome.failure for outcome in outcomes.values()):
            break
    return faults
