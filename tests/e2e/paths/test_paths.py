"""Real packets on all paths of ``table.py``, there and back, judged by ``model.py``.

The tests of a batch run in their order on one network.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence
from itertools import combinations
from random import Random

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.paths import changes, flows
from tests.e2e.paths.model import Case, all_cases
from tests.e2e.paths.network import Network
from tests.e2e.paths.probes import Outcome
from tests.e2e.paths.report import report, values
from tests.e2e.paths.site import Site
from tests.e2e.paths.table import covering, few
from tests.e2e.paths.traces import disagreements
from tests.thorough import FULL, on_demand

BATCHES = 3  # of triples, so that the nodes have room for their Pods
ROUNDS = 6  # of six seconds each at least: time for rules and health checks to reach all nodes
Batch = tuple[Site, changes.Pairs]


@pytest.fixture(scope="module", params=["pairs", *(f"triples-{number}" for number in range(BATCHES) if FULL)])
def batch(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Batch]:
    pods = covering(2) if request.param == "pairs" else covering(3)[int(request.param[-1]) :: BATCHES]
    pods = few() if cluster.plan.machines and request.param == "pairs" and not FULL else pods
    network = Network([target for targets in pods for target in targets], cluster.families, cluster.plan.nodes)
    pairs = changes.add_twins(network)
    with Site(cluster, network, [*network.servers, *(twin for _, twin in pairs)]).running() as site:
        yield site, pairs


def cases_to_ask(site: Site) -> list[Case]:
    """All on demand. Otherwise enough that any three of their values meet which meet in some case."""
    cases, met, chosen = all_cases(site), set[tuple[str, ...]](), []
    for case in Random(0).sample(cases, len(cases)):
        if FULL or not case.sources or not met.issuperset(combinations(values(case), 3)):
            met.update(combinations(values(case), 3))
            chosen.append(case)
    return chosen


def wrong_ones(site: Site, cases: Sequence[Case]) -> list[tuple[Case, str]]:
    """Those of *cases* that are wrong in every round, and those about which a trace or the flows say something else."""
    outcomes: dict[int, Outcome] = {}
    left = list(range(len(cases)))
    site.cluster.northbound("--wait=hv", "sync")
    began = time.time()
    for number in range(ROUNDS):
        outcomes |= zip(left, site.probes.ask([cases[index].request for index in left], gently=number > 0), strict=True)
        left = [index for index in left if cases[index].fault(outcomes[index])]
    small = [index for index, case in enumerate(cases) if not case.request.size]  # a trace knows no sizes
    untrue = disagreements(site, [cases[index] for index in small], [outcomes[index] for index in small])
    untrue += flows.disagreements(site, [(cases[index], outcomes[index]) for index in outcomes if index not in left], began)
    return [(cases[index], cases[index].fault(outcomes[index])) for index in left] + untrue


def follow_changes(site: Site, pairs: changes.Pairs) -> dict[str, float]:
    found = changes.run(site, pairs)
    assert not found.wrong and not found.leaks, "\n".join([report(found.wrong, all_cases(site)), "on the wire:", *found.leaks])
    return found.delays


def test_requests_and_replies_arrive(batch: Batch) -> None:
    site, _ = batch
    cases = cases_to_ask(site)
    wrong = wrong_ones(site, cases)
    assert not wrong, report(wrong, cases)


@on_demand
def test_open_connections_follow_a_change(batch: Batch) -> None:
    site, pairs = batch
    follow_changes(site, pairs)


@on_demand
def test_each_kind_of_rule_changes_by_itself(batch: Batch, record: Callable[[str, object], None]) -> None:
    site, pairs = batch
    record("seconds until the old target gets nothing", {pair[0].target.way_in: follow_changes(site, [pair]) for pair in pairs})


def test_they_arrive_under_policies(batch: Batch) -> None:
    site, _ = batch
    wrong = changes.add_policies(site)
    cases = cases_to_ask(site)
    wrong += wrong_ones(site, cases)
    assert not wrong, report(wrong, cases)
