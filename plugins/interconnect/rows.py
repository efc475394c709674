"""The default Vpc's ports on transit switches, and the policies that lead to other clusters. The switches themselves are ovn-ic's."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ovnloom.plugins.interconnect.model import TransitSwitch, router_port, switch_port
from ovnloom.plugins.interconnect.routes import Decision, LocalNetworks
from ovnloom.sdk import MapEntries, Row, RowKey, Value, reserve_priority
from ovnloom.sdk.names import REMOTE_PORT

LEARNED = reserve_priority("Logical_Router_Policy", 29500, "to blocks that other clusters advertise, before any egress path")
MANUAL = reserve_priority("Logical_Router_Policy", 29510, "static routes to other clusters, before any egress path")
SPOOFED = reserve_priority("Logical_Router_Policy", 31220, "from other clusters, with a source address of this one")
ADMITTED = reserve_priority("Logical_Router_Policy", 31210, "from other clusters to what may be advertised")
NOT_ADMITTED = reserve_priority("Logical_Router_Policy", 31200, "from other clusters to anything else")
FIRST_GATEWAY_PRIORITY = 100  # of a Gateway_Chassis


def ports(router: str, zone: str, switch: TransitSwitch, chassis: Sequence[str]) -> Iterator[Row]:
    """*chassis*: the gateways. OVN binds the router's port to the first one that is alive."""
    name = router_port(switch.name, zone)
    columns: dict[str, Value] = {"name": name, "networks": frozenset(switch.addresses), "external_ids": {"lr": router}}
    yield Row("Logical_Router_Port", columns, parent=RowKey("Logical_Router", router).column("ports"))
    for index, gateway in enumerate(chassis):
        columns = {"name": f"{name}-{gateway}", "chassis_name": gateway, "priority": FIRST_GATEWAY_PRIORITY - index}
        yield Row("Gateway_Chassis", columns, parent=RowKey("Logical_Router_Port", name).column("gateway_chassis"))
    columns = {
        "name": switch_port(switch.name, zone),
        "type": "router",
        "addresses": frozenset(["router"]),
        "options": {"router-port": name},
        "external_ids": {"ls": switch.name, **{REMOTE_PORT + port.name: " ".join((port.mac, *port.addresses)) for port in switch.ports}},
    }
    yield Row("Logical_Switch_Port", columns, parent=RowKey("Logical_Switch", switch.name).column("ports"))


def border_policies(router: str, zone: str, switch: TransitSwitch, local: LocalNetworks) -> Iterator[Row]:
    """Outbound, static routes over *switch* win over the policies of gateways, whoever has added them.

    Inbound packets reach only blocks that may be advertised. Those with a source address in a local Subnet are dropped: network policies
    would take them for packets of a Pod or node of this cluster.
    """
    port = router_port(switch.name, zone)
    yield _policy(router, {"priority": MANUAL, "match": f'outport == "{port}"', "action": "allow"})
    own = sorted({one.block for one in local.subnets})
    advertised = sorted({one.block for one in (*local.subnets, *local.routed) if one.advertised})
    for priority, field, blocks, action in ((SPOOFED, "src", own, "drop"), (ADMITTED, "dst", advertised, "allow")):
        for version in (4, 6):
            if listed := ", ".join(str(block) for block in blocks if block.version == version):
                match = f'inport == "{port}" && ip{version}.{field} == {{{listed}}}'
                yield _policy(router, {"priority": priority, "match": match, "action": action})
    yield _policy(router, {"priority": NOT_ADMITTED, "match": f'inport == "{port}"', "action": "drop"})


def learned_route(router: str, decision: Decision) -> Row:
    """A policy rather than a static route, so that it wins over the policies of gateways, and ovn-ic does not advertise it again."""
    columns: dict[str, Value] = {
        "priority": LEARNED,
        "match": f"ip{decision.block.version}.dst == {decision.block}",
        "action": "reroute",
        "nexthops": frozenset(decision.route.next_hops),
        "external_ids": {"az": decision.route.zone},
    }
    return _policy(router, columns)


def advertisement_options(enabled: bool, denied: Iterable[str]) -> MapEntries:
    """ovn-ic learns nothing itself: its one deny list is for both directions, so it could not refuse a block that is also ours."""
    options = {"ic-route-adv": "true" if enabled else "false", "ic-route-learn": "false", "ic-route-denylist": ",".join(denied)}
    return MapEntries(RowKey("NB_Global", "."), "options", options)


def _policy(router: str, columns: dict[str, Value]) -> Row:
    return Row("Logical_Router_Policy", columns, parent=RowKey("Logical_Router", router).column("policies"))
