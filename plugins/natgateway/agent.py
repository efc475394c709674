"""The node's side: the addresses, routes, nftables and rate limits in a gateway's Pod."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from functools import lru_cache
from hashlib import sha256

import msgspec

from ovnloom.plugins.natgateway import bgp
from ovnloom.plugins.natgateway.entries import (
    EIP_PREFIX,
    GATEWAY_ENTRY,
    ROUTED_REQUEST_TTL,
    EipEntry,
    GatewayEntry,
    Limit,
    NatTables,
    RuleEntry,
)
from ovnloom.plugins.natgateway.model import EXTERNAL, INTERNAL, family_of
from ovnloom.plugins.natgateway.settings import NatGatewayConfig
from ovnloom.sdk import Plugin, hookimpl, net
from ovnloom.sdk.node import (
    Address,
    ForEntry,
    NextHop,
    NftChain,
    NftElement,
    NftMap,
    PodNetworkState,
    PodRoute,
    PodRoutingRule,
    RateLimit,
    Sysctl,
    Translation,
)

_FORWARDING = {4: "net/ipv4/ip_forward", 6: "net/ipv6/conf/all/forwarding"}
_NFT_FAMILIES = {4: "ip", 6: "ip6"}
_OUTBOUND = f'iifname "{INTERNAL}" oifname "{EXTERNAL}"'
_TRANSLATED = "ct status & (snat | dnat) != 0"
_TO_OUTSIDE = 1000  # a mark, the priority of its routing rule, and the table of that rule
# Before the standard priorities, so that these rules count and not those that Kube-OVN left in a Pod.
_DNAT_HOOK, _SNAT_HOOK = "type nat hook prerouting priority -160", "type nat hook postrouting priority 90"


class NatGatewayAgent(Plugin):
    name, config_class = "natgateway", NatGatewayConfig

    @hookimpl
    def pod_network(self, entries: Mapping[str, str]) -> Iterable[PodNetworkState | ForEntry]:
        gateway = msgspec.json.decode(entries[GATEWAY_ENTRY], type=GatewayEntry)
        eips = {name: msgspec.json.decode(text, type=EipEntry) for name, text in sorted(entries.items()) if name.startswith(EIP_PREFIX)}
        rules = ((name, _rule(text)) for name, text in entries.items() if name != GATEWAY_ENTRY and not name.startswith(EIP_PREFIX))
        tables = NatTables(rules)
        yield from (Sysctl(_FORWARDING[family], "1") for family in gateway.families)
        yield from (Sysctl(f"net/ipv4/conf/{link}/send_redirects", "0") for link in ("all", INTERNAL, EXTERNAL))
        # After a failback, segments are outside the window that conntrack last saw. Otherwise they would not be translated.
        yield Sysctl("net/netfilter/nf_conntrack_tcp_be_liberal", "1")
        for route in gateway.routes:
            value = PodRoute(route.destination, (NextHop(route.link, route.gateway, onlink=route.onlink),), mtu=route.mtu)
            yield value if route.destination.endswith("/0") else ForEntry(GATEWAY_ENTRY, value)  # no rule works without the default route
        yield from _destination_nat(tables)
        yield from _source_nat(tables)
        yield _routed_requests(gateway)
        yield from _replies_to_outside(gateway)
        yield from _filter() if gateway.filtered else ()
        yield from _rate_limits({**{name: eip.limits for name, eip in eips.items()}, GATEWAY_ENTRY: gateway.limits})
        if gateway.active:
            yield from (Address(INTERNAL, address) for address in gateway.shared_addresses)
            for name, eip in eips.items():
                links = (EXTERNAL, bgp.INTERFACE) if eip.bgp else (EXTERNAL,)
                yield from (ForEntry(name, Address(link, address)) for link in links for address in eip.addresses)


@lru_cache(8192)
def _rule(text: str) -> RuleEntry:
    return msgspec.json.decode(text, type=RuleEntry)


def _destination_nat(tables: NatTables) -> Iterator[PodNetworkState | ForEntry]:
    """A forwarded port comes before the FIP of its address."""
    rules = []
    for family, ip in _NFT_FAMILIES.items():
        address, socket = f"ipv{family}_addr", f"{ip} daddr . meta l4proto . th dport"
        yield NftMap(f"ports{family}", f"{address} . inet_proto . inet_service : {address} . inet_service")
        yield NftMap(f"shared_ports{family}", f"{address} . inet_proto . inet_service : verdict")
        yield NftMap(f"fip_in{family}", f"{address} : {address}")
        rules += [
            f"meta l4proto {{ tcp, udp }} dnat {ip} to {socket} map @ports{family}",
            f"{socket} vmap @shared_ports{family}",
            f"dnat {ip} to {ip} daddr map @fip_in{family}",
        ]
    yield NftChain("inbound", tuple(rules), _DNAT_HOOK)
    for port, backends in tables.ports.items():
        external, protocol, number = port
        family = family_of(external)
        for (internal, to_port), name in backends.items():
            yield ForEntry(name, Translation("destination", external, internal, protocol, number, to_port))
        if len(backends) == 1:
            [(backend, name)] = backends.items()
            yield ForEntry(name, NftElement(f"ports{family}", port, backend))
            continue
        chain = f"share_{sha256(repr(port).encode()).hexdigest()[:12]}"
        choices = ", ".join(f"{index} : {net.address(internal)} . {to_port}" for index, (internal, to_port) in enumerate(backends))
        choose = f"dnat {_NFT_FAMILIES[family]} addr . port to numgen random mod {len(backends)} map {{ {choices} }}"
        shared = NftChain(chain, (f"meta l4proto {protocol} {choose}",)), NftElement(f"shared_ports{family}", port, ("goto", chain))
        yield from (ForEntry(name, value) for value in shared for name in backends.values())
    for external, (internal, name) in tables.inbound.items():
        yield ForEntry(name, NftElement(f"fip_in{family_of(external)}", (external,), (internal,)))
        yield ForEntry(name, Translation("destination", external, internal))


def _source_nat(tables: NatTables) -> Iterator[PodNetworkState | ForEntry]:
    """A FIP comes first, then the smallest block. Blocks may overlap, so there is a map for each prefix length.

    A Pod of the Vpc that connects to an EIP gets that EIP as its source, so that the replies come back through the gateway.
    """
    rules = []
    for family, ip in _NFT_FAMILIES.items():
        yield NftMap(f"fip_out{family}", f"ipv{family}_addr : ipv{family}_addr")
        rules += [
            f'iifname "{INTERNAL}" oifname "{INTERNAL}" meta nfproto ipv{family} ct status dnat snat {ip} to ct original {ip} daddr',
            f"{_OUTBOUND} snat {ip} to {ip} saddr map @fip_out{family}",
        ]
    for internal, (external, name) in tables.outbound.items():
        yield ForEntry(name, NftElement(f"fip_out{family_of(internal)}", (internal,), (external,)))
        yield ForEntry(name, Translation("source", internal, external))
    sizes = set()
    for text, (external, name) in tables.blocks.items():
        block = net.network(text)
        sizes.add((block.prefix, block.version))
        yield ForEntry(name, NftElement(f"snat{block.version}_{block.prefix}", (text,), (external,)))
        yield ForEntry(name, Translation("source", text, external))
    for prefix, family in sorted(sizes, reverse=True):
        yield NftMap(f"snat{family}_{prefix}", f"ipv{family}_addr : ipv{family}_addr", interval=True)
        rules.append(f"{_OUTBOUND} snat {_NFT_FAMILIES[family]} to {_NFT_FAMILIES[family]} saddr map @snat{family}_{prefix}")
    yield NftChain("outbound", tuple(rules), _SNAT_HOOK)


def _routed_requests(gateway: GatewayEntry) -> NftChain:
    """Lets the switch of another Subnet see that a connection comes through the gateway (``replies.py``)."""
    rules = []
    for router in sorted({route.gateway for route in gateway.routes if route.link == INTERNAL and route.gateway}):
        ip, field = ("ip", "ttl") if family_of(router) == 4 else ("ip6", "hoplimit")
        for packets in ("ct state new", "meta l4proto udp ct direction original"):
            rules.append(f"{packets} ct status dnat rt {ip} nexthop {router} {ip} {field} set {ROUTED_REQUEST_TTL}")
    return NftChain("routed_requests", tuple(rules), "type filter hook postrouting priority mangle")


def _replies_to_outside(gateway: GatewayEntry) -> Iterator[PodNetworkState | ForEntry]:
    """A host on a VLAN with ``u2oInterconnection`` has an address of the Vpc, but asks an EIP from outside. Its replies go there."""
    marking = f"ct direction reply ct status & (snat | dnat) == dnat meta mark set {_TO_OUTSIDE}"
    yield NftChain("replies_to_outside", (f'iifname "{INTERNAL}" {marking}',), "type filter hook prerouting priority mangle")
    yield NftChain("errors_to_outside", (marking,), "type route hook output priority mangle")  # the gateway's own, about the MTU
    for way_out in (route for route in gateway.routes if route.link == EXTERNAL and route.destination.endswith("/0")):
        family, hops = family_of(way_out.destination), (NextHop(EXTERNAL, way_out.gateway, onlink=way_out.onlink),)
        yield PodRoutingRule(4 if family == 4 else 6, _TO_OUTSIDE, _TO_OUTSIDE, mark=_TO_OUTSIDE)
        for route in gateway.routes:
            if route.link == INTERNAL and route.gateway and family_of(route.destination) == family:
                yield ForEntry(GATEWAY_ENTRY, PodRoute(route.destination, hops, _TO_OUTSIDE))


def _filter() -> Iterator[NftChain]:
    """No external host uses the gateway as a router into the Vpc, and no address of the Vpc gets out."""
    for name, direction, hook in (
        ("from_outside", f'iifname "{EXTERNAL}"', "forward priority filter"),
        ("to_outside", _OUTBOUND, "postrouting priority 110"),
    ):
        yield NftChain(name, (f"{direction} {_TRANSLATED} accept", f"{direction} drop"), f"type filter hook {hook}")


def _rate_limits(by_entry: Mapping[str, Iterable[Limit]]) -> Iterable[ForEntry]:
    """Of limits for the same packets, that with the lowest priority number counts."""
    by_match: dict[tuple[str, ...], ForEntry] = {}
    for name, limit in sorted(((name, limit) for name, limits in by_entry.items() for limit in limits), key=lambda pair: pair[1].priority):
        match = (
            limit.link,
            limit.source,
            limit.destination,
            limit.external.removesuffix("/128" if ":" in limit.external else "/32"),
        )
        by_match.setdefault(match, ForEntry(name, RateLimit(*msgspec.structs.astuple(limit))))
    return by_match.values()
