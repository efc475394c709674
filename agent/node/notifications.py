"""Netlink notifications about changes of links, addresses, routes, rules, forwarding, and nftables.

They only say that something changed; the caller then reads the state.
"""

from __future__ import annotations

import socket
import struct
import sys
from collections.abc import Callable
from contextlib import ExitStack

from ovnloom.agent.firewall.nft import TABLE
from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER
from ovnloom.sdk.internal.kernel.subscriptions import ADDRESSES, LINKS, NETCONF, NFTABLES, ROUTES, RULES, listen, subscribe

_OURS = TABLE.encode() + b"\0"
# linux/netfilter/nf_tables.h: of a chain that is made or gets another policy, NFTA_HOOK_HOOKNUM (NF_INET_FORWARD) and the head of
# NFTA_HOOK_PRIORITY; of a rule, NFTA_RULE_CHAIN
_FORWARD = struct.pack("=HH", 8, 1) + struct.pack("!I", 2) + struct.pack("=HH", 8, 2)
_RULE_CHAIN = 2

# rtnetlink(7): RTM_NEWLINK, RTM_DELLINK; RTM_NEWADDR, RTM_DELADDR; RTM_NEWROUTE, RTM_DELROUTE
_LINK_MESSAGES, _ADDRESS_MESSAGES, _ROUTE_MESSAGES = (16, 17), (20, 21), (24, 25)
_NETCONF_MESSAGES, _ALL_LINKS = (80, 81), struct.pack("=i", -1)  # RTM_NEWNETCONF, RTM_DELNETCONF; NETCONFA_IFINDEX_ALL
# NFT_MSG_NEWSETELEM, NFT_MSG_DELSETELEM: block lists change all the time; NFT_MSG_NEWGEN ends each transaction
_NO_RULES = tuple(10 << 8 | number for number in (12, 14, 15))
_NO_FIREWALLS = (TABLE.encode(), b"kube-proxy\0", b"KUBE-", b"CNI-")
_LOCAL_TABLE = 255  # the kernel's own: a route for each address
IPVS = "kube-ipvs0"  # where kube-proxy puts an address for each Service, if it uses IPVS


class Notifications:
    """Calls *network* and *firewall* in the event loop after changes. Only links in *links* count (empty: all), and of other
    firewalls only rules in *chains*. *rulesets* is called after any change of another firewall.

    Sockets belong to the namespace in which ``start`` is called.
    """

    def __init__(self, network: Callable[[], None], firewall: Callable[[], None], rulesets: Callable[[], None] = lambda: None) -> None:
        self._network, self._firewall, self._rulesets = network, firewall, rulesets
        self.links: frozenset[str] = frozenset()
        self.chains: frozenset[str] = frozenset()
        self._stack = ExitStack()

    def start(self) -> None:
        listen(subscribe(LINKS + ADDRESSES + ROUTES + RULES + NETCONF), self._stack, self._network, self._concerns_links)
        listen(subscribe(NFTABLES, NETFILTER), self._stack, self._firewall, self._concerns_firewall)

    def stop(self) -> None:
        self._stack.close()

    def _concerns_links(self, message: bytes) -> bool:
        kind = int.from_bytes(message[4:6], sys.byteorder)
        if kind in _LINK_MESSAGES:
            return not self.links or any(name.encode() + b"\0" in message for name in self.links)
        if kind in _ADDRESS_MESSAGES:
            return int.from_bytes(message[20:24], sys.byteorder) != _index(IPVS)
        if kind in _NETCONF_MESSAGES:  # `sysctl --system` or a firewall's restart may turn forwarding off
            return message[24:28] == _ALL_LINKS
        return kind not in _ROUTE_MESSAGES or message[20] != _LOCAL_TABLE

    def _concerns_firewall(self, message: bytes) -> bool:
        """Changes of every table come (kube-proxy makes many)."""
        if int.from_bytes(message[4:6], sys.byteorder) not in _NO_RULES and not any(name in message for name in _NO_FIREWALLS):
            self._rulesets()
        return _OURS in message or _FORWARD in message or any(_of_chain(name) in message for name in self.chains)


def _index(link: str) -> int:
    try:
        return socket.if_nametoindex(link)
    except OSError:
        return 0


def _of_chain(name: str) -> bytes:
    text = name.encode() + b"\0"
    return struct.pack("=HH", 4 + len(text), _RULE_CHAIN) + text
