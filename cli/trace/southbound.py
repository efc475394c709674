"""Runs ovn-trace on the part of the southbound database that one packet can meet. By itself it loads and parses every logical flow.

The answer is that of the whole database. A packet has only addresses that it started with or that an action gave it, and ovn-trace prints
both, as it does each datapath that the packet enters. So a flow is left out only if it requires an address that was never printed. When
ovn-trace prints a new address or datapath, their flows are added and it runs again.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping
from dataclasses import replace
from typing import Any

from ovnloom.cli.trace.live import Database, TraceFailed
from ovnloom.cli.trace.mentions import addresses_in, macs_in
from ovnloom.cli.trace.relay import Conditions, relayed
from ovnloom.cli.trace.scan import scan
from ovnloom.core.base import net
from ovnloom.core.base.net import Address
from ovnloom.sdk.internal.ovn.query import rows, select

MAX_RUNS = 6
_UNSET = "0.0.0.0 :: 00:00:00:00:00:00"  # what a field has before anything sets it
_BRACKETS = re.compile(r'"[^"]*"|\([^()"]*\)')
_REQUIREMENT = re.compile(r"(?:eth\.src|eth\.dst|ip[46]\.src|ip[46]\.dst|arp\.tpa|nd\.target|reg0|xxreg0) == ([0-9a-fA-F.:]+)")
_QUOTED = re.compile(r'"([^"]*)"')
_ENTERED = re.compile(r'gress\(dp="([^"]*)"')
_FLOODED = re.compile(r'multicast\(dp="[^"]*", mcgroup="(?!_MC_unknown")')
_OWN_PACKET = re.compile(r"^\s*(?:arp|nd_ns) \{", re.MULTILINE)  # a router asks for a neighbour, and the trace ends


class SouthboundExcerpt:
    """Stands in for *database*. *expected*: the names of the datapaths that the packet should pass, and a text with its addresses there.

    They only save runs.
    """

    def __init__(self, database: Database, datapaths: Iterable[str], addresses: str) -> None:
        self._database, self._expected = database, set(datapaths)
        self._known = _addresses(f"{_UNSET} {addresses}")
        self._datapaths: dict[str, list[str]] = {}  # the UUIDs of those whose flows are read, by name
        self._groups: set[str] = set()  # of datapaths, whose flows are read
        self._flows: set[str] = set()  # UUIDs
        self._left_out: set[Address | str] = set()  # what the other flows require
        self._ports: set[str] = set()  # that the packet or a flow names
        self.is_whole = False  # the excerpt was not enough

    async def run(self, program: str, *arguments: str) -> str:
        """Returns what *program* prints. ovn-sbctl sees the flows that ovn-trace has seen. Raises ``TraceFailed``."""
        if not self.is_whole:
            try:
                printed = await (self._trace(*arguments) if program == "ovn-trace" else self._run(program, *arguments))
            except (OSError, TraceFailed):  # if it is not the relay's fault, the program says below what is wrong
                printed = None
            if printed is not None:
                return printed
        self.is_whole = True
        return await self._database.run(program, *arguments)

    async def _trace(self, *arguments: str) -> str | None:
        """Returns ``None`` if only the whole database can answer. The last two *arguments* are the datapath and the packet."""
        self._known |= _addresses(" ".join(arguments))
        self._ports.update(_QUOTED.findall(arguments[-1]))
        entered = {arguments[-2], *self._expected}
        for _ in range(MAX_RUNS):
            for name in sorted(entered - self._datapaths.keys()):
                await self._read_datapath(name)
            printed = await self._run("ovn-trace", *arguments)
            way = _OWN_PACKET.split(printed)[0]
            entered = set(_ENTERED.findall(way))
            if _FLOODED.search(way) or any(self._datapaths.get(name) == [] for name in entered):  # it shortens some names
                return None
            revealed = _addresses(way) - self._known
            self._known |= revealed
            if not revealed.isdisjoint(self._left_out):
                self._forget_flows()
            elif entered <= self._datapaths.keys():
                return printed
        return None

    def _forget_flows(self) -> None:
        self._datapaths.clear()
        self._groups.clear()
        self._flows.clear()
        self._left_out.clear()

    async def _run(self, program: str, *arguments: str) -> str:
        async with relayed(self._database.remote, self._database.tls, self._conditions(), self._database.folder) as remote:
            return await replace(self._database, remote=remote, tls=None).run(program, *arguments)

    def _conditions(self) -> Conditions:
        datapaths = [uuid for uuids in self._datapaths.values() for uuid in uuids]
        return {
            "Logical_Flow": [["_uuid", "==", ["uuid", uuid]] for uuid in self._flows],
            "Port_Binding": [["type", "!=", ""], ["mac", "includes", "unknown"], *(["logical_port", "==", name] for name in self._ports)],
            "Multicast_Group": [["datapath", "==", ["uuid", uuid]] for uuid in datapaths],
        }

    async def _read_datapath(self, name: str) -> None:
        """Raises ``ConnectionError``."""
        found = await self._select("Datapath_Binding", ["_uuid"], ["external_ids", "includes", ["map", [["name", name]]]])
        self._datapaths[name] = [row["_uuid"] for row in found]
        for uuid in self._datapaths[name]:
            await self._read_flows("logical_datapath", uuid)
            for group in await self._select("Logical_DP_Group", ["_uuid"], ["datapaths", "includes", ["uuid", uuid]]):
                if group["_uuid"] not in self._groups:
                    self._groups.add(group["_uuid"])
                    await self._read_flows("logical_dp_group", group["_uuid"])

    async def _read_flows(self, column: str, uuid: str) -> None:
        for row in await self._select("Logical_Flow", ["_uuid", "match", "actions"], [column, "==", ["uuid", uuid]]):
            required = required_address(row["match"])
            if required is None or required in self._known:
                self._flows.add(row["_uuid"])
                self._ports.update(_QUOTED.findall(row["match"]), _QUOTED.findall(row["actions"]))
            else:
                self._left_out.add(required)

    async def _select(self, table: str, columns: list[str], condition: list[Any]) -> Iterable[Mapping[str, Any]]:
        found = await scan(self._database.remote, "OVN_Southbound", select(table, columns, [condition]), self._database.tls)
        return rows({"rows": found})


def required_address(match: str) -> Address | str | None:
    """Returns an IP or MAC address without which no packet meets *match* (ovn-sb(5), "Logical_Flow"), if it plainly has one."""
    outermost, count = match, 1
    while count:
        outermost, count = _BRACKETS.subn("_", outermost)
    if "||" in outermost or "/*" in match or "//" in match:  # alternatives, or comments
        return None
    for term in outermost.split("&&"):
        if requirement := _REQUIREMENT.fullmatch(term.strip()):
            return net.literal(requirement[1]) or next(iter(macs_in(requirement[1])), None)
    return None


def _addresses(text: str) -> set[Address | str]:
    return {*addresses_in(text), *macs_in(text)}
