"""The connection by which the node keeps its own flows in the switch."""

from __future__ import annotations

import asyncio
from pathlib import Path
from types import SimpleNamespace

import pytest

from ovnloom.agent.flows import ra_guard
from ovnloom.core.base.wait import Signal
from ovnloom.core.desired.host import BRIDGE


async def test_a_switch_that_hangs_up_is_asked_less_and_less_often(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Though each connection begins well."""
    failures, enough = list[int](), asyncio.Event()

    def delay(number: int, **_: float) -> float:
        failures.append(number)
        if len(failures) == 4:
            enough.set()
        return 0.0

    async def hang_up(_: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.close()

    monkeypatch.setattr(ra_guard.backoff, "delay", delay)
    switch = SimpleNamespace(endpoint=f"unix:{tmp_path}/db.sock", changes=Signal(), connected=True, bridges={BRIDGE}, interfaces={})
    async with await asyncio.start_unix_server(hang_up, tmp_path / f"{BRIDGE}.mgmt"):
        guard = asyncio.create_task(ra_guard.RaGuard(switch).run())  # type: ignore[arg-type]
        await asyncio.wait_for(enough.wait(), 30)
        guard.cancel()
    assert failures[:4] == [1, 2, 3, 4]
