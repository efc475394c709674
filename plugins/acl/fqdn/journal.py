"""Keeps the records of the cache in a file under ``/run``, for the process that takes over."""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from contextlib import suppress
from pathlib import Path

import msgspec
import structlog

from ovnloom.plugins.acl.fqdn.cache import Record

log = structlog.get_logger()

_LINE = msgspec.json.Decoder(tuple[Record, float])


class Journal:
    """One line of JSON for each record and the time at which it expires, by the node's monotonic clock. A later line wins.

    A file that cannot be written costs addresses at the next takeover, but never a response.
    """

    def __init__(self, path: Path) -> None:
        self._path = path
        self.lines = 0

    def read(self) -> Iterator[tuple[Record, float]]:
        """Yields the lines that are whole."""
        lines = self._path.read_bytes().splitlines() if self._path.exists() else []
        for line in lines:
            with suppress(msgspec.DecodeError):
                yield _LINE.decode(line)

    def append(self, records: Iterable[tuple[Record, float]]) -> None:
        try:
            self._write(self._path, records)
        except OSError as error:
            log.warning("fqdn.not_saved", reason=str(error))

    def replace(self, records: Iterable[tuple[Record, float]]) -> None:
        self.lines = 0
        new = self._path.with_suffix(".new")
        try:
            new.unlink(missing_ok=True)
            self._write(new, records)
            new.replace(self._path)
        except OSError as error:
            log.warning("fqdn.not_saved", reason=str(error))

    def _write(self, path: Path, records: Iterable[tuple[Record, float]]) -> None:
        lines = [msgspec.json.encode(record) + b"\n" for record in records]
        self.lines += len(lines)
        with path.open("ab") as file:
            file.write(b"".join(lines))
