"""Reads the domains that a NetworkPolicy allows from its annotation."""

from __future__ import annotations

import re
from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.acl.model import NETWORK_POLICIES, NetworkPolicy, Port
from ovnloom.sdk import View, net, older_first, shown
from ovnloom.sdk.names import EGRESS_DOMAINS

_LABEL = r"[a-z0-9_]([-a-z0-9_]{0,61}[a-z0-9])?"
_DOMAIN = re.compile(rf"(\*\.)?({_LABEL}\.)*{_LABEL}", re.ASCII)
_PORTS = re.compile(r"(?P<first>\d{1,5})(-(?P<last>\d{1,5}))?(/(?P<protocol>\w+))?", re.ASCII)
_LONGEST_DOMAIN = 253


class Entry(NamedTuple):
    """A domain and its ports. Without *ports* all traffic to it is allowed."""

    domain: str
    ports: tuple[Port, ...]


def allowed_domains(policy: NetworkPolicy, view: View, limit: int) -> list[Entry]:
    """Returns the entries that are in effect, and warns of the others. A Namespace may have *limit* entries, older policies first."""
    texts = _texts(policy)
    room = max(0, limit - _used_by_older(policy, view, limit))
    if len(texts) > room:
        message = (
            f"the Namespace may name {limit} domains, so those from {shown(texts[room])} on are not allowed; remove some or use wildcards"
        )
        view.warn(f"annotation {EGRESS_DOMAINS}: {message}", "TooLarge", in_part=True)
    entries = []
    for text in texts[:room]:
        try:
            entries.append(_parse(text))
        except ValueError as error:
            view.warn(f"annotation {EGRESS_DOMAINS}: {shown(text)} {error}; until then this entry allows nothing", in_part=True)
    return entries


def normalized(domain: str) -> str:
    """Returns *domain* as the names of ``Answer`` are written."""
    return domain.lower().removesuffix(".")


def _texts(policy: NetworkPolicy) -> list[str]:
    return policy.metadata.annotations.get(EGRESS_DOMAINS, "").replace(",", " ").split()


def _used_by_older(policy: NetworkPolicy, view: View, limit: int) -> int:
    used = 0
    for other in sorted(view.select(NETWORK_POLICIES, "domains", policy.metadata.namespace), key=older_first):
        if other.metadata.name == policy.metadata.name or used >= limit:
            break
        used += len(_texts(other))
    return used


def _parse(text: str) -> Entry:
    """Raises ``ValueError`` with what is wrong."""
    if "://" in text:
        raise ValueError("is a URL; write the name and the port, like api.example.com:443")
    name, colon, ports = text.partition(":")
    domain = normalized(name)
    if net.is_address(name.partition("/")[0]) or net.is_address(text.partition("/")[0]):
        raise ValueError("is an address; allow it by an ipBlock in spec.egress")
    if len(domain) > _LONGEST_DOMAIN or not _DOMAIN.fullmatch(domain):
        raise ValueError("is not a DNS name; write it like api.example.com or *.example.com, with Punycode for other letters")
    return Entry(domain, tuple(_parse_ports(ports)) if colon else ())


def _parse_ports(text: str) -> Iterator[Port]:
    parsed = _PORTS.fullmatch(text)
    if not parsed:
        raise ValueError("has no port after the colon; write it like 443, 8000-8099 or 123/udp")
    last = int(parsed["last"]) if parsed["last"] else None
    port = Port((parsed["protocol"] or "tcp").upper(), int(parsed["first"]), last)
    for error in port.errors():
        raise ValueError(f"has an invalid port: {error}")
    yield port
