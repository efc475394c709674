"""The modules of the agent can be imported by the names that they had in 0.3.0."""

from __future__ import annotations

from importlib import import_module

import pytest

from ovnloom.agent.base import moved_modules

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")
FORMER_NAMES = " ".join(moved_modules.MOVED.values()).split()


@pytest.mark.parametrize("name", FORMER_NAMES)
def test_a_former_name_gives_the_same_module(name: str) -> None:
    former = f"ovnloom.agent.{name}"
    assert import_module(former) is import_module(str(moved_modules.successor(former)))


def test_a_module_can_be_imported_from_its_former_package() -> None:
    from ovnloom.agent import veth
    from ovnloom.agent.pods import veth as today

    assert veth is today
