"""Compares the external_ids of Pods' ports with the desired ones, and returns the operations. Pure."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping

from ovnloom.core.base.renamed import keep_older_names, moved
from ovnloom.core.desired.host import HostState, PortExternalId, Unchanged
from ovnloom.sdk.switch import ovs

MARKED = "ovnloom-wanted"  # in external_ids of an interface: the keys that we set, to remove them later


def external_id_writes(wanted: Collection[HostState], switch: ovs.Switch) -> Iterator[list[ovs.Operation]]:
    """Yields the operations for each interface that differs. Ports that do not exist yet are skipped."""
    kept = {value.port for value in wanted if isinstance(value, Unchanged)}
    by_port: dict[str, dict[str, str]] = {}
    for value in wanted:
        if isinstance(value, PortExternalId):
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


keep_older_names(__name__, **moved("plugins.qos.driver", "netem_removals"))
