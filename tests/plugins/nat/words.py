"""Objects for the tests of this folder."""

from __future__ import annotations

from typing import Any

from ovnloom.sdk.testing import FakeCluster
from tests.copies import default_cluster
from tests.plugins.underlay.objects import manifest, network, subnet, vlan
from tests.plugins.vpc.objects import gateway

EXTERNAL = subnet("external", "10.5.204.0/24", gateway="10.5.204.254", namespaces=[], excludeIps=["10.5.204.1..10.5.204.100"])


def eip(name: str, **spec: Any) -> dict[str, Any]:
    return manifest("OvnEip", name, **spec)


def outside(*objects: Any) -> FakeCluster:
    """A cluster with the Subnet ``external`` on a Vlan whose gateway node is ``n1``, and *objects*."""
    cluster = default_cluster()
    cluster.apply(gateway(1), network(), vlan("office", 204), EXTERNAL, *objects)
    return cluster


def told(cluster: FakeCluster, name: str) -> str:
    """The last thing that the author of the object *name* heard."""
    return next((failure.message for failure in reversed(cluster.failures) if failure.key.name == name), "")
