"""The answer that an excerpt has to match."""

from __future__ import annotations

import pytest

from ovnloom.cli.trace import comparison
from ovnloom.cli.trace.comparison import TraceComparison, Tracer
from ovnloom.cli.trace.ends import TraceRequest


async def with_whole_southbound(tracer: Tracer, asked: TraceRequest) -> TraceComparison:
    """Lets ovn-trace read the database itself."""
    made = tracer.desired(asked)
    with pytest.MonkeyPatch.context() as patch:
        patch.setattr(comparison, "SouthboundExcerpt", lambda database, *expected: database)
        await tracer.ask_southbound(made)
    return made
