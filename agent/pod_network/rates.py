"""Rate limits in a pod: a class of tc-htb(8) for each, and a chain of nftables that names the class in the packet's priority.

Filters of tc cannot do that, because they do not know the addresses that a connection had before it was translated.
"""

from __future__ import annotations

import struct
import zlib
from collections.abc import Collection, Iterator, Mapping

from ovnloom.core.desired.pod_network import RATE_CHAIN, NftChain, RateLimit
from ovnloom.sdk.internal.kernel.reconcile import Kernel
from ovnloom.sdk.internal.kernel.rtnetlink import CREATE, NESTED, REPLACE, Message, attribute, attributes, number

_NEW_QDISC, _DELETE_QDISC, _GET_QDISC, _NEW_CLASS, _DELETE_CLASS, _GET_CLASS = 36, 37, 38, 40, 41, 42
_HEADER = struct.Struct("=BxxxiIII")  # struct tcmsg: family, index, handle, parent, info
_PARAMETERS = struct.Struct("=xB6xIxB6xI5I")  # struct tc_htb_opt: link layer and bytes/s twice, both bursts, quantum, level, priority
_KIND, _OPTIONS = 1, 2
_HTB_PARAMETERS, _HTB_INIT, _HTB_RATE, _HTB_CEILING = 1, 2, 6, 7
_MAJOR = 0x6F6C  # of our qdisc. No usual number: a macvlan hands the priority on to the node's NIC
_HANDLE, _ROOT, _LARGEST = _MAJOR << 16, 0xFFFFFFFF, 0xFFFFFFFF
_CLASSES = 0xFFFE
_ETHERNET, _QUANTUM, _TICK = 1, 60_000, 64  # bytes; nanoseconds
_LEAST_BURST = 3200  # bytes: two packets


def class_numbers(limits: Collection[RateLimit]) -> dict[RateLimit, int]:
    """The class of each limit. It follows from its key, so it stays when other limits come and go."""
    by_number: dict[int, RateLimit] = {}
    for limit in sorted(limits, key=lambda limit: limit.key)[:_CLASSES]:
        minor = zlib.crc32(limit.key.encode()) % _CLASSES + 1
        while minor in by_number:
            minor = minor % _CLASSES + 1
        by_number[minor] = limit
    return {limit: minor for minor, limit in by_number.items()}


def chain(classes: Mapping[RateLimit, int]) -> NftChain:
    """It sees packets after their translation."""
    ordered = sorted(classes, key=lambda limit: (limit.priority, not (limit.source or limit.destination or limit.external), limit.key))
    rules = (f"{match} meta priority set {_MAJOR:x}:{classes[limit]:x} accept" for limit in ordered for match in _matches(limit))
    return NftChain(RATE_CHAIN, tuple(rules), "type filter hook postrouting priority 200")


def _matches(limit: RateLimit) -> Iterator[str]:
    ip = "ip6" if ":" in limit.source + limit.destination + limit.external else "ip"
    match = f'oifname "{limit.link}"'
    match += f" {ip} saddr {limit.source}" if limit.source else ""
    match += f" {ip} daddr {limit.destination}" if limit.destination else ""
    if limit.external:
        yield f"{match} ct status dnat ct original {ip} daddr {limit.external}"
        yield f"{match} ct status snat ct reply {ip} daddr {limit.external}"
    else:
        yield match


def apply(kernel: Kernel, classes: Mapping[RateLimit, int]) -> None:
    qdiscs = (_HEADER.unpack(message.header) for message in kernel.netlink.dump(_GET_QDISC, bytes(_HEADER.size)))
    limited = {kernel.links.names.get(index, "") for _, index, handle, parent, _ in qdiscs if (handle, parent) == (_HANDLE, _ROOT)}
    for link in sorted(limited | {limit.link for limit in classes}):
        wanted = {_HANDLE | minor: limit for limit, minor in classes.items() if limit.link == link}
        with kernel.attempt(f"rate limits of {link}", [limit.key for limit in wanted.values()]):
            index = kernel.links.index(link)
            if not wanted:
                kernel.netlink.delete(_DELETE_QDISC, Message(_HEADER.pack(0, index, _HANDLE, _ROOT, 0)))
                continue
            if link not in limited:
                version, divisor, no_default_class = 3, 10, 0
                options = attribute(_HTB_INIT, struct.pack("=5I", version, divisor, no_default_class, 0, 0))
                kernel.netlink.write(_NEW_QDISC, _htb(index, _HANDLE, _ROOT, options), CREATE | REPLACE)
            _apply_classes(kernel, index, wanted)


def _apply_classes(kernel: Kernel, index: int, wanted: Mapping[int, RateLimit]) -> None:
    present = {}
    for message in kernel.netlink.dump(_GET_CLASS, _HEADER.pack(0, index, 0, 0, 0)):
        if (handle := _HEADER.unpack(message.header)[2]) >> 16 == _MAJOR:
            options = dict(attributes(message.get(_OPTIONS)))
            _, rate, _, ceiling, burst, ceiling_burst, *_ = _PARAMETERS.unpack(options[_HTB_PARAMETERS])
            rate, ceiling = number(options.get(_HTB_RATE, b"")) or rate, number(options.get(_HTB_CEILING, b"")) or ceiling
            present[handle] = (rate, burst, ceiling, ceiling_burst)
    for handle in present.keys() - wanted.keys():
        kernel.netlink.delete(_DELETE_CLASS, Message(_HEADER.pack(0, index, handle, 0, 0)))
    for handle, limit in wanted.items():
        rate, burst = _rate_and_burst(limit)
        if present.get(handle) != (rate, burst, rate, burst):
            short, long = min(rate, _LARGEST), struct.pack("=Q", rate)
            parameters = attribute(_HTB_PARAMETERS, _PARAMETERS.pack(_ETHERNET, short, _ETHERNET, short, burst, burst, _QUANTUM, 0, 0))
            parameters += attribute(_HTB_RATE, long) + attribute(_HTB_CEILING, long)
            with kernel.attempt(limit.key):
                kernel.netlink.write(_NEW_CLASS, _htb(index, handle, _HANDLE, parameters), CREATE)


def _rate_and_burst(limit: RateLimit) -> tuple[int, int]:
    """In bytes a second, and in ticks of the kernel's scheduler."""
    rate = limit.rate // 8
    burst = max(limit.burst or rate // 100, _LEAST_BURST)
    return rate, min(burst * 10**9 // rate // _TICK, _LARGEST)


def _htb(index: int, handle: int, parent: int, options: bytes) -> Message:
    return Message(_HEADER.pack(0, index, handle, parent, 0), ((_KIND, b"htb\0"), (_OPTIONS | NESTED, options)))
