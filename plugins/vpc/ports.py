"""Indexes that find Vpcs by their peering ports and external ports. ``view.vpc_ports`` keeps the names unique with them."""

from __future__ import annotations

from collections.abc import Callable, Iterable, Mapping

from ovnloom.plugins.vpc.crowds import HAS_PORTS, WANTS_PORTS, has_ports
from ovnloom.plugins.vpc.model import Vpc
from ovnloom.sdk import ClusterConfig
from ovnloom.sdk.names import router_port, switch_port


def indexes(cluster: ClusterConfig) -> Mapping[str, Callable[[Vpc], Iterable[str]]]:
    def external_subnets(vpc: Vpc) -> Iterable[str]:
        enabled = vpc.spec.enable_external or vpc.metadata.name == cluster.router  # a ConfigMap may connect the default Vpc
        return (cluster.external_subnet, *vpc.spec.extra_external_subnets) if enabled else ()

    def peers(vpc: Vpc) -> Iterable[str]:
        return (peering.remote_vpc for peering in vpc.spec.vpc_peerings)

    return {
        "external subnet": external_subnets,
        WANTS_PORTS: lambda vpc: ["true"] if vpc.spec.enable_external else [],
        HAS_PORTS: lambda vpc: ["true"] if has_ports(vpc) else [],
        "router port": lambda vpc: [router_port(vpc.metadata.name, other) for other in (*peers(vpc), *external_subnets(vpc))],
        "switch port": lambda vpc: [switch_port(subnet, vpc.metadata.name) for subnet in external_subnets(vpc)],
    }
