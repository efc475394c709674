"""Checks and merges what plugins return for a node."""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, replace
from functools import cache, lru_cache
from typing import Any

import msgspec

from ovnloom.core.base.net import Network, address, network
from ovnloom.core.desired.host import (
    CHAINS,
    Address,
    ForwardedEndpoints,
    HostState,
    NftRule,
    NftSet,
    OneArmedRouter,
    OvsMirror,
    SourceTranslation,
    Translation,
    TunnelAddress,
)


@lru_cache(64)
def blocks(value: NftSet) -> tuple[Network, ...]:
    """The networks of a set. An address becomes a network with one address. Raises ``ValueError`` for one of the other family."""
    networks = tuple(network(text if "/" in text else f"{text}/{128 if ':' in text else 32}") for text in sorted(value.networks))
    for block in networks:
        if block.version != value.family:
            raise ValueError(f"{value.key} is for IPv{value.family}: {block} is none")
    return networks


def checked(values: Iterable[HostState]) -> tuple[HostState, ...]:
    """*values*, if they are valid. Raises ``ValueError`` for one that no node could apply."""
    return tuple(map(_checked, values))


def _checked(value: HostState) -> HostState:
    if not isinstance(value, HostState):
        raise ValueError(f"{str(value)[:80]!r} is no value of ovnloom.sdk.node")
    type_: Any = type(value)
    if b"\\u0000" in msgspec.json.encode(value):
        raise ValueError(f"{value.key!r} has a NUL character, which ends a text for the kernel and the switch")
    try:
        decoded = _decoder(type_).decode(msgspec.msgpack.encode(value))  # checks the types of all fields
    except msgspec.ValidationError as error:
        raise ValueError(f"{value.key}: {error}") from None
    match decoded:
        case NftSet(name, _, networks, fields) if networks and fields:
            raise ValueError(f"the set {name} has both networks and fields; give it one of them")
        case NftSet():
            blocks(decoded)
        case NftRule(chain) if chain not in CHAINS:
            raise ValueError(f"there is no chain {chain}; use one of {', '.join(CHAINS)}")
        case Address(_, block) | SourceTranslation(block) | ForwardedEndpoints(block):
            network(block)
        case OneArmedRouter(addresses=addresses, gateways=gateways):
            for block in addresses:
                network(block)
            for gateway in gateways:
                address(gateway)
        case TunnelAddress(text):
            address(text)
        case Translation(_, block, to):
            (network if "/" in block else address)(block)
            if to:
                address(to)
    return decoded


@cache
def _decoder(type_: Any) -> msgspec.msgpack.Decoder[HostState]:
    return msgspec.msgpack.Decoder(type_)


@dataclass(frozen=True, slots=True)
class Conflict:
    """*owner* and *plugin* returned different values with the same *key*. The value of *owner* counts."""

    key: str
    owner: str
    plugin: str

    def __str__(self) -> str:
        return f"{self.plugin} and {self.owner} want different things of {self.key}; {self.owner} came first and stays"


def merge(contributions: Iterable[tuple[str, Iterable[HostState]]]) -> tuple[dict[str, HostState], list[Conflict]]:
    """The values of all plugins by key, and the conflicts. *contributions* are (plugin, values) in the order of the plugins."""
    merged: dict[str, HostState] = {}
    owners: dict[str, str] = {}
    conflicts: list[Conflict] = []
    for plugin, values in contributions:
        for value in values:
            held = merged.get(value.key)
            if held is None:
                merged[value.key], owners[value.key] = value, plugin
            elif (both := _merged_pair(held, value)) is not None:
                merged[value.key] = both
            elif held != value:
                conflicts.append(Conflict(value.key, owners[value.key], plugin))
    return merged, conflicts


def _merged_pair(first: HostState, other: HostState) -> HostState | None:
    """Both in one value, if several plugins may return it: sets, and mirrors with the same output."""
    if isinstance(first, NftSet) and isinstance(other, NftSet) and (first.family, first.fields) == (other.family, other.fields):
        return replace(first, networks=first.networks | other.networks)
    if isinstance(first, OvsMirror) and isinstance(other, OvsMirror) and (first.bridge, first.output) == (other.bridge, other.output):
        return replace(first, ports=first.ports | other.ports, every_port=first.every_port or other.every_port)
    return None
