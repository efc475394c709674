"""Runs ``wg`` and the tools of Open vSwitch, and writes files. Blocking."""

from __future__ import annotations

import subprocess
from pathlib import Path

import structlog

log = structlog.get_logger()

TIMEOUT = 30.0  # seconds


class ProgramError(OSError):
    """A program exited with an error. One that hangs or is killed raises another ``OSError``.

    The message has its errors, but neither its input nor its output, in which keys may be.
    """


def run(*words: str, stdin: str = "") -> str:
    """What the program prints. Raises ``OSError``."""
    try:
        done = subprocess.run(words, input=stdin, capture_output=True, text=True, errors="replace", check=False, timeout=TIMEOUT)
    except subprocess.TimeoutExpired:
        raise TimeoutError(f"{' '.join(words[:3])}: no answer within {TIMEOUT:g} s") from None
    if done.returncode < 0:
        raise InterruptedError(f"{' '.join(words[:3])}: ended by signal {-done.returncode}")
    if done.returncode:
        raise ProgramError(f"{' '.join(words[:3])}: {done.stderr.strip()[:300]}")
    return done.stdout


def change(*words: str, stdin: str = "") -> None:
    """Runs a program that changes the node, and logs that. Raises ``OSError``."""
    run(*words, stdin=stdin)
    log.info("encryption.written", command=" ".join(words[:6]))


def read(file: Path) -> str:
    """Empty if there is no such file."""
    try:
        return file.read_text()
    except FileNotFoundError:
        return ""


def write(file: Path, text: str) -> None:
    """All of it or nothing; nobody else may read it."""
    file.parent.mkdir(mode=0o700, exist_ok=True)
    new = file.with_name(f".{file.name}.new")
    new.unlink(missing_ok=True)
    new.touch(mode=0o600)
    new.write_text(text)
    new.replace(file)
