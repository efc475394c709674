from __future__ import annotations

import pytest

from ovnloom.sdk.internal.ovn.reserved import PriorityTaken, reserve_priority, reserved_priorities


def test_a_priority_is_reserved_for_one_purpose() -> None:
    assert reserve_priority("QoS", 31077, "this test") == reserve_priority("QoS", 31077, "this test") == 31077
    with pytest.raises(PriorityTaken, match="priority 31077 of QoS is reserved for this test; choose another for another"):
        reserve_priority("QoS", 31077, "another")
    assert reserve_priority("ACL", 31077, "another table") == 31077
    assert [one.purpose for one in reserved_priorities() if one.number == 31077] == ["another table", "this test"]
