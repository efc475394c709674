"""What leads tunnel packets into WireGuard and keeps clear ones out: flows of the switch and tables of nftables, as text. Pure.

The kernel's datapath hands its tunnel packets to the kernel's routing, where a table of routes leads to the devices (``kernel.py``).

The userspace datapath sends them itself, from the bridge that has the tunnels' address. There flows divert them to the bridge ``br-wg``,
with a MAC address that names a device, and nftables passes them on from the tap of that bridge. What was decrypted goes back the same way,
and the switch ends the tunnel in ``br-wg``. In the first bridge it would learn the tap's MAC address as that of the other node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass
from itertools import product

from ovnloom.plugins.encryption.model import DEVICE_PREFIX, DEVICES, Device, of_version, version_of

TABLE = "ovnloom-encryption"  # of nftables
BRIDGE = "br-wg"
PATCH_PORT = 4900  # the OpenFlow number of the port that leads there
COOKIE = "0x6f766e2d7767"  # of our flows

_FLOW_WORDS = {4: ("udp", "nw_src", "nw_dst"), 6: ("udp6", "ipv6_src", "ipv6_dst")}
_NFT_WORDS = {4: "ip", 6: "ip6"}


@dataclass(frozen=True, slots=True)
class Steering:
    """*own* are this node's tunnel addresses, *ports* the UDP ports of its tunnels. *devices* has the way to each address of a peer."""

    own: tuple[str, ...]
    ports: tuple[int, ...]
    devices: Mapping[str, Device]
    strict: bool
    clear_networks: tuple[str, ...] = ()

    @property
    def versions(self) -> list[int]:
        return sorted({version_of(address) for address in self.own})


def _mac(device: Device) -> str:
    return f"02:77:67:00:00:{device.number:02x}"


def _lines(flows: Iterable[str]) -> str:
    return "".join(f"cookie={COOKIE},{flow}\n" for flow in sorted(set(flows)))


def outer_flows(steering: Steering) -> str:
    """For a bridge with a NIC, from which the switch sends its tunnels."""

    def flows(own: str, port: int) -> Iterator[str]:
        version = version_of(own)
        udp, source, destination = _FLOW_WORDS[version]
        tunnel = f"{udp},tp_dst={port}"
        sent, received = f"in_port=LOCAL,{tunnel},{source}={own}", f"{tunnel},{destination}={own}"
        for address in of_version(steering.devices, version):
            detour = f"set_field:{_mac(steering.devices[address])}->eth_dst,output:{PATCH_PORT}"
            yield f"priority=500,{sent},{destination}={address},actions={detour}"
        for block in of_version(steering.clear_networks, version):
            yield f"priority=400,{sent},{destination}={block},actions=NORMAL"
            yield f"priority=200,{received},{source}={block},actions=NORMAL"
        if steering.strict:
            yield f"priority=100,{received},actions=drop"
        else:
            yield f"priority=350,{sent},actions=NORMAL"
        # Also what comes from the wire with this node's address: flooded to br-wg, it would be encrypted as if it were ours.
        yield f"priority=300,{tunnel},{source}={own},actions=drop"

    return _lines(flow for own, port in product(steering.own, steering.ports) for flow in flows(own, port))


def inner_flows(steering: Steering, macs: Mapping[str, str]) -> str:
    """For ``br-wg``, which drops everything else. *macs* has, by tunnel address, the MAC address at which the switch ends tunnels."""

    def flows(own: str, port: int) -> Iterator[str]:
        udp, source, destination = _FLOW_WORDS[version_of(own)]
        yield f"priority=100,{udp},tp_dst={port},{source}={own},actions=LOCAL"
        if own in macs:
            yield f"priority=200,in_port=LOCAL,{udp},tp_dst={port},{destination}={own},actions=set_field:{macs[own]}->eth_dst,IN_PORT"

    return _lines(flow for own, port in product(steering.own, steering.ports) for flow in flows(own, port))


def tables(steering: Steering, *, by_bridge: bool) -> str:
    """For ``nft -f``. It names no peer, so a rotation leaves it alone. *by_bridge*: with the way between ``br-wg`` and the devices."""
    tunnel, ours = f"udp dport {{ {', '.join(map(str, steering.ports))} }}", f'"{DEVICE_PREFIX}*"'
    received, sent = [f"iifname {ours} {tunnel} accept", f"iifname {ours} drop"], []
    if steering.strict:
        for block in steering.clear_networks:
            received.append(f"{_NFT_WORDS[version_of(block)]} saddr {block} accept")
            sent.append(f"{_NFT_WORDS[version_of(block)]} daddr {block} accept")
        received.append(f"{tunnel} drop")
        sent.append(f"oifname != {ours} {tunnel} drop")
    chains = {"input": received, "forward": [f"iifname {ours} drop"], "output": sent}
    text = _table("inet", (_chain(hook, hook, rules) for hook, rules in chains.items() if rules))
    if not by_bridge:
        return text
    passing = [f"fwd {_NFT_WORDS[version]} to {_NFT_WORDS[version]} daddr device" for version in steering.versions]
    to_devices = [f'ether daddr {_mac(device)} {fwd} "{device.name}"' for device, fwd in product(DEVICES, passing)]
    to_switch = [f'{tunnel} {fwd} "{BRIDGE}"' for fwd in passing]
    rules_by_device = {BRIDGE: to_devices} | {device.name: to_switch for device in DEVICES}
    return text + _table(
        "netdev", (_chain(f"from-{name}", f'ingress device "{name}"', [*rules, "drop"]) for name, rules in rules_by_device.items())
    )


def _chain(name: str, hook: str, rules: Iterable[str]) -> str:
    return "\n".join([f"\tchain {name} {{", f"\t\ttype filter hook {hook} priority filter;", *(f"\t\t{rule}" for rule in rules), "\t}"])


def _table(family: str, chains: Iterable[str]) -> str:
    return "\n".join([f"table {family} {TABLE} {{", *chains, "}", ""])
