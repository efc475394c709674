"""A link that flaps stays out of service."""

from __future__ import annotations

import asyncio

import pytest

from ovnloom.sdk.internal import carrier


async def test_a_loss_counts_at_once_and_a_return_when_it_has_lasted(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(carrier, "HOLD_DOWN", 0.01)
    due = asyncio.Event()
    carriers = carrier.Carriers(due.set)
    assert [carriers.is_lost("eth1", has_carrier=seen) for seen in (True, False, True, False)] == [False, True, True, True]
    await asyncio.sleep(0.02)
    assert not due.is_set() and carriers.is_lost("eth1", has_carrier=True)
    await due.wait()
    assert not carriers.is_lost("eth1", has_carrier=True)
