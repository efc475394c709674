"""The chart's defaults on a bed of machines alone. Without KVM these tests take over an hour, so only a file that is named runs:

./loom up --machines 2 && ./loom test e2e tests/machines/test_defaults.py
"""

from __future__ import annotations

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.conftest import namespace, record, running_bed

__all__ = ["namespace", "record"]
collect_ignore_glob = ["test_*.py"]


@pytest.fixture(scope="session")
def cluster() -> Cluster:
    bed = running_bed()
    assert bed and len(bed.machines) > 1 and not bed.containers, "these tests need ./loom up --machines 2"
    found = Cluster(bed)
    found.steady()
    return found
