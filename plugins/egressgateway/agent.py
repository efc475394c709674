"""The agent's part: the routes, sysctls and nftables rules in a replica's network namespace."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, NamedTuple

import msgspec

from ovnloom.plugins.egressgateway.entries import BFD_PORT, ENTRY, EXTERNAL, INTERNAL, MONITOR_BLOCKS, Forwarding
from ovnloom.plugins.egressgateway.settings import EgressGatewayConfig
from ovnloom.sdk import Plugin, hookimpl, net
from ovnloom.sdk.node import (
    InterfaceAddresses,
    NextHop,
    NftChain,
    NftElement,
    NftMap,
    PodNetworkState,
    PodRoute,
    PodRoutingRule,
    RateLimit,
    Sysctl,
    reflect_bfd,
)

TO_VPC, EVPN_TABLE = 100, 200  # routing tables; start-frr.sh gives the second to the VRF
FROM_VPC = 1  # the mark of packets that came from the Vpc, which the kernel copies to its ICMP errors about them
EVERYWHERE = {4: "0.0.0.0/0", 6: "::/0"}
SYSCTLS = {
    4: {
        "ip_forward": 1,
        "fwmark_reflect": 1,
        **{f"conf/{link}/send_redirects": 0 for link in ("all", INTERNAL, EXTERNAL)},
        **{f"conf/{link}/rp_filter": 0 for link in ("all", EXTERNAL)},
        f"conf/{EXTERNAL}/ignore_routes_with_linkdown": 1,
    },
    6: {
        "conf/all/forwarding": 1,
        "fwmark_reflect": 1,
        f"conf/{INTERNAL}/keep_addr_on_down": 1,  # joining a VRF takes the link down
        f"conf/{EXTERNAL}/ignore_routes_with_linkdown": 1,
    },
}


class Side(NamedTuple):
    """The replica's *address* of one family on one interface, with the *block* and *gateway* of its Subnet."""

    address: str
    block: str
    gateway: str


class Family(NamedTuple):
    version: Literal[4, 6]
    inside: Side
    outside: Side

    @property
    def ip(self) -> str:
        """As nftables calls it."""
        return "ip" if self.version == 4 else "ip6"


class EgressGatewayAgent(Plugin):
    name, config_class = "egressgateway", EgressGatewayConfig

    @hookimpl
    def pod_network(self, entries: Mapping[str, str], interfaces: Mapping[str, InterfaceAddresses]) -> Iterable[PodNetworkState]:
        forwarding = msgspec.json.decode(entries[ENTRY], type=Forwarding)
        families = [
            Family(version, inside, outside)
            for version in (4, 6)
            if (inside := _side(interfaces[INTERNAL], version)) and (outside := _side(interfaces[EXTERNAL], version))
        ]
        for family in families:
            yield from (Sysctl(f"net/ipv{family.version}/{name}", str(value)) for name, value in SYSCTLS[family.version].items())
            yield PodRoute(EVERYWHERE[family.version], (NextHop(EXTERNAL, family.outside.gateway),))
            yield from _evpn_routes(family, forwarding) if forwarding.evpn else _routes(family, forwarding)
        answers = [rule for family in families for rule in _answer_bfd(family, check_external_link=not forwarding.evpn)]
        marking = f'iifname "{INTERNAL}" meta mark set {FROM_VPC}'
        yield NftChain("prerouting", (*answers, marking), "type filter hook prerouting priority raw")
        if not forwarding.evpn:
            yield from _filter_and_translate(families, forwarding)
        if forwarding.egress:
            yield RateLimit(EXTERNAL, forwarding.egress)
        if forwarding.ingress:
            yield RateLimit(INTERNAL, forwarding.ingress, priority=1)
            for family in families:  # answers to BFD do not wait behind other traffic
                yield RateLimit(INTERNAL, 10**6, destination=MONITOR_BLOCKS[family.version])


def _side(interface: InterfaceAddresses, version: int) -> Side | None:
    address, gateway = (
        next((text for text in texts if (":" in text) == (version == 6)), "") for texts in (interface.addresses, interface.gateways)
    )
    return Side(address.partition("/")[0], str(net.network(address)), gateway) if address and gateway else None


