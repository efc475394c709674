"""A program that runs beside a test."""

from __future__ import annotations

import os
import subprocess
import threading
from contextlib import suppress

from ovnloom.sandbox.ready import TooLate

PATIENCE = 180.0  # seconds


class Stream:
    """A program in a pod or on a node that runs until it is told to end. Its output is read at once: a full pipe would pause it."""

    def __init__(self, argv: list[str]) -> None:
        self.process = subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True)
        self._unread = bytearray()  # printed, and not yet handed to the test
        self._ended, self._changed = False, threading.Condition()
        threading.Thread(target=self._read, daemon=True).start()

    def end(self) -> str:
        """What it printed after the lines that ``next_line`` returned."""
        assert self.process.stdin
        with suppress(BrokenPipeError, ValueError), self.process.stdin:  # it has ended already
            self.process.stdin.write("end\n")
        self.process.wait(PATIENCE)
        with self._changed:
            assert self._changed.wait_for(lambda: self._ended, PATIENCE), "a child of the program runs on"
            return self._unread.decode()

    def next_line(self) -> str:
        """Empty if the program has ended."""
        self.wait_for("\n")
        with self._changed:
            line, newline, self._unread = self._unread.partition(b"\n")
        return (line + newline).decode()

    def wait_for(self, text: str) -> None:
        """Returns when the program has printed *text* or has ended. Its output is kept. Raises ``TooLate``."""
        with self._changed:
            if not self._changed.wait_for(lambda: self._ended or text.encode() in self._unread, PATIENCE):
                raise TooLate(f"{text!r} after {bytes(self._unread[-200:])!r}: not within {PATIENCE:.0f} s")

    def _read(self) -> None:
        assert self.process.stdout
        with self.process.stdout as output:
            while not self._ended:
                chunk = os.read(output.fileno(), 65536)
                with self._changed:
                    self._unread += chunk
                    self._ended = not chunk
                    self._changed.notify_all()
