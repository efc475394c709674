"""Finds the proxy to the API server as ``kubectl`` does.

``proxy-url`` in the kubeconfig wins over the environment, also over ``NO_PROXY``. The environment is read as by Go's
``golang.org/x/net/http/httpproxy``.
"""

from __future__ import annotations

import os
from contextlib import suppress
from ipaddress import IPv4Address, IPv6Address, ip_address, ip_network
from urllib.parse import SplitResult, urlsplit

from ovnloom.core.base.errors import ConfigError

SCHEMES = ("http", "https", "socks5", "socks5h")
_PORTS = {"http": "80", "https": "443"}


def proxy(url: str, named: str = "") -> str | None:
    """The proxy for *url*: *named* in the kubeconfig, or that of the environment. Raises ``ConfigError`` if it is not a proxy's URL."""
    if named:
        return _checked(named, "kubeconfig: proxy-url")
    where = urlsplit(url)
    name = f"{where.scheme.upper()}_PROXY"
    value = _environment(name)
    if not value or not _wanted(where, _environment("NO_PROXY")):
        return None
    return _checked(value if "://" in value else f"http://{value}", name)


def is_socks(proxy_url: str) -> bool:
    return proxy_url.startswith("socks5")


def _environment(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower()) or ""


def _checked(text: str, field: str) -> str:
    """*text*, if it is a proxy's URL. The error does not contain it, because it may hold a password."""
    try:
        parts = urlsplit(text.strip())
        fine = parts.scheme in SCHEMES and parts.hostname and (parts.port is None or parts.port > 0)
    except ValueError:  # a port that is no number
        fine = False
    if not fine:
        raise ConfigError([f"{field}: is no proxy that can be used; write http://HOST:PORT, https://HOST:PORT or socks5://HOST:PORT"])
    return text.strip()


def _wanted(where: SplitResult, no_proxy: str) -> bool:
    """Whether a request to *where* goes through the environment's proxy."""
    host, port = _ascii((where.hostname or "").lower()), str(where.port or _PORTS.get(where.scheme, ""))
    address = _address(host)
    if host == "localhost" or (address is not None and address.is_loopback):
        return False
    return not any(_matches(entry.strip().lower(), host, port, address) for entry in no_proxy.split(","))


def _matches(entry: str, host: str, port: str, address: IPv4Address | IPv6Address | None) -> bool:
    if entry == "*":
        return True
    network, slash, length = entry.partition("/")
    if slash and length.isdecimal() and (first := _address(network)):
        bits = int(length) - (96 if first.version == 4 and ":" in network else 0)  # ::ffff:10.0.0.0/104 is 10.0.0.0/8
        with suppress(ValueError):  # more bits than there are
            return address is not None and address in ip_network(f"{first}/{bits}", strict=False)
    name, its_port = _split(entry)
    if not name or its_port not in ("", port):
        return False
    if (listed := _address(name)) is not None or address is not None:
        return listed == address
    name = _ascii(name[1:] if name.startswith("*.") else name)
    return host.endswith(name) if name.startswith(".") else host == name or host.endswith(f".{name}")


def _split(entry: str) -> tuple[str, str]:
    """``host:port`` and ``[v6]:port``; an address of IPv6 alone has colons, too."""
    if entry.startswith("[") and "]:" in entry:
        name, _, port = entry[1:].partition("]:")
        return name, port
    name, _, port = entry.partition(":") if entry.count(":") == 1 else (entry, "", "")
    return name, port


def _address(text: str) -> IPv4Address | IPv6Address | None:
    try:
        address = ip_address(text)
    except ValueError:
        return None
    return (address.ipv4_mapped or address) if isinstance(address, IPv6Address) else address


def _ascii(name: str) -> str:
    """An internationalized name in the form that DNS uses."""
    if name.isascii():
        return name
    with suppress(UnicodeError):
        return name.encode("idna").decode()
    return name
