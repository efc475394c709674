"""The page that people look metrics up in has each of them."""

from __future__ import annotations

from ovnloom.plugins.monitor.metrics import DESCRIPTIONS
from tests.conventions import repository


def test_every_metric_is_on_the_page() -> None:
    table = repository.table(repository.sections(repository.text("docs/metrics.md"))["OVN metrics"])
    assert [repository.code(row[0]) for row in table[1:]] == list(DESCRIPTIONS)
