"""Compares rates, delays, mirrors and external_ids of ports with the desired ones, and returns the operations. Pure.

Rows in ``QoS`` and ``Queue`` are not deleted with the last reference to them, so this module deletes them.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping
from dataclasses import replace
from typing import Any

from ovnloom.agent.switch import ovs
from ovnloom.core.desired.host import HostState, OvsMirror, OvsQos, PortExternalId, Unchanged
from ovnloom.core.kube.names import VENDOR

_OURS = {"vendor": VENDOR}
_NETEM = "linux-netem"
_FIRST_PASS = "recirc_id=0"  # only packets that have not been through connection tracking yet
MARKED = "ovnloom-wanted"  # in external_ids of an interface: the keys that we set, to remove them later


def traffic_writes(wanted: Collection[HostState], switch: ovs.Switch) -> list[list[ovs.Operation]]:
    """The operations for each value that differs, and for those that no plugin returns any more. Each list can be committed alone.

    Ports that do not exist yet are skipped; this is called again when they do.
    """
    kept = frozenset(value.port for value in wanted if isinstance(value, Unchanged))
    units = [
        *_rates({value.port: value for value in wanted if isinstance(value, OvsQos)}, kept, switch),
        *_mirrors({(value.bridge, value.name): value for value in wanted if isinstance(value, OvsMirror)}, kept, switch),
        *_external_ids([value for value in wanted if isinstance(value, PortExternalId)], kept, switch),
    ]
    return [[*unit, ovs.next_cfg()] for unit in units]


def netem_removals(wanted: Collection[HostState], switch: ovs.Switch) -> list[ovs.Operation]:
    """Takes netem off the ports where its settings change: ovs-vswitchd tells the kernel only when the type of a port's QoS does."""
    return [
        _no_rate(port)
        for value in wanted
        if isinstance(value, OvsQos) and value.type == _NETEM and (port := switch.ports.get(value.port))
        if (held := switch.qos.get(port.qos)) and held.type == _NETEM and held.other_config != value.other_config
    ]


def _no_rate(port: ovs.Port) -> ovs.Operation:
    return {"op": "update", "table": "Port", "where": ovs.where_uuid(port.uuid), "row": {"qos": ["set", []]}}


def _rates(wanted: Mapping[str, OvsQos], kept: Collection[str], switch: ovs.Switch) -> Iterator[list[ovs.Operation]]:
    used = set()
    for name, port in switch.ports.items():
        value = wanted.get(name)
        present = switch.qos.get(port.qos)
        if value is None:
            if present is not None and name not in kept and _is_ours(present):
                yield [_no_rate(port)]
            else:
                used.add(port.qos)
        elif present is not None and _is_as_wanted(value, present, switch):
            used.add(port.qos)
        else:
            yield _new_rate(value, port)
    if deletions := _unused_rows(used, switch):
        yield deletions


def _unused_rows(used: Collection[str], switch: ovs.Switch) -> list[ovs.Operation]:
    """Returns the deletions of our rows in ``QoS`` that are not *used*, and of our queues that only those had."""
    rows = []
    needed_queues: set[str] = set()
    for uuid, qos in switch.qos.items():
        if uuid not in used and _is_ours(qos):
            rows.append(("QoS", uuid))
        else:
            needed_queues.update(qos.queues.values())
    for queue in switch.queues.values():
        if queue.uuid not in needed_queues and _is_ours(queue):
            rows.append(("Queue", queue.uuid))
    return [{"op": "delete", "table": table, "where": ovs.where_uuid(uuid)} for table, uuid in rows]


def _is_ours(row: ovs.Qos | ovs.Queue) -> bool:
    """Whether we made *row*, or Kube-OVN did, whose rows have ``iface-id``."""
    return row.external_ids.get("vendor") == VENDOR or "iface-id" in row.external_ids


def _is_as_wanted(value: OvsQos, held: ovs.Qos, switch: ovs.Switch) -> bool:
    queues = {number: switch.queues[uuid].other_config for number, uuid in held.queues.items() if uuid in switch.queues}
    same_ids = held.external_ids == {**_OURS, **value.external_ids}
    return (value.type, value.other_config, value.queues) == (held.type, held.other_config, queues) and same_ids


