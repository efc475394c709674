"""Nodes as ECMP gateways of a Vpc, by OvnEips of the type ``lsp``."""

from __future__ import annotations

from ovnloom.core.kube.names import ANNOTATION
from ovnloom.plugins.nat.model import NODE_GATEWAY_LABEL
from ovnloom.sandbox import datacentre
from ovnloom.sandbox.command import run
from tests.e2e.cluster import AGNHOST, Cluster, namespace_spec, ping, pod_spec, subnet_spec, yaml_stream
from tests.e2e.test_outside import GATEWAY, HOST, custom
from tests.thorough import on_demand

pytestmark = on_demand

NAME, NODES = "e2e-ecmp", ("node2", "node3")
TARGET, SNAT = "172.28.20.254", "172.28.10.150"  # the first is the router in another VLAN
NETWORK = [
    custom("ProviderNetwork", "net1", defaultInterface="eth2"),
    custom("Vlan", NAME, id=10, provider="net1"),
    subnet_spec("external", "172.28.10.0/24", vlan=NAME, gateway=GATEWAY, excludeIps=["172.28.10.1..172.28.10.99", HOST]),
    namespace_spec(NAME),
    custom("Vpc", NAME, namespaces=[NAME], enableExternal=True, enableBfd=True),  # without a static route: only the gateways lead out
    subnet_spec(f"{NAME}-inside", "10.223.0.0/24", vpc=NAME, namespaces=[NAME], enableEcmp=True),
]
RULES = [
    custom("OvnSnatRule", NAME, ovnEip=NAME, vpcSubnet=f"{NAME}-inside"),
    custom("OvnEip", NAME, v4Ip=SNAT),
    *(custom("OvnEip", node, type="lsp") for node in NODES),
]


def test_each_gateway_can_carry_all_traffic(cluster: Cluster) -> None:
    def set_port_of_switch(node: str, state: str) -> None:
        run(datacentre.on_host(cluster.plan, "switch", "ip", "link", "set", node, state), timeout=60)

    def labels() -> set[str | None]:
        return {cluster.get("nodes", node)["metadata"]["labels"].get(NODE_GATEWAY_LABEL) for node in NODES}

    def works_with(*nodes: str) -> None:
        def ready() -> tuple[str, ...]:
            return tuple(node for node in NODES if cluster.get("ovn-eips", node).get("status", {}).get("ready"))

        cluster.eventually(lambda: ready() == nodes, f"just {nodes} as ready gateways")
        cluster.settle()
        cluster.answers(client, ping(TARGET), times=8)

    cluster.kubectl("label", "node", "node1", f"{ANNOTATION}external-gw=true")
    try:
        cluster.create(*NETWORK)
        [client] = cluster.run_pods(NAME, pod_spec(NAME, "client", node="node2", image=AGNHOST))
        cluster.create(*reversed(RULES))
        works_with(*NODES)
        assert labels() == {"true"}
        for dead, other in (NODES, NODES[::-1]):
            set_port_of_switch(dead, "down")
            try:
                works_with(other)
            finally:
                set_port_of_switch(dead, "up")
            works_with(*NODES)
    finally:
        for objects in (RULES, NETWORK):
            cluster.kubectl("delete", "--ignore-not-found", "-f", "-", stdin=yaml_stream(objects))
        cluster.kubectl("label", "node", "node1", f"{ANNOTATION}external-gw-")
    cluster.eventually(lambda: labels() == {"false"}, "the label false on the former gateways")
    cluster.kubectl("label", "node", *NODES, f"{NODE_GATEWAY_LABEL}-")
