"""Interfaces and addresses as netlink names them."""

from __future__ import annotations

import errno
import socket
from typing import Literal

from ovnloom.core.base import net
from ovnloom.sdk.internal.kernel.rtnetlink import Device, Netlink

FAMILIES = {4: socket.AF_INET, 6: socket.AF_INET6}
DEFAULT = {4: "0.0.0.0/0", 6: "::/0"}


class Links:
    """The interfaces of the calling thread's network namespace, as they are now."""

    def __init__(self) -> None:
        with Netlink() as reader:
            self.by_name: dict[str, Device] = {device.name: device for device in reader.devices()}
        self.names = {device.index: name for name, device in self.by_name.items()}

    def index(self, name: str) -> int:
        """Raises ``OSError``."""
        if name not in self.by_name:
            raise OSError(errno.ENODEV, f"there is no interface {name}")
        return self.by_name[name].index


def version(text: str) -> Literal[4, 6]:
    return 6 if ":" in text else 4


def family_of(text: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in text else socket.AF_INET


def address_bytes(text: str) -> bytes:
    """Of an address, or of the first one of a block."""
    return socket.inet_pton(family_of(text), text.partition("/")[0])


def address_text(packed: bytes) -> str:
    """In the normal form of ``net``; empty if *packed* is."""
    return str(net.Address(4 if len(packed) == 4 else 6, int.from_bytes(packed, "big"))) if packed else ""


def prefix_length(block: str) -> int:
    return int(block.partition("/")[2] or 0)