def _new_rate(value: OvsQos, port: ovs.Port) -> list[ovs.Operation]:
    """Replaces the old rows by new ones. ovs-vswitchd compares their contents, so traffic is not interrupted."""
    ids = ovs.map_of({**_OURS, **value.external_ids})
    made = port.uuid.replace("-", "")
    names = {number: f"queue_{made}_{number}" for number in value.queues}
    operations: list[ovs.Operation] = [
        {
            "op": "insert",
            "table": "Queue",
            "row": {"other_config": ovs.map_of(config), "external_ids": ids},
            "uuid-name": names[number],
        }
        for number, config in value.queues.items()
    ]
    row = {
        "type": value.type,
        "other_config": ovs.map_of(value.other_config),
        "queues": ["map", [[number, ["named-uuid", names[number]]] for number in sorted(names)]],
        "external_ids": ids,
    }
    return [
        *operations,
        {"op": "insert", "table": "QoS", "row": row, "uuid-name": f"qos_{made}"},
        {"op": "update", "table": "Port", "where": ovs.where_uuid(port.uuid), "row": {"qos": ["named-uuid", f"qos_{made}"]}},
    ]


def _mirrors(wanted: Mapping[tuple[str, str], OvsMirror], kept: Collection[str], switch: ovs.Switch) -> Iterator[list[ovs.Operation]]:
    unchanged = {port.uuid for name, port in switch.ports.items() if name in kept}
    held = {
        (bridge.name, mirror.name): mirror
        for bridge in switch.bridges.values()
        for uuid in bridge.mirrors
        if (mirror := switch.mirrors.get(uuid))
    }
    rows = {(value.bridge, row.name): row for value in wanted.values() for row in _mirror_rows(value, unchanged, held, switch)}
    for (bridge, name), row in rows.items():
        old = held.get((bridge, name))
        if old is None or row != replace(old, uuid="", external_ids={}):
            yield _new_mirror(bridge, row, old)
    for key, mirror in held.items():
        selected = mirror.sources | mirror.destinations
        if key not in rows and (mirror.every_port or selected) and mirror.external_ids.get("vendor") == VENDOR and not unchanged & selected:
            # the row stays: if it were deleted, ovs-vswitchd would go on mirroring present connections
            yield [{"op": "update", "table": "Mirror", "where": ovs.where_uuid(mirror.uuid), "row": _selection(ovs.Mirror(""))}]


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
    old = [mirror for name in (received, sent) if (mirror := held.get((value.bridge, name)))]
    ports = frozenset(
        {switch.ports[name].uuid for name in value.ports if name in switch.ports}
        | {port for mirror in old for port in mirror.sources | mirror.destinations if port in unchanged}
    )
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


def _external_ids(wanted: Collection[PortExternalId], kept: Collection[str], switch: ovs.Switch) -> Iterator[list[ovs.Operation]]:
    by_port: dict[str, dict[str, str]] = {}
    for value in wanted:
        by_port.setdefault(value.port, {})[value.external_id] = value.value
    for name, interface in switch.interfaces.items():
        held = interface.external_ids
        if MARKED not in held and name not in by_port:
            continue
        ours = {key: held.get(key, "") for key in held.get(MARKED, "").split(",") if key}
        ids = {**(ours if name in kept else {}), **by_port.get(name, {})}
        if ids != ours:
            yield [ovs.replace_keys("Interface", [["name", "==", name]], "external_ids", ours.keys() | {MARKED}, marked(ids))]


def marked(ids: Mapping[str, str]) -> Mapping[str, str]:
    """*ids* with the key ``MARKED``, which lists them."""
    return {**ids, MARKED: ",".join(sorted(ids))} if ids else {}


def _selection(mirror: ovs.Mirror) -> dict[str, Any]:
    """The columns that say which packets are copied."""
    return {
        "select_all": mirror.every_port,
        "select_src_port": ovs.set_of(mirror.sources),
        "select_dst_port": ovs.set_of(mirror.destinations),
        "filter": ["set", [mirror.filter] if mirror.filter else []],
    }
