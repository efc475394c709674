"""docs/upgrade.md under traffic, from the releases without NAT or egress gateways. Each is installed with the values of its sandbox."""

from __future__ import annotations

import subprocess
from collections.abc import Iterator
from contextlib import ExitStack
from functools import partial
from pathlib import Path as File

import pytest

from ovnloom.sandbox import install
from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import OUTSIDE, Options, management
from tests.e2e.cluster import TOOLS, Cluster, namespace_spec, pod_spec, subnet_spec
from tests.upgrade.released import UPGRADE, build_release, check_after, running
from tests.upgrade.traffic import ECHO, Path, Traffic, inside

pytestmark = pytest.mark.node
FIRST = "f68783b"  # it has no centralized gateways


@pytest.fixture(params=[FIRST, "1eb2f6d"])
def revision(request: pytest.FixtureRequest) -> str:
    return str(request.param)


@pytest.fixture
def cluster(revision: str, monkeypatch: pytest.MonkeyPatch, tmp_path: File) -> Iterator[Cluster]:
    release = build_release(default_cache(), revision)
    monkeypatch.setattr(install, "bed_values", partial(install.bed_values, template=release.chart.parents[1] / "sandbox/values.yaml"))
    with running(release, Options(stack="ipv4"), tmp_path) as made, ExitStack() as stack:
        stack.callback(stack.enter_context(subprocess.Popen(made.outside_argv(*ECHO))).kill)
        yield made


def test_upgrade(cluster: Cluster, revision: str) -> None:
    policy = {
        "podSelector": {"matchLabels": {"pod": "server"}},
        "ingress": [{"from": [{"podSelector": {"matchLabels": {"pod": "client"}}}]}],
    }
    named = {"metadata": {"name": "server", "namespace": "shop"}}
    cluster.create(namespace_spec("shop"), {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", **named, "spec": policy})
    nodes = {"client": "node1", "server": "node2", "stranger": "node3"}
    client, server, stranger = cluster.run_pods(
        "shop", *(pod_spec("shop", name, node=nodes[name], image=TOOLS, command=ECHO) for name in nodes)
    )
    paths = {"by a policy": Path(inside(cluster, client), server.addresses["4"])}
    paths["natOutgoing"] = Path(inside(cluster, client), management(OUTSIDE))
    paths["from its own node"] = Path(partial(cluster.on_argv, server.node), server.addresses["4"])
    if revision != FIRST:
        gateway = {"gatewayType": "centralized", "gatewayNode": "node3", "natOutgoing": True}
        cluster.create(namespace_spec("central"), subnet_spec("central", "10.17.0.0/24", namespace="central", **gateway))
        cluster.wait("condition=Ready", "subnet/central")
        [central] = cluster.run_pods("central", pod_spec("central", "client", node="node1", image=TOOLS, command=ECHO))
        paths["centralized gateway"] = Path(inside(cluster, central), management(OUTSIDE))
    with Traffic(cluster, paths, {"forbidden": (stranger, server)}).running(), install.explained(cluster.plan):
        install.run_helm(cluster.plan, *UPGRADE)
        install.wait_rollout(cluster.plan)
    check_after(cluster, "upgrade")
    assert [cluster.pod("shop", name) for name in nodes] == [client, server, stranger]
