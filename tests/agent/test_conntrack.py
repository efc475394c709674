"""Which connections the kernel forgets when the source NAT of a block changes."""

from __future__ import annotations

import socket
from contextlib import ExitStack

import pytest

from ovnloom.agent.pod_network import conntrack
from ovnloom.sdk.internal.kernel import netns, nftables
from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER, Netlink
from tests.agent.node import need_node, sh

pytestmark = pytest.mark.node
TRACKING = "table inet t {\nchain o {\ntype filter hook output priority 0\nct state new counter\n}\n}\n"
PACKETS = (
    (socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP, b"\x08\0\xf7\xff\0\0\0\0", ("127.0.0.1", 0)),
    (socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6, b"\x80" + bytes(7), ("::1", 0)),
    (socket.AF_INET, socket.SOCK_DGRAM, 0, b"x", ("127.0.0.1", 9)),
)


def test_udp_flows_and_pings_of_the_block_go_and_tcp_stays() -> None:
    need_node()

    def left_after(*changes: list[str]) -> list[list[str]]:
        sh("ip", "link", "set", "lo", "up")
        nftables.NftTables("inet t").apply(TRACKING)
        with ExitStack() as stack, Netlink(NETFILTER) as netfilter:
            stack.enter_context(socket.create_server(("127.0.0.1", 9)))
            stack.enter_context(socket.create_connection(("127.0.0.1", 9)))
            for family, kind, protocol, packet, target in PACKETS:
                stack.enter_context(socket.socket(family, kind, protocol)).sendto(packet, target)
            left = []
            for blocks in changes:
                conntrack.forget_datagrams(netfilter, blocks)
                connections = netfilter.stream(conntrack._GET, bytes(4))
                left.append(sorted(conntrack._tuple(one.get(conntrack._ORIGINAL)).protocol for one in connections))
            return left

    left = netns.in_new_blocking(lambda: left_after(["10.0.0.0/8"], ["127.0.0.0/8"], ["::1/128"]))
    assert left == [["icmp", "icmp", "tcp", "udp"], ["icmp", "tcp"], ["tcp"]]
