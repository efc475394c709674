"""The paths with routed pools and announced Subnets, on a worker and a gateway node with the kernel's datapath."""

from __future__ import annotations

from itertools import chain

import pytest

from tests.e2e.cluster import Cluster
from tests.e2e.conftest import cluster
from tests.e2e.paths.network import Network
from tests.e2e.paths.site import Site, wait_for_removal
from tests.e2e.paths.table import reached_by_bgp
from tests.e2e.paths.test_paths import check_paths

__all__ = ["cluster"]  # the control plane may be a container
pytestmark = pytest.mark.e2e


def test_requests_and_replies_arrive_with_and_without_policies(cluster: Cluster) -> None:
    wait_for_removal(cluster)
    network = Network([*chain(*reached_by_bgp())], cluster.families, cluster.plan.nodes)
    with Site(cluster, network, network.servers).running() as site:
        check_paths(site, strength=2)
        site.add_policies()
        check_paths(site, strength=2)
