"""Objects and answers for the tests of this folder."""

from __future__ import annotations

from typing import Any

from ovnloom.plugins.loadbalancer.model import SERVICES
from ovnloom.sdk import IPS
from ovnloom.sdk.names import LOAD_BALANCER_CLASS
from ovnloom.sdk.testing import FakeCluster, pod
from tests.copies import built_once, default_cluster
from tests.plugins.service.words import endpoint, piece, service
from tests.plugins.vpc.objects import gateway, manifest, physical

FIRST, FIRST6, CHOSEN = "10.5.204.103", "fd00:204::4", "10.5.204.150"  # the routers of two Vpcs have those before the first
GATEWAY, GATEWAY6 = "10.5.204.254", "fd00:204::1"
DUAL = ["10.96.0.20", "fd00:96::20"]
EXTERNAL = physical(cidr="10.5.204.0/24,fd00:204::/64", gateway=f"{GATEWAY},{GATEWAY6}", excludeIps=["10.5.204.1..10.5.204.100"])
BLUE = [
    manifest("Vpc", "blue", enableExternal=True),
    manifest("Subnet", "inside", vpc="blue", cidrBlock="10.66.0.0/24,fd00:66::/64", namespaces=["blue"]),
]


@built_once
def _with_ipv4_endpoints() -> FakeCluster:
    cluster = default_cluster()
    cluster.apply(gateway(1), *EXTERNAL, manifest("Vpc", "ovn-cluster", enableExternal=True), *BLUE)
    cluster.apply(pod("web"), pod("web", "blue"))
    cluster.apply(piece(endpoint("10.16.0.2", "web")), piece(endpoint("10.66.0.2", "web"), namespace="blue"))
    return cluster


def connected(*objects: Any) -> FakeCluster:
    """The default Vpc and Vpc ``blue`` in the Subnet ``external``. In each a Pod ``web`` is the endpoint of a Service of that name."""
    cluster = _with_ipv4_endpoints()
    cluster.apply(piece(endpoint("fd00:66::2", "web"), namespace="blue", name="web-6"), *objects)
    return cluster


def balanced(name: str = "web", namespace: str = "default", annotations: dict[str, Any] | None = None, **spec: Any) -> dict[str, Any]:
    """A Service of our class."""
    made = service(name, namespace, **{"type": "LoadBalancer", "loadBalancerClass": LOAD_BALANCER_CLASS, "clusterIP": DUAL[0], **spec})
    made["metadata"]["annotations"] = annotations or {}
    return made


def ingress(cluster: FakeCluster, name: str = "web", namespace: str = "default") -> list[str]:
    return [one.ip for one in cluster.get(SERVICES, name, namespace).status.load_balancer.ingress]


def records(cluster: FakeCluster) -> list[str]:
    """The addresses in the IP objects of Services."""
    return sorted(ip.spec.ip_address for ip in cluster.caches[IPS.resource].all() if ip.spec.pod_type == "Service")  # type: ignore[attr-defined]


def on_router(cluster: FakeCluster, vpc: str = "ovn-cluster") -> dict[str, str]:
    """The VIPs that the router of *vpc* balances, with their backends."""
    attached = cluster.rows("Logical_Router")[vpc]["load_balancer"]
    return {vip: to for row in cluster.rows("Load_Balancer").values() if row.uuid in attached for vip, to in row["vips"].items()}


def told(cluster: FakeCluster, name: str = "web") -> str:
    """The last thing that the author of the Service *name* heard."""
    return next((one.message for one in reversed(cluster.failures) if (one.key.resource, one.key.name) == ("services", name)), "")
