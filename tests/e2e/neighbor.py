"""The two routers outside of the cluster to which `kube-ovn-speaker` speaks."""

from __future__ import annotations

import re
import tempfile
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from functools import partial
from pathlib import Path

import pytest

from ovnloom.sandbox import install
from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import OUTSIDE, ROUTER
from tests.e2e.cluster import SYSTEM, Cluster
from tests.functional.speaker.routers import Bird, need_routers, remove, root

BGP = "ovn.kubernetes.io/bgp"
DATA_CENTRE = """
log stderr all;
router id 172.28.0.254;
protocol device {}
protocol direct { ipv4; ipv6; }
protocol kernel { ipv4 { export where source = RTS_BGP; }; }
protocol kernel { ipv6 { export where source = RTS_BGP; }; }
protocol static default4 { ipv4; route 0.0.0.0/0 unreachable; }
protocol static default6 { ipv6; route ::/0 unreachable; }
template bgp node {
  debug { routes }; local as 65001; graceful restart yes; connect delay time 1; connect retry time 1; error wait time 1, 2;
  ipv4 { import all; export where source = RTS_STATIC; extended next hop yes; };
  ipv6 { import all; export where source = RTS_STATIC; };
}
"""


@pytest.fixture(scope="module")
def router(cluster: Cluster) -> Iterator[Bird]:
    """On the host outside, with a session to each node."""
    with _bird(cluster, "out", OUTSIDE) as made:
        addresses = [cluster.node_address(node, cluster.families[0]) for node in cluster.plan.nodes]
        made.start(",".join(addresses), "graceful restart yes;", families=[int(family) for family in cluster.families])
        with _speakers(cluster, made, cluster.plan.nodes):
            yield made


@pytest.fixture(scope="module")
def second_router(cluster: Cluster, router: Bird) -> Iterator[Bird]:
    """The speakers' other neighbour. Without it they have a session that is down."""
    with data_centre_router(cluster, cluster.plan.nodes) as made:
        yield made


@contextmanager
def data_centre_router(cluster: Cluster, nodes: Sequence[str]) -> Iterator[Bird]:
    """Runs BGP between *nodes* and the gateway of the VLANs, which announces default routes."""
    with _bird(cluster, "router", ROUTER) as made:
        addresses = [cluster.node_address(node, cluster.families[0]) for node in nodes]
        sessions = [f"protocol bgp '{address}' from node {{ neighbor {address} as 65000; }}\n" for address in addresses]
        made.run(DATA_CENTRE + "".join(sessions))
        with _speakers(cluster, made, nodes):
            yield made


@contextmanager
def _bird(cluster: Cluster, host: str, number: int) -> Iterator[Bird]:
    need_routers()
    home = Path(tempfile.mkdtemp(prefix="speaker-", dir="/run"))
    made = Bird(cluster.plan.space(host), home, root("routers"), cluster.plan.address(number))
    try:
        yield made
    finally:
        made.stop()
        for family in ("-4", "-6"):
            run(["ip", "-n", made.space, family, "route", "flush", "proto", "bird"], check=False)
        remove(home, root("routers"))


@contextmanager
def _speakers(cluster: Cluster, router: Bird, nodes: Sequence[str]) -> Iterator[None]:
    cluster.kubectl("label", "node", *nodes, f"{BGP}=true")
    try:
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-speaker", install.timeout(cluster.plan, 300))
        for node in nodes:
            cluster.eventually(partial(up, router, cluster.node_address(node, cluster.families[0])), f"session with {node}")
        yield
    finally:
        cluster.kubectl("label", "node", *nodes, f"{BGP}-")


def up(router: Bird, address: str) -> bool:
    return bool(re.search(rf"(?m)^{re.escape(address)} .*Established", router.birdc("show", "protocols")))