def _routes(family: Family, forwarding: Forwarding) -> Iterator[PodNetworkState]:
    """What comes from outside goes to the Vpc, whatever its address, and everything else goes outside."""
    version, inside = family.version, family.inside
    if version == 4:
        yield Sysctl(f"net/ipv4/conf/{INTERNAL}/rp_filter", "2")  # for ``_answer_bfd``
    yield PodRoute(MONITOR_BLOCKS[version], (NextHop(INTERNAL),))
    yield PodRoute(inside.block, (NextHop(INTERNAL),), TO_VPC)
    yield PodRoute(EVERYWHERE[version], (NextHop(INTERNAL, inside.gateway),), TO_VPC)
    for block, mtu in forwarding.mtus:  # the router's ICMP errors would quote an inner address, which the sender does not know
        if net.network(block).version == version and block != inside.block:
            yield PodRoute(block, (NextHop(INTERNAL, inside.gateway),), TO_VPC, mtu=mtu)
    yield PodRoutingRule(version, 1002, TO_VPC, incoming=EXTERNAL)
    yield PodRoutingRule(version, 1003, TO_VPC, incoming="lo", mark=FROM_VPC)


def _evpn_routes(family: Family, forwarding: Forwarding) -> Iterator[PodNetworkState]:
    """FRR adds the routes of the EVPN to these."""
    if family.version == 4:  # an answer to BFD is forwarded, and has the replica's own address
        yield from (Sysctl(f"net/ipv4/conf/{INTERNAL}/{name}", value) for name, value in (("accept_local", "1"), ("rp_filter", "0")))
    yield PodRoute(MONITOR_BLOCKS[family.version], (NextHop(INTERNAL),), EVPN_TABLE)
    for source in map(net.network, forwarding.routed):
        if source.version == family.version and not net.network(family.inside.block).covers(source):
            yield PodRoute(str(source), (NextHop(INTERNAL, family.inside.gateway),), EVPN_TABLE)


def _answer_bfd(family: Family, *, check_external_link: bool) -> Iterator[str]:
    """Sends a monitor's packet back as its answer.

    With *check_external_link* there is no answer while the external interface is down or has no carrier. ``fib`` sees that only for IPv6.
    So an IPv4 answer is routed as if the external gateway had sent it, which the reverse path filter checks; the chain ``forward`` corrects
    the source.
    """
    ip, gateway = family.ip, family.outside.gateway
    request = f'iifname "{INTERNAL}" {ip} saddr {MONITOR_BLOCKS[family.version]} udp dport {BFD_PORT}'
    reachable = f'fib daddr oifname "{EXTERNAL}" fib daddr type unicast'  # in Linux 6.18 only the second notices a lost carrier
    check = f"ip6 daddr set {gateway} {reachable} " if check_external_link and family.version == 6 else ""
    source = gateway if check_external_link and family.version == 4 else family.inside.address
    yield f"{request} notrack {check}{reflect_bfd(source)} accept"
    yield f"{request} drop"


def _filter_and_translate(families: Iterable[Family], forwarding: Forwarding) -> Iterator[PodNetworkState]:
    """Hosts outside may open connections only to the sources that keep their addresses.

    These are not tracked: a connection would stay as it began, with or without SNAT, after its source has changed to the other kind.
    """
    untracked: list[str] = []
    outward, inward = f'iifname "{INTERNAL}" oifname "{EXTERNAL}"', f'iifname "{EXTERNAL}" oifname "{INTERNAL}"'
    forward_rules, snat_rules = [f"{inward} ct state established,related accept"], []
    for family in families:
        ip, routed = family.ip, f"routed{family.version}"
        yield NftMap(routed, f"ipv{family.version}_addr", interval=True)
        yield from (NftElement(routed, (source,)) for source in forwarding.routed if net.network(source).version == family.version)
        untracked += (f'iifname "{link}" {ip} {end} @{routed} notrack' for link, end in ((INTERNAL, "saddr"), (EXTERNAL, "daddr")))
        bfd_answer = f'oifname "{INTERNAL}" {ip} daddr {MONITOR_BLOCKS[family.version]} ct state untracked'
        forward_rules += (
            f"{inward} {ip} daddr @{routed} accept",
            f"{outward} {ip} saddr @{routed} accept",
            f"{bfd_answer} {ip} saddr set {family.inside.address} accept",
        )
        snat_rules.append(f"{outward} {ip} saddr != @{routed} snat {ip} to {family.outside.address} fully-random")
    forward_rules += (f"{outward} ct state != invalid accept", "drop")  # the kernel would not translate an invalid packet
    yield NftChain("untracked", tuple(untracked), "type filter hook prerouting priority raw + 1")
    yield NftChain("forward", tuple(forward_rules), "type filter hook forward priority filter")
    yield NftChain("postrouting", tuple(snat_rules), "type nat hook postrouting priority srcnat")
