"""docs/install.md on two machines of its own. Run it with ``./loom test node``, while no other bed is up.

The control plane is in a container, which the value ``nodes`` excludes: an emulated processor cannot carry it.
"""

from __future__ import annotations

import pytest

from ovnloom.sandbox.guest_disk import GuestDisk, build_disk
from ovnloom.sandbox.plan import Options, Plan
from ovnloom.sandbox.progress import Board
from tests.sandbox.test_kubeadm import bed, plan, program, pytestmark, test_from_kubeadm_to_pods_that_talk

__all__ = ["bed", "plan", "program", "pytestmark", "test_from_kubeadm_to_pods_that_talk"]


@pytest.fixture
def options(plan: Plan) -> Options:
    chosen = Options(nodes=1, machines=2, stack="ipv4")
    build_disk(GuestDisk(plan.cache, chosen.kernel), Board(), install=True)
    return chosen
