"""``ovnloom trace --stdin``: many questions about one state of the cluster, a line of JSON for each."""

from __future__ import annotations

from collections.abc import Iterable, Iterator

import msgspec

from ovnloom.cli.trace import report
from ovnloom.cli.trace.comparison import Tracer
from ovnloom.cli.trace.ends import TraceRequest
from ovnloom.core.base.errors import Invalid


def answers(tracer: Tracer, lines: Iterable[str]) -> Iterator[str]:
    """Only the desired state answers. Empty lines are skipped, and a wrong question gets an ``error``."""
    for line in filter(None, map(str.strip, lines)):
        try:
            answer = report.verdict_as_json(*tracer.outcomes(TraceRequest.of_line(line)))
        except Invalid as invalid:
            answer = {"error": str(invalid)}
        yield msgspec.json.encode({"question": line, **answer}).decode()
