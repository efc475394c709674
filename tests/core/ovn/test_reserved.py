from __future__ import annotations

import pytest

from ovnloom.sdk.internal.ovn.reserved import PriorityTaken, reserve_priority, reserved_priorities


def test_a_priority_is_reserved_for_one_purpose() -> None:
    assert reserve_priority("QoS", 31001, "this test") == reserve_priority("QoS", 31001, "this test") == 31001
    with pytest.raises(PriorityTaken, match="priority 31001 of QoS is reserved for this test; choose another for another"):
        reserve_priority("QoS", 31001, "another")
    assert reserve_priority("ACL", 31001, "another table") == 31001
    assert [one.purpose for one in reserved_priorities() if one.number == 31001] == ["another table", "this test"]
