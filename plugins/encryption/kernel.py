"""What the plugin needs in the node's kernel. Blocking; each function raises ``OSError``."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import structlog

from ovnloom.plugins.encryption.model import DEVICES, of_version
from ovnloom.plugins.encryption.rules import TABLE, Steering
from ovnloom.sdk.kernel import Kernel, RoutingRule
from ovnloom.sdk.node import Address, NextHop, PodRoute, Sysctl

log = structlog.get_logger()

ROUTING_TABLE, RULE_PRIORITY = 61020, 90
# Nothing is sent to it or from it. The kernel's reverse path filter refuses all that comes from a device without an address, and the switch
# ends tunnels only at a port that has one.
PLACEHOLDER, PLACEHOLDER6 = "169.254.61.20/32", "fe80::6102:0/128"
FILTER_TABLE, DETOUR_TABLE = f"inet {TABLE}", f"netdev {TABLE}"
_PROTOCOL_BOOT, _SCOPE_HOST = 3, 254


@contextmanager
def of_node() -> Iterator[Kernel]:
    with Kernel(_PROTOCOL_BOOT, ROUTING_TABLE) as node:
        yield node
        if node.written:
            log.info("encryption.written", changed=node.written)


def give_placeholder(node: Kernel, *links: str) -> None:
    node.set_addresses([Address(link, PLACEHOLDER) for link in links], scope=_SCOPE_HOST)


def accept_from_devices(node: Kernel) -> None:
    """Decrypted packets come from addresses to which the main table has another way."""
    give_placeholder(node, *(device.name for device in DEVICES))
    for device in DEVICES:
        node.set_sysctl(Sysctl(f"net/ipv4/conf/{device.name}/rp_filter", "2"))  # loose; the higher of this and the node's own counts
        if Path("/proc/sys/net/ipv6").exists():
            node.set_sysctl(Sysctl(f"net/ipv6/conf/{device.name}/disable_ipv6", "0"))


def ensure_routes(node: Kernel, steering: Steering) -> None:
    """Tunnel packets that this node itself sends to a peer leave by the peer's device."""
    routes, rules, before = {}, {}, len(node.written)
    for version in (4, 6):
        for own in of_version(steering.own, version)[:1]:
            for peer in of_version(steering.devices, version):
                route = PodRoute(f"{peer}/{128 if version == 6 else 32}", (NextHop(steering.devices[peer].name),), ROUTING_TABLE, own)
                routes[route.key] = route
            for port in steering.ports:
                rules[RoutingRule(version, RULE_PRIORITY, ROUTING_TABLE, incoming="lo", udp_port=port)] = f"rule for UDP port {port}"
    node.set_routes(routes, node.routes())
    node.set_rules(rules)
    if 6 in steering.versions and len(node.written) > before:
        # A tunnel remembers its route. With IPv6, a new one in another table does not make it look again; a deleted address does.
        nudge = [Address(DEVICES[0].name, PLACEHOLDER6)]
        node.set_addresses(nudge)
        node.set_addresses([], nudge)


def remove_routes() -> None:
    with of_node() as node:
        ensure_routes(node, Steering((), (), {}, strict=False))
