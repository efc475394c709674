"""Lets a pod's neighbour solicitations reach the switch without passing the BPF programs that others attach to its veth.

Programs on the tcx hook (Linux 6.6) run in order, and before any tc filter. Ours comes first, and ends that chain for a solicitation.
"""

from __future__ import annotations

import ctypes
import errno
import os
import platform
import socket
import struct
from functools import cache

from ovnloom.sdk.frames import ETHERTYPE_IPV6

# from linux/bpf.h
_SYSCALL = {"x86_64": 321, "aarch64": 280}
_PROG_LOAD, _PROG_ATTACH = 5, 8
_SCHED_CLS, _TCX_INGRESS, _BEFORE = 3, 46, 8
_TCX_PASS, _TCX_NEXT = 0, -1
_MOVE_REGISTER, _MOVE, _LOAD_WORD, _LOAD_FROM_PACKET, _IF_LESS, _IF_NOT_EQUAL, _EXIT = 0xBF, 0xB7, 0x61, 0x28, 0xA5, 0x55, 0x95
_RESULT, _ARGUMENT, _PACKET = 0, 1, 6  # registers

_SHORTEST = 78  # bytes: the headers of Ethernet and IPv6, and a solicitation without options
_SOLICITATION = {
    12: ETHERTYPE_IPV6,
    20: socket.IPPROTO_ICMPV6 << 8 | 255,  # next header and hop limit
    54: 135 << 8,  # type and code
}

_libc = ctypes.CDLL(None, use_errno=True)


def attach(link: str) -> None:
    """Attaches the program to the node's end of a veth, until that is deleted. Raises ``OSError``."""
    _bpf(_PROG_ATTACH, struct.pack("IIII", socket.if_nametoindex(link), _loaded(), _TCX_INGRESS, _BEFORE))


@cache
def _loaded() -> int:
    """Loads the program once, and returns its file descriptor."""
    instructions = _program()
    code = ctypes.create_string_buffer(b"".join(instructions))
    licence = ctypes.create_string_buffer(b"Apache-2.0")
    attributes = struct.pack("IIQQ24x16s", _SCHED_CLS, len(instructions), ctypes.addressof(code), ctypes.addressof(licence), b"ovnloom_ndp")
    return _bpf(_PROG_LOAD, attributes)


def _program() -> list[bytes]:
    """Builds the program from its end, so that each check knows how many instructions it skips to reach ``_TCX_NEXT``."""
    for_solicitation = _returning(_TCX_PASS)
    for offset, value in reversed(_SOLICITATION.items()):
        load = _instruction(_LOAD_FROM_PACKET, value=offset)
        check = _instruction(_IF_NOT_EQUAL, _RESULT, skip=len(for_solicitation), value=value)
        for_solicitation = [load, check, *for_solicitation]
    return [
        _instruction(_MOVE_REGISTER, _PACKET, source=_ARGUMENT),
        _instruction(_LOAD_WORD, _RESULT, source=_PACKET),  # its length: a load past the end would return _TCX_PASS
        _instruction(_IF_LESS, _RESULT, skip=len(for_solicitation), value=_SHORTEST),
        *for_solicitation,
        *_returning(_TCX_NEXT),
    ]


def _returning(verdict: int) -> list[bytes]:
    return [_instruction(_MOVE, _RESULT, value=verdict), _instruction(_EXIT)]


def _instruction(code: int, target: int = 0, *, source: int = 0, skip: int = 0, value: int = 0) -> bytes:
    return struct.pack("<BBhi", code, source << 4 | target, skip, value)


def _bpf(command: int, attributes: bytes) -> int:
    if platform.machine() not in _SYSCALL:
        raise OSError(errno.ENOSYS, f"bpf(2) is not known on {platform.machine()}")
    result: int = _libc.syscall(_SYSCALL[platform.machine()], command, ctypes.create_string_buffer(attributes), len(attributes))
    if result < 0:
        number = ctypes.get_errno()
        raise OSError(number, os.strerror(number))
    return result
