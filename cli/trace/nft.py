"""Reads the rules of nftables that plugins give a node (nft(8)), and asks them about packets.

A rule is read from left to right, as the kernel runs it. So a word that is not known here (``Unreadable``) matters only for a packet that
meets all conditions before it.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Collection, Mapping, Sequence
from dataclasses import dataclass
from fnmatch import fnmatchcase
from functools import lru_cache
from typing import NamedTuple

from ovnloom.cli.trace.conntrack import Flow, State
from ovnloom.cli.trace.network import read_block
from ovnloom.core.base import net
from ovnloom.core.base.net import Address, Network
from ovnloom.sdk.internal.match import Unreadable

_TOKEN = re.compile(r'\{[^}]*\}|"[^"]*"|\S+')
_TARGET = re.compile(r"(?:\[(?P<v6>.*)\]|(?P<v4>[^:]*))(?::(?P<first>\d+)(?:-(?P<last>\d+))?)?")
_FAMILIES = {"ip": 4, "ip6": 6}
_STATES = {State.NEW: "new", State.REPLY: "established", State.INVALID: "invalid", State.UNTRACKED: "untracked"}


@dataclass(frozen=True, slots=True)
class Passing:
    """A packet in a node's kernel. *original* is the request of its connection as that arrived. *incoming* is empty for the node's own."""

    flow: Flow
    original: Flow
    state: State
    redirected: bool  # the destination of the request was translated
    incoming: str
    outgoing: str = ""


class Action(NamedTuple):
    """*verb*: accept, drop, reject, masquerade, snat or dnat; the last two have an *address*, and may have *ports*."""

    verb: str
    address: Address | None = None
    ports: range = range(0)


def action_of(rule: str, packet: Passing, sets: Mapping[str, Sequence[Network]], local: Collection[Address]) -> Action | None:
    """What *rule* does with *packet*, if anything. *local* are the node's addresses. Raises ``Unreadable``."""
    words = list(_tokens(rule))
    try:
        while words:
            if words[0] in ("snat", "dnat") and _FAMILIES.get(words[1]) not in (None, packet.flow.src.version):
                return None
            if words[0] == "update" and len(words) == 3:  # of a set, without a verdict
                return None
            if action := _action(words, packet.flow):
                return action
            if (test := _selector(words, packet, sets, local)) is None:
                return None
            negated = words[0] in ("!=", "!")
            values = words[negated].strip("{}").replace(",", " ").split()
            del words[: negated + 1]
            if any(test(value.strip('"')) for value in values) == negated:
                return None
    except (IndexError, KeyError, ValueError) as error:
        raise Unreadable(f"{rule!r} is not understood") from error
    return None


@lru_cache(4096)
def _tokens(rule: str) -> tuple[str, ...]:
    return tuple(word for word in _TOKEN.findall(re.sub(r' comment ".*"$', "", rule)) if word not in ("counter", "=="))


def _action(words: Sequence[str], flow: Flow) -> Action | None:
    match words:
        case ["accept" | "return", *_]:
            return Action("accept")
        case ["drop" | "reject" | "masquerade" as verb, *_]:
            return Action(verb)
        case ["snat" | "dnat" as verb, *rest]:
            target = rest[rest.index("to") + 1 :]
            unchanged = {"saddr": flow.src, "daddr": flow.dst} if target[0] in _FAMILIES else {}
            text = target[bool(unchanged)]
            if net.is_address(text):
                return Action(verb, net.address(text))
            if (parts := _TARGET.fullmatch(text)) is None:
                raise ValueError(text)
            ports = range(int(parts["first"]), int(parts["last"] or parts["first"]) + 1) if parts["first"] else range(0)
            return Action(verb, unchanged[parts["v4"]] if unchanged else net.address(parts["v6"] or parts["v4"]), ports)
    return None


def _selector(
    words: list[str], packet: Passing, sets: Mapping[str, Sequence[Network]], local: Collection[Address]
) -> Callable[[str], bool] | None:
    """Takes what is compared off *words*, and returns the test for a value. ``None``: the packet has no such field."""
    flow = packet.flow
    if words[:2] == ["ct", "original"]:
        flow = packet.original
        words[:3] = {"proto-src": ["th", "sport"], "proto-dst": ["th", "dport"]}.get(words[2], words[2:3])
    word = words.pop(0)
    if word in ("iifname", "oifname"):
        device = packet.incoming if word == "iifname" else packet.outgoing
        return lambda value: fnmatchcase(device, value)
    match word, words.pop(0):
        case "ip" | "ip6", "saddr" | "daddr" as end:
            return _address_test(_address_at(flow, end), word, sets)
        case "th" | "tcp" | "udp" | "sctp", "sport" | "dport" as end:
            return _port_test(flow, word, end)
        case "tcp", "flags":  # a trace follows the handshake
            return "syn".__eq__ if flow.protocol == "tcp" else None
        case "meta", key:
            return _meta_test(flow, key)
        case "ct", key:
            return _conntrack_test(packet, key)
        case "fib", "saddr" | "daddr" as end if words.pop(0) == "type":
            return {"local": _address_at(flow, end) in local}.__getitem__
        case "rt", "ipsec":
            return lambda value: value == "missing"
    raise ValueError(word)


def _address_at(flow: Flow, end: str) -> Address:
    return flow.src if end == "saddr" else flow.dst


def _address_test(address: Address, family: str, sets: Mapping[str, Sequence[Network]]) -> Callable[[str], bool] | None:
    if address.version != _FAMILIES[family]:
        return None

    def contains_address(value: str) -> bool:
        blocks = sets[value[1:]] if value[0] == "@" else [read_block(value)]
        return any(block.contains(address) for block in blocks)

    return contains_address


def _port_test(flow: Flow, header: str, end: str) -> Callable[[str], bool] | None:
    if flow.protocol == "icmp" or header not in ("th", flow.protocol):
        return None
    port = flow.source_port if end == "sport" else flow.port
    return lambda value: int(value.partition("-")[0]) <= port <= int(value.rpartition("-")[2])


def _meta_test(flow: Flow, key: str) -> Callable[[str], bool]:
    match key:
        case "l4proto":
            return lambda value: value.replace("ipv6-icmp", "icmp").replace("icmpv6", "icmp") == flow.protocol
        case "nfproto":
            return lambda value: value == f"ipv{flow.src.version}"
    raise ValueError(key)


def _conntrack_test(packet: Passing, key: str) -> Callable[[str], bool]:
    match key:
        case "state":
            return lambda value: value == _STATES[packet.state]
        case "direction":
            return lambda value: (value == "reply") == (packet.state is State.REPLY)
        case "status":
            return {"dnat": packet.redirected}.__getitem__
    raise ValueError(key)
