"""The node driver for ``OvsMirror``."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from ovnloom.sdk.drivers import DriverContext, NodeDriver, Wanted
from ovnloom.sdk.names import VENDOR
from ovnloom.sdk.node import OvsMirror
from ovnloom.sdk.switch import ovs

_OURS = {"vendor": VENDOR}
_FIRST_PASS = "recirc_id=0"  # only packets that have not been through connection tracking yet


class MirrorDriver(NodeDriver):
    applies = (OvsMirror,)

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self._ports: list[str] = []
        context.switch.watch(self._seen, context.recheck)

    def _seen(self) -> object:
        switch = self.context.switch
        return switch.traffic_changes, [switch.ports.get(name) for name in self._ports]

    async def apply(self, wanted: Wanted) -> None:
        switch = self.context.switch
        mirrors = {(value.bridge, value.name): value for value in wanted.of(OvsMirror)}
        self._ports = []
        for mirror in mirrors.values():
            self._ports += [mirror.output, *mirror.ports]
        await switch.commit_each("mirrors", _mirrors(mirrors, wanted.unchanged_ports, switch))


def _mirrors(wanted: Mapping[tuple[str, str], OvsMirror], kept: Collection[str], switch: ovs.Switch) -> Iterator[list[ovs.Operation]]:
    unchanged = {port.uuid for name, port in switch.ports.items() if name in kept}
    held = _held_mirrors(switch)
    rows = {}
    for value in wanted.values():
        for row in _mirror_rows(value, unchanged, held, switch):
            rows[value.bridge, row.name] = row
    for (bridge, name), row in rows.items():
        old = held.get((bridge, name))
        if old is None or row != replace(old, uuid="", external_ids={}):
            yield _new_mirror(bridge, row, old)
    for key, mirror in held.items():
        selected = mirror.sources | mirror.destinations
        if key not in rows and (mirror.every_port or selected) and mirror.external_ids.get("vendor") == VENDOR and not unchanged & selected:
            # the row stays: if it were deleted, ovs-vswitchd would go on mirroring present connections
            yield [{"op": "update", "table": "Mirror", "where": ovs.where_uuid(mirror.uuid), "row": _selection(ovs.Mirror(""))}]


def _held_mirrors(switch: ovs.Switch) -> dict[tuple[str, str], ovs.Mirror]:
    """Returns the switch's mirrors by bridge and name."""
    held = {}
    for bridge in switch.bridges.values():
        for uuid in bridge.mirrors:
            if mirror := switch.mirrors.get(uuid):
                held[bridge.name, mirror.name] = mirror
    return held


def _mirror_rows(
    value: OvsMirror, unchanged: Collection[str], held: Mapping[tuple[str, str], ovs.Mirror], switch: ovs.Switch
) -> list[ovs.Mirror]:
    """The rows for *value*: one for what its ports receive, and one for what they send, because only that needs a filter.

    Open vSwitch takes a packet that returns from connection tracking for one that the port sends again.
    """
    if value.output not in switch.ports or value.bridge not in switch.bridges:
        return []
    received, sent, output = value.name, f"{value.name}-sent", switch.ports[value.output].uuid
    if value.every_port:
        return [ovs.Mirror("", received, every_port=True, output=output, filter=_FIRST_PASS)]
    ports = frozenset(switch.ports[name].uuid for name in value.ports if name in switch.ports)
    for name in (received, sent):
        if old := held.get((value.bridge, name)):
            ports |= (old.sources | old.destinations).intersection(unchanged)
    return [
        ovs.Mirror("", received, destinations=ports, output=output),
        ovs.Mirror("", sent, sources=ports, output=output, filter=_FIRST_PASS),
    ]


def _new_mirror(bridge: str, new: ovs.Mirror, old: ovs.Mirror | None) -> list[ovs.Operation]:
    row = {
        **_selection(new),
        "output_port": ["uuid", new.output],
        "external_ids": ovs.map_of({**(old.external_ids if old else {}), **_OURS}),
    }
    if old:
        return [{"op": "update", "table": "Mirror", "where": ovs.where_uuid(old.uuid), "row": row}]
    made = f"mirror_{new.name.encode().hex()}"
    insert = {"op": "insert", "table": "Mirror", "row": {"name": new.name, **row}, "uuid-name": made}
    mutation = ["mirrors", "insert", ["named-uuid", made]]
    return [insert, {"op": "mutate", "table": "Bridge", "where": [["name", "==", bridge]], "mutations": [mutation]}]


def _selection(mirror: ovs.Mirror) -> dict[str, Any]:
    """The columns that say which packets are copied."""
    return {
        "select_all": mirror.every_port,
        "select_src_port": ovs.set_of(mirror.sources),
        "select_dst_port": ovs.set_of(mirror.destinations),
        "filter": ["set", [mirror.filter] if mirror.filter else []],
    }
