"""A minimal client of the system bus (D-Bus Specification), for calls to the host's services. Blocking.

It opens a connection for each call, and supports the types ``b i u y s o g v``, arrays, structs and dictionaries, which are lists of pairs.
"""

from __future__ import annotations

import os
import select
import socket
import struct
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

BUS = Path("/run/dbus/system_bus_socket")
TIMEOUT = 60.0  # seconds for an answer. Only a hung service takes them: the bus answers for one that is gone
_CALL, _RETURN, _ERROR = 1, 2, 3
_PATH, _INTERFACE, _MEMBER, _ERROR_NAME, _REPLY_TO, _DESTINATION, _SIGNATURE = 1, 2, 3, 4, 5, 6, 8
_FIXED = {"y": "B", "b": "I", "i": "i", "u": "I"}
_BUS_NAME, _PROPERTIES = "org.freedesktop.DBus", "org.freedesktop.DBus.Properties"
_ALIGNMENT = {"y": 1, "g": 1, "v": 1, "(": 8, "{": 8}  # others: 4


class BusError(OSError):
    """There is no bus, no service has this name, or the service returned an error."""


class Denied(BusError):
    """The bus or the service has refused, and would do so again."""


def call(service: str, path: str, interface: str, member: str, signature: str = "", *arguments: Any) -> list[Any]:
    """What the method returns. Raises ``BusError``."""
    with _connection() as bus:
        return _exchange(bus, 2, message(2, service, path, interface, member, signature, arguments))


@contextmanager
def _connection() -> Iterator[socket.socket]:
    try:
        with socket.socket(socket.AF_UNIX) as bus:
            bus.settimeout(TIMEOUT)
            bus.connect(str(BUS))
            bus.sendall(b"\0AUTH EXTERNAL " + str(os.geteuid()).encode().hex().encode() + b"\r\n")
            if not bus.recv(1024).startswith(b"OK"):
                raise Denied(f"the bus at {BUS} refuses this program")
            bus.sendall(b"BEGIN\r\n")
            _exchange(bus, 1, message(1, _BUS_NAME, "/org/freedesktop/DBus", _BUS_NAME, "Hello", "", ()))
            yield bus
    except BusError:
        raise
    except OSError as error:
        raise BusError(f"{BUS}: {error}") from error


def runs(service: str) -> bool:
    """Does not start the service, as a call to it may. Raises ``BusError``."""
    try:
        return BUS.exists() and bool(call(_BUS_NAME, "/org/freedesktop/DBus", _BUS_NAME, "NameHasOwner", "s", service)[0])
    except BusError as error:
        if isinstance(error.__cause__, ConnectionRefusedError):  # the socket of a bus that has ended
            return False
        raise


def get(service: str, path: str, interface: str, name: str) -> Any:
    """The value of a property. Raises ``BusError``."""
    return call(service, path, _PROPERTIES, "Get", "ss", interface, name)[0]


def put(service: str, path: str, interface: str, name: str, value: tuple[str, Any]) -> None:
    """Sets a property to (type, value). Raises ``BusError``."""
    call(service, path, _PROPERTIES, "Set", "ssv", interface, name, value)


def wait_until(service: str, done: Callable[[], bool], seconds: float) -> bool:
    """Calls *done* after each signal of *service*. Returns false when *seconds* have been spent waiting. Raises ``BusError``."""
    with _connection() as bus:
        match = (f"type='signal',sender='{service}'",)
        _exchange(bus, 2, message(2, _BUS_NAME, "/org/freedesktop/DBus", _BUS_NAME, "AddMatch", "s", match))
        while not done():
            began = time.monotonic()
            if seconds <= 0 or not select.select([bus], [], [], seconds)[0] or not bus.recv(1 << 20):
                return done()
            seconds -= time.monotonic() - began
    return True


