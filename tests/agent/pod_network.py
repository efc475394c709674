"""For tests of plugins: applies what their hook ``pod_network`` returns to a network namespace, as the agent does.

with pod_namespace("gateway") as path:
    ...  # make its interfaces
    apply(path, cluster.pod_network(GatewayAgent, "gateway-0", "kube-system"))
"""

from __future__ import annotations

import asyncio
import atexit
import tempfile
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack
from functools import cache
from pathlib import Path

from ovnloom.agent.pod_network.namespace import Outcome, PodNamespace
from ovnloom.core.desired.pod_network import ForEntry, PodNetworkState
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.pod_values import checked_answer

_keeping = ExitStack()  # namespaces stay open, so that no other gets their number
atexit.register(_keeping.close)
_namespaces: dict[int, PodNamespace] = {}


def apply(path: str, values: Iterable[PodNetworkState | ForEntry], *, restart: bool = False) -> int:
    """Makes the namespace at *path* so, and returns the number of writes; a transaction of nftables is one. Fails if a value is refused.

    *restart*: by an agent that has just started.
    """
    outcome = outcome_of(path, values, restart=restart)
    assert not outcome.errors, outcome.errors
    return outcome.writes


def outcome_of(path: str, values: Iterable[PodNetworkState | ForEntry], *, restart: bool = False) -> Outcome:
    """As ``apply``, for values that may be refused."""
    inode = Path(path).stat().st_ino
    if restart or inode not in _namespaces:
        _namespaces[inode] = PodNamespace(_keeping.enter_context(netns.opened(path)), _notes() / f"{inode}.json")
    with ThreadPoolExecutor(1) as thread:  # the test may have an event loop of its own
        return thread.submit(asyncio.run, _namespaces[inode].apply(checked_answer(values))).result()


@cache
def _notes() -> Path:
    return Path(_keeping.enter_context(tempfile.TemporaryDirectory(prefix="ovnloom-notes-")))
