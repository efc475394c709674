"""A cluster whose nodes have no IPv4 address but their loopback's: nothing of the network may need one."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from ovnloom.sandbox import bed, install
from ovnloom.sandbox.plan import OUTSIDE, Options, Plan, make_plan
from ovnloom.sandbox.progress import Board
from tests.e2e.cluster import Cluster, curl
from tests.sandbox.test_life import plan, pytestmark

__all__ = ["plan", "pytestmark"]

OUTSIDE_SERVER = Path(__file__).parents[1] / "e2e" / "outside.py"  # answers with the address that it sees
WEB = 9102


@pytest.fixture
def cluster(plan: Plan) -> Cluster:
    """Two nodes, each with a pod. They reach each other, or `up` fails."""
    six = make_plan(plan.cache, plan.name, Options(nodes=2, stack="ipv6"))
    bed.up(six, Board(), install_packages=False, bare=False)
    return Cluster(six)


@pytest.mark.on_demand
def test_services_names_and_the_way_out(cluster: Cluster) -> None:
    for node in cluster.plan.nodes:
        assert cluster.on(node, "ip", "-4", "-o", "address").split()[1:4] == ["lo", "inet", "127.0.0.1/8"]
    a1, a2 = (cluster.pod("default", name) for name in ("a1", "a2"))
    with install.explained(cluster.plan):
        assert cluster.inside(a1, *curl(a2.addresses["6"], 8080, "hostname")) == "a2"
        address = cluster.get("service", "a", "default")["spec"]["clusterIP"]
        for service in (address, "a", "a.default.svc.cluster.local"):
            assert cluster.inside(a1, *curl(service, 80, "hostname")) in ("a1", "a2")
        cluster.settle("default")
        assert cluster.outside(*curl(cluster.node_address("node1", "6"), 30080, "hostname")) in ("a1", "a2")
        argv = cluster.outside_argv(sys.executable, str(OUTSIDE_SERVER), str(WEB))
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as server:
            try:
                assert server.stdout and server.stdout.readline() == "ready\n"
                for pod in (a1, a2):
                    assert cluster.inside(pod, *curl(cluster.plan.address(OUTSIDE), WEB)) == cluster.node_address(pod.node, "6")
            finally:
                server.kill()
