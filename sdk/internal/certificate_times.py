"""When certificates expire, as metrics. A file is read when metrics are asked for, and only if it has changed."""

from __future__ import annotations

import ssl
import subprocess
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import NamedTuple

from prometheus_client import REGISTRY, CollectorRegistry
from prometheus_client.core import GaugeMetricFamily
from prometheus_client.registry import Collector


def observe(files: Mapping[str, str], registry: CollectorRegistry = REGISTRY) -> None:
    """Adds the metrics of *files*, by what their certificate is for. One that is not there has none."""
    registry.register(_Times({name: Path(file) for name, file in files.items()}))


class _Times(Collector):
    def __init__(self, files: Mapping[str, Path]) -> None:
        self._files = files
        self._known: dict[str, tuple[tuple[int, int], Validity | None]] = {}  # with the file's inode and time

    def describe(self) -> Iterator[GaugeMetricFamily]:
        yield GaugeMetricFamily(
            "ovnloom_certificate_issued_timestamp_seconds", "Time from which a certificate is valid.", labels=["certificate"]
        )
        yield GaugeMetricFamily("ovnloom_certificate_expires_timestamp_seconds", "Time until which it is valid.", labels=["certificate"])

    def collect(self) -> Iterator[GaugeMetricFamily]:
        issued, expires = self.describe()
        for name, file in self._files.items():
            if validity := self._validity(name, file):
                issued.add_metric([name], validity.start)
                expires.add_metric([name], validity.end)
        yield from (issued, expires)

    def _validity(self, name: str, file: Path) -> Validity | None:
        try:
            status = file.stat()
        except OSError:
            return None
        state = status.st_ino, status.st_mtime_ns
        if name not in self._known or self._known[name][0] != state:
            self._known[name] = state, validity(file)
        return self._known[name][1]


class Validity(NamedTuple):
    """Seconds of the epoch."""

    start: float
    end: float


def validity(file: Path) -> Validity | None:
    """Of the first certificate in *file*; ``None`` if none can be read. ``cryptography`` would stay in the memory of each agent."""
    try:
        lines = subprocess.run(["openssl", "x509", "-in", file, "-noout", "-dates"], capture_output=True, text=True).stdout.splitlines()
        start, end = (ssl.cert_time_to_seconds(line.partition("=")[2]) for line in lines)
    except ValueError:
        return None
    return Validity(start, end)
