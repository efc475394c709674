"""The node's Open vSwitch: which tunnels OVN has made, and the bridge and flows for the userspace datapath."""

from __future__ import annotations

import asyncio
import re
from collections.abc import Callable, Mapping
from contextlib import suppress
from dataclasses import dataclass
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from ovnloom.plugins.encryption import kernel, programs, rules
from ovnloom.plugins.encryption.model import TUNNEL_PORTS
from ovnloom.plugins.encryption.programs import ProgramError
from ovnloom.plugins.encryption.rules import BRIDGE, COOKIE, PATCH_PORT, Steering
from ovnloom.sdk.names import VENDOR
from ovnloom.sdk.node import Link
from ovnloom.sdk.ovn import monitor, transact
from ovnloom.sdk.programs import delay

DATABASE = "Open_vSwitch"
TUNNEL_BRIDGE = "br-phy"  # start-ovs.sh makes it
FLOWS = "flows"  # in the switch's folder: a file for each bridge, which start-ovs.sh loads before a new switch passes a packet
VSCTL, OFCTL = ("ovs-vsctl", "--timeout=20"), ("ovs-ofctl", "-O", "OpenFlow14")


@dataclass(frozen=True, slots=True)
class SwitchState:
    """*own*: this node's tunnel addresses, the default first. *tunnels*: those of other nodes, by chassis. *ports*: of UDP."""

    own: tuple[str, ...]
    ports: tuple[int, ...]
    tunnels: Mapping[str, frozenset[str]]
    userspace: bool
    bridges: frozenset[str]
    patches: frozenset[str]


async def read(folder: Path) -> SwitchState:
    """*folder* has the switch's sockets. Raises ``OSError``, also if the switch is not set up yet."""

    def select(table: str, columns: list[str], *where: list[object]) -> dict[str, Any]:
        return {"op": "select", "table": table, "where": list(where), "columns": columns}

    questions = [
        select(DATABASE, ["external_ids"]),
        select("Bridge", ["name"]),
        select("Port", ["name", "external_ids"], ["external_ids", "!=", ["map", []]]),
        *(select("Interface", ["name", "type", "options"], ["type", "==", kind]) for kind in ("patch", *TUNNEL_PORTS)),
    ]
    answers: list[Any] = list(await transact(f"unix:{folder}/db.sock", DATABASE, questions, None))
    switches, bridges, ports, patches, *by_type = (answer["rows"] for answer in answers)
    ids = dict(switches[0]["external_ids"][1]) if switches else {}
    own, own_type = _addresses(ids.get("ovn-encap-ip", "")), ids.get("ovn-encap-type", "")
    if not own:
        raise ConnectionError("the switch has no tunnel address yet")
    chassis_of_port = {port["name"]: dict(port["external_ids"][1]).get("ovn-chassis-id", "").rpartition("@")[0] for port in ports}
    tunnels = [row for rows in by_type for row in rows if chassis_of_port.get(row["name"])]
    # The southbound database gives an address to one chassis for each type of tunnel. That with this node's type counts.
    tunnels.sort(key=lambda row: row["type"] == own_type)
    owners = {end: chassis_of_port[row["name"]] for row in tunnels for end in _addresses(dict(row["options"][1]).get("remote_ip", ""))}
    ends: dict[str, set[str]] = {}
    for address in owners.keys() - set(own):
        ends.setdefault(owners[address], set()).add(address)
    types = {*own_type.split(","), *(row["type"] for row in tunnels)}
    return SwitchState(
        own,
        tuple(port for kind, port in TUNNEL_PORTS.items() if kind in types) or tuple(TUNNEL_PORTS.values()),
        {chassis: frozenset(addresses) for chassis, addresses in ends.items()},
        ids.get("ovn-bridge-datapath-type") == "netdev",
        frozenset(row["name"] for row in bridges),
        frozenset(row["name"] for row in patches),
    )


async def watch(folder: Path, changed: Callable[[], None]) -> None:
    """Calls *changed* when the tunnels or bridges change, until cancelled. Ports of Pods do not count."""
    columns = {DATABASE: ["external_ids"], "Bridge": ["name"], "Interface": ["options"]}
    tunnels, failures = {"Interface": [["type", "==", kind] for kind in ("patch", *TUNNEL_PORTS)]}, 0
    while True:
        with suppress(OSError):
            async for _ in monitor(f"unix:{folder}/db.sock", DATABASE, columns, None, where=lambda _: tunnels, failover=False):
                failures = 0
                changed()
        failures += 1
        await asyncio.sleep(delay(failures, first=0.1, most=2.0))


def _addresses(listed: str) -> tuple[str, ...]:
    """Those of a list with commas, as the kernel spells them."""
    found = []
    for text in listed.split(","):
        with suppress(ValueError):
            found.append(str(ip_address(text.strip().partition("%")[0])))
    return tuple(found)


