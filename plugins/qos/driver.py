"""The node driver for ``OvsQos``. Rows in ``QoS`` and ``Queue`` are not deleted with the last reference to them, so it deletes them."""

from __future__ import annotations

from collections.abc import Collection, Iterable, Iterator, Mapping
from contextlib import suppress

from ovnloom.sdk.drivers import DriverContext, NodeDriver, Wanted
from ovnloom.sdk.names import VENDOR
from ovnloom.sdk.node import OvsQos
from ovnloom.sdk.switch import ovs, vswitchd

NETEM_WAIT = 5.0  # seconds for ovs-vswitchd to take netem off a port
_OURS = {"vendor": VENDOR}
_NETEM = "linux-netem"


class QosDriver(NodeDriver):
    applies = (OvsQos,)

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self._ports: Collection[str] = ()
        context.switch.watch(self._seen, context.recheck)

    def _seen(self) -> object:
        switch = self.context.switch
        return switch.traffic_changes, [switch.ports.get(name) for name in self._ports]

    async def apply(self, wanted: Wanted) -> None:
        """A rate that the switch refuses keeps no other from being applied."""
        switch = self.context.switch
        rates = {value.port: value for value in wanted.of(OvsQos)}
        self._ports = rates.keys()
        if removals := netem_removals(rates.values(), switch):
            await switch.commit([*removals, ovs.next_cfg()])
            with suppress(vswitchd.SwitchAway):
                await vswitchd.wait_until_current(switch.endpoint, NETEM_WAIT)
        await switch.commit_each("qos", _rates(rates, wanted.unchanged_ports, switch))


def netem_removals(wanted: Iterable[OvsQos], switch: ovs.Switch) -> list[ovs.Operation]:
    """Takes netem off the ports where its settings change: ovs-vswitchd tells the kernel only when the type of a port's QoS does."""
    removals = []
    for value in wanted:
        port = switch.ports.get(value.port)
        if port is None or value.type != _NETEM:
            continue
        held = switch.qos.get(port.qos)
        if held and held.type == _NETEM and held.other_config != value.other_config:
            removals.append(_no_rate(port))
    return removals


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
