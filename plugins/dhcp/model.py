"""Options of DHCP and of router advertisements, as authors write them: ``lease_time=3600,dns_server=10.0.0.5;10.0.0.6``.

OVN copies a value into the action of a logical flow as it is. So each value is read as what it must be, and written again.
Names and types: ovn-nb(5), tables DHCP_Options and Logical_Router_Port.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterator, Mapping
from difflib import get_close_matches
from hashlib import sha256
from typing import TypeAlias

from ovnloom.sdk import net, shown

MAX_LENGTH = 4000  # characters: several times what fits into a packet
Reader: TypeAlias = Callable[[str], str]  # raises ``ValueError`` with what to write

_MAC = re.compile(r"[0-9a-fA-F]{2}(:[0-9a-fA-F]{2}){5}")
_NUMBER = re.compile(r"[0-9]{1,10}")
_TEXT = re.compile(r"[ !#-\[\]-~]{1,255}")  # ASCII without quotes and backslashes
_DOMAIN = re.compile(r"(?=.{1,253}$)[A-Za-z0-9_]([A-Za-z0-9_-]{0,62})(\.[A-Za-z0-9_][A-Za-z0-9_-]{0,62})*")
_ROUTE_INFO = re.compile(r"(HIGH|MEDIUM|LOW)-[0-9a-fA-F:]{2,39}/[0-9]{1,3}")
_MOST_ADDRESSES = 60
_MOST_BYTES = 255  # of an option: its length is one byte, and OVN does not look whether it fits


def _split(text: str) -> list[str]:
    """The elements of a list: ``a;b``, ``{a;b}`` or ``{a,b}``."""
    return [part.strip() for part in re.split("[;,]", text.removeprefix("{").removesuffix("}"))]


def _join(parts: list[str]) -> str:
    return parts[0] if len(parts) == 1 else f"{{{','.join(parts)}}}"


def _address(version: int, most: int = _MOST_ADDRESSES) -> Reader:
    example = {4: ("10.0.0.5", "10.0.0.6"), 6: ("fd00::5", "fd00::6")}[version]
    hint = f"an IPv{version} address like {example[0]}" + (f", or several like {';'.join(example)}" if most > 1 else "")

    def read(text: str) -> str:
        addresses = [net.literal(part) for part in _split(text)]
        if len(addresses) > most or not all(address and address.version == version for address in addresses):
            raise ValueError(hint)
        return _join([str(address) for address in addresses])

    return read


def _number(most: int, least: int = 0) -> Reader:
    def read(text: str) -> str:
        if not _NUMBER.fullmatch(text) or not least <= int(text) <= most:
            raise ValueError(f"a whole number from {least} to {most}")
        return str(int(text))

    return read


def _one_of(*known: str) -> Reader:
    def read(text: str) -> str:
        if text not in known:
            raise ValueError(" or ".join(known))
        return text

    return read


def _mac(text: str) -> str:
    if not _MAC.fullmatch(text):
        raise ValueError("a MAC address like 02:00:00:aa:bb:cc")
    return text.lower()


def _text(text: str) -> str:
    plain = text[1:-1] if len(text) > 1 and text[0] == text[-1] == '"' else text
    if not _TEXT.fullmatch(plain):
        raise ValueError("at most 255 ASCII characters without quotes and backslashes")
    return f'"{plain}"'


def _domains(most: int) -> Reader:
    """*most*: bytes that there are for them."""

    def read(text: str) -> str:
        parts = _split(text.strip('"'))
        if not all(_DOMAIN.fullmatch(part) for part in parts):
            raise ValueError("domains like example.com;example.org")
        if (size := sum(len(part) + 2 for part in parts)) > most:  # each with a length before its first label, and a 0 at its end
            raise ValueError(f"fewer or shorter domains: these need {size} bytes, and there are {most}")
        return f'"{",".join(parts)}"'

    return read


def _one_domain(text: str) -> str:
    """OVN sends the whole text of this option as one label."""
    if not _DOMAIN.fullmatch(plain := text.strip('"')) or len(plain) > 63:
        raise ValueError("one domain of at most 63 characters, like example.com; dnssl of ipv6RAConfigs takes several")
    return f'"{plain}"'


def _no_netmask(text: str) -> str:
    raise ValueError("no netmask: clients get the netmask of the Subnet's block")


def _host(text: str) -> str:
    return str(address) if (address := net.literal(text)) and address.version == 4 else _text(text)


def _routes(text: str) -> str:
    parts = _split(text)
    try:
        pairs = list(zip(map(net.network, parts[::2]), map(net.address, parts[1::2]), strict=True))
    except ValueError:
        pairs = []
    if not pairs or any(address.version != 4 for pair in pairs for address in pair):
        raise ValueError("a block and its gateway in turn, like {192.168.0.0/16;10.0.0.1}")
    if (size := sum(5 + (block.prefix + 7) // 8 for block, _ in pairs)) > _MOST_BYTES:  # RFC 3442
        raise ValueError(f"fewer routes: these need {size} bytes, and there are {_MOST_BYTES}")
    return _join([str(address) for pair in pairs for address in pair])


def _address_pairs(text: str) -> str:
    if len(_split(text)) % 2:
        raise ValueError("an address and its mask in turn, like {10.0.0.0;255.0.0.0}")
    return _address(4)(text)


def _route_info(text: str) -> str:
    parts = _split(text.strip('"'))
    if len(parts) > _MOST_ADDRESSES or not all(_ROUTE_INFO.fullmatch(part) and _is_block(part.partition("-")[2]) for part in parts):
        raise ValueError("preferences and blocks like HIGH-fd00:1::/48;LOW-fd00:2::/48")
    return ",".join(parts)


def _is_block(text: str) -> bool:
    try:
        return net.network(text).version == 6
    except ValueError:
        return False


def _unquoted(read: Reader) -> Reader:
    return lambda text: read(text).strip('"')


_BIT, _BYTE, _LONG = _number(1), _number(2**8 - 1), _number(2**32 - 1)

DHCPV4_OPTIONS: Mapping[str, Reader] = {
    "server_id": _address(4, 1),
    "server_mac": _mac,
    "lease_time": _LONG,
    **dict.fromkeys(("router", "dns_server", "ntp_server", "log_server", "lpr_server", "nis_server", "netbios_name_server"), _address(4)),
    **dict.fromkeys(("swap_server", "router_solicitation", "broadcast_address", "next_server"), _address(4, 1)),
    "tftp_server_address": _address(4),
    "policy_filter": _address_pairs,
    "netmask": _no_netmask,
    **dict.fromkeys(("hostname", "domain_name", "bootfile_name", "bootfile_name_alt", "path_prefix", "wpad"), _text),
    **dict.fromkeys(("ip_forward_enable", "router_discovery", "ethernet_encap"), _BIT),
    **dict.fromkeys(("default_ttl", "tcp_ttl", "netbios_node_type"), _BYTE),
    **dict.fromkeys(("T1", "T2", "arp_cache_timeout", "tcp_keepalive_interval"), _LONG),
    **dict.fromkeys(("classless_static_route", "ms_classless_static_route"), _routes),
    "mtu": _number(2**16 - 1, 68),
    "tftp_server": _host,
    "domain_search_list": _domains(_MOST_BYTES),
}
DHCPV6_OPTIONS: Mapping[str, Reader] = {
    "server_id": _mac,
    "dns_server": _address(6),
    "domain_search": _one_domain,
    "dhcpv6_stateless": _one_of("true", "false"),
    "bootfile_name": _text,
    "bootfile_name_alt": _text,
    "fqdn": _text,
}
RA_OPTIONS: Mapping[str, Reader] = {
    "address_mode": _one_of("slaac", "dhcpv6_stateful", "dhcpv6_stateless"),
    "send_periodic": _one_of("true", "false"),
    "max_interval": _number(30 * 60, 4),
    "min_interval": _number(1350, 3),
    "mtu": _number(2**16 - 1, 1280),
    "router_preference": _one_of("HIGH", "MEDIUM", "LOW"),
    "rdnss": _address(6, 1),
    "dnssl": _unquoted(_domains(_MOST_BYTES - 8)),
    "route_info": _route_info,
}
RA_DEFAULTS = {"address_mode": "dhcpv6_stateful", "max_interval": "30", "min_interval": "5", "send_periodic": "true"}


def parse_options(text: str, known: Mapping[str, Reader]) -> tuple[dict[str, str], list[str]]:
    """The options in *text* as OVN wants them, and a message for each that is left out."""
    if len(text) > MAX_LENGTH:
        return {}, [f"has {len(text)} characters; give at most {MAX_LENGTH}"]
    options: dict[str, str] = {}
    errors = []
    for entry in _entries(text):
        name, equals, value = (part.strip() for part in entry.partition("="))
        if not entry.strip():
            continue
        if not equals or not value:
            errors.append(f"{shown(entry.strip())} is no option; write it like {next(iter(known))}=…, with a comma before the next one")
        elif name not in known:
            errors.append(f"{shown(name)} is unknown; {_nearest(name, known)}")
        else:
            try:
                options[name] = known[name](value)
            except ValueError as hint:
                errors.append(f"{name}={shown(value)} is not possible; write {hint}")
    return options, errors


def _nearest(name: str, known: Mapping[str, Reader]) -> str:
    near = get_close_matches(name[:60], known, n=1)
    return f"did you mean {near[0]}?" if near else f"those that clients ask for most are {', '.join(list(known)[:8])}"


def _entries(text: str) -> Iterator[str]:
    """What stands between commas outside of braces and quotes."""
    start, listed, quoted = 0, False, False
    for place, sign in enumerate(text):
        if sign == '"':
            quoted = not quoted
        elif sign in "{}":
            listed = sign == "{"
        elif sign == "," and not listed and not quoted:
            yield text[start:place]
            start = place + 1
    yield text[start:]


def server_mac(subnet: str) -> str:
    """The MAC address of the DHCP server of *subnet*. It is derived, so it is the same at every start."""
    return "02:" + sha256(f"dhcp/{subnet}".encode()).digest()[:5].hex(":")


def dhcpv4_options(text: str, gateway: str, mac: str, mtu: int) -> dict[str, str]:
    """All options of an IPv4 block: those in *text*, and for the rest what clients need."""
    needed = {"lease_time": "3600", "router": gateway, "server_id": "169.254.0.254", "server_mac": mac, "mtu": str(mtu)}
    return needed | parse_options(text, DHCPV4_OPTIONS)[0]


def dhcpv6_options(text: str, mac: str) -> dict[str, str]:
    """All options of an IPv6 block."""
    return {"server_id": mac} | parse_options(text, DHCPV6_OPTIONS)[0]


def ra_options(text: str) -> dict[str, str]:
    """The options of the router advertisements of an IPv6 block. Without an ``address_mode`` OVN would send none."""
    options = parse_options(text, RA_OPTIONS)[0]
    return {"address_mode": RA_DEFAULTS["address_mode"]} | options if options else RA_DEFAULTS
