"""Metrics say how long certificates are valid."""

from __future__ import annotations

from pathlib import Path

import pytest
from prometheus_client import CollectorRegistry

from ovnloom.sdk.internal import certificate_times
from ovnloom.sdk.internal.certificate_times import validity
from tests.openssl import openssl


def certificate(path: Path, days: int) -> None:
    words = ("req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes", "-subj", "/CN=x", "-days", str(days))
    openssl(*words, "-keyout", "/dev/null", "-out", path)


def test_what_is_there_is_told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    node, read = tmp_path / "node.crt", list[Path]()
    registry = CollectorRegistry(auto_describe=True)
    certificate_times.observe({"node": str(node), "other": str(tmp_path / "missing")}, registry)
    monkeypatch.setattr(certificate_times, "validity", lambda file: read.append(file) or validity(file))

    def days(name: str = "node") -> float | None:
        issued, expires = (
            registry.get_sample_value(f"ovnloom_certificate_{what}_timestamp_seconds", {"certificate": name})
            for what in ("issued", "expires")
        )
        return (expires - issued) / 86400 if issued and expires else None

    assert days() is None
    certificate(node, 90)
    assert days() == days() == pytest.approx(90, abs=0.001) and days("other") is None
    assert len(read) == 1  # a scrape costs nothing while the file stays
    certificate(tmp_path / "new", 30)
    (tmp_path / "new").replace(node)
    assert days() == pytest.approx(30, abs=0.001)  # openssl reads the clock twice
    node.write_text("no certificate")
    assert days() is None
