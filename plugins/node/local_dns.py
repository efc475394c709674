"""NodeLocal DNSCache: a DNS cache that has the same addresses on every node. Pods reach that of their own node."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ovnloom.plugins.node.rows import RETURN_CHAIN
from ovnloom.sdk import Node, Row, RowKey, Subnet, Value, net, reserve_priority
from ovnloom.sdk.node import HostState, Rule, routes_to_pods

TO_CACHE_PRIORITY = reserve_priority("Logical_Router_Policy", 30110, "to the DNS cache of the pod's node")
# The plugin acl has the same priority, in the tier of NetworkPolicies.
QUERIES_PRIORITY, POLICY_TIER = reserve_priority("ACL", 3000, "traffic between a pod and its node"), 2
DNS = "(udp.dst == 53 || tcp.dst == 53)"
ANSWERS_TABLE, ANSWERS_PRIORITY = 0x646E73, 1  # the node's routing table for answers ("dns" in ASCII), and its rule


def router_policies(addresses: Sequence[str], router: str) -> Iterator[Row]:
    """Sends traffic for the cache to the pod's own node, whichever gateway the pod has for other traffic."""
    for match in _matches(addresses):
        columns: dict[str, Value] = {"priority": TO_CACHE_PRIORITY, "match": match, "action": "jump", "jump_chain": RETURN_CHAIN}
        yield Row("Logical_Router_Policy", columns, RowKey("Logical_Router", router).column("policies"))


def query_acls(addresses: Sequence[str], switch: str) -> Iterator[Row]:
    """Lets queries of the pods on *switch* skip NetworkPolicies. The administrator's policies, before and after, still apply."""
    for match in _matches(addresses):
        columns: dict[str, Value] = {
            "direction": "from-lport",
            "tier": POLICY_TIER,
            "priority": QUERIES_PRIORITY,
            "match": f"{match} && {DNS}",
            "action": "pass",
            "options": {"apply-after-lb": "true"},
            "external_ids": {"parent": switch},
        }
        yield Row("ACL", columns, RowKey("Logical_Switch", switch).column("acls"))


def answer_routes(addresses: Sequence[str], node: Node, subnets: Iterable[Subnet], router: str) -> Iterator[HostState]:
    """Answers to pods on a VLAN go back through ``ovn0``. The node's usual way is an external router, which would not forward them."""
    blocks = [
        block
        for subnet in subnets
        if subnet.on_router and not subnet.routed_by_vpc and subnet.spec.vpc in ("", router)
        for block in subnet.applied_blocks
    ]
    for address in map(net.address, addresses):
        if routes := list(routes_to_pods(node, (block for block in blocks if block.version == address.version), ANSWERS_TABLE)):
            yield Rule(ANSWERS_PRIORITY, f"{address}/{net.BITS[address.version]}", ANSWERS_TABLE)
            yield from routes


def _matches(addresses: Sequence[str]) -> Iterator[str]:
    for family in (4, 6):
        if listed := ", ".join(address for address in addresses if (":" in address) == (family == 6)):
            yield f"ip{family}.dst == {{{listed}}}"
