"""What a node says of its own certificate."""

from __future__ import annotations

import time
from pathlib import Path

import pytest
from structlog.testing import capture_logs

from ovnloom.central.certificates import AUTHORITY, PAIR
from ovnloom.cli import certificate
from tests.core.test_certificate_times import certificate as made


async def test_a_clock_that_is_wrong(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """What is signed an hour ahead is refused by every connection, and OVN's message does not say why."""
    for name in (PAIR, AUTHORITY):
        made(tmp_path / name, 90)
    with capture_logs() as logs:
        assert await certificate.keep(tmp_path, "x") > 3600 and not logs
        now = time.time()
        monkeypatch.setattr(time, "time", lambda: now - 3600)
        assert await certificate.keep(tmp_path, "x") == certificate.MIN_INTERVAL
    assert [(log["event"], round(log["valid_in"] / 600)) for log in logs] == [("certificate.not_yet_valid", 6)] * 2
    assert "this node's clock is slow" in logs[0]["reason"]
