"""Sysctls and offloads, in the network namespace of the calling thread."""

from __future__ import annotations

import ctypes
import fcntl
import re
import socket
import struct
from contextlib import suppress
from pathlib import Path

_FORWARDING = re.compile(r"net/ipv6/conf/([^/]+)/forwarding")
_SIOCETHTOOL, _GTXCSUM, _STXCSUM = 0x8946, 0x16, 0x17


def read_sysctl(path: str) -> str:
    return " ".join(Path("/proc/sys", path).read_text().split())


def write_sysctl(path: str, value: str) -> None:
    if (forwarding := _FORWARDING.fullmatch(path)) and value != "0":
        _keep_routers(forwarding[1])
    (Path("/proc/sys") / path).write_text(value)


def _keep_routers(link: str) -> None:
    """Keeps default routes from router advertisements: a link that forwards ignores these unless ``accept_ra``
    is 2 (the kernel's ip-sysctl).

    *link*: its name, or ``all``.
    """
    for setting in Path("/proc/sys/net/ipv6/conf").glob("*/accept_ra"):
        if link in ("all", setting.parent.name) and setting.parent.name not in ("all", "default"):
            with suppress(FileNotFoundError):  # it has just gone
                if setting.read_text().strip() == "1":
                    setting.write_text("2")


def checksum(name: str) -> bool | None:
    """Whether the device computes transmit checksums; ``None`` if it does not tell."""
    try:
        return bool(_ethtool(name, _GTXCSUM, 0))
    except OSError:
        return None


def set_checksum(name: str, on: bool) -> None:
    """Turns transmit checksum offload of the device *name* on or off."""
    _ethtool(name, _STXCSUM, int(on))


def _ethtool(name: str, command: int, argument: int) -> int:
    """``ethtool_value`` by ioctl, see ethtool(8) ``-K tx``: a hundred times cheaper than the process."""
    value = ctypes.create_string_buffer(struct.pack("II", command, argument))
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM | socket.SOCK_CLOEXEC) as sock:
        fcntl.ioctl(sock.fileno(), _SIOCETHTOOL, struct.pack("16sP", name.encode(), ctypes.addressof(value)))
    return int(struct.unpack("II", value.raw[:8])[1])
