"""Nodes that insert the same MAC binding at once: the limitation mac-binding-race, as ``ovn-controller`` logs it."""

from __future__ import annotations

import warnings
from collections.abc import Sequence

from tests.e2e import node_logs
from tests.e2e.paths.case import Case
from tests.e2e.paths.probes import Outcome
from tests.e2e.paths.site import Site

QUEUED = 4  # first packets on their way at any time


def lost_in_a_race(site: Site, results: Sequence[tuple[Case, Outcome]]) -> list[Case]:
    """Returns the cases whose packet was lost just before a transaction of a node failed, and warns of each."""
    lost = [(case, outcome.sent_at) for case, outcome in results if case.passes and outcome.failure and not case.violation(outcome)]
    explained = []
    for failed_at in node_logs.lost_races(site.cluster):
        waiting = [case for case, sent_at in lost if 0 < failed_at - sent_at < node_logs.LONGEST_COMMIT]
        explained += waiting[:QUEUED]
    for case in explained:
        warnings.warn(f"known failure mac-binding-race: {case.request.client.name} -> {case.request.address}", stacklevel=1)
    return explained
