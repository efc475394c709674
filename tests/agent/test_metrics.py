"""What Prometheus needs of the agent's metrics."""

from __future__ import annotations

import pytest
from prometheus_client import REGISTRY

from ovnloom.agent.base.metrics import CniMetrics


@pytest.mark.parametrize("status_code", ["400", "500", "503"])
def test_failed_adds_are_counted_from_zero(status_code: str) -> None:
    """Prometheus sees no increase in a series that begins with 1."""
    CniMetrics("new-node")
    labels = {"node_name": "new-node", "method": "/api/v1/add", "status_code": status_code}
    assert REGISTRY.get_sample_value("cni_op_latency_seconds_count", labels) == 0
