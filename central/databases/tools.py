"""Runs the programs of Open vSwitch, and writes the log."""

from __future__ import annotations

import json
import subprocess
import sys
import time
from pathlib import Path
from typing import IO, Any


class Failed(Exception):
    """A step cannot be done now. The text says why."""


def log(text: str) -> None:
    print(f"{time.strftime('%Y-%m-%dT%H:%M:%SZ', time.gmtime())}|databases|{text}", file=sys.stderr, flush=True)


def run(*words: str | Path, output: IO[bytes] | int = subprocess.PIPE) -> str:
    """Returns what the program prints. Raises ``Failed`` with its error message."""
    done = subprocess.run(words, stdin=subprocess.DEVNULL, stdout=output, stderr=subprocess.PIPE, check=False)
    if done.returncode:
        raise Failed(done.stderr.decode(errors="replace").strip() or f"{words[0]} ended with status {done.returncode}")
    return (done.stdout or b"").decode(errors="replace").strip()


def succeeds(*words: str | Path) -> bool:
    try:
        run(*words)
    except Failed:
        return False
    return True


def control(socket: Path, *command: str, timeout: int = 10) -> str:
    """Returns a daemon's answer to *command*. Raises ``Failed``."""
    return run("ovs-appctl", f"--timeout={timeout}", f"--target={socket}", *command)


def select(remote: str, database: str, query: dict[str, object], *options: str) -> list[dict[str, Any]]:
    """Returns rows in OVSDB's notation. *options* are those of ``ovsdb-client``. Raises ``Failed``."""
    transaction = json.dumps([database, {"op": "select", "where": [], **query}])
    result = json.loads(run("ovsdb-client", *options, "--timeout=3", "query", remote, transaction))[0]
    return list(result.get("rows", ()))


def is_running(pid: int) -> bool:
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return False
    return "\nState:\tZ" not in status
