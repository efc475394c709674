"""The wires and values of a cluster that is beside another. No cluster is started."""

from __future__ import annotations

from pathlib import Path
from uuid import uuid4

import pytest
import yaml

from ovnloom.sandbox import bed, install, network, teardown
from ovnloom.sandbox.paths import Cache
from ovnloom.sandbox.plan import BadPlan, Options, make_plan
from tests.agent.node import need_node
from tests.functional.vpc.site import wait_for_answers


@pytest.mark.node
def test_nodes_of_both_beds_reach_each_other(tmp_path: Path) -> None:
    need_node()
    first = make_plan(Cache(tmp_path), f"t{uuid4().hex[:8]}", Options(nodes=1))
    second = make_plan(first.cache, f"{first.name}b", Options(nodes=1, beside=first.name))
    try:
        for plan in (first, second):
            network.make_lan(plan)
            network.make_nics(plan, "node1")
        for address in ("172.31.0.1", "fd00:172:31::1", "172.30.0.1"):
            wait_for_answers(second.space("node1"), address, f"way to {address}")
    finally:
        for space in (*teardown.our_spaces(second), *teardown.our_spaces(first)):
            teardown.end_space(space)


def test_it_needs_a_neighbour_and_has_values_of_its_own(tmp_path: Path) -> None:
    first, second, third = (
        make_plan(Cache(tmp_path), name, Options(beside=beside)) for name, beside in (("a", ""), ("b", "a"), ("c", "a"))
    )
    with pytest.raises(BadPlan, match="there is no such bed"):
        bed.check_neighbour(second)
    for plan in (first, second):
        plan.folder.mkdir(parents=True)
        plan.save({})
    bed.check_neighbour(second)
    with pytest.raises(BadPlan, match="wired to another one already"):
        bed.check_neighbour(third)
    values = yaml.safe_load(install.bed_values(second))
    assert values["networking"]["CLUSTER_NAME"] == "b" and values["dual_stack"]["JOIN_CIDR"] == "100.65.0.0/16,fd00:100:65::/112"
    assert "CLUSTER_NAME" not in install.bed_values(first) and "JOIN_CIDR" not in install.bed_values(first)
