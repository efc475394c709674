"""The node's side: it translates its own connections to the external addresses of Pods in the default Vpc.

Replies to a node's InternalIP go straight to its port on ``join``, past the external port where OVN would translate them. The router cannot
tell them from replies to direct connections. Nothing that the node forwards is translated, so nobody else gets the access that a node has
to its Pods.

It also runs the gateway of an OvnEip that is named after the node (``node_gateways.py``).
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from dataclasses import replace

import msgspec

from ovnloom.plugins.nat.model import NODE_GATEWAY, NODE_GATEWAY_ERROR, NODE_GATEWAY_LABEL
from ovnloom.plugins.nat.rules import OVN_DNAT_RULES, OVN_FIPS, PROTOCOLS, OvnDnatRuleStatus
from ovnloom.sdk import NODES, SUBNETS, Kind, Node, Object, Plugin, View, hookimpl, net
from ovnloom.sdk.node import HostState, NftRule, NodeContext, NodeWorker, OneArmedRouter, Translation

FORWARDED_PORTS, WHOLE_ADDRESSES = 300, 301  # priorities of rules


class AppliedRule(Object):
    """What is in effect of an OvnDnatRule, or of an OvnFip, which has no ports."""

    status: OvnDnatRuleStatus = OvnDnatRuleStatus()


RULES = [
    Kind(one.group, one.version, one.plural, one.kind, AppliedRule, namespaced=False, optional=True) for one in (OVN_FIPS, OVN_DNAT_RULES)
]


class NatAgent(Plugin):
    name = "nat"

    @hookimpl
    def node_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS, *RULES]

    @hookimpl
    def node_state(self, node: Node, view: View) -> Iterable[HostState]:
        if gateway := node.metadata.annotations.get(NODE_GATEWAY):
            yield msgspec.json.decode(gateway, type=OneArmedRouter)
        router = self.cluster.router
        applied = [rule.status for kind in RULES for rule in view.list(kind) if rule.status.vpc == router]
        subnets = view.list(SUBNETS) if applied else ()
        blocks = [block for subnet in subnets if subnet.spec.vpc in ("", router) for block in subnet.applied_blocks]
        for status in applied:
            for pair in ((status.v4_eip, status.v4_ip), (status.v6_eip, status.v6_ip)):
                external, internal = map(net.literal, pair)
                if external and internal and any(block.contains(internal) for block in blocks):
                    yield from _translated(node, external, internal, status)

    @hookimpl
    def node_workers(self) -> Iterable[NodeWorker]:
        return [report_gateway]


async def report_gateway(context: NodeContext) -> None:
    """Keeps the Node's label and error annotation current. A node that never was a gateway has neither."""

    def unreported(view: View) -> tuple[str | None, str | None] | None:
        if context.routers is None or (node := view.get(NODES, context.node)) is None:
            return None
        label, error = node.metadata.labels.get(NODE_GATEWAY_LABEL), context.routers.get(context.node)
        wanted = "true" if error == "" else label and "false", error or None
        return None if wanted == (label, node.metadata.annotations.get(NODE_GATEWAY_ERROR)) else wanted

    while True:
        label, error = await context.wait_for(NODES, unreported)
        await context.mark_node(labels={NODE_GATEWAY_LABEL: label}, annotations={NODE_GATEWAY_ERROR: error})


def _translated(node: Node, external: net.Address, internal: net.Address, status: OvnDnatRuleStatus) -> Iterator[HostState]:
    sources = ", ".join(str(address) for address in map(net.literal, node.internal_ips) if address and address.version == external.version)
    if not sources:
        return
    word, host = ("ip", str(internal)) if external.version == 4 else ("ip6", f"[{internal}]")
    match, translation = f"{word} saddr {{ {sources} }} {word} daddr {external}", Translation("destination", str(external), str(internal))
    if protocol := next((one for one in PROTOCOLS if one == status.protocol), None):
        port, to_port = int(status.external_port), int(status.internal_port)
        yield NftRule("output", FORWARDED_PORTS, f"{match} {protocol} dport {port} dnat {word} to {host}:{to_port}")
        yield replace(translation, protocol=protocol, port=port, to_port=to_port)
    else:
        yield NftRule("output", WHOLE_ADDRESSES, f"{match} dnat {word} to {internal}")
        yield translation
