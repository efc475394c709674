"""A virtual machine of the real KubeVirt starts under the real Kube-OVN, and migrates after the takeover."""

from __future__ import annotations

from collections.abc import Iterator
from uuid import uuid4

import pytest

from ovnloom.sandbox import build, teardown
from ovnloom.sandbox.cluster import boot_bare
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import Options, make_plan
from ovnloom.sandbox.progress import Board
from tests.addons import kubevirt
from tests.addons.kubevirt import Machine, connected
from tests.addons.test_kubevirt_itself import wait_for_guest
from tests.e2e.cluster import TOOLS, Cluster, pod_spec
from tests.upgrade.kube_ovn import install_kube_ovn
from tests.upgrade.test_from_kube_ovn import migrate as takeover

pytestmark = pytest.mark.node


@pytest.fixture(scope="module")
def cluster() -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", Options(stack="ipv4", proxy="iptables")), Board()
    cluster = Cluster(plan)
    build.build_all(plan, board, install=False)
    try:
        boot_bare(plan, board)
        install_kube_ovn(cluster)
        kubevirt.install(cluster)
        yield cluster
    finally:
        teardown.down(plan)


def test_one_connection_survives_the_takeover_and_migrations(cluster: Cluster) -> None:
    machine = Machine(cluster, "default")
    cluster.create(kubevirt.manifest("default", "bridge", {}))
    [client] = cluster.run_pods("default", pod_spec("default", "client", node="node1", image=TOOLS, command=("sleep", "infinity")))
    machine.wait_until_ready()
    addresses = machine.addresses()
    wait_for_guest(cluster, client, *addresses)

    with connected(cluster, client, *addresses):
        machine.migrate()  # leaves Kube-OVN's annotations on a finished Pod
        assert "Stopped after" in takeover(cluster, "start")
        takeover(cluster, "start")
        machine.migrate()
        machine.migrate()
        wait_for_guest(cluster, client, *addresses)
    assert machine.addresses() == addresses

    machine.virtctl("stop")
    cluster.eventually(lambda: not cluster.all("virtualmachineinstance", "default"), "the end of the instance", kubevirt.PATIENCE)
    machine.virtctl("start")
    machine.wait_until_ready()
    wait_for_guest(cluster, client, *addresses)
