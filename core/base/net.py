"""Addresses and networks as numbers: parsing, printing and the arithmetic that more than one part needs.

An address is a pair of its IP version (4 or 6) and a number. Pairs are ``"v4,v6"``. Whatever cannot be read raises
``ValueError`` with a message that quotes it.

There are two ways to read text. Choose by who checked it before it was stored:

* ``address`` and ``network``, and all that is built on them, are strict: for our own kinds and annotations, the configuration,
  and what we wrote ourselves. No leading zeros, no IPv4-mapped IPv6, no zone, no blanks. Their message is for the author.
* ``sloppy_address`` and ``sloppy_network`` are for fields of Kubernetes' own kinds (NetworkPolicy, Service, EndpointSlice, Node, …).
  The API server let old spellings in and keeps what is stored, so these must mean here what they mean to it and to kube-proxy.
"""

from __future__ import annotations

import re
from bisect import bisect_left, insort
from collections import Counter, defaultdict
from collections.abc import Iterable, Sequence
from contextlib import suppress
from socket import AF_INET, AF_INET6, inet_ntop, inet_pton
from typing import NamedTuple

BITS = {4: 32, 6: 128}
_FAMILY = {4: AF_INET, 6: AF_INET6}
_PREFIX = re.compile(r"0|[1-9][0-9]{0,2}", re.ASCII)
_SLOPPY_PREFIX = re.compile(r"0*[0-9]{1,3}", re.ASCII)
_LEADING_ZEROS = re.compile(r"(?<![0-9a-fA-F])0+(?=[0-9a-fA-F])", re.ASCII)


class Address(NamedTuple):
    """An address as a number. ``str()`` gives its usual spelling."""

    version: int
    value: int

    def __str__(self) -> str:
        return text(self.version, self.value)


class Network(NamedTuple):
    """A CIDR block by its *first* (network) and *last* number."""

    version: int
    first: int
    last: int
    prefix: int

    @property
    def usable(self) -> tuple[int, int]:
        """First and last number that an interface may have: without the network's and the last, but all of a /31 or
        /127 (RFC 3021, RFC 6164). A /32 or /128 has none: then the first is greater than the last."""
        if self.last - self.first == 1:
            return self.first, self.last
        return self.first + 1, self.last - 1

    @property
    def hosts(self) -> tuple[int, int]:
        """As ``usable``, but with the last address of an IPv6 block: it has no broadcast address (RFC 4291)."""
        first, last = self.usable
        return first, max(last, self.last) if self.version == 6 and first <= last else last

    @property
    def size(self) -> int:
        """How many numbers are usable."""
        first, last = self.usable
        return max(0, last - first + 1)

    def contains(self, address: Address) -> bool:
        return address.version == self.version and self.first <= address.value <= self.last

    def covers(self, other: Network) -> bool:
        return other.version == self.version and self.first <= other.first and other.last <= self.last

    def overlaps(self, other: Network) -> bool:
        return other.version == self.version and self.first <= other.last and other.first <= self.last

    def __str__(self) -> str:
        return f"{text(self.version, self.first)}/{self.prefix}"


MAPPED = Network(6, 0xFFFF << 32, (0xFFFF << 32) + 0xFFFF_FFFF, 96)
"""``::ffff:a.b.c.d``: IPv4 addresses in IPv6 spelling (RFC 4291). No packet carries one."""


class Range(NamedTuple):
    """All addresses from *first* to *last*, both included."""

    version: int
    first: int
    last: int

    def contains(self, address: Address) -> bool:
        return address.version == self.version and self.first <= address.value <= self.last

    def __str__(self) -> str:
        return f"{text(self.version, self.first)}..{text(self.version, self.last)}"


