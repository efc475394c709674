"""The page that people look metrics up in has each of them."""

from __future__ import annotations

from ovnloom.plugins.pinger.metrics import DESCRIPTIONS
from tests.conventions import repository


def test_every_metric_of_the_switch_is_on_the_page() -> None:
    section = repository.sections(repository.text("docs/metrics.md"))["Pinger metrics"]
    assert [name for name in DESCRIPTIONS if f"| `{name}` |" not in section] == []
