"""What the authors of objects are told."""

from __future__ import annotations

from ovnloom.sdk.replies import FIRST_EGRESS_PATH
from ovnloom.sdk.testing import FakeCluster


def complaints(cluster: FakeCluster) -> list[str]:
    """Returns the messages of all Events but the one that a Subnet's first egress path causes."""
    return [failure.message for failure in cluster.failures if failure.reason != FIRST_EGRESS_PATH]