def ensure_detour(steering: Steering, switch: SwitchState, folder: Path) -> None:
    """Leads the tunnels of the userspace datapath through ``br-wg``. Blocking. Raises ``OSError``."""
    with kernel.of_node() as node:
        present, addresses = node.devices, node.addresses()
    bridge_of = {
        own: one.link for one in addresses if one.link in switch.bridges and (own := one.address.partition("/")[0]) in steering.own
    }
    outer = {*bridge_of.values(), *(switch.bridges & {TUNNEL_BRIDGE})}
    if not outer:
        raise ProgramError(f"no bridge of the switch has the tunnels' address {steering.own[0]} yet")
    for bridge in sorted(outer):  # first of all, because they keep clear packets off the wire
        _ensure_flows(bridge, rules.outer_flows(steering), folder)
    if BRIDGE not in switch.bridges:
        settings = ("datapath_type=netdev", "fail_mode=secure", f"external_ids:vendor={VENDOR}")
        programs.change(*VSCTL, "--may-exist", "add-br", BRIDGE, "--", "set", "Bridge", BRIDGE, *settings)
    for bridge in sorted(outer):
        if not set(_patches(bridge)) <= switch.patches:
            _connect(bridge)
    for bridge in _connected(switch) - outer:
        _disconnect(bridge, folder)
    _ensure_flows(BRIDGE, rules.inner_flows(steering, {own: present[name].mac for own, name in bridge_of.items()}), folder)
    with kernel.of_node() as node:
        if BRIDGE not in node.devices:
            raise ProgramError(f"the switch has not made the device {BRIDGE}; see the log of this node's Pod of ovs-ovn")
        if node.devices[BRIDGE].mtu < (mtu := max((present[name].mtu for name in outer if name in present), default=0)):
            programs.change(*VSCTL, "set", "Interface", BRIDGE, f"mtu_request={mtu}")
        node.set_link(Link(BRIDGE), no_arp=True)
        kernel.give_placeholder(node, BRIDGE)


def disconnect_bridges(switch: SwitchState, folder: Path) -> None:
    """Tunnel packets leave in the clear again; decrypted ones still arrive. Blocking. Raises ``OSError``."""
    for bridge in _connected(switch) | (switch.bridges & {TUNNEL_BRIDGE}):
        _disconnect(bridge, folder)


def forget_flows(folder: Path) -> None:
    for file in (folder / FLOWS).glob("*"):
        if COOKIE in file.read_text():
            file.unlink()
    with suppress(OSError):  # there is none, or it has files of others
        (folder / FLOWS).rmdir()


def _patches(bridge: str) -> tuple[str, str]:
    """The port of *bridge*, and its other end."""
    return f"{bridge}-to-{BRIDGE}", f"{BRIDGE}-to-{bridge}"


def _connected(switch: SwitchState) -> set[str]:
    return {name.removeprefix(f"{BRIDGE}-to-") for name in switch.patches if name.startswith(f"{BRIDGE}-to-")}


def _connect(bridge: str) -> None:
    there, back = _patches(bridge)
    commands = (
        f"--may-exist add-port {bridge} {there} -- set Interface {there} type=patch options:peer={back} ofport_request={PATCH_PORT}",
        f"--may-exist add-port {BRIDGE} {back} -- set Interface {back} type=patch options:peer={there}",
    )
    programs.change(*VSCTL, *" -- ".join(commands).split())


def _disconnect(bridge: str, folder: Path) -> None:
    (folder / FLOWS / bridge).unlink(missing_ok=True)
    if (folder / f"{bridge}.mgmt").exists():
        programs.change(*OFCTL, "del-flows", bridge, f"cookie={COOKIE}/-1")
    there, back = _patches(bridge)
    programs.change(*VSCTL, "--if-exists", "del-port", there, "--", "--if-exists", "del-port", back)


def _ensure_flows(bridge: str, flows: str, folder: Path) -> None:
    """Replaces our flows in one step. The file comes first: a switch that starts meanwhile must not get older ones."""
    file = folder / FLOWS / bridge
    if programs.read(file) != flows:
        programs.write(file, flows)
    held = programs.run(*OFCTL, "--no-stats", "--no-names", "dump-flows", bridge, f"cookie={COOKIE}/-1")
    if _comparable(held) != _comparable(flows):
        additions = "".join(f"add {flow}\n" for flow in flows.splitlines())
        programs.change(*OFCTL, "--bundle", "add-flows", bridge, "-", stdin=f"delete cookie={COOKIE}/-1\n{additions}")


def _comparable(flows: str) -> set[frozenset[str]]:
    """The switch prints the parts of a flow in an order of its own, and an address without the length of a whole one."""
    return {frozenset(re.split(r"[ ,]+", re.sub(r"(\.\d+)/32\b|/128\b", r"\1", line.strip()))) for line in flows.splitlines()}
