"""Waits until the gateways that can fail over have left this node. ``ovs-ovn`` runs it before it replaces the switch.

The controller moves them when it sees the new Pod (``sdk.uplinks.switch_restarts``).
"""

from __future__ import annotations

import asyncio
import sys
from collections.abc import AsyncIterator

from ovnloom.core.ovn.remote import Tls
from ovnloom.sdk.internal.ovn.monitor import Conditions, Tables, monitor

COLUMNS = {"Chassis": ["name"], "Port_Binding": ["logical_port", "chassis", "ha_chassis_group"], "HA_Chassis_Group": ["ha_chassis"]}
STAYS = "cr-exit@"  # the gateway of a centralized Subnet: its connections have the node's address
ATTEMPTS = 45  # to reach the southbound database, a second apart
SETTLE = 3.0  # seconds in which all nodes learn of the new gateway


def movable_ports(tables: Tables) -> list[str]:
    """A set with one element is no list."""
    several = {uuid for uuid, group in tables["HA_Chassis_Group"].items() if isinstance(group["ha_chassis"], list) and group["ha_chassis"]}
    here = (port for port in tables["Port_Binding"].values() if port["chassis"] and port["chassis"] in tables["Chassis"])
    names = (port["logical_port"] for port in here if port["ha_chassis_group"] and port["ha_chassis_group"] in several)
    return sorted(name for name in names if not name.startswith(STAYS))


async def drain(remote: str, chassis: str, seconds: float, tls: Tls | None) -> None:
    left: list[str] = []
    try:
        async with asyncio.timeout(seconds):
            async for ports in _hosted(remote, chassis, tls):
                if not ports:
                    break
                if not left:
                    print(f"waiting for gateways to leave this node: {', '.join(ports)}", flush=True)
                left = ports
    except OSError as error:
        why = f"no other node has taken {', '.join(left)}" if left else "the southbound database does not answer"
        print(f"the switch is replaced although it may host gateways: {str(error) or why}")
    else:
        await asyncio.sleep(SETTLE)  # also if there were none: they may just have left


async def _hosted(remote: str, chassis: str, tls: Tls | None) -> AsyncIterator[list[str]]:
    """An upgrade may restart the only member of ovn-central meanwhile, so it tries again."""
    conditions: Conditions = {"Chassis": [["name", "==", chassis]], "Port_Binding": [["type", "==", "chassisredirect"]]}
    for attempts_left in reversed(range(ATTEMPTS)):
        try:
            async for tables in monitor(remote, "OVN_Southbound", COLUMNS, tls, where=lambda _: conditions):
                yield movable_ports(tables)
        except ConnectionError:
            if not attempts_left:
                raise
            await asyncio.sleep(1)


def main(remote: str, chassis: str, seconds: str, *tls: str) -> None:
    """*tls*: key, certificate and authority."""
    asyncio.run(drain(remote, chassis, float(seconds), Tls(*tls) if tls else None))


if __name__ == "__main__":
    main(*sys.argv[1:])
