"""The entries of a gateway's PodConfig: all that the controller tells the node. ``agent.py`` reads them."""

from __future__ import annotations

from collections.abc import Iterable
from typing import Literal

import msgspec

GATEWAY_ENTRY, EIP_PREFIX = "gateway", "eip/"  # the others are called fip/NAME, snat/NAME and dnat/NAME
# The TTL of a translated request that goes on to the Vpc's router: of all UDP, and otherwise until it is answered. It is far
# from those that hosts begin with. Of what passes both a router and a tunnel, OVN 25.03 can match nothing else: it ignores
# ``ip.dscp`` in a match.
ROUTED_REQUEST_TTL = 171


class Entry(msgspec.Struct, rename="camel", frozen=True, omit_defaults=True):
    pass


class Limit(Entry, frozen=True):
    """As ``RateLimit`` of the node: *rate* is in bit/s, *burst* in bytes."""

    link: str
    rate: int
    burst: int = 0
    priority: int = 0
    source: str = ""
    destination: str = ""
    external: str = ""


class Route(Entry, frozen=True):
    destination: str
    link: str
    gateway: str = ""
    onlink: bool = False
    mtu: int = 0


class GatewayEntry(Entry, frozen=True):
    """Only the *active* Pod has the EIPs and the *shared_addresses* in the Vpc. *filtered*: what no rule translates is dropped."""

    active: bool = False
    filtered: bool = False
    families: tuple[int, ...] = ()
    shared_addresses: tuple[str, ...] = ()
    routes: tuple[Route, ...] = ()
    limits: tuple[Limit, ...] = ()


class EipEntry(Entry, frozen=True):
    addresses: tuple[str, ...]
    bgp: bool = False
    limits: tuple[Limit, ...] = ()


class RuleEntry(Entry, frozen=True):
    """*pairs*: each external address with the internal address or block. Of two that want the same, the one *created* first counts."""

    pairs: tuple[tuple[str, str], ...]
    created: str = ""
    protocol: Literal["", "tcp", "udp"] = ""
    external_port: int = 0
    internal_port: int = 0
    shared: bool = False


class NatTables:
    """The rules of a gateway, indexed as its nftables maps are. Each value has the name of the entry that it comes from."""

    def __init__(self, rules: Iterable[tuple[str, RuleEntry]]) -> None:
        self.ports: dict[tuple[str, Literal["", "tcp", "udp"], int], dict[tuple[str, int], str]] = {}  # DNAT: the backends
        self.inbound: dict[str, tuple[str, str]] = {}  # FIP, by EIP: the internal address
        self.outbound: dict[str, tuple[str, str]] = {}  # FIP, by internal address: the EIP
        self.blocks: dict[str, tuple[str, str]] = {}  # SNAT, by internal block: the EIP
        is_shared: dict[tuple[str, str, int], bool] = {}
        for name, rule in sorted(rules, key=lambda named: (named[1].created, named[0])):
            for external, internal in rule.pairs:
                if rule.protocol:
                    port = external, rule.protocol, rule.external_port
                    if port not in self.ports or (rule.shared and is_shared[port]):
                        is_shared[port] = rule.shared
                        self.ports.setdefault(port, {}).setdefault((internal, rule.internal_port), name)
                elif "/" in internal:
                    self.blocks.setdefault(internal, (external, name))
                elif external not in self.inbound:
                    self.inbound[external] = internal, name
                    self.outbound.setdefault(internal, (external, name))
