"""Writes many values in Prometheus' text format, in pieces.

``prometheus_client`` would keep the page in memory three times: 30 MB for the ports of 10,000 pods, and it would take a second.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import TypeAlias

Sample: TypeAlias = tuple[str, Mapping[str, str], float]
"""Name of the metric, a gauge; labels; value, of which true is 1."""

AT_ONCE = 1000  # lines
_ESCAPED = str.maketrans({"\\": r"\\", "\n": r"\n", '"': r"\""})


def pieces(samples: Iterable[Sample], descriptions: Mapping[str, str]) -> Iterator[bytes]:
    """The page of *samples*, in pieces of whole lines. Samples of one metric must follow each other. *descriptions* are by metric."""
    lines: list[str] = []
    last = ""
    for name, labels, value in samples:
        if name != last:
            lines.append(f"# HELP {name} {descriptions[name]}\n# TYPE {name} gauge\n")
            last = name
        written = ",".join([f'{label}="{text.translate(_ESCAPED)}"' for label, text in labels.items()])
        lines.append(f"{name}{{{written}}} {value + 0}\n")
        if len(lines) >= AT_ONCE:
            yield "".join(lines).encode()
            lines.clear()
    yield "".join(lines).encode()
