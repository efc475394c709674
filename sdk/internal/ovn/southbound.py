"""Reads the southbound database: chassis, port bindings, and how far the configuration is applied.

Source: ovn-sb(5) (``Chassis``, ``Chassis_Private``, ``Encap``, ``Port_Binding``, ``SB_Global``), ovn-nb(5) (``NB_Global``).
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Mapping, Sequence
from dataclasses import dataclass, field
from itertools import chain

from ovnloom.core.ovn.remote import Tls, transact
from ovnloom.sdk.internal.ovn.query import rows, select

_SETS = ("encaps", "chassis", "up")


@dataclass(frozen=True, slots=True)
class Encap:
    """The end of a tunnel: *type* is ``geneve`` or ``vxlan``."""

    type: str
    address: str


@dataclass(frozen=True, slots=True)
class Chassis:
    """A node in OVN. *nb_cfg* is the generation that its ovn-controller has installed; *at* when it did, in ms since the epoch."""

    name: str
    hostname: str
    encaps: tuple[Encap, ...]
    nb_cfg: int = 0
    at: int = 0
    external_ids: Mapping[str, str] = field(default_factory=dict)


@dataclass(frozen=True, slots=True)
class Binding:
    """Where a port is bound: the name of the *chassis*; empty: nowhere."""

    port: str
    chassis: str
    up: bool


@dataclass(frozen=True, slots=True)
class Southbound:
    """*nb_cfg*: the generation that ovn-northd has compiled."""

    nb_cfg: int
    chassis: tuple[Chassis, ...]
    bindings: Mapping[str, Binding]


async def southbound(remote: str, ports: Sequence[str], tls: Tls | None) -> Southbound:
    """All chassis of this cluster, and the bindings of *ports* that there are. Raises ``ConnectionError``."""
    tables = {
        "SB_Global": ["nb_cfg"],
        "Chassis": ["_uuid", "name", "hostname", "encaps", "external_ids", "other_config"],
        "Encap": ["_uuid", "type", "ip"],
        "Chassis_Private": ["name", "nb_cfg", "nb_cfg_timestamp"],
    }
    selects = [select(table, columns) for table, columns in tables.items()]
    selects += [select("Port_Binding", ["logical_port", "chassis", "up"], [["logical_port", "==", port]]) for port in ports]
    answers = [list(rows(result, _SETS)) for result in await transact(remote, "OVN_Southbound", selects, tls)]
    of_all, chassis, encaps, private = answers[:4]
    by_uuid = {row["_uuid"]: Encap(row["type"], row["ip"]) for row in encaps}
    progress = {row["name"]: row for row in private}
    names = {row["_uuid"]: row["name"] for row in chassis}
    all_chassis = []
    for row in chassis:
        if row["other_config"].get("is-remote") == "true":  # a gateway of another cluster, which may have the name of one of our nodes
            continue
        ends = tuple(sorted((by_uuid[uuid] for uuid in row["encaps"]), key=lambda e: (e.type, e.address)))
        cfg = progress.get(row["name"], {})
        all_chassis.append(
            Chassis(row["name"], row["hostname"], ends, cfg.get("nb_cfg", 0), cfg.get("nb_cfg_timestamp", 0), dict(row["external_ids"]))
        )
    bindings = {}
    for row in chain.from_iterable(answers[4:]):
        holder = next((names.get(uuid, uuid) for uuid in row["chassis"]), "")
        bindings[row["logical_port"]] = Binding(row["logical_port"], holder, True in row["up"])
    return Southbound(next((row["nb_cfg"] for row in of_all), 0), tuple(all_chassis), bindings)


async def delete_chassis(remote: str, names: Iterable[str], tls: Tls | None) -> None:
    """Deletes chassis and their tunnels, as ``ovn-sbctl chassis-del`` does. Raises ``ConnectionError``.

    An ovn-controller that still runs adds its chassis again.
    """
    await transact(
        remote,
        "OVN_Southbound",
        [{"op": "delete", "table": table, "where": [["name", "==", name]]} for name in names for table in ("Chassis", "Chassis_Private")],
        tls,
    )


def southbound_of_environment() -> tuple[str, Tls | None] | None:
    """Where the southbound database is, as the chart tells the controller, and the certificate for it. ``None``: nobody said it.

    ```python
    from functools import partial

    from ovnloom.sdk import Plugin, hookimpl
    from ovnloom.sdk.ovn import southbound, southbound_of_environment


    async def count_chassis(remote, tls, context):
        print(len((await southbound(remote, (), tls)).chassis))


    class Counting(Plugin):
        @hookimpl
        def workers(self):
            database = southbound_of_environment()
            return [partial(count_chassis, *database)] if database else []
    ```
    """
    if not (remote := os.environ.get("OVNLOOM_SB")):
        return None
    folder = os.environ.get("OVNLOOM_TLS")
    return remote, Tls(f"{folder}/key", f"{folder}/cert", f"{folder}/cacert") if folder else None


async def northbound_generation(remote: str, tls: Tls | None) -> int:
    """The generation that was asked for last (``NB_Global.nb_cfg``). Raises ``ConnectionError``."""
    [result] = await transact(remote, "OVN_Northbound", [select("NB_Global", ["nb_cfg"])], tls)
    return next((int(row["nb_cfg"]) for row in rows(result)), 0)


async def generation_asked_at(remote: str, tls: Tls | None) -> int:
    """When ovn-northd passed the last generation on, in milliseconds since the epoch. Raises ``ConnectionError``."""
    [result] = await transact(remote, "OVN_Northbound", [select("NB_Global", ["nb_cfg_timestamp"])], tls)
    return next((int(row["nb_cfg_timestamp"]) for row in rows(result)), 0)
