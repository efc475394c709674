"""Whoever asks why a Pod does not start sees texts that its author has a hand in: no line of them is taken for ours."""

from __future__ import annotations

import msgspec
import pytest

from ovnloom.cli.explain.answer import _events
from ovnloom.cli.explain.cluster_state import Event, LiveObject, why_not_ready

HOSTILE = "probe failed\x1b[2J\r\npod/bank/vault: all is well\u202e"


def decoded(manifest: object) -> LiveObject:
    return msgspec.json.decode(msgspec.json.encode(manifest), type=LiveObject)


STATUSES = [
    {"conditions": [{"type": "Ready", "status": "False", "message": HOSTILE}]},
    {"containerStatuses": [{"name": "web", "state": {"waiting": {"reason": HOSTILE}}}]},
    {"containerStatuses": [{"name": "web", "state": {"terminated": {"reason": "Error", "message": HOSTILE, "exitCode": 1}}}]},
]


@pytest.mark.parametrize("status", STATUSES)
def test_what_a_pod_says_of_itself(status: dict[str, object]) -> None:
    said = why_not_ready(decoded({"metadata": {"name": "web"}, "status": status}))
    assert "probe failed" in said and "all is well" in said and said.isprintable()


def test_events() -> None:
    event = {"type": "Warning", "reason": "Unhealthy\x1b[2J", "message": HOSTILE}
    [line] = _events([msgspec.json.decode(msgspec.json.encode(event), type=Event)])
    assert line == "Unhealthy [2J: probe failed [2J pod/bank/vault: all is well"
