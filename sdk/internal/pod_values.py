"""Checks what the hook ``pod_network`` returns."""

from __future__ import annotations

import re
from collections.abc import Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import cache
from typing import Any

import msgspec

from ovnloom.core.base.errors import shown
from ovnloom.core.base.net import address, network
from ovnloom.core.desired.host import Address, Sysctl
from ovnloom.core.desired.host import Translation as Translation
from ovnloom.core.desired.pod_network import (
    FIRST_RULE,
    LAST_RULE,
    LOCAL_TABLE,
    RATE_CHAIN,
    ForEntry,
    NextHop,
    NftChain,
    NftElement,
    NftMap,
    PodNetworkState,
    PodRoute,
    PodRoutingRule,
    RateLimit,
)


@dataclass(frozen=True, slots=True)
class Answer:
    """What the hook returned, checked. *entries*: by the key of a value, the entries that need it, unless all do. *refused*: the entries
    that are left out, with the reason.
    """

    values: tuple[PodNetworkState, ...] = ()
    entries: Mapping[str, Collection[str]] = field(default_factory=dict)
    refused: Mapping[str, str] = field(default_factory=dict)

    def without(self, refused: Mapping[str, str]) -> Answer:
        """Leaves out the values that only the entries *refused* need."""
        unneeded = {key for key, entries in self.entries.items() if all(entry in refused for entry in entries)} if refused else ()
        return Answer(tuple(value for value in self.values if value.key not in unneeded), self.entries, {**self.refused, **refused})


_NFT_NAME = re.compile(r"[A-Za-z][A-Za-z0-9_]{0,62}")
_NFT_NUMBER = r"([0-9]+|0x[0-9a-f]+|[0-9]+(\.[0-9]+){3}|[0-9A-Fa-f]*:[0-9A-Fa-f:.]+)"  # or address; nft would look a name up in the DNS
_NFT_WORD = re.compile(rf"{_NFT_NUMBER}(/[0-9]+|-{_NFT_NUMBER})?|tcp|udp|sctp|icmp|icmpv6")
_NFT_VERDICT = re.compile(rf"accept|drop|return|continue|(goto|jump) {_NFT_NAME.pattern}")
_NFT_TYPE = re.compile(r"[a-z0-9_]+( \. [a-z0-9_]+)*( : [a-z0-9_]+( \. [a-z0-9_]+)*)?")
_NFT_HOOK = re.compile(r"type (filter|nat|route) hook [a-z]+ priority -?[a-z0-9]+( [-+] [0-9]+)?")
_NFT_RULE = re.compile(r'([^"#;$\\\x00-\x1f]|"[^"\\\x00-\x1f]*")+')
_LINK = re.compile(r"[A-Za-z0-9][-A-Za-z0-9_.]{0,14}")
_SYSCTL = re.compile(r"net(/[A-Za-z0-9][-A-Za-z0-9_.]*)+")


def checked(values: Iterable[PodNetworkState | ForEntry]) -> tuple[PodNetworkState, ...]:
    """*values*, each once and with addresses in normal form. Raises ``ValueError`` for one that no node could apply."""
    return _consistent(_checked(value.value if isinstance(value, ForEntry) else value) for value in values)


def checked_answer(values: Iterable[PodNetworkState | ForEntry]) -> Answer:
    """As ``checked``, but a ``ForEntry`` that no node could apply only refuses its entry."""
    valid, common, entries, refused = list[PodNetworkState](), set[str](), dict[str, set[str]](), dict[str, str]()
    previous = None
    for value in values:
        if not isinstance(value, ForEntry):
            valid.append(_checked(value))
            common.add(valid[-1].key)
            previous = value
            continue
        try:
            valid.append(valid[-1] if value.value is previous else _checked(value.value))  # entries that share a value cost one check
        except ValueError as error:
            refused.setdefault(value.entry, str(error))
        else:
            entries.setdefault(valid[-1].key, set()).add(value.entry)
            previous = value.value
    return Answer(_consistent(valid), {key: names for key, names in entries.items() if key not in common}).without(refused)


def _consistent(values: Iterable[PodNetworkState]) -> tuple[PodNetworkState, ...]:
    by_key: dict[str, PodNetworkState] = {}
    for value in values:
        if by_key.setdefault(value.key, value) != value:
            raise ValueError(f"{value.key} is returned twice, with different values")
    maps = {value.name: value for value in by_key.values() if isinstance(value, NftMap)}
    for value in by_key.values():
        if isinstance(value, NftElement) and (value.map not in maps or (":" in maps[value.map].type) != bool(value.value)):
            raise ValueError(f"{value.key}: return an NftMap {value.map}, with a value in its type only if its elements have one")
    return tuple(by_key.values())


def block(text: str) -> str:
    """An address or block as a block in normal form; empty if *text* is. Raises ``ValueError``."""
    return text and str(network(text if "/" in text else f"{text}/{128 if ':' in text else 32}"))


