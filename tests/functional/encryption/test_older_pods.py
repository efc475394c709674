"""A Pod that started before the MTU was lowered is told, by what the node's switch knows of its link."""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

import pytest

from ovnloom.plugins.encryption.older_pods import warn_older_pods
from ovnloom.sdk import Plugin, hookimpl
from ovnloom.sdk.names import POD_MTU
from ovnloom.sdk.node import NodeWorker
from ovnloom.sdk.testing import cluster_with, node, pod
from tests.agent.conftest import a_node
from tests.agent.node import Node, sh

__all__ = ["a_node"]
pytestmark = pytest.mark.node


def test_only_a_pod_with_a_larger_mtu_is_told(a_node: Node) -> None:
    class Watching(Plugin):
        @hookimpl
        def node_workers(self) -> Iterable[NodeWorker]:
            return [partial(warn_older_pods, folder=a_node.home)]

    cluster = cluster_with()
    cluster.apply(node(annotations={POD_MTU: "1320"}))
    for name, mtu in (("old", 1400), ("new", 1320)):
        cluster.apply(pod(name))
        sh("ip", "link", "add", name, "mtu", str(mtu), "type", "veth")
        a_node.vsctl("add-port", "br-int", name, "--", "set", "Interface", name, f"external_ids:iface-id={name}.default")
    told = cluster.run_node_workers(Watching)
    assert told == ["the Pod has the MTU 1400, but newer ones have 1320 and lose its larger packets; restart it"]