def message(serial: int, service: str, path: str, interface: str, member: str, signature: str, arguments: tuple[Any, ...]) -> bytes:
    body = bytearray()
    for kind, value in zip(types(signature), arguments, strict=True):
        _write(body, kind, value)
    fields = [(_PATH, ("o", path)), (_INTERFACE, ("s", interface)), (_MEMBER, ("s", member)), (_DESTINATION, ("s", service))]
    fields += [(_SIGNATURE, ("g", signature))] if signature else []
    head = bytearray(struct.pack("<cBBBII", b"l", _CALL, 0, 1, len(body), serial))
    _write(head, "a(yv)", fields)
    return bytes(head + bytes(-len(head) % 8) + body)


def _exchange(bus: socket.socket, serial: int, request: bytes) -> list[Any]:
    bus.sendall(request)
    while True:
        start = _receive(bus, 16)
        kind, (length, _, fields) = start[1], struct.unpack_from("<III", start, 4)
        rest = _receive(bus, fields + -fields % 8 + length)
        head = dict(_Reader(start + rest, 12).read("a(yv)"))
        if kind not in (_RETURN, _ERROR) or head.get(_REPLY_TO) != serial:
            continue
        reader = _Reader(rest[fields + -fields % 8 :], 0)
        values = [reader.read(value_type) for value_type in types(head.get(_SIGNATURE, ""))]
        if kind == _ERROR:
            passing = head[_ERROR_NAME].endswith(("NoReply", "Timeout", "TimedOut", "LimitsExceeded", "ServiceUnknown"))
            raise (BusError if passing else Denied)(": ".join([head[_ERROR_NAME], *map(str, values)]))
        return values


def _receive(bus: socket.socket, length: int) -> bytes:
    data = b""
    while len(data) < length:
        if not (more := bus.recv(length - len(data))):
            raise BusError("the bus has closed the connection")
        data += more
    return data


def types(signature: str) -> Iterator[str]:
    """The complete types of a signature: ``ia(iay)`` -> ``i``, ``a(iay)``."""
    start = depth = 0
    for offset, letter in enumerate(signature):
        depth += {"(": 1, "{": 1, ")": -1, "}": -1}.get(letter, 0)
        if not depth and letter != "a":
            yield signature[start : offset + 1]
            start = offset + 1


def _write(out: bytearray, kind: str, value: Any) -> None:
    out += bytes(-len(out) % _ALIGNMENT.get(kind[0], 4))
    if kind in _FIXED:
        out += struct.pack("<" + _FIXED[kind], value)
    elif kind in "so":
        text = value.encode()
        out += struct.pack("<I", len(text)) + text + b"\0"
    elif kind == "g":
        out += bytes([len(value)]) + value.encode() + b"\0"
    elif kind == "v":  # given as (type, value)
        _write(out, "g", value[0])
        _write(out, *value)
    elif kind[0] in "({":
        for member_type, part in zip(types(kind[1:-1]), value, strict=True):
            _write(out, member_type, part)
    else:
        offset = len(out)
        out += bytes(4)
        out += bytes(-len(out) % _ALIGNMENT.get(kind[1], 4))
        start = len(out)
        for part in value:
            _write(out, kind[1:], part)
        struct.pack_into("<I", out, offset, len(out) - start)


class _Reader:
    """*offset* counts from the start of a message or its body: values are aligned relative to that."""

    def __init__(self, data: bytes, offset: int) -> None:
        self._data, self._offset = data, offset

    def _take(self, length: int) -> bytes:
        self._offset += length
        return self._data[self._offset - length : self._offset]

    def read(self, kind: str) -> Any:
        self._take(-self._offset % _ALIGNMENT.get(kind[0], 4))
        if kind in _FIXED:
            return struct.unpack("<" + _FIXED[kind], self._take(struct.calcsize(_FIXED[kind])))[0]
        if kind in "sog":
            length = self._take(1)[0] if kind == "g" else struct.unpack("<I", self._take(4))[0]
            return self._take(length + 1)[:-1].decode()
        if kind == "v":
            return self.read(self.read("g"))
        if kind[0] in "({":
            return tuple(self.read(member_type) for member_type in types(kind[1:-1]))
        (length,) = struct.unpack("<I", self._take(4))
        self._take(-self._offset % _ALIGNMENT.get(kind[1], 4))
        end, values = self._offset + length, []
        while self._offset < end:
            values.append(self.read(kind[1:]))
        return values
