"""What a node's ovn-controller is told of northd's version, while the node is so busy that its own is not known at once."""

from __future__ import annotations

import os
import subprocess
from pathlib import Path

SCRIPTS = Path(__file__).resolve().parents[2] / "deploy/image/scripts"
NORTHD = """#!/bin/bash
[ -e "$TRIED" ] || { touch "$TRIED"; exit 1; }
echo "2026-01-01T00:00:00Z|00001|ovn_northd|INFO|OVN internal version is : [25.03.0-20.41.0-78.8]"
"""
CALLS = """
TLS=()
remotes() { echo unix:/nowhere; }
sleep() { :; }
ovn-controller() { echo "ovn-controller $CONTROLLER"; }
vsctl() { echo "$*"; }
ovn-sbctl() { echo "${*: -1}"; }
. "$SCRIPTS/match.sh"
match_when_equal $$
"""


def calls(tmp_path: Path, controller: str) -> list[str]:
    program = tmp_path / "ovn-northd"
    program.write_text(NORTHD)
    program.chmod(0o755)
    words = {
        "PATH": f"{tmp_path}:{os.environ['PATH']}",
        "TRIED": str(tmp_path / "tried"),
        "SCRIPTS": str(SCRIPTS),
        "CONTROLLER": controller,
    }
    done = subprocess.run(["bash", "-uc", CALLS], env=words, capture_output=True, text=True, timeout=30, check=False)
    assert not done.returncode, done.stderr
    return done.stdout.splitlines()


def test_its_own_version_is_asked_for_again(tmp_path: Path) -> None:
    assert calls(tmp_path, "25.03.0") == [
        "options:northd_internal_version=25.03.0-20.41.0-78.8",
        "set Open_vSwitch . external_ids:ovn-match-northd-version=true",
    ]


def test_a_newer_controller_than_the_images_northd_accepts_any(tmp_path: Path) -> None:
    """It would stop at once, and for good."""
    assert not calls(tmp_path, "26.03.1")
