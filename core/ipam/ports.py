"""Reads addresses from the northbound database: those of switch ports, and the MACs of router ports."""

from __future__ import annotations

from collections.abc import Callable, Iterator, Mapping
from typing import NamedTuple, cast

from ovnloom.core.base.net import address as normal
from ovnloom.core.base.net import is_address, network
from ovnloom.core.desired.values import Row, SubnetAddresses
from ovnloom.core.kube.names import GATEWAY_ID, RETIRING_BLOCKS, VENDOR, VPC_ID, localnet_port, router_port
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.replica import Replica
from ovnloom.core.ovn.schema import OWNER_TAG, derived_mac

PORT_TABLE = "Logical_Switch_Port"
ROUTER_PORT_TABLE = "Logical_Router_Port"


class Port(NamedTuple):
    """A switch port in the live database; *ours*: it has an owner tag, with the *uid* of its object, or Kube-OVN's ``vendor``."""

    name: str
    switch: str
    addresses: tuple[str, ...]
    ours: bool
    mac: str = ""
    uid: str = ""


def ports(replica: Replica, known: Callable[[str], object] = lambda name: None) -> list[Port]:
    """The ports with addresses of their own; router ports and those that OVN addresses by itself are none. Without *known* ones."""
    listed = []
    for uuid, row in replica.table(PORT_TABLE).items():
        if known(str(row["name"])):
            continue
        described = [text.split() for text in cast("set[str]", row["addresses"]) if " " in text]  # else a word such as "unknown"
        texts = [part for _, *parts in described for part in parts if is_address(part)]
        parent = next((place for place in replica.parents(PORT_TABLE, uuid) if place.table == "Logical_Switch"), None)
        switch = replica.get("Logical_Switch", parent.uuid) if parent else None
        ids = cast("Mapping[str, str]", row["external_ids"])
        if texts and switch and not row["type"]:
            ours, uid = replica.is_ours(row) or ids.get("vendor") == VENDOR, ids.get(OWNER_TAG, "").rpartition("/")[2]
            listed.append(
                Port(str(row["name"]), str(switch["name"]), tuple(str(normal(part)) for part in texts), ours, described[0][0], uid)
            )
    return listed


def port_elements(replica: Replica, port: str, uid: str) -> Iterator[str]:
    """What sets of pods contain of *port*, its UUID and its addresses, if it is there for the object *uid* or without an owner tag."""
    uuid = replica.by_key(RowKey(PORT_TABLE, port))
    row = replica.get(PORT_TABLE, uuid) if uuid else None
    if row and cast("Mapping[str, str]", row["external_ids"]).get(OWNER_TAG, uid).rpartition("/")[2] == uid:
        yield row.uuid
        yield from (str(normal(part)) for text in cast("set[str]", row["addresses"]) for part in text.split()[1:] if is_address(part))


def previous_addresses(replica: Replica, name: str, uid: str, port: str = "") -> SubnetAddresses | None:
    """The addresses of the Subnet *name* as they were before the object *uid* was edited: the database has its router port, or the one into
    a physical network.

    *port* is the name of that port. Without it all router ports are looked at.
    """
    retiring = _retiring_blocks(replica, name)
    outer = replica.by_key(RowKey(PORT_TABLE, localnet_port(name)))
    outer_row = replica.get(PORT_TABLE, outer) if outer else None
    ids = cast("Mapping[str, str]", outer_row["external_ids"]) if outer_row else {}
    if ids.get(OWNER_TAG, "").rpartition("/")[2] == uid and outer_row:
        blocks = ",".join(ids[key] for key in ("ipv4_network", "ipv6_network") if key in ids)
        vpc = ids.get(VPC_ID, "")
        known = replica.by_key(RowKey(ROUTER_PORT_TABLE, router_port(vpc, name)))  # beside the gateway: nobody else may have its address
        row = replica.get(ROUTER_PORT_TABLE, known) if known else None
        taken = tuple(text.partition("/")[0] for text in sorted(cast("set[str]", row["networks"]))) if row else ()
        return SubnetAddresses(name, blocks, ids.get(GATEWAY_ID, ""), taken, vpc, retiring=retiring)
    known = replica.by_key(RowKey(ROUTER_PORT_TABLE, port)) if port else None
    candidates = [replica.get(ROUTER_PORT_TABLE, known)] if known else [] if port else replica.table(ROUTER_PORT_TABLE).values()
    for row in filter(None, candidates):
        ids = cast("Mapping[str, str]", row["external_ids"])
        if ids.get(OWNER_TAG, "").rpartition("/")[2] == uid:
            gateways = sorted(cast("set[str]", row["networks"]) - {*retiring.split(",")}, key=lambda text: ":" in text)
            cidr, gateway = ",".join(str(network(text)) for text in gateways), ",".join(text.partition("/")[0] for text in gateways)
            return SubnetAddresses(name, cidr, gateway, vpc=ids.get("lr", ""), retiring=retiring)
    return None


def _retiring_blocks(replica: Replica, switch: str) -> str:
    uuid = replica.by_key(RowKey("Logical_Switch", switch))
    row = replica.get("Logical_Switch", uuid) if uuid else None
    return cast("Mapping[str, str]", row["external_ids"]).get(RETIRING_BLOCKS, "") if row else ""


def router_and_peer(replica: Replica, port: str, desired: Row | None) -> tuple[str, str]:
    """The router that has a router port, and the port of another router that it names as its peer. Empty if there is none.

    *desired* is the row that should exist; ``None`` if nobody wants it, or its object is not rendered yet.
    """
    if desired:
        peer = desired.columns.get("peer", "")
        return desired.parent.row.key if desired.parent else "", peer if isinstance(peer, str) else ""
    uuid = replica.by_key(RowKey(ROUTER_PORT_TABLE, port))
    row = replica.get(ROUTER_PORT_TABLE, uuid) if uuid else None
    if uuid is None or row is None:
        return "", ""
    routers = [replica.get(parent.table, parent.uuid) for parent in replica.parents(ROUTER_PORT_TABLE, uuid)]
    return next((str(router["name"]) for router in routers if router), ""), next(iter(cast("set[str]", row["peer"])), "")


def router_mac(replica: Replica, port: str, desired: str | None) -> str:
    """The MAC that a router port has, or gets when it is created; empty if there is no such port.

    *desired* is the MAC in the desired row, ``None`` if there is no such row.
    """
    uuid = replica.by_key(RowKey(ROUTER_PORT_TABLE, port))
    row = replica.get(ROUTER_PORT_TABLE, uuid) if uuid else None
    return (str(row["mac"]) if row else "") or (derived_mac(port) if desired == "" else desired or "")
