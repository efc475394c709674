"""docs/from-flannel-or-calico.md. The former network is Flannel's with ``host-gw``: the reference plugins, routes and masquerading."""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from itertools import permutations
from uuid import uuid4

import pytest

from ovnloom.sandbox import build, install, teardown
from ovnloom.sandbox.cluster import boot_bare, ko_argv
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import Options, make_plan, management, number_of
from ovnloom.sandbox.progress import Board
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Pod, pod_spec
from tests.upgrade.traffic import ECHO, ECHO_PORT, Path, Traffic, inside

pytestmark = pytest.mark.node

LABEL, FORMER, OURS = "ovnloom.io/migrated", "10.244.", "10.16."
CONFLIST = "/etc/cni/net.d/01-kube-ovn.conflist"


def install_former_network(cluster: Cluster, node: str) -> None:
    ipam = {"type": "host-local", "subnet": f"{FORMER}{number_of(node)}.0/24"}
    config = {"cniVersion": "1.0.0", "name": "cbr0", "plugins": [{"type": "bridge", "isDefaultGateway": True, "ipam": ipam}]}
    cluster.on(node, "cp", "/usr/lib/cni/loopback", "/usr/lib/cni/bridge", "/opt/cni/bin")
    cluster.on(node, "sh", "-c", "cat >/etc/cni/net.d/10-flannel.conflist", stdin=json.dumps(config))
    cluster.on(node, *f"iptables -t nat -A POSTROUTING -s {FORMER}0.0/16 ! -d {FORMER}0.0/16 -j MASQUERADE".split())
    for other in (number_of(other) for other in cluster.plan.nodes if other != node):
        cluster.on(node, "ip", "route", "add", f"{FORMER}{other}.0/24", "via", management(other))


@pytest.fixture
def cluster() -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", Options(stack="ipv4")), Board()
    build.build_all(plan, board, install=False)
    try:
        boot_bare(plan, board)
        for node in plan.nodes:
            install_former_network(Cluster(plan), node)
        install.wait_nodes(plan)
        Cluster(plan).eventually(lambda: bool(Cluster(plan).all("serviceaccount", "default")), "the default ServiceAccount")
        yield Cluster(plan)
    finally:
        teardown.down(plan)


def start_pod(cluster: Cluster, node: str) -> Pod:
    """It has the node's name, as has its Service."""
    cluster.kubectl("delete", "pod", node, "--ignore-not-found")
    return cluster.run_pods("default", pod_spec("default", node, node=node, image=TOOLS, command=ECHO))[0]


def paths_between(cluster: Cluster, pods: list[Pod]) -> dict[str, Path]:
    paths = {}
    for source, target in permutations(pods, 2):
        service = cluster.get("service", target.name, "default")["spec"]["clusterIP"]
        paths[f"{source.name} to {target.name}"] = Path(inside(cluster, source), target.addresses["4"])
        paths[f"{source.name} to the Service of {target.name}"] = Path(inside(cluster, source), service, pings=False)
    return paths


def set_migrated(cluster: Cluster, node: str, migrated: bool) -> None:
    cluster.kubectl("label", "node", node, f"{LABEL}=true" if migrated else f"{LABEL}-")
    cluster.eventually(lambda: (CONFLIST in cluster.on(node, "find", "/etc/cni/net.d")) == migrated, f"the CNI configuration of {node}")


def test_node_by_node_and_back(cluster: Cluster) -> None:
    plan, ko = cluster.plan, partial(ko_argv, cluster.plan)
    pods = {node: start_pod(cluster, node) for node in plan.nodes}
    for node in plan.nodes:
        cluster.kubectl("expose", "pod", node, f"--port={ECHO_PORT}")
    values = plan.folder / "migration.yaml"
    values.write_text(json.dumps({"config": {"cluster": {"migratedNodeLabel": LABEL}}}))
    with Traffic(cluster, paths_between(cluster, [pods["node1"], pods["node2"]])).running():
        cluster.kubectl("label", "node", *plan.masters, "kube-ovn/role=master")
        install.helm(plan, values)
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-cni")
        assert start_pod(cluster, "node3").addresses["4"].startswith(FORMER)
        set_migrated(cluster, "node3", True)
        pods["node3"] = start_pod(cluster, "node3")
        assert pods["node3"].addresses["4"].startswith(OURS)
    assert [pod.name for pod in map(partial(cluster.pod, "default"), plan.nodes) if pod.mac] == ["node3"], "the others are left alone"
    assert "has the former network" in run(ko("explain", "pod/default/node1"))

    with Traffic(cluster, paths_between(cluster, [pods["node1"], pods["node3"]])).running():
        set_migrated(cluster, "node2", True)
        pods["node2"] = start_pod(cluster, "node2")
        Traffic(cluster, paths_between(cluster, [*pods.values()])).check_paths()
        set_migrated(cluster, "node3", False)  # its running Pod keeps our network
        assert "Nothing is wrong." in run(ko("status"))
    pods["node3"] = start_pod(cluster, "node3")
    assert pods["node3"].addresses["4"].startswith(FORMER)
    Traffic(cluster, paths_between(cluster, [*pods.values()])).check_paths()
