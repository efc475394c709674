"""Real packets on all paths of ``table.py``, there and back, judged by ``model.py``. Pairs of values in CI, triples on demand."""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from itertools import combinations

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.paths import model
from tests.e2e.paths.model import Case
from tests.e2e.paths.network import Network
from tests.e2e.paths.report import report
from tests.e2e.paths.site import Site
from tests.e2e.paths.table import Target, all_targets, covering
from tests.thorough import FULL

PODS_AT_ONCE = 140
PATIENCE = 60  # seconds for rules to reach all nodes
TARGETS = covering(3 if FULL else 2)
BATCHES = -(-len(TARGETS) // PODS_AT_ONCE)


def all_cases(site: Site) -> list[Case]:
    return [case for server in site.network.servers for case in model.cases(site, server)]


def wrong_ones(site: Site, cases: Sequence[Case]) -> list[tuple[Case, str]]:
    outcomes = site.probes.ask([case.request for case in cases])
    return [(case, fault) for case, outcome in zip(cases, outcomes, strict=True) if (fault := case.fault(outcome))]
