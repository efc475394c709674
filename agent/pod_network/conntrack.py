"""Makes the kernel of a pod or node forget connections whose translation has changed: nftables sees only the first packet of each."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Iterator, Set
from typing import NamedTuple

from ovnloom.core.desired.pod_network import Translation
from ovnloom.sdk.internal.kernel.rtnetlink import NESTED, Message, Netlink, attributes
from ovnloom.sdk.internal.kernel.values import address_bytes, prefix_length

_GET, _DELETE = 1 << 8 | 1, 1 << 8 | 2  # of NFNL_SUBSYS_CTNETLINK
_ORIGINAL, _REPLY, _STATUS, _ID, _ZONE = 1, 2, 3, 12, 18
_ADDRESSES, _PROTOCOL = 1, 2  # in a tuple
_ANSWERED = 0x2
_TRANSLATED = {"source": 0x10, "destination": 0x20}
_PROTOCOLS = {b"\x01": "icmp", b"\x3a": "icmp", b"\x06": "tcp", b"\x11": "udp", b"\x84": "sctp"}


class _End(NamedTuple):
    address: bytes
    port: int


class _Tuple(NamedTuple):
    protocol: str
    source: _End
    destination: _End


class _Translations:
    """Finds translations by what they match."""

    def __init__(self, translations: Iterable[Translation]) -> None:
        self._by_match: dict[tuple[str, int, int, int, int], list[Translation]] = defaultdict(list)
        for translation in translations:
            packed = address_bytes(translation.match)
            host_bits = len(packed) * 8 - prefix_length(translation.match) if "/" in translation.match else 0
            block = int.from_bytes(packed, "big") >> host_bits
            self._by_match[translation.side, len(packed), host_bits, block, translation.port].append(translation)
        self._sizes = {key[2] for key in self._by_match}

    def matching(self, side: str, protocol: str, end: _End) -> Iterator[Translation]:
        address = int.from_bytes(end.address, "big")
        for host_bits in self._sizes:
            for port in {0, end.port}:
                found = self._by_match.get((side, len(end.address), host_bits, address >> host_bits, port), ())
                yield from (translation for translation in found if translation.protocol in ("", protocol))

    def explain(self, side: str, protocol: str, before: _End, after: _End) -> bool:
        """Whether one of them translates *before* to *after*."""
        return any(
            translation.to_port in (0, after.port) and (not translation.to or address_bytes(translation.to) == after.address)
            for translation in self.matching(side, protocol, before)
        )


def forget(netfilter: Netlink, wanted: Set[Translation], removed: Set[Translation], added: Set[Translation]) -> None:
    """Deletes connections that only *removed* explain, and unanswered ones that *added* would have translated. Raises ``OSError``."""
    if not (removed or added):
        return
    current, former, new = _Translations(wanted), _Translations(removed), _Translations(added)

    def is_outdated(connection: Message) -> bool:
        status = int.from_bytes(connection.get(_STATUS), "big")
        if status & _ANSWERED and not removed:
            return False
        original, reply = _tuple(connection.get(_ORIGINAL)), _tuple(connection.get(_REPLY))
        protocol = original.protocol
        for side, before, after in (("source", original.source, reply.destination), ("destination", original.destination, reply.source)):
            if status & _TRANSLATED[side]:
                if former.explain(side, protocol, before, after) and not current.explain(side, protocol, before, after):
                    return True
            elif not status & _ANSWERED and any(new.matching(side, protocol, before)):
                return True
        return False

    _delete(netfilter, is_outdated)


def forget_datagrams(netfilter: Netlink, blocks: Collection[str]) -> None:
    """Deletes the UDP flows and pings from *blocks*, except those of Services and those in the zones of OVN. Raises ``OSError``."""
    sources = _Translations(Translation("source", block) for block in blocks)

    def is_outdated(connection: Message) -> bool:
        if any(connection.get(_ZONE)) or int.from_bytes(connection.get(_STATUS), "big") & _TRANSLATED["destination"]:
            return False
        protocol, source, _ = _tuple(connection.get(_ORIGINAL))
        return protocol in ("udp", "icmp") and any(sources.matching("source", protocol, source))

    if blocks:
        _delete(netfilter, is_outdated)


def _delete(netfilter: Netlink, is_outdated: Callable[[Message], bool]) -> None:
    for deletion in [_deletion(connection) for connection in netfilter.stream(_GET, bytes(4)) if is_outdated(connection)]:
        netfilter.delete(_DELETE, deletion)


def _tuple(packed: bytes) -> _Tuple:
    parts = dict(attributes(packed))
    (_, source), (_, destination) = sorted(attributes(parts[_ADDRESSES]))
    protocol, source_port, destination_port = map(dict(attributes(parts[_PROTOCOL])).get, (1, 2, 3))
    return _Tuple(
        _PROTOCOLS.get(protocol or b"", ""),
        _End(source, int.from_bytes(source_port or b"", "big")),
        _End(destination, int.from_bytes(destination_port or b"", "big")),
    )


def _deletion(connection: Message) -> Message:
    identity = tuple((kind, value) for kind, value in connection.attributes if kind in (_ID, _ZONE))
    return Message(connection.header, ((_ORIGINAL | NESTED, connection.get(_ORIGINAL)), *identity))
