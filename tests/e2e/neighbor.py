"""A router outside of the cluster, to which `kube-ovn-speaker` speaks from every node."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import OUTSIDE
from tests.e2e.cluster import SYSTEM, Cluster
from tests.functional.speaker.routers import Bird, need_routers, remove, root

BGP = "ovn.kubernetes.io/bgp"


@pytest.fixture(scope="module")
def router(cluster: Cluster) -> Iterator[Bird]:
    """On the host outside, with a session to each node."""
    need_routers()
    home, nodes = Path(tempfile.mkdtemp(prefix="speaker-", dir="/run")), cluster.plan.nodes
    made = Bird(cluster.plan.space("out"), home, root("routers"), cluster.plan.address(OUTSIDE))
    addresses = [cluster.node_address(node, cluster.families[0]) for node in nodes]
    made.start(",".join(addresses), "graceful restart yes;", families=[int(family) for family in cluster.families])
    cluster.kubectl("label", "node", *nodes, f"{BGP}=true")
    try:
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-speaker", "--timeout=300s")
        for node, address in zip(nodes, addresses, strict=True):
            cluster.eventually(partial(up, made, address), f"session with {node}")
        yield made
    finally:
        cluster.kubectl("label", "node", *nodes, f"{BGP}-")
        made.stop()
        for family in ("-4", "-6"):
            run(["ip", "-n", made.space, family, "route", "flush", "proto", "bird"], check=False)
        remove(home, root("routers"))


def up(router: Bird, address: str) -> bool:
    return bool(re.search(rf"(?m)^{re.escape(address)} .*Established", router.birdc("show", "protocols")))
