"""A place where a test does what docs/plugins.md says: a Python environment of its own, over the one that runs the tests."""

from __future__ import annotations

import os
import subprocess
import sys
import sysconfig
from collections.abc import Mapping
from pathlib import Path

from ovnloom.sdk import readme
from tests.conventions.repository import ROOT, text

PROGRAMS = {"pip": "pip", "pytest": "pytest", "ovnloom": "ovnloom.cli.main"}


class Workshop:
    """*programs* are commands beside those of Python: their names, and what runs instead."""

    def __init__(self, folder: Path, programs: Mapping[str, str] | None = None) -> None:
        self.home, self._venv = folder / "home", folder / "venv"
        self.home.mkdir(parents=True)
        subprocess.run([sys.executable, "-m", "venv", "--without-pip", str(self._venv)], check=True, timeout=120)
        paths = {"base": str(self._venv), "platbase": str(self._venv)}
        further = [str(ROOT), *os.environ.get("PYTHONPATH", "").split(os.pathsep), sysconfig.get_path("purelib")]
        Path(sysconfig.get_path("purelib", vars=paths), "tests.pth").write_text("\n".join(path for path in further if path) + "\n")
        python = self._venv / "bin" / "python"
        for name, command in ({name: f"{python} -m {module}" for name, module in PROGRAMS.items()} | dict(programs or {})).items():
            program = self._venv / "bin" / name
            program.write_text(f'#!/bin/sh\nexec {command} "$@"\n')
            program.chmod(0o755)

    def program(self, name: str) -> Path:
        return self._venv / "bin" / name

    def run(self, *sections: str, folder: str = "", before: str = "") -> str:
        """Runs *before* and the shell blocks of these sections of the page as one script; what they print. A failed command ends it."""
        parts = readme.sections(text("docs/plugins.md"))
        return self.script(before + "\n".join(block for section in sections for block in readme.blocks(parts[section], "sh")), folder)

    def script(self, script: str, folder: str = "") -> str:
        """Runs *script* in *folder* of the home; what it prints."""
        environment = {name: value for name, value in os.environ.items() if name != "PYTHONPATH"}
        environment |= {"PATH": f"{self._venv / 'bin'}:{os.environ['PATH']}"}
        environment |= {"PIP_NO_INDEX": "1", "PIP_NO_BUILD_ISOLATION": "0", "PIP_DISABLE_PIP_VERSION_CHECK": "1"}  # 0: without isolation
        argv = ["bash", "-euo", "pipefail", "-c", script]
        done = subprocess.run(argv, cwd=self.home / folder, env=environment, capture_output=True, text=True, timeout=500, check=False)
        assert done.returncode == 0, f"{done.stdout}\n{done.stderr}"
        return done.stdout
