"""Runs ``wg`` and the tools of Open vSwitch, and writes files. Blocking."""

from __future__ import annotations

from pathlib import Path

import structlog

from ovnloom.sdk.kernel import ProgramError, run

__all__ = ["ProgramError", "change", "read", "run", "write"]

log = structlog.get_logger()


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
