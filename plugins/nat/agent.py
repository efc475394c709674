"""The node's side: it translates the external addresses of Pods in the default Vpc itself.

Their replies to a node go straight to that node's port on ``join``, past the external port where OVN would translate them.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

from ovnloom.plugins.nat.rules import OVN_DNAT_RULES, OVN_FIPS, PROTOCOLS, OvnDnatRuleStatus
from ovnloom.sdk import SUBNETS, Kind, Object, Plugin, View, hookimpl, net
from ovnloom.sdk.node import NODE_LINK, HostState, NftRule, NftSet, Translation

FORWARDED_PORTS, WHOLE_ADDRESSES, HAIRPIN = 300, 301, 140  # priorities of rules


class AppliedRule(Object):
    """What is in effect of an OvnDnatRule, or of an OvnFip, which has no ports."""

    status: OvnDnatRuleStatus = OvnDnatRuleStatus()


RULES = [Kind(one.group, one.version, one.plural, one.kind, AppliedRule, namespaced=False) for one in (OVN_FIPS, OVN_DNAT_RULES)]


class NatAgent(Plugin):
    name = "nat"

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return RULES

    @hookimpl
    def node_state(self, view: View) -> Iterable[HostState]:
        router = self.cluster.router
        applied = [rule.status for kind in RULES for rule in view.list(kind) if rule.status.vpc == router]
        if applied:
            subnets = (subnet for subnet in view.list(SUBNETS) if (subnet.spec.vpc or router) == router)
            blocks = [block for subnet in subnets for block in subnet.applied_blocks]
            for family in (4, 6):
                yield from _translations(applied, blocks, family)


def _translations(applied: Iterable[OvnDnatRuleStatus], blocks: list[net.Network], family: int) -> Iterator[HostState]:
    """For the node's own connections, and for those of Pods that leave the cluster through it."""
    word, addresses = "ip" if family == 4 else "ip6", set[str]()
    for status in applied:
        external, internal = map(net.literal, (status.v4_eip, status.v4_ip) if family == 4 else (status.v6_eip, status.v6_ip))
        if not external or not internal or not any(block.contains(internal) for block in blocks):
            continue
        priority, text = WHOLE_ADDRESSES, f"{word} daddr {external} dnat {word} to {internal}"
        translation = Translation("destination", str(external), str(internal))
        if protocol := next((one for one in PROTOCOLS if one == status.protocol), None):
            port, to_port = int(status.external_port), int(status.internal_port)
            target = f"{internal if family == 4 else f'[{internal}]'}:{to_port}"
            priority, text = FORWARDED_PORTS, f"{word} daddr {external} {protocol} dport {port} dnat {word} to {target}"
            translation = replace(translation, protocol=protocol, port=port, to_port=to_port)
        yield translation
        yield NftRule("output", priority, text)
        yield NftRule("prerouting", priority, f'iifname "{NODE_LINK}" {text}')
        addresses.add(f"{external}/{32 if family == 4 else 128}")
    if addresses:
        yield NftSet(f"external{family}", family, frozenset(addresses))
        hairpin = f'iifname "{NODE_LINK}" ct status dnat ct original {word} daddr @external{family}'
        yield NftRule("postrouting", HAIRPIN, f"{hairpin} masquerade fully-random")
