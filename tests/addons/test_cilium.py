"""docs/cilium.md, with Cilium's own agent, operator, CNI plugin and chart.

Cilium leaves links and rules on the nodes, so run ``./loom down`` afterwards.
For the kernel's datapath: ``./loom up --nodes 1 --machines 1``, and ``-k kernels``.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest
import yaml

from ovnloom.sandbox import install
from ovnloom.sandbox.command import CommandFailed
from tests.addons import cilium
from tests.addons.cilium import configurations, is_kept_from, policy, reaches
from tests.addons.helpers import example, server, upgrade
from tests.e2e.cluster import AGNHOST, PORT, SYSTEM, Cluster, pod_spec
from tests.e2e.interfaces import neighbours

pytestmark = pytest.mark.e2e
PAGE = "cilium.md"


@pytest.fixture(scope="module")
def chart(cluster: Cluster) -> Iterator[Path]:
    assert cluster.plan.dual, "these tests need both address families"
    with cilium.prepared(cluster, cluster.plan.nodes) as chart:
        yield chart


@pytest.fixture(scope="class")
def chained(cluster: Cluster, chart: Path) -> Iterator[None]:
    values = yaml.safe_load(example(PAGE, "CNI_CONFIG_PRIORITY"))
    if not cluster.plan.machines:
        del values["func"]  # refused with the userspace datapath
        values["config"] = {"morePlugins": {"acl": {"networkPolicies": False}}}
    upgrade(cluster, values)
    manifests = cilium.install(cluster, chart, cluster.plan.nodes, example(PAGE, "chainingTarget"))
    yield
    cluster.kubectl("delete", "-f", "-", stdin=manifests)
    cluster.kubectl("delete", "ciliumnodes", "--all")  # with the blocks that they were given
    for node in cluster.plan.machines:  # too slow for the one second that Cilium gives its own hook
        cluster.on(node, "rm", "-f", "/etc/cni/net.d/05-cilium.conflist")
    for node in cluster.plan.nodes:
        cluster.eventually(lambda node=node: configurations(cluster, node) == ["10-kube-ovn.conflist"], "end of Cilium's file")  # type: ignore[misc]


@pytest.mark.usefixtures("chained")
class TestChained:
    def test_cilium_enforces_ingress_rules(self, cluster: Cluster, namespace: str) -> None:
        places = {"web": "node2", "friend": "node1", "stranger": "node1", "neighbour": "node2"}
        web, friend, *others = cluster.run_pods(namespace, *(server(namespace, name, node) for name, node in places.items()))
        spec = {"selector": {"pod": "web"}, "ports": [{"port": PORT}], "ipFamilyPolicy": "RequireDualStack"}
        cluster.create({"apiVersion": "v1", "kind": "Service", "metadata": {"name": "web", "namespace": namespace}, "spec": spec})
        addresses = [*web.addresses.values(), *cluster.get("service", "web", namespace)["spec"]["clusterIPs"]]
        cluster.settle(namespace)
        for address in addresses:
            for pod in (friend, *others):
                reaches(cluster, pod, address)
        cluster.create(policy(namespace, "web", "Ingress", "friend"))
        cluster.eventually(partial(is_kept_from, cluster, others[0], addresses[0]), "Cilium's policy", 30)
        for address in addresses:
            for pod in others:
                assert is_kept_from(cluster, pod, address)
            assert cluster.hostname(friend, address) == "web"
        assert namespace.replace("-", ".") not in cluster.northbound("list", "ACL"), "OVN has no part in it"

    def test_probes_pass_and_egress_rules_hold_on_the_kernels_datapath(self, cluster: Cluster, namespace: str) -> None:
        if "node2" not in cluster.plan.machines:
            pytest.skip("node2 has the userspace datapath")
        cluster.create(policy(namespace, "web", "Ingress", "friend"), policy(namespace, "friend", "Egress", "web"))
        probed = pod_spec(namespace, "web", node="node2", image=AGNHOST)
        others = server(namespace, "friend", "node2"), server(namespace, "stranger", "node1")
        web, friend, stranger = cluster.run_pods(namespace, probed, *others)
        for family in cluster.families:
            reaches(cluster, friend, web.addresses[family])
            assert is_kept_from(cluster, stranger, web.addresses[family])
            reaches(cluster, web, stranger.addresses[family])
            assert is_kept_from(cluster, friend, stranger.addresses[family])

    def test_our_agent_leaves_ciliums_file_alone(self, cluster: Cluster) -> None:
        before = cluster.on("node2", "cat", "/etc/cni/net.d/05-cilium.conflist")
        assert [plugin["type"] for plugin in json.loads(before)["plugins"]] == ["kube-ovn", "portmap", "cilium-cni"]
        cluster.kubectl("-n", SYSTEM, "delete", "pod", "-l", "app=kube-ovn-cni", "--field-selector=spec.nodeName=node2")
        cluster.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-cni", install.timeout(cluster.plan))
        assert cluster.on("node2", "cat", "/etc/cni/net.d/05-cilium.conflist") == before
        assert configurations(cluster, "node2") == ["05-cilium.conflist", "10-kube-ovn.conflist"]

    def test_values_that_would_put_cilium_aside_are_refused(self, cluster: Cluster) -> None:
        with pytest.raises(CommandFailed, match="comes before Cilium's"):
            install.helm(cluster.plan)


def test_cilium_first_and_ovnloom_for_further_interfaces(cluster: Cluster, chart: Path) -> None:
    upgrade(cluster, yaml.safe_load(example(PAGE, "NON_PRIMARY_CNI")))
    cilium.install(cluster, chart, cluster.plan.nodes, example(PAGE, "clusterPoolIPv4PodCIDRList"))
    with neighbours(cluster) as pods:
        assert pods.b.addresses["4"].startswith("10.244.")
        pods.talk()
