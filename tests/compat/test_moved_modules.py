"""The modules of the agent and of ovn-central can be imported by the names that they had in 0.3.0."""

from __future__ import annotations

import subprocess
import sys
from importlib import import_module
from pathlib import Path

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


def test_the_program_that_gives_nics_back_keeps_its_name(tmp_path: Path) -> None:
    """The start script of the switch of 0.3.0 calls it."""
    notes = tmp_path / "uplinks"
    notes.mkdir()
    subprocess.run([sys.executable, "-m", "ovnloom.agent.uplink.give_back", notes], check=True)
    assert not notes.exists(), "it removes the folder when no NIC is left"
