"""Finds the addresses that a text mentions: a row, a manifest, a logical flow, or what ovn-trace prints."""

from __future__ import annotations

import re

from ovnloom.core.base import net
from ovnloom.core.base.net import Address

_IPV4 = re.compile(r"\d+\.\d+\.\d+\.\d+")
_IPV6 = re.compile(r"[0-9a-fA-F]*:[0-9a-fA-F]*:[0-9a-fA-F:.]*")
_MAC = re.compile(r"(?:[0-9a-fA-F]{2}:){5}[0-9a-fA-F]{2}")


def addresses_in(text: str) -> set[Address]:
    """Returns the IP addresses in *text*, also those with a port or a prefix length."""
    words = _IPV4.findall(text) + [word.rstrip(".") for word in _IPV6.findall(text)]
    return {address for address in map(net.literal, words) if address}


def macs_in(text: str) -> set[str]:
    """Returns the MAC addresses in *text*, in lower case."""
    return {mac.lower() for mac in _MAC.findall(text)}
