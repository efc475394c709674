"""Source NAT of a Subnet with ``natOutgoing``, where the source is not simply the node's address."""

from __future__ import annotations

from collections.abc import Iterator
from hashlib import sha256

from ovnloom.plugins.gateway.model import listed, published_status
from ovnloom.sdk import NatRule, Subnet, net
from ovnloom.sdk.node import HostState, NftRule, NftSet, SourceTranslation

RULES, NAMED_ADDRESS = 300, 450  # priorities: first a Subnet's own rules, then the address that it names, then the rule for all Subnets
NFT_FAMILY = {4: "ip", 6: "ip6"}
NO_NAT = "accept"  # the packet keeps the pod's address


def source_nat(subnet: Subnet, node: str) -> Iterator[HostState]:
    named = [net.address(entry.address) for entry in listed(subnet) if entry.name == node and net.is_address(entry.address)]
    centralized = subnet.spec.gateway_type == "centralized"
    rules = subnet.spec.nat_outgoing_policy_rules
    if not all(map(_is_good, rules)):
        rules = published_status(subnet).nat_outgoing_policy_rules  # the last good ones
    for block in subnet.applied_blocks:
        family = NFT_FAMILY[block.version]
        leaves_cluster = f"{family} saddr {block} {family} daddr != @subnets{block.version}"
        address = next((one for one in named if one.version == block.version and centralized), None)
        changed = f"snat {family} to {address} fully-random" if address else "masquerade fully-random"
        yield SourceTranslation(str(block), f"{changed} {rules}" if subnet.spec.nat_outgoing else "")
        if not subnet.spec.nat_outgoing:
            continue
        if rules or address:
            yield NftSet(f"subnets{block.version}", block.version, frozenset([str(block)]))  # others add theirs
        for index, rule in enumerate(rules):
            yield from _nft_rule(rule, RULES + index, block.version, leaves_cluster, NO_NAT if rule.action == "forward" else changed)
        if address:
            yield NftRule("postrouting", NAMED_ADDRESS, f"{leaves_cluster} {changed}")


def _nft_rule(rule: NatRule, order: int, version: int, leaves_cluster: str, action: str) -> Iterator[HostState]:
    conditions, family = [leaves_cluster], NFT_FAMILY[version]
    for end, text in (("saddr", rule.match.src_ips), ("daddr", rule.match.dst_ips)):
        if not text:
            continue
        networks = frozenset(_network(part.strip()) for part in text.strip().split(","))
        if any((":" in one) != (version == 6) for one in networks):
            return  # it is for the other family
        name = f"nat_{sha256(' '.join(sorted(networks)).encode()).hexdigest()[:12]}"
        yield NftSet(name, version, networks)
        conditions.append(f"{family} {end} @{name}")
    yield NftRule("postrouting", order, " ".join((*conditions, action)))


def _is_good(rule: NatRule) -> bool:
    try:
        for text in filter(None, (rule.match.src_ips, rule.match.dst_ips)):
            for part in text.strip().split(","):
                _network(part.strip())
    except ValueError:
        return False
    return rule.action in ("", "nat", "forward")


def _network(text: str) -> str:
    if "/" in text:
        return str(net.network(text))
    address = net.address(text)
    return f"{address}/{net.BITS[address.version]}"
