"""Removes an uplink from the switch's database (RFC 7047). Blocking, and without core, as all of ``give_back``."""

from __future__ import annotations

import json
import socket
from contextlib import suppress
from pathlib import Path
from typing import Any

BRIDGE_MAPPINGS, MAC_MAPPINGS = "ovn-bridge-mappings", "ovn-chassis-mac-mappings"  # ovn-controller(8)
TIMEOUT = 2.0  # seconds for an answer. A later one is no failure: the caller then does the work of ovs-vswitchd itself
_ROOT = "Open_vSwitch"


def remove_port(database: Path, bridge: str, port: str) -> bool:
    """Returns whether ovs-vswitchd has applied it. *database* is the path of the socket."""
    with suppress(OSError, ValueError):
        [found] = _transact(database, _select("Port", [["name", "==", port]], "_uuid"))
        return _apply(database, bridge, _mutate("Bridge", _ours(bridge), ["ports", "delete", _uuids(found)]))
    return False


def remove_bridge(database: Path, bridge: str, network: str) -> bool:
    """Also removes the mappings of *network*. Returns whether ovs-vswitchd has applied it."""
    with suppress(OSError, ValueError):
        found, root = _transact(database, _select("Bridge", _ours(bridge), "_uuid"), _select(_ROOT, [], "external_ids"))
        ids = {key: value for row in root["rows"] for key, value in row["external_ids"][1] if key in (BRIDGE_MAPPINGS, MAC_MAPPINGS)}
        others = [[key, rest] for key, entries in ids.items() if (rest := with_entry(entries, network, ""))]
        mappings = (["external_ids", "delete", ["set", list(ids)]], ["external_ids", "insert", ["map", others]])
        return _apply(database, bridge, _mutate(_ROOT, [], ["bridges", "delete", _uuids(found)], *mappings))
    return False


def with_entry(entries: str, name: str, value: str) -> str:
    """Sets ``name:value`` in the comma-separated *entries*, or removes the entry if *value* is empty."""
    others = [entry for entry in entries.split(",") if entry and entry.partition(":")[0] != name]
    if value and f"{name}:{value}" in entries.split(","):
        return entries
    return ",".join([*others, f"{name}:{value}"] if value else others)


def _apply(database: Path, bridge: str, change: dict[str, Any]) -> bool:
    with socket.socket(socket.AF_UNIX, socket.SOCK_STREAM | socket.SOCK_NONBLOCK) as switch:
        runs = not switch.connect_ex(str(database.with_name(f"{bridge}.mgmt")))
    *_, root = _transact(database, change, _mutate(_ROOT, [], ["next_cfg", "+=", 1]), _select(_ROOT, [], "next_cfg"))
    if runs:
        applied = [["cur_cfg", ">=", row["next_cfg"]] for row in root["rows"]]
        _transact(database, {"op": "wait", "table": _ROOT, "where": applied, "columns": [], "until": "!=", "rows": []})
    return runs


def _transact(database: Path, *operations: dict[str, Any]) -> list[dict[str, Any]]:
    """Raises ``OSError`` without an answer, and ``ValueError`` if the transaction is refused."""
    with socket.socket(socket.AF_UNIX) as server:
        server.settimeout(TIMEOUT)
        server.connect(str(database))
        server.sendall(json.dumps({"id": 0, "method": "transact", "params": [_ROOT, *operations]}).encode())
        received = b""
        while more := server.recv(1 << 16):
            received += more
            with suppress(json.JSONDecodeError, UnicodeDecodeError):  # not complete yet
                results: list[dict[str, Any]] = json.loads(received).get("result") or [{"error": ""}]
                if any(result is None or "error" in result for result in results):
                    raise ValueError(received)
                return results
    raise ConnectionResetError


def _ours(bridge: str) -> list[Any]:
    return [["name", "==", bridge], ["name", "!=", "br-int"], ["external_ids", "includes", ["map", [["vendor", "kube-ovn"]]]]]


def _select(table: str, where: list[Any], column: str) -> dict[str, Any]:
    return {"op": "select", "table": table, "where": where, "columns": [column]}


def _mutate(table: str, where: list[Any], *mutations: list[Any]) -> dict[str, Any]:
    return {"op": "mutate", "table": table, "where": where, "mutations": mutations}


def _uuids(selected: dict[str, Any]) -> list[Any]:
    return ["set", [row["_uuid"] for row in selected["rows"]]]