def text(version: int, value: int) -> str:
    """The usual spelling (RFC 5952): ``10.0.0.1``, ``fd00::1``. Only an IPv4-mapped address shows dots behind colons."""
    spelled = inet_ntop(_FAMILY[version], value.to_bytes(BITS[version] // 8, "big"))
    if version == 6 and "." in spelled and value >> 32 == 0:
        return f"::{value >> 16:x}:{value & 0xFFFF:x}"
    return spelled


def literal(spelled: str) -> Address | None:
    """One address as programs write it (OVN, the kernel); ``None`` for anything else. An IPv4-mapped one stays what it is: IPv6."""
    version = 6 if ":" in spelled else 4
    try:
        return Address(version, int.from_bytes(inet_pton(_FAMILY[version], spelled), "big"))
    except (OSError, ValueError):
        return None


def address(spelled: str) -> Address:
    """Reads one address that has one meaning for everybody. Upper case and IPv6 that could be shorter will do.

    Raises ValueError if *spelled* is anything else, with the right spelling where only that is wrong.
    """
    parsed = literal(spelled)
    if parsed is None or MAPPED.contains(parsed):
        raise ValueError(f"{spelled!r} is not an IP address{rather(spelled)}")
    return parsed


def sloppy_address(spelled: str) -> Address:
    """Reads one address of a Kubernetes object as Kubernetes does (``ParseIPSloppy`` of k8s.io/utils/net).

    Leading zeros mean nothing (``010.0.0.1`` is ``10.0.0.1``), and an IPv4-mapped address is the IPv4 one.

    Raises ValueError if Kubernetes cannot read it either.
    """
    parsed = literal(_LEADING_ZEROS.sub("", spelled))
    if parsed is None:
        raise ValueError(f"{spelled!r} is not an IP address")
    return Address(4, parsed.value & 0xFFFF_FFFF) if MAPPED.contains(parsed) else parsed


def is_address(spelled: str) -> bool:
    """Whether ``address`` can read it."""
    parsed = literal(spelled)
    return parsed is not None and not MAPPED.contains(parsed)


_MAC = re.compile(r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}|[0-9a-fA-F]{2}(-[0-9a-fA-F]{2}){5}", re.ASCII)


def mac(spelled: str) -> str:
    """A MAC address in normal form, ``0a:00:00:00:00:01``; empty if *spelled* is none."""
    return spelled.lower().replace("-", ":") if _MAC.fullmatch(spelled) else ""


def network(spelled: str) -> Network:
    """Reads one CIDR block, its address as ``address`` does. Bits behind the prefix are dropped: ``10.0.0.7/24`` is ``10.0.0.0/24``.

    Raises ValueError if *spelled* is no block, with the right spelling where only that is wrong.
    """
    head, slash, prefix = spelled.partition("/")
    parsed = literal(head)
    if not slash or not _PREFIX.fullmatch(prefix) or parsed is None or MAPPED.contains(parsed):
        raise ValueError(f"{spelled!r} is not a CIDR block such as 10.0.0.0/24{rather(spelled)}")
    return _block(parsed, int(prefix), spelled)


def sloppy_network(spelled: str) -> Network:
    """Reads one CIDR block of a Kubernetes object as Kubernetes does (``ParseCIDRSloppy``): as ``sloppy_address`` reads addresses, and
    ``::ffff:10.0.0.0/104`` is ``10.0.0.0/8``.

    Raises ValueError if Kubernetes cannot read it either.
    """
    head, slash, prefix = spelled.partition("/")
    parsed = literal(_LEADING_ZEROS.sub("", head))
    if not slash or not _SLOPPY_PREFIX.fullmatch(prefix) or parsed is None:
        raise ValueError(f"{spelled!r} is not a CIDR block such as 10.0.0.0/24")
    length = int(prefix)
    if MAPPED.contains(parsed) and 96 <= length <= 128:
        return _block(Address(4, parsed.value & 0xFFFF_FFFF), length - 96, spelled)
    return _block(parsed, length, spelled)


def rather(spelled: str) -> str:
    """The end of a message that refuses *spelled*: what to write instead, if only the spelling is wrong."""
    try:
        return f"; write {sloppy_network(spelled) if '/' in spelled else sloppy_address(spelled)}"
    except ValueError:
        return ""


def _block(address: Address, length: int, spelled: str) -> Network:
    version, value = address
    if length > BITS[version]:
        raise ValueError(f"{spelled!r} has a prefix longer than {BITS[version]} bits")
    mask = (1 << (BITS[version] - length)) - 1
    return Network(version, value & ~mask, value | mask, length)


LINK_LOCAL = network("fe80::/10")


def link_local(mac: str) -> str:
    """The IPv6 address that an interface makes of its *mac* (RFC 4291, appendix A): ``02:00:00:00:00:01`` is ``fe80::ff:fe00:1``."""
    number = int(mac.replace(":", ""), 16) ^ 1 << 41
    return text(6, (0xFE80 << 112) + (number >> 24 << 40) + (0xFFFE << 24) + (number & 0xFFFFFF))


SPECIAL = (
    (network("0.0.0.0/32"), "this host (RFC 1122)"),
    (network("127.0.0.0/8"), "loopback (RFC 1122)"),
    (network("169.254.0.0/16"), "link-local (RFC 3927)"),
    (network("224.0.0.0/4"), "multicast (RFC 5771)"),
    (network("255.255.255.255/32"), "broadcast (RFC 919)"),
    (network("::/128"), "the unspecified address (RFC 4291)"),
    (network("::1/128"), "loopback (RFC 4291)"),
    (MAPPED, "IPv4-mapped (RFC 4291)"),
    (LINK_LOCAL, "link-local (RFC 4291)"),
    (network("ff00::/8"), "multicast (RFC 4291)"),
)


def special(block: Network) -> str:
    """Which addresses with a meaning of their own *block* shares, in words; ``""`` if it has none of them."""
    return next((f"{reserved}, {use}" for reserved, use in SPECIAL if reserved.overlaps(block)), "")


def networks(spelled: str) -> tuple[Network, ...]:
    """Reads one CIDR block, or two of different families with a comma between; IPv4 comes first in the answer.

    Raises ValueError otherwise.
    """
    blocks = sorted(network(part) for part in spelled.split(","))
    if len(blocks) > 2 or len({block.version for block in blocks}) < len(blocks):
        raise ValueError(f"{spelled!r} holds more than one CIDR block of a family; give at most one of IPv4 and one of IPv6")
    return tuple(blocks)


def gateways_by_block(spelled: str) -> dict[Network, str]:
    """Reads a list of ``gateway/prefix``, with commas between. What cannot be read is left out."""
    gateways = {}
    for part in spelled.split(","):
        with suppress(ValueError):
            gateways[network(part)] = str(address(part.partition("/")[0]))
    return gateways


def address_range(spelled: str) -> Range:
    """Reads an address or a range ``a..b``.

    Raises ValueError if an end is no address, the families differ or *a* is behind *b*.
    """
    head, dots, tail = spelled.partition("..")
    first = address(head)
    last = address(tail) if dots else first
    if first.version != last.version:
        raise ValueError(f"{spelled!r} goes from one address family to another")
    if first.value > last.value:
        raise ValueError(f"{spelled!r} ends before it starts")
    return Range(first.version, first.value, last.value)


def span(spelled: str) -> Range:
    """Reads an address, a range ``a..b`` or a CIDR block as the range of all its numbers.

    Raises ValueError if *spelled* is none of them.
    """
    if "/" in spelled:
        block = network(spelled)
        return Range(block.version, block.first, block.last)
    return address_range(spelled)


def family(spelled: str) -> str:
    """``IPv4``, ``IPv6`` or ``Dual`` for an address, a CIDR block or a pair of them; ``""`` if it is none."""
    versions: set[int] = set()
    parts = spelled.split(",")
    for part in parts:
        try:
            versions.add((network(part) if "/" in part else address(part)).version)
        except ValueError:
            return ""
    if len(parts) != len(versions):
        return ""
    return "Dual" if len(versions) == 2 else f"IPv{versions.pop()}"


def contains(cidr: str, addresses: str) -> bool:
    """Is each of the *addresses* (``"v4,v6"``) in the block of its family? What cannot be read is not."""
    try:
        blocks = networks(cidr)
        wanted = [address(part) for part in addresses.split(",")]
    except ValueError:
        return False
    return all(any(block.contains(network) for block in blocks) for network in wanted)


def overlap(one: str, other: str) -> bool:
    """Do two CIDR blocks, or pairs of them, share an address?

    Raises ValueError if a block cannot be read.
    """
    return any(a.overlaps(b) for a in networks(one) for b in networks(other))


def default_gateway(cidr: str) -> str:
    """The first usable address of each block, ``"v4,v6"`` in the order of *cidr*.

    Raises ValueError if a block cannot be read or has no usable address.
    """
    networks(cidr)
    chosen = []
    for block in (network(part) for part in cidr.split(",")):
        if not block.size:
            raise ValueError(f"{block} has no address for a gateway; give a prefix of at most {BITS[block.version] - 1}")
        chosen.append(text(block.version, block.usable[0]))
    return ",".join(chosen)


def complete_gateway(gateway: str, cidr: str) -> str:
    """*gateway* with the default one added for each block of *cidr* that it has no address for, IPv4 first.

    Raises ValueError if something cannot be read or *gateway* names a family that *cidr* lacks, or one twice.
    """
    blocks = networks(cidr)
    given = [address(part) for part in gateway.split(",") if part]
    chosen = {ip.version: str(ip) for ip in given}
    if len(chosen) < len(given) or not chosen.keys() <= {block.version for block in blocks}:
        raise ValueError(f"gateway {gateway!r} must name one address for each CIDR block of {cidr!r} at most")
    return ",".join(chosen.get(block.version) or default_gateway(str(block)) for block in blocks)


def split(addresses: str) -> tuple[str, str]:
    """``"v4,v6"`` as (v4, v6), whatever their order, with or without prefix lengths; a missing one is ``""``.

    Both are ``""`` if *addresses* is neither an address nor a pair.
    """
    by_version: dict[int, str] = {}
    parts = addresses.split(",")
    for part in parts:
        if is_address(head := part.partition("/")[0]):
            by_version[address(head).version] = part
    return (by_version.get(4, ""), by_version.get(6, "")) if len(by_version) == len(parts) else ("", "")


def first_of_each_family(addresses: Iterable[str]) -> tuple[str, str]:
    """The first IPv4 and the first IPv6 address of a list, such as the ``internal_ips`` of a Node, which may have several of one family.

    ``""`` if there is none. What cannot be read is none.
    """
    valid = [text for text in addresses if is_address(text)]
    return next((text for text in valid if ":" not in text), ""), next((text for text in valid if ":" in text), "")


def join(v4: str, v6: str) -> str:
    """``v4``, ``v6`` or ``v4,v6``."""
    return ",".join(part for part in (v4, v6) if part)


def by_family(entries: Iterable[str]) -> tuple[list[str], list[str]]:
    """Addresses, ranges ``a..b`` and CIDR blocks as (IPv4 ones, IPv6 ones), each in the order given.

    Raises ValueError if an entry's first address cannot be read.
    """
    lists: dict[int, list[str]] = {4: [], 6: []}
    for entry in entries:
        lists[address(entry.partition("..")[0].partition("/")[0]).version].append(entry)
    return lists[4], lists[6]


def with_prefix(addresses: str, cidr: str) -> str:
    """``"10.0.0.5,fd00::5"`` with the prefix lengths of *cidr*: ``"10.0.0.5/16,fd00::5/64"``, matched by family.

    Raises ValueError if something cannot be read, a family has no block or two addresses.
    """
    prefixes = {block.version: block.prefix for block in networks(cidr)}
    parts = []
    for part in addresses.split(","):
        version = address(part).version
        if version not in prefixes:
            raise ValueError(f"{part} has no CIDR block of its own in {cidr!r}")
        parts.append(f"{part}/{prefixes.pop(version)}")
    return ",".join(parts)


def size(cidr: str) -> int:
    """How many addresses of one CIDR block are usable.

    Raises ValueError if it cannot be read.
    """
    return network(cidr).size


def count(entries: Sequence[str]) -> int:
    """How many addresses a list of addresses and ranges ``a..b`` names, doubles counted twice.

    Raises ValueError if an entry cannot be read.
    """
    return sum(entry.last - entry.first + 1 for entry in map(address_range, entries))


def enclosing_blocks(block: Network) -> list[str]:
    """The blocks around *block* with a prefix length of 0, 1/8, 2/8, … of the address, the largest first.

    Of two blocks that overlap, the last one of the larger block is in both lists. So an index finds one by the other.
    """
    first, bits = block.first, BITS[block.version]
    return [f"{text(block.version, first >> bits - n << bits - n)}/{n}" for n in range(0, block.prefix + 1, bits // 8)]


class Blocks:
    """Named CIDR blocks, to find those that overlap another block. A look-up costs O(log blocks), and what it finds."""

    def __init__(self) -> None:
        self._count_by_prefix: dict[int, Counter[int]] = defaultdict(Counter)  # how many blocks of a length there are, by IP version
        self._names: dict[Network, dict[str, None]] = {}
        self._firsts: dict[int, list[tuple[int, str]]] = defaultdict(list)

    def add(self, name: str, networks: Iterable[Network]) -> None:
        """Adds *networks* under *name*."""
        for network in networks:
            self._count_by_prefix[network.version][network.prefix] += 1
            self._names.setdefault(network, {})[name] = None
            insort(self._firsts[network.version], (network.first, name))

    def remove(self, name: str, networks: Iterable[Network]) -> None:
        """*networks* as they were added."""
        for network in networks:
            self._count_by_prefix[network.version][network.prefix] -= 1
            del self._names[network][name]
            if not self._names[network]:
                del self._names[network]
            firsts = self._firsts[network.version]
            del firsts[bisect_left(firsts, (network.first, name))]

    def overlapping(self, networks: Iterable[Network]) -> list[str]:
        """The names of the blocks that overlap one of *networks*."""
        overlapping: dict[str, None] = {}
        for network in networks:
            for prefix, count in self._count_by_prefix[network.version].items():
                if count and prefix <= network.prefix:
                    size = 1 << BITS[network.version] - prefix
                    first = network.first - network.first % size
                    overlapping |= self._names.get(Network(network.version, first, first + size - 1, prefix), {})
            firsts = self._firsts[network.version]
            inside = firsts[bisect_left(firsts, (network.first, "")) : bisect_left(firsts, (network.last + 1, ""))]
            overlapping |= dict.fromkeys(name for _, name in inside)
        return list(overlapping)
