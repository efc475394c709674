"""A node goes back to an ovn-controller whose egress pipeline begins in an earlier table."""

from __future__ import annotations

import json
import os
import subprocess
from pathlib import Path

import pytest

from tests.packaging.box import wait_for
from tests.packaging.conftest import product_root
from tests.packaging.switches import MASTERS, SwitchNode, connects, small_cluster

pytestmark = [pytest.mark.ovn, pytest.mark.node, pytest.mark.on_demand]
DATAPATH = os.environ.get("OVNLOOM_TEST_DATAPATH", "netdev")
UNREACHABLE = "192.0.2.99"  # no southbound database is there


def refused_connections(node: SwitchNode) -> int:
    counters = node.box.run(*node.in_pod("nstat", "--json", "--ignore", "--noupdate", "--zeros", "TcpOutRsts"))
    return int(json.loads(counters)["kernel"]["TcpOutRsts"])


@pytest.mark.parametrize("strategy", ["RollingUpdate", "OnDelete"])
def test_policies_hold_while_the_cache_has_flows_of_the_newer_one(tmp_path: Path, strategy: str) -> None:
    """That lasts until the revalidators have run, so the test pauses them. OnDelete has the limitation rollback-without-handover."""
    if DATAPATH == "system":
        subprocess.run(["modprobe", "-a", "openvswitch", "geneve"], check=True)
    with small_cluster(product_root(), DATAPATH, tmp_path, earlier=True) as (_, server, client):
        first = server.owner
        server.start().wait_started()
        first.end()
        if strategy == "OnDelete":
            server.owner.end()

        older = server.start(earlier=True, NODE_IPS=UNREACHABLE)
        wait_for(older.runs_all)
        wait_for(lambda: connects(client))
        server.box.run("ovs-appctl", "revalidator/pause")
        assert connects(client)
        server.box.run("ovs-vsctl", "--no-wait", "set", "Open_vSwitch", ".", f"external_ids:ovn-remote=tcp:{MASTERS[0]}:6642")
        server.box.run("/mnt/flows.py", "replaced")

        before = refused_connections(server)
        assert not client.box.succeeds(*client.in_pod("nc", "-z", "-w", "2", "10.16.0.1", "7001"))
        has_leaked = refused_connections(server) > before
        assert has_leaked == (strategy == "OnDelete")
        assert has_leaked or connects(client)
