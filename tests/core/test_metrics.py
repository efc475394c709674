"""Gauges are counted when they are scraped, in a thread of their own."""

from __future__ import annotations

import gc
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from types import SimpleNamespace
from typing import Any

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from ovnloom.core.engine.failures import MIN_CALLED, BreakerKey, CircuitBreakers
from ovnloom.core.process.metrics import ControllerMetrics
from tests.core.switches import key
from tests.thorough import FULL


@pytest.fixture
def impatient() -> Iterator[None]:
    """Threads take turns after each step, not after 5 ms, and garbage is collected all the time, which lets others in."""
    before, thresholds = sys.getswitchinterval(), gc.get_threshold()

    def collecting(phase: str, info: dict[str, int]) -> None:
        time.sleep(0)

    gc.freeze()  # or each full collection would search all that earlier tests have cached
    sys.setswitchinterval(1e-6)
    gc.set_threshold(10)
    gc.callbacks.append(collecting)
    yield
    gc.callbacks.remove(collecting)
    gc.set_threshold(*thresholds)
    sys.setswitchinterval(before)


def test_a_scrape_says_how_things_are(impatient: None) -> None:
    registry, breakers = CollectorRegistry(), CircuitBreakers(lambda kind: 1000)
    plugins = SimpleNamespace(enabled=frozenset({"bad", "good"}))
    cleanup = SimpleNamespace(awaiting_approval=["a row"], not_installed={"gone": 7})
    engine: Any = SimpleNamespace(plugins=plugins, breakers=breakers, orphan_cleanup=cleanup)
    workers: Any = SimpleNamespace(down={"acl": 2})
    ControllerMetrics(engine, workers, registry)
    with ThreadPoolExecutor(1) as scraper:
        scrapes = [scraper.submit(generate_latest, registry) for _ in range(50 if FULL else 15)]
        number = 0
        while not all(scrape.done() for scrape in scrapes):  # plugins that are heard of while somebody reads
            number += 1
            breakers.succeeded(BreakerKey(f"plugin-{number % 3000}", "validate", "pods"), key("a"))
            if number % 3000 == 0:
                breakers._breakers.clear()
        for scrape in scrapes:
            scrape.result()
    for one in range(MIN_CALLED):
        breakers.failed(BreakerKey("bad", "validate", "pods"), key(str(one)), now=0.0)

    def value(name: str, **labels: str) -> float | None:
        return registry.get_sample_value(f"ovnloom_{name}", labels)

    assert value("objects_failing", plugin="bad") == MIN_CALLED
    assert value("plugin_tripped", plugin="bad", hook="validate", kind="pods") == 1
    assert value("objects_failing", plugin="good") == value("plugin_tripped", plugin="good", hook="", kind="") == 0
    assert value("deletions_held") == 1
    assert value("rows_not_installed", plugin="gone") == 7
    assert value("workers_down", plugin="acl") == 2
