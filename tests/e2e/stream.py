"""A program that runs beside a test."""

from __future__ import annotations

import os
import select
import subprocess
import time
from dataclasses import dataclass, field

from ovnloom.sandbox.ready import TooLate

PATIENCE = 180.0  # seconds


@dataclass(slots=True)
class Stream:
    """A program in a pod or on a node that runs until it is told to end."""

    argv: list[str]
    process: subprocess.Popen[str] = field(init=False)
    _unread: bytes = b""  # printed, and not yet handed to the test

    def __post_init__(self) -> None:
        self.process = subprocess.Popen(self.argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)

    def end(self) -> str:
        """What it printed after the lines that ``next_line`` returned."""
        return self._unread.decode() + self.process.communicate("end\n", timeout=PATIENCE)[0]

    def next_line(self) -> str:
        """Empty if the program has ended."""
        self.wait_for("\n")
        line, newline, self._unread = self._unread.partition(b"\n")
        return (line + newline).decode()

    def wait_for(self, text: str) -> None:
        """Returns when the program has printed *text* or has ended. Its output is kept. Raises ``TooLate``."""
        assert self.process.stdout
        deadline = time.monotonic() + PATIENCE
        while text.encode() not in self._unread:
            seconds = deadline - time.monotonic()
            if seconds <= 0 or not select.select([self.process.stdout], [], [], seconds)[0]:
                raise TooLate(f"{text!r} after {self._unread[-200:]!r}: not within {PATIENCE:.0f} s")
            if not (chunk := os.read(self.process.stdout.fileno(), 65536)):
                return
            self._unread += chunk
