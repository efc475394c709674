"""A copy of a cluster behaves as the original, and shares no state with other copies."""

from __future__ import annotations

from ovnloom.sdk.testing import cluster_with, pod
from tests.copies import Snapshot


def test_a_copy_goes_on_as_the_original_and_leaves_the_others_alone() -> None:
    original = cluster_with()
    snapshot = Snapshot(original)
    used, unused = snapshot.copy(), snapshot.copy()
    used.apply(pod("web"))
    for other in (original, unused, snapshot.copy()):
        assert "web.default" not in other.rows("Logical_Switch_Port")
        other.apply(pod("web"))
        assert other.writes == used.writes
        assert other.rows("Logical_Switch_Port").keys() == used.rows("Logical_Switch_Port").keys()
