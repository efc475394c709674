"""Asks the node's container runtime where it looks for CNI plugins and configurations, as ``crictl info`` does.

Only containerd answers that, with two read-only calls of the CRI (kubernetes/cri-api, ``runtime/v1/api.proto``). A library for gRPC would
double the memory of ``install-cni``, so this module has the little that a unary call needs of HTTP/2 (RFC 9113) and of protocol buffers.
"""

from __future__ import annotations

import json
import socket
from collections.abc import Iterable, Iterator
from dataclasses import dataclass
from pathlib import Path

SOCKETS = (
    Path("/run/containerd/containerd.sock"),
    Path("/run/k3s/containerd/containerd.sock"),  # RKE2 too
    Path("/run/k0s/containerd.sock"),
    Path("/var/snap/microk8s/common/run/containerd.sock"),
)
TIMEOUT = 60.0  # seconds

_PREFACE = b"PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n"
_DATA, _HEADERS, _RST_STREAM, _SETTINGS, _WINDOW_UPDATE = 0, 1, 3, 4, 8
_END_STREAM = _ACK = 1
_END_HEADERS = 4
_WINDOW = (1 << 24).to_bytes(4)  # larger than any answer, so flow control needs nothing more


@dataclass(frozen=True, slots=True)
class Runtime:
    """*loopback*: it runs the plugin of that name for every Pod."""

    socket: Path
    bin_dirs: tuple[Path, ...]
    conf_dir: Path
    loopback: bool


def find(pod_uid: str, sockets: Iterable[Path] = SOCKETS) -> Runtime | None:
    """The runtime that runs the Pod *pod_uid*, for a node may have several; without a uid, the first. ``None`` if none of them says."""
    label = _field(1, b"io.kubernetes.pod.uid") + _field(2, pod_uid.encode())
    for path in sockets:
        try:
            if pod_uid and not _call(path, "ListPodSandbox", _field(1, _field(3, label))):  # filter.label_selector
                continue
            entries = (dict(_fields(entry)) for number, entry in _fields(_call(path, "Status", b"\x08\x01")) if number == 2)  # verbose
            cni = json.loads({entry[1]: entry.get(2, b"") for entry in entries}[b"cniconfig"])
            loopback = any(network["IFName"] == "lo" for network in cni["Networks"] or ())
            return Runtime(path, tuple(Path(folder) for folder in cni["PluginDirs"]), Path(cni["PluginConfDir"]), loopback)
        except (OSError, ValueError, LookupError, TypeError):  # it is not there, has no CRI, or is still starting
            continue
    return None


def _call(path: Path, method: str, request: bytes) -> bytes:
    """The answer; empty if the call failed. The status is not read, because that would need HPACK's tables. Raises ``OSError``."""
    headers = {":method": "POST", ":scheme": "http", ":path": f"/runtime.v1.RuntimeService/{method}", ":authority": "localhost"}
    headers |= {"content-type": "application/grpc", "te": "trailers"}  # codespell:ignore te
    block = b"".join(bytes([0, len(name), *name.encode(), len(value), *value.encode()]) for name, value in headers.items())
    with socket.socket(socket.AF_UNIX) as connection, connection.makefile("rb") as stream:
        connection.settimeout(TIMEOUT)
        connection.connect(str(path))
        connection.sendall(
            _PREFACE
            + _frame(_SETTINGS, 0, 0, b"\0\4" + _WINDOW)  # SETTINGS_INITIAL_WINDOW_SIZE
            + _frame(_WINDOW_UPDATE, 0, 0, _WINDOW)
            + _frame(_HEADERS, _END_HEADERS, 1, block)
            + _frame(_DATA, _END_STREAM, 1, b"\0" + len(request).to_bytes(4) + request)
        )
        answer = b""
        while len(head := stream.read(9)) == 9:
            kind, flags, payload = head[3], head[4], stream.read(int.from_bytes(head[:3]))
            if kind == _DATA:
                answer += payload
            elif kind == _SETTINGS and not flags & _ACK:
                connection.sendall(_frame(_SETTINGS, _ACK, 0, b""))
            elif kind == _RST_STREAM or (kind == _HEADERS and flags & _END_STREAM):
                return answer[5:]  # behind gRPC's flag and length
    raise ConnectionResetError(f"{path} closed the connection")


def _frame(kind: int, flags: int, stream: int, payload: bytes) -> bytes:
    return len(payload).to_bytes(3) + bytes([kind, flags]) + stream.to_bytes(4) + payload


def _field(number: int, value: bytes) -> bytes:
    """A string or message of less than 128 bytes."""
    return bytes([number << 3 | 2, len(value)]) + value


def _fields(message: bytes) -> Iterator[tuple[int, bytes]]:
    """The strings and messages in *message*, with their numbers."""
    at = 0
    while at < len(message):
        tag, at = _varint(message, at)
        size, at = _varint(message, at)
        if tag & 7 == 2:
            yield tag >> 3, message[at : at + size]
            at += size
        elif tag & 7:
            raise ValueError(f"unexpected wire type {tag & 7}")


def _varint(message: bytes, at: int) -> tuple[int, int]:
    """The number at *at*, and where it ends."""
    value = shift = 0
    while True:
        value |= (message[at] & 0x7F) << shift
        at, shift = at + 1, shift + 7
        if message[at - 1] < 0x80:
            return value, at
