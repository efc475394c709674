"""Many Vpcs with external ports: their broadcasts, and how many the gateway nodes can carry."""

from __future__ import annotations

import math
from collections.abc import Iterator

from ovnloom.plugins.vpc.model import VPCS, Vpc
from ovnloom.sdk import SUBNETS, MapEntries, RowKey, Subnet, View, register_limit
from ovnloom.sdk.names import ADDRESS_RECORD, ANNOTATION

GATEWAY_LABEL = ANNOTATION + "external-gw"  # "true" on the gateway nodes of external ports
WANTS_PORTS, HAS_PORTS = "wants external ports", "has external ports"  # indexes of Vpcs
# A port has an active gateway and standbys. Each of them has all flows of the Vpc, and recomputes them in every failover.
MOST_GATEWAYS, FEWEST_GATEWAYS = 5, 2
MANY_VPCS = 100  # with more, a port has the fewest
_GLOBAL, _ONE_STANDBY = RowKey("NB_Global", "."), "ovnloom-one-standby"
MAX_ROUTERS = register_limit("Vpc", "spec.enableExternal", "Vpcs for each gateway node, standbys included", 400)
# A broadcast costs the switch about 27 lookups for each router and 15 for each Pod of the node, and may take 4,096.
MOST_FLOODED = 32  # routers on one Vlan


def without_flooding(subnet: Subnet, view: View) -> Iterator[MapEntries]:
    """Keeps broadcasts from the routers of an external Subnet if its Vlan has many. One frame visits all switches of the Vlan."""
    name, vlan = subnet.metadata.name, subnet.spec.vlan
    routers = sum(view.count(VPCS, "external subnet", other.metadata.name) for other in view.scan(SUBNETS, "on vlan", vlan))
    if routers > MOST_FLOODED and view.applied_subnet(name):
        yield MapEntries(RowKey("Logical_Switch", name), "other_config", {"broadcast-arps-to-all-routers": "false"})


def standby_policy(view: View) -> Iterator[MapEntries]:
    """Tells the Vpcs whether there are many, so that they need not read each other."""
    if view.count(VPCS, WANTS_PORTS, "true") > MANY_VPCS:
        yield MapEntries(_GLOBAL, "external_ids", {_ONE_STANDBY: "true"})


def gateways_per_port(view: View) -> int:
    return FEWEST_GATEWAYS if _ONE_STANDBY in view.map_entries(_GLOBAL, "external_ids") else MOST_GATEWAYS


def why_no_room(vpc: Vpc, gateway_nodes: int, view: View) -> str:
    """Says why the gateway nodes cannot take *vpc*, which has no external port yet; empty if they can. Older Vpcs come first."""
    room, wanting = _room(gateway_nodes), view.count(VPCS, WANTS_PORTS, "true")
    if wanting <= room:
        return ""
    if view.count(VPCS, HAS_PORTS, "true") < room and _ahead_of(vpc, view) < room:
        return ""
    return f"the gateway nodes are full, with {room} Vpcs; {_advice(wanting, gateway_nodes)}"


def why_overloaded(gateway_nodes: int, view: View) -> str:
    """Says that more Vpcs have their ports than there is room for, as after gateway nodes were removed; empty otherwise."""
    room, having = _room(gateway_nodes), view.count(VPCS, HAS_PORTS, "true")
    if having <= room:
        return ""
    return f"the gateway nodes have room for {room} Vpcs but carry more, and may run out of memory; {_advice(having, gateway_nodes)}"


def has_ports(vpc: Vpc) -> bool:
    """Returns whether *vpc* wants external ports, and has recorded the address of one."""
    return vpc.spec.enable_external and any(name.startswith(ADDRESS_RECORD) for name in vpc.metadata.annotations)


def _room(gateway_nodes: int) -> int:
    return MAX_ROUTERS.most * max(gateway_nodes, FEWEST_GATEWAYS) // FEWEST_GATEWAYS


def _advice(vpcs: int, gateway_nodes: int) -> str:
    missing = math.ceil(vpcs * FEWEST_GATEWAYS / MAX_ROUTERS.most) - gateway_nodes
    return f"add {missing} more with the label {GATEWAY_LABEL}=true"


def _ahead_of(vpc: Vpc, view: View) -> int:
    """Counts the Vpcs that have their ports, or have waited longer."""
    return sum(has_ports(other) or _age(other) < _age(vpc) for other in view.scan(VPCS, WANTS_PORTS, "true"))


def _age(vpc: Vpc) -> tuple[str, str]:
    return vpc.metadata.creation_timestamp or "", vpc.metadata.name
