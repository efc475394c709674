"""The OVSDB operations for an uplink. Pure."""

from __future__ import annotations

import hashlib
from collections.abc import Iterable, Mapping
from typing import Any

from ovnloom.plugins.underlay.uplink.database import BRIDGE_MAPPINGS, MAC_MAPPINGS, with_entry
from ovnloom.sdk.node import Uplink
from ovnloom.sdk.switch import ovs

NETWORK = "ovnloom-network"  # key in a bridge's external_ids: marks it as ours, and names its network
_VENDOR = {"vendor": "kube-ovn"}


def create_bridge(uplink: Uplink, name: str, mac: str, mtu: int, *, userspace: bool) -> list[ovs.Operation]:
    """Creates the bridge with only its internal port, which gets the NIC's MAC and MTU."""
    ids = {**_VENDOR, NETWORK: uplink.network, "exchange-link-name": str(uplink.exchange_names).lower()}
    bridge = {
        "name": name,
        "ports": ["named-uuid", "port"],
        "fail_mode": "standalone",  # it works as a plain switch
        "datapath_type": "netdev" if userspace else "",
        "other_config": ovs.map_of({"hwaddr": mac}),
        "external_ids": ovs.map_of(ids),
    }
    interface = {"name": name, "type": "internal", "mtu_request": mtu}
    return [
        {"op": "insert", "table": "Interface", "row": interface, "uuid-name": "interface"},
        {"op": "insert", "table": "Port", "row": {"name": name, "interfaces": ["named-uuid", "interface"]}, "uuid-name": "port"},
        {"op": "insert", "table": "Bridge", "row": bridge, "uuid-name": "bridge"},
        {"op": "mutate", "table": "Open_vSwitch", "where": [], "mutations": [["bridges", "insert", ["named-uuid", "bridge"]]]},
        ovs.next_cfg(),
    ]


def attach(bridge: str, nic: str, trunks: Iterable[int]) -> list[ovs.Operation]:
    row = {"name": nic, "interfaces": ["named-uuid", "interface"], "trunks": _integer_set(trunks), "external_ids": ovs.map_of(_VENDOR)}
    mutation = ["ports", "insert", ["named-uuid", "port"]]
    return [
        {"op": "insert", "table": "Interface", "row": {"name": nic}, "uuid-name": "interface"},
        {"op": "insert", "table": "Port", "row": row, "uuid-name": "port"},
        {"op": "mutate", "table": "Bridge", "where": [["name", "==", bridge]], "mutations": [mutation]},
        ovs.next_cfg(),
    ]


def add_vlan_port(bridge: str, name: str, tag: int, mac: str, mtu: int) -> list[ovs.Operation]:
    """Adds an internal port with a VLAN tag, which replaces a VLAN interface of the node."""
    interface = {"name": name, "type": "internal", "mac": mac, "mtu_request": mtu}
    row = {"name": name, "interfaces": ["named-uuid", "interface"], "tag": tag, "external_ids": ovs.map_of(_VENDOR)}
    mutation = ["ports", "insert", ["named-uuid", "port"]]
    return [
        {"op": "insert", "table": "Interface", "row": interface, "uuid-name": "interface"},
        {"op": "insert", "table": "Port", "row": row, "uuid-name": "port"},
        {"op": "mutate", "table": "Bridge", "where": [["name", "==", bridge]], "mutations": [mutation]},
        ovs.next_cfg(),
    ]


def set_trunks(nic: str, trunks: Iterable[int]) -> list[ovs.Operation]:
    return [{"op": "update", "table": "Port", "where": [["name", "==", nic]], "row": {"trunks": _integer_set(trunks)}}, ovs.next_cfg()]


def set_mtu(internal_port: str, mtu: int) -> ovs.Operation:
    return {"op": "update", "table": "Interface", "where": [["name", "==", internal_port]], "row": {"mtu_request": mtu}}


def map_network(external_ids: Mapping[str, str], network: str, bridge: str) -> list[ovs.Operation]:
    """Maps *network* to *bridge* for ovn-controller. Other networks stay."""
    values = {BRIDGE_MAPPINGS: bridge, MAC_MAPPINGS: derived_mac(external_ids, network)}
    wanted = {key: with_entry(external_ids.get(key, ""), network, value) for key, value in values.items()}
    changed = {key: entries for key, entries in wanted.items() if entries != external_ids.get(key)}
    return [ovs.set_keys("Open_vSwitch", [], "external_ids", changed)] if changed else []


def derived_mac(external_ids: Mapping[str, str], *parts: str) -> str:
    """A MAC address that is unique to this node and stable across restarts. OVN's routers send with it into a physical network."""
    chassis = external_ids.get("system-id", "")
    return "0a:" + hashlib.sha256("/".join((chassis, *parts)).encode()).digest()[:5].hex(":")


def _integer_set(values: Iterable[int]) -> list[Any]:
    return ["set", sorted(values)]
