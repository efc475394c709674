"""The laws of an object's life on a cluster under traffic, with a node that is deleted, renamed, readdressed and rebooted.

``OVNLOOM_SEED`` repeats a run, and ``OVNLOOM_SOAK_MINUTES`` sets its length. Each kind of step is taken at least once.
"""

from __future__ import annotations

import os
import secrets
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from random import Random

import pytest

from ovnloom.sandbox.ready import TooLate
from tests.e2e.bystanders import bystanders_on
from tests.e2e.cluster import SYSTEM, Cluster
from tests.soak.nodes import state_of
from tests.soak.steps import Steps
from tests.soak.tenant import GATEWAY_LABEL, NAME, Tenant

pytestmark = pytest.mark.e2e
SEED = int(os.environ.get("OVNLOOM_SEED") or secrets.randbelow(1_000_000))
MINUTES = float(os.environ.get("OVNLOOM_SOAK_MINUTES") or 30)
STEADY_NODES, CHANGING_NODE = ("node1", "node2"), "node3"


@pytest.fixture
def tenant(cluster: Cluster) -> Tenant:
    """Stays in the cluster, so that a failure can be examined."""
    cluster.kubectl("drain", CHANGING_NODE, "--ignore-daemonsets", "--delete-emptydir-data", "--force")
    cluster.steady()
    cluster.kubectl("label", "--overwrite", "node", STEADY_NODES[1], CHANGING_NODE, f"{GATEWAY_LABEL}=true")
    made = Tenant(cluster, STEADY_NODES[1])
    cluster.create(*made.physical_network())
    cluster.wait("condition=Ready", "provider-networks/net1")
    return made


def series(steps: Steps) -> Iterator[Callable[[], None]]:
    """Yields all steps in a random order, and then further rounds until the time is over."""
    end = time.monotonic() + 60 * MINUTES
    kinds = [*steps.of_objects(), *steps.of_nodes()]
    yield from steps.random.sample(kinds, len(kinds))
    while True:
        for step in steps.random.sample(kinds, len(kinds)):
            if time.monotonic() > end:
                return
            yield step


def assert_state_returns(cluster: Cluster, before: set[str]) -> None:
    """Rows of deleted objects stay for a moment, and the chassis of a deleted Node for longer."""
    with suppress(TooLate):
        cluster.eventually(lambda: state_of(cluster) == before, "the nodes' former state")
    now = state_of(cluster)
    assert now == before, "\n".join([*(f"- {line}" for line in before - now), *(f"+ {line}" for line in now - before)])


def assert_rows_follow_from_objects(cluster: Cluster) -> None:
    """``rebuild`` renders all rows from the present objects alone. Unconfirmed, it fails with the differences."""
    said = cluster.kubectl("-n", SYSTEM, "exec", "deploy/kube-ovn-controller", "--", "ovnloom", "rebuild")
    assert "nothing is left to do" in said, said


def test_a_cluster_lives_on(cluster: Cluster, tenant: Tenant, capsys: pytest.CaptureFixture[str]) -> None:
    def say(text: str) -> None:
        with capsys.disabled():
            print(f"{time.strftime('%T')} {text}", flush=True)

    say(f"OVNLOOM_SEED={SEED}")
    steps = Steps(cluster, tenant, CHANGING_NODE, Random(SEED), say)
    steps.apply(*tenant.objects())
    tenant.start_pods(CHANGING_NODE)
    with bystanders_on(cluster, STEADY_NODES) as bystanders:
        cluster.wait("condition=Ready", "pod/near", "pod/far", namespace=NAME)
        cluster.settle(NAME)
        tenant.demand(after_first_answer=True)
        addresses, state = tenant.external_addresses(), state_of(cluster)
        for step in series(steps):
            say(step.__name__)
            with bystanders.undisturbed():
                step()
                cluster.steady()
            cluster.wait("condition=Ready", "pod/near", "pod/far", namespace=NAME)
            cluster.settle(NAME)
            assert tenant.external_addresses() == addresses
            tenant.demand(after_first_answer=step in steps.of_nodes())
            assert_state_returns(cluster, state)
            assert_rows_follow_from_objects(cluster)