def _checked(value: PodNetworkState) -> PodNetworkState:
    if not isinstance(value, PodNetworkState):
        raise ValueError(f"{str(value)[:80]!r} is no value for the hook pod_network")
    type_: Any = type(value)
    try:
        return _normalized(_decoder(type_).decode(msgspec.msgpack.encode(value)))  # checks the types of all fields
    except ValueError as error:
        raise ValueError(f"{shown(value.key)}: {error}") from None


@cache
def _decoder(type_: Any) -> msgspec.msgpack.Decoder[PodNetworkState]:
    return msgspec.msgpack.Decoder(type_)


def _normalized(value: PodNetworkState) -> PodNetworkState:
    match value:
        case Address(link, text):
            prefix = block(text).partition("/")[2]
            return Address(_matching(_LINK, link, "the name of an interface"), f"{address(text.partition('/')[0])}/{prefix}")
        case Sysctl(path, text):
            return Sysctl(_matching(_SYSCTL, path, "a setting below net/"), " ".join(text.split()))
        case PodRoute():
            return _normalized_route(value)
        case PodRoutingRule(family, priority, table, source, destination, incoming, mark):
            _require_range("priority", priority, FIRST_RULE, LAST_RULE)
            _require_range("table", table, 1, 2**32 - 1)
            _require_range("mark", mark, 0, 2**32 - 1)
            _require_one_family("::" if family == 6 else "0.0.0.0", source, destination)
            source, destination = ("" if text.endswith("/0") else block(text) for text in (source, destination))
            return PodRoutingRule(
                family, priority, table, source, destination, incoming and _matching(_LINK, incoming, "an interface"), mark
            )
        case Translation(side, match, to, protocol, port, to_port):
            _require_one_family(match, to)
            return Translation(side, str(network(block(match))), _address(to), protocol, port, to_port)
        case RateLimit(link, rate, burst, priority, source, destination, external):
            _require_range("rate", rate, 8_000, 10**12)
            _require_range("burst", burst, 0, 2**32 - 1)
            _require_one_family(source, destination, external)
            link = _matching(_LINK, link, "the name of an interface")
            return RateLimit(link, rate, burst, priority, block(source), block(destination), block(external))
        case _:
            _check_nft(value)
            return value


def _normalized_route(route: PodRoute) -> PodRoute:
    _require_range("table", route.table, 1, 2**32 - 1)
    _require_range("mtu", route.mtu, 0, 2**32 - 1)
    if route.table == LOCAL_TABLE:
        raise ValueError(f"table {LOCAL_TABLE} is the kernel's own")
    destination = str(network(block(route.destination)))
    _require_one_family(destination, route.source, *(hop.gateway for hop in route.hops))
    for hop in route.hops:
        _require_range("weight", hop.weight, 1, 256)
        _matching(_LINK, hop.link, "the name of an interface")
    hops = (NextHop(hop.link, _address(hop.gateway), hop.weight if len(route.hops) > 1 else 1, hop.onlink) for hop in route.hops)
    ordered = tuple(sorted(hops, key=lambda hop: (hop.link, hop.gateway)))
    return PodRoute(destination, ordered, route.table, _address(route.source), route.mtu)


def _check_nft(value: NftChain | NftMap | NftElement) -> None:
    _matching(_NFT_NAME, value.map if isinstance(value, NftElement) else value.name, "a name of letters, digits and _")
    match value:
        case NftChain(name, rules, hook):
            if name == RATE_CHAIN:
                raise ValueError("the agent has a chain of this name")
            if hook:
                _matching(_NFT_HOOK, hook, 'like "type nat hook prerouting priority dstnat"')
            for rule in rules:
                if not _NFT_RULE.fullmatch(rule) or not _braces_pair(re.sub(r'"[^"]*"', "", rule)):
                    raise ValueError(f"{shown(rule)} is not one rule")
        case NftMap(_, type_, _, timeout):
            _matching(_NFT_TYPE, type_, 'like "ipv4_addr . inet_service : ipv4_addr"')
            _require_range("timeout", timeout, 0, 2**22)
        case NftElement(_, match, parts):
            is_verdict = _NFT_VERDICT.fullmatch(" ".join(map(str, parts)))
            for part in (*(match or ("",)), *(() if is_verdict else parts)):
                _matching(_NFT_WORD, str(part), "a number, an address, a block, a range or a protocol")


def _braces_pair(text: str) -> bool:
    depth = 0
    for brace in re.findall("[{}]", text):
        depth += 1 if brace == "{" else -1
        if depth < 0:
            return False
    return depth == 0


def _address(text: str) -> str:
    return text and str(address(text))


def _matching(pattern: re.Pattern[str], text: str, expected: str) -> str:
    if not pattern.fullmatch(text):
        raise ValueError(f"{shown(text)} is not {expected}")
    return text


def _require_range(name: str, number: int, least: int, most: int) -> None:
    if not least <= number <= most:
        raise ValueError(f"{name} {number} is not between {least:,} and {most:,}")


def _require_one_family(*texts: str) -> None:
    if len({":" in text for text in texts if text}) > 1:
        raise ValueError("it mixes IPv4 and IPv6")
