"""The modules of the agent and of ovn-central can be imported by the names that they had in 0.3.0."""

from __future__ import annotations

from importlib import import_module

import pytest

import ovnloom.agent
import ovnloom.cli  # noqa: F401  # each package adds its aliases
from ovnloom.core.base.module_aliases import ALIASES

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")


@pytest.mark.parametrize("former", ALIASES)
def test_a_former_name_gives_the_same_module(former: str) -> None:
    assert import_module(former) is import_module(ALIASES[former])


def test_a_module_can_be_imported_from_its_former_package() -> None:
    from ovnloom.agent import veth
    from ovnloom.agent.pods import veth as today

    assert veth is today
