"""Runs the programs that configure a kernel, such as nft. Blocking."""

from __future__ import annotations

import subprocess

TIMEOUT = 60.0  # seconds


class ProgramError(OSError):
    """A program exited with an error. One that hangs or is killed raises another ``OSError``.

    The message has its errors, but neither its input nor its output, in which keys may be.
    """


def run(*words: str, stdin: str = "", fds: tuple[int, ...] = (), error_length: int | None = 300) -> str:
    """What the program prints. It inherits the descriptors *fds*. Blocking, for a minute at most. Raises ``OSError``."""
    name = " ".join(words[:3])
    try:
        done = subprocess.run(words, input=stdin, capture_output=True, errors="replace", check=False, timeout=TIMEOUT, pass_fds=fds)
    except subprocess.TimeoutExpired:
        raise TimeoutError(f"{name}: no answer within {TIMEOUT:g} s") from None
    if done.returncode < 0:
        raise InterruptedError(f"{name}: ended by signal {-done.returncode}")
    if done.returncode:
        raise ProgramError(f"{name}: {done.stderr.strip()[:error_length]}")
    return done.stdout
