"""The section of `tests/bench/README.md` that `./loom bench scale --page` writes: the main figures, and the plots, as Mermaid text."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from typing import Any

from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.scale import chunks, per_pod, writes

PAGE = CHECKOUT / "tests" / "bench" / "README.md"
BEGIN, END = "<!-- begin: written by ./loom bench scale --page -->", "<!-- end -->"
# Kube-OVN 1.17 measured with the same driver: pods in one Subnet -> the value.
REFERENCE_CPU = {500: 9.5, 1000: 11.5, 2000: 16.9, 5000: 29.8}  # ms a pod
REFERENCE_RSS = {0: 88.0, 1000: 130.0, 2000: 146.0, 5000: 228.0}  # MB


def write(results: Mapping[str, Any], page: Path = PAGE) -> None:
    """Puts the figures between the marks of *page*. Raises ``ValueError`` if it has none."""
    head, begin, rest = page.read_text().partition(BEGIN)
    _, end, tail = rest.partition(END)
    if not (begin and end):
        raise ValueError(f"{page} has no lines {BEGIN} and {END}: where are the figures to go?")
    page.write_text(f"{head}{BEGIN}\n\n{section(results)}\n\n{END}{tail}")


def section(results: Mapping[str, Any]) -> str:
    """Raises ``ValueError`` without a run of pods of several sizes."""
    pods = next((result for result in results.values() if result["scenario"] == "pods" and len(chunks(result)) > 1), None)
    if pods is None:
        raise ValueError("the page needs a run of pods with several sizes")
    return "\n".join([f"Measured {pods['date']}.", "", *table(pods), *plots(pods)])


def table(pods: Mapping[str, Any]) -> Iterator[str]:
    """The main figures, with a column for each size after which the controller was left idle."""
    blocks = {size: block for size, block in chunks(pods).items() if f"idle_{size}" in pods}
    figures = {
        "memory of the controller": [f"{pods[f'idle_{size}']['memory']['rss_mb']:.0f} MB" for size in blocks],
        "its CPU time for a new Pod": [f"{per_pod(block):.1f} ms" for block in blocks.values()],
        "new Pods in a second": [f"{block['pods_per_s']:.0f}" for block in blocks.values()],
        "writes to the API server for a new Pod": [f"{writes(block) / block['pods']:.1f}" for block in blocks.values()],
        "transactions in OVN for a new Pod": [f"{block['nb']['transactions'] / block['pods']:.2f}" for block in blocks.values()],
    }
    yield f"| Pods in the cluster | {' | '.join(f'{size:,}' for size in blocks)} |"
    yield "|---" * (len(blocks) + 1) + "|"
    yield from (f"| {name} | {' | '.join(values)} |" for name, values in figures.items())


def plots(pods: Mapping[str, Any]) -> Iterator[str]:
    blocks = chunks(pods)
    cpu = {size: per_pod(block) for size, block in blocks.items()}
    rss = {size: idle["memory"]["rss_mb"] for size in (0, *blocks) if (idle := pods.get(f"idle_{size}"))}
    yield from plot("CPU time for a new Pod", "ms", cpu, REFERENCE_CPU)
    yield from plot("Memory of the controller", "MB", rss, REFERENCE_RSS)


def plot(title: str, unit: str, ours: Mapping[int, float], reference: Mapping[int, float]) -> Iterator[str]:
    """One chart; both lines over the sizes that both have, or lie between two that both have."""
    sizes = sorted(size for size in {*ours, *reference} if _within(size, ours) and _within(size, reference))
    yield from ("", f"{title}, by Pods in the cluster. The upper line is Kube-OVN 1.17, the lower one ovnloom.")
    yield from ("", "```mermaid", "xychart-beta")
    yield f"  x-axis [{', '.join(map(str, sizes))}]"
    yield f'  y-axis "{unit}" 0 --> {max((_between(size, reference) for size in sizes), default=1) * 1.1:.0f}'
    for line in (ours, reference):
        yield f"  line [{', '.join(f'{_between(size, line):.1f}' for size in sizes)}]"
    yield "```"


def _within(size: int, points: Iterable[int]) -> bool:
    return min(points) <= size <= max(points)


def _between(size: int, points: Mapping[int, float]) -> float:
    below, above = max(p for p in points if p <= size), min(p for p in points if p >= size)
    if below == above:
        return points[below]
    return points[below] + (points[above] - points[below]) * (size - below) / (above - below)
