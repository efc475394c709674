"""The CNI configuration list, by which the container runtime finds the plugin.

It is written only when the agent can attach pods, because the kubelet reports the node's network as ready when the file exists.
"""

from __future__ import annotations

import json
from pathlib import Path

NAME = "kube-ovn.conflist"
FILE = f"01-{NAME}"


def render(server_socket: str) -> str:
    """Kube-OVN's list. ``snat``: a host port must also answer to the node itself."""
    plugins = [
        {"type": "kube-ovn", "server_socket": server_socket},
        {"type": "portmap", "snat": True, "capabilities": {"portMappings": True}},
    ]
    return json.dumps({"name": "kube-ovn", "cniVersion": "1.0.0", "plugins": plugins}, indent=2) + "\n"


def write(folder: Path, server_socket: str, priority: str = "01") -> bool:
    """Writes the list into *folder* atomically, unless it is there already. Returns whether it was written. Raises ``OSError``.

    The runtime uses the first file by name. The name of ours begins with *priority*; files with a former priority are deleted.
    """
    path, text = folder / f"{priority}-{NAME}", render(server_socket)
    written = not _holds(path, text)
    if written:
        fresh = folder / f".{path.name}.new"  # the runtime reads no hidden files
        fresh.write_text(text)
        fresh.replace(path)
    for other in _ours(folder):
        if other != path:
            other.unlink(missing_ok=True)
    return written


def remove(folder: Path) -> None:
    """Deletes the list, if there is one. Raises ``OSError``."""
    for path in _ours(folder):
        path.unlink(missing_ok=True)


def _ours(folder: Path) -> list[Path]:
    return [path for path in folder.glob(f"[0-9]*-{NAME}") if path.name.removesuffix(f"-{NAME}").isdecimal()]


def _holds(path: Path, text: str) -> bool:
    try:
        return path.read_text() == text
    except (FileNotFoundError, UnicodeDecodeError):
        return False
