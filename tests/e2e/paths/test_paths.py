"""Real packets on all paths of ``table.py``, there and back, judged by ``model.py``.

The tests of a batch run in their order on one network.
"""

from __future__ import annotations

import time
from collections import defaultdict
from collections.abc import Callable, Iterator
from itertools import combinations
from random import Random

import pytest

from ovnloom.sandbox.parts import TRIPLES
from tests.e2e import node_logs
from tests.e2e.cluster import Cluster
from tests.e2e.paths import changes, flows, limitations, policies, traces, verdicts
from tests.e2e.paths.case import Case, Limitation
from tests.e2e.paths.model import all_cases
from tests.e2e.paths.network import Network
from tests.e2e.paths.probes import MAY_BE_LOST
from tests.e2e.paths.report import report, values
from tests.e2e.paths.site import Site, wait_for_removal
from tests.e2e.paths.table import WayOut, covering, few
from tests.thorough import FULL, on_demand

Batch = tuple[Site, changes.Pairs]
only_pairs = pytest.mark.parametrize("batch", ["pairs"], indirect=True)


@pytest.fixture(scope="module", params=["pairs", *(TRIPLES if FULL else ())])
def batch(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[Batch]:
    cluster.alone()
    wait_for_removal(cluster)
    pods = covering(2) if request.param == "pairs" else covering(3)[TRIPLES.index(request.param) :: len(TRIPLES)]
    pods = few() if cluster.plan.machines and request.param == "pairs" and not FULL else pods
    network = Network([target for targets in pods for target in targets], cluster.families, cluster.plan.nodes)
    pairs = changes.add_twins(network)
    with Site(cluster, network, [*network.servers, *(twin for _, twin in pairs)]).running() as site:
        yield site, pairs


@pytest.fixture
def strength(request: pytest.FixtureRequest) -> int | None:
    """Returns how many values meet in the cases that are sent. ``None``: all cases are sent."""
    if request.node.callspec.params["batch"] in TRIPLES:
        return 3
    return None if FULL else 2


def cases_to_ask(site: Site, strength: int | None) -> list[Case]:
    """Returns all cases that a policy forbids, and enough others that all values meet that can, by ``meetings``."""
    cases = all_cases(site)
    cases = Random(0).sample(cases, len(cases))
    if strength is None:
        return cases
    met: dict[Limitation | None, set[tuple[str, ...]]] = defaultdict(set)
    chosen = []
    for case in cases:
        added = meetings(site, case, strength) - met[case.limitation]
        if added or not case.sources:
            met[case.limitation] |= added
            chosen.append(case)
    return chosen


def meetings(site: Site, case: Case, strength: int) -> set[tuple[str, ...]]:
    """Returns what *case* covers: each pair or triple of its values, its server's rules, and its path with its protocol or its policy.

    In the default tier only the path of a known failure counts, which is its way in and its kind of client.
    """
    way, peer, _, protocol, *_ = values(case)
    if case.limitation and not FULL:
        return {(way, peer)}
    variant = case.server.target.policy if site.with_policies else protocol
    return {*combinations(values(case), strength), (case.server.name, way), (way, peer, variant)}


def check_paths(site: Site, strength: int | None) -> None:
    """Fails for a case that is wrong once, or about which a trace or the flows say something else."""
    cases = cases_to_ask(site, strength)
    site.settle()
    began = time.time()
    faults, outcomes = verdicts.judge(site, cases)
    wrong = [(cases[index], fault) for index, fault in faults.items()]
    wrong += limitations.unlike_the_manual(site, list(zip(cases, outcomes, strict=True)))
    leaks = site.leaks()
    assert not wrong and not leaks, "\n".join(
        [report(wrong, cases), "on the wire:", *leaks, *node_logs.warnings(site.cluster, began), *node_logs.drops(site.cluster)]
    )

    results = [(case, outcome) for case, outcome in zip(cases, outcomes, strict=True) if not case.limitation]
    small = [(case, outcome) for case, outcome in results if not case.request.size]  # a trace knows no sizes
    untrue = traces.disagreements(site, small) + flows.disagreements(site, results, began)
    assert not untrue, report(untrue, cases)


def follow_changes(site: Site, pairs: changes.Pairs) -> dict[str, float]:
    began = time.time()
    found = changes.run(site, pairs)
    assert not found.wrong and not found.leaks, "\n".join(
        [
            report(found.wrong, all_cases(site)),
            "on the wire:",
            *found.leaks,
            *node_logs.warnings(site.cluster, began),
            *node_logs.drops(site.cluster),
        ]
    )
    return found.delays


def test_requests_and_replies_arrive(batch: Batch, strength: int | None) -> None:
    site, _ = batch
    check_paths(site, strength)


def test_open_connections_follow_a_change(batch: Batch) -> None:
    site, pairs = batch
    follow_changes(site, pairs)


@on_demand
@only_pairs
def test_each_kind_of_rule_changes_by_itself(batch: Batch, record: Callable[[str, object], None]) -> None:
    site, pairs = batch
    record("seconds until the old target gets nothing", {pair[0].target.way_in: follow_changes(site, [pair]) for pair in pairs})


def test_policies_end_open_flows_and_stay_closed_while_edited(batch: Batch) -> None:
    site, _ = batch
    wrong = policies.add(site) + policies.edit(site)
    assert not wrong, report(wrong, all_cases(site))


def test_they_arrive_under_policies(batch: Batch, strength: int | None) -> None:
    site, _ = batch
    if not site.with_policies:
        site.add_policies()
    check_paths(site, strength)


@on_demand
@only_pairs
def test_a_burst_to_an_unresolved_next_hop_is_cut(batch: Batch) -> None:
    """Shows the limitation next-hop-resolution."""
    site, _ = batch
    own = (case for case in all_cases(site) if not case.way and case.passes and not case.request.size)
    case = next(case for case in own if case.server.target.way_out == WayOut.SNAT_RULE and case.request.protocol == "udp")
    with site.unknown_host() as host:
        request = case.request._replace(address=host.addresses[case.request.family])
        burst = [case._replace(request=request)] * 8
        assert any(outcome.failure for outcome in verdicts.ask(site, burst, MAY_BE_LOST))
        assert not any(outcome.failure for outcome in verdicts.ask(site, burst))
