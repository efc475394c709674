"""Waits until the gateways that can fail over have left this node. ``ovs-ovn`` runs it before it replaces the switch.

The controller moves them when it sees the new Pod (``sdk.uplinks.switch_restarts``).
"""

from __future__ import annotations

import asyncio
import sys

from ovnloom.core.ovn.remote import Tls
from ovnloom.sdk.internal.ovn.monitor import Conditions, Tables, monitor

COLUMNS = {"Chassis": ["name"], "Port_Binding": ["logical_port", "chassis", "ha_chassis_group"], "HA_Chassis_Group": ["ha_chassis"]}
STAYS = "cr-exit@"  # the gateway of a centralized Subnet: its connections have the node's address
SETTLE = 3.0  # seconds in which all nodes learn of the new gateway


def movable_ports(tables: Tables) -> list[str]:
    """A set with one element is no list."""
    several = {uuid for uuid, group in tables["HA_Chassis_Group"].items() if isinstance(group["ha_chassis"], list) and group["ha_chassis"]}
    here = (port for port in tables["Port_Binding"].values() if port["chassis"] and port["chassis"] in tables["Chassis"])
    names = (port["logical_port"] for port in here if port["ha_chassis_group"] and port["ha_chassis_group"] in several)
    return sorted(name for name in names if not name.startswith(STAYS))


async def drain(remote: str, chassis: str, seconds: float, tls: Tls | None) -> None:
    conditions: Conditions = {"Chassis": [["name", "==", chassis]], "Port_Binding": [["type", "==", "chassisredirect"]]}
    left: list[str] = []
    try:
        async with asyncio.timeout(seconds):
            async for tables in monitor(remote, "OVN_Southbound", COLUMNS, tls, where=lambda _: conditions):
                before, left = left, movable_ports(tables)
                if not left:
                    break
                if not before:
                    print(f"waiting for gateways to leave this node: {', '.join(left)}", flush=True)
    except OSError as error:
        print(f"the switch is replaced although it may host gateways: {str(error) or 'no other node has taken ' + ', '.join(left)}")
    else:
        await asyncio.sleep(SETTLE)  # also if there were none: they may just have left


def main(remote: str, chassis: str, seconds: str, *tls: str) -> None:
    """*tls*: key, certificate and authority."""
    asyncio.run(drain(remote, chassis, float(seconds), Tls(*tls) if tls else None))


if __name__ == "__main__":
    main(*sys.argv[1:])
