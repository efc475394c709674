"""The figures of `./loom bench scale`: which runs there are, what is drawn from their JSON, and where it is written."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path
from typing import Any

import pytest

from ovnloom.sandbox import scale_page
from ovnloom.sandbox.scale import DRIVER, Choice, exponent, per_pod, rows, runs


def block(pods: int, cpu: float, rss: float) -> dict[str, Any]:
    nb = {"transactions": 10, "rows": 3 * pods, "tables": {"Logical_Switch_Port": pods}}
    api = {"PATCH pods": pods, "POST ips": pods, "PUT leases": 9, "LIST pods": 2}
    return {"pods": pods, "pods_per_s": 100.0, "nb": nb, "api": api, "cpu_s": {"controller": cpu}, "memory": {"rss_mb": rss}}


PODS = {
    "scenario": "pods",
    "date": "2026-01-02 03:04:05",
    "idle_0": block(1, 0.0, 70.0),
    "pods_1000": block(1000, 1.5, 80.0),
    "idle_1000": block(1, 0.0, 80.0),
    "pods_5000_before_2000": block(1000, 1.6, 85.0),
    "pods_5000": block(1000, 1.8, 105.0),
    "idle_5000": block(1, 0.0, 105.0),
}


def test_growth_is_the_slope_on_logarithms() -> None:
    assert exponent([(1, 2.0), (10, 2.0), (100, 2.0)]) == pytest.approx(0.0)
    assert exponent([(10, 5.0), (100, 50.0)]) == pytest.approx(1.0)
    assert exponent([(100, 10.0), (10000, 100.0)]) == pytest.approx(0.5)
    assert exponent([(10, 5.0)]) == 0.0


def test_a_part_can_be_run_alone() -> None:
    assert [name for name, _ in runs(Choice())] == [
        *(f"pods-{n}" for n in (1, 20, 200)),
        *(f"matrix-{n}" for n in (20, 50, 100)),
        *("policies", "soak", "large", "profile"),
    ]
    assert dict(runs(Choice(parts=("pods",), sizes=(1000,), subnets=(20,)))) == {"pods-20": ["pods", "--sizes", "1000", "--subnets", "20"]}


@pytest.mark.on_demand
def test_the_driver_knows_every_run() -> None:
    """Each run's words are of the driver's command line: it complains only of what is missing."""
    for _, words in runs(Choice()):
        ended = subprocess.run([sys.executable, DRIVER, *words], capture_output=True, text=True, check=False)
        assert "required: --controller, --home, --bin, --root, --out" in ended.stderr, ended.stderr


def test_figures_are_of_the_last_thousand_before_a_size() -> None:
    figures = {measure: value for _, measure, value in rows({"pods-1": PODS})}
    assert per_pod(PODS["pods_1000"]) == 1.5
    assert figures["CPU at 5000, ms a pod"] == "1.80", "not of all that came after the size before"
    assert figures["RSS empty, MB"] == "70" and figures["RSS at 5000, MB"] == "105"
    assert figures["API writes a pod at 1000"] == "2.00", "neither leases nor reads count"
    assert float(figures["CPU a pod grows as pods to the power of"]) == pytest.approx(0.11, abs=0.01)


def test_a_run_that_failed_shows_its_error_and_what_there_was() -> None:
    figures = {measure: value for _, measure, value in rows({"pods-1": {"scenario": "pods", "error": "TimeoutError: pods routed"}})}
    assert figures == {"error": "TimeoutError: pods routed"}


def test_the_page_gets_figures_and_plots_between_its_marks(tmp_path: Path) -> None:
    page = tmp_path / "page.md"
    page.write_text(f"before\n{scale_page.BEGIN}\nold\n{scale_page.END}\nafter\n")
    scale_page.write({"pods-1": PODS}, page)
    text = page.read_text()
    assert text.startswith("before\n") and text.endswith("after\n") and "old" not in text
    assert "| Pods in the cluster | 1,000 | 5,000 |\n|---|---|---|\n| memory of the controller | 80 MB | 105 MB |" in text
    assert "x-axis [0, 1000, 2000, 5000]" in text and "line [70.0, 80.0, 86.2, 105.0]" in text, "between two sizes the line is straight"
    (tmp_path / "bare.md").write_text("nothing")
    with pytest.raises(ValueError, match="where are the figures to go"):
        scale_page.write({"pods-1": PODS}, tmp_path / "bare.md")
    with pytest.raises(ValueError, match="needs a run of pods"):
        scale_page.write({"soak": {"scenario": "soak"}}, page)
    assert page.read_text() == text, "a run without the main figures leaves the page"
