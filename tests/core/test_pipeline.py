"""Which layout follows from the version of ovn-controller and the flows of a bridge."""

from __future__ import annotations

import struct

import pytest

from ovnloom.sdk import openflow
from ovnloom.sdk.flow_monitor import ADDED, REMOVED, Update
from ovnloom.sdk.pipeline import Pipeline, Signature, Unsupported
from ovnloom.sdk.pipeline.layout import release_of
from ovnloom.sdk.pipeline.watch import _layout

OF_25_03, OF_26_03, NEW_CONTROLLER = [(37, 40)], [(37, 38), (41, 42)], [(37, 42)]  # default flows: their table, and where they lead


def default_flow(table: int, following: int, event: int = ADDED) -> Update:
    action = openflow.resubmit(following)
    datapath = openflow.Field(*openflow.FIELDS["metadata"][:2], (1).to_bytes(8, "big"), False)
    return Update(event, bytes([table, 0, 0]), [datapath], struct.pack("!HH4x", 4, 8 + len(action)) + action, cookie=7)


def layout(version: str, steps: list[tuple[int, int]]) -> Pipeline | Unsupported | None:
    signature = Signature()
    for table, following in steps:
        signature.update(default_flow(table, following))
    return _layout(version, signature)


@pytest.mark.parametrize(
    ("version", "steps", "tables"),
    [
        ("25.03.0", OF_25_03, (21, 33, 46)),
        ("25.03.3", OF_25_03, (21, 34, 46)),
        ("26.03.2", OF_26_03, (23, 35, 49)),
        ("26.03.1", NEW_CONTROLLER, (21, 33, 49)),
    ],
)
def test_stages_are_numbered_by_northd_and_placed_by_ovn_controller(version: str, steps: list[tuple[int, int]], tables: tuple[int]) -> None:
    pipeline = layout(version, steps)
    assert isinstance(pipeline, Pipeline)
    assert tuple(map(pipeline.table, ("ls_in_lb", "lr_in_arp_request", "lr_out_undnat"))) == tables


@pytest.mark.parametrize("version", ["24.09.2", "25.09.0", "26.03.90", "26.09.0", "", "main"])
def test_other_versions_are_not_supported(version: str) -> None:
    assert release_of(version) is None
    assert isinstance(layout(version, OF_26_03), Unsupported)


def test_a_northd_of_another_release_is_not_supported() -> None:
    assert isinstance(layout("26.03.1", [(37, 38)]), Unsupported)


@pytest.mark.parametrize(("version", "steps"), [("26.03.1", []), ("26.03.1", OF_25_03), ("25.03.0", OF_26_03)])
def test_nothing_is_decided_until_ovn_controller_has_written_its_flows(version: str, steps: list[tuple[int, int]]) -> None:
    assert layout(version, steps) is None


def test_a_removed_flow_no_longer_counts() -> None:
    signature = Signature()
    signature.update(default_flow(37, 40))
    signature.update(default_flow(37, 40, REMOVED))
    assert signature.is_empty
