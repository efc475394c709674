"""One run of tests: its phases with their times and results, and the second tries."""

from __future__ import annotations

import json
import os
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable, Mapping, Sequence
from dataclasses import dataclass, field
from pathlib import Path

from rich.table import Table

from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import Plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.settings import GOGC

FAILED = 1  # pytest's exit code when tests failed; others mean that it could not run them
MOST_SECOND_TRIES = 3  # in a phase: more tests do not fail because the machine was busy
MESSAGE_LINES = 5
SLOWEST = "--durations=10"
REPORTING = ("-p", "tests.second_try", SLOWEST)
# tests/conftest.py says which tests stay together, and which ones are begun first.
GROUPED = ("--dist=loadgroup", "--no-loadscope-reorder")


@dataclass(frozen=True, slots=True)
class Failure:
    """As tests/second_try.py writes it."""

    test: str
    message: str
    may_try_again: bool


@dataclass(frozen=True, slots=True)
class Phase:
    name: str
    seconds: float
    passed: bool


@dataclass(slots=True)
class Run:
    """*variables* are added to the environment of pytest."""

    plan: Plan
    board: Board
    variables: Mapping[str, str] = field(default_factory=dict)
    phases: list[Phase] = field(default_factory=list)
    second_tries: list[Failure] = field(default_factory=list)

    @property
    def passed(self) -> bool:
        return all(phase.passed for phase in self.phases)

    @property
    def seconds(self) -> float:
        return sum(phase.seconds for phase in self.phases)

    def phase(self, name: str, work: Callable[[], bool | None]) -> None:
        """Runs and times *work*, which has failed if it returns ``False`` or raises."""
        self.board.say(f"\n== {name}")
        began, passed = time.monotonic(), False
        try:
            passed = work() is not False
        finally:
            self.phases.append(Phase(name, time.monotonic() - began, passed))

    def tests(self, name: str, *arguments: str, processes: int = 1) -> None:
        """Runs pytest as a phase."""
        self.phase(name, lambda: self._run_tests(arguments, processes))

    def _run_tests(self, arguments: Sequence[str], processes: int) -> bool:
        parallel = (f"--numprocesses={processes}", *GROUPED) if processes > 1 else ()
        with tempfile.TemporaryDirectory() as folder:
            file = Path(folder, "failures.json")
            code = run_pytest(self.plan, [*REPORTING, f"--failures={file}", *parallel, *arguments], self.variables)
            if code != FAILED or not file.exists():
                return code == 0
            failures = [Failure(**failure) for failure in json.loads(file.read_text())]
        tests = list(dict.fromkeys(failure.test for failure in failures))
        if not 0 < len(tests) <= MOST_SECOND_TRIES or not all(failure.may_try_again for failure in failures):
            return False
        self.second_tries += failures
        self.board.say(f"second try: {', '.join(tests)}")
        return run_pytest(self.plan, tests, self.variables) == 0

    def summarize(self) -> None:
        """Prints the phases, and each second try with its first failure."""
        table = Table("phase", "time", "result", box=None)
        for phase in (*self.phases, Phase("total", self.seconds, self.passed)):
            table.add_row(phase.name, clock(phase.seconds), "passed" if phase.passed else "FAILED")
        self.board.say("")
        self.board.console.print(table)
        self.board.say(f"second tries: {len(self.second_tries) or 'none'}")
        for failure in self.second_tries:
            self.board.say(f"  {failure.test} failed first with:")
            for line in failure.message.splitlines()[:MESSAGE_LINES]:
                self.board.say(f"    {line}")


def clock(seconds: float) -> str:
    minutes, rest = divmod(round(seconds), 60)
    return f"{minutes:2}:{rest:02}"


def environment(plan: Plan) -> dict[str, str]:
    """Returns what tests are told: where programs and root folders are, and which cluster there is."""
    told = {
        "OVNLOOM_CACHE": str(plan.cache.top),
        "OVNLOOM_BIN": str(plan.bin),
        "OVNLOOM_OVN_ROOT": str(plan.cache.roots / "product"),
        "OVNLOOM_BED": plan.name,
        "GOGC": GOGC,
        "KUBECONFIG": str(plan.kubeconfig),
        "PYTHONPYCACHEPREFIX": str(plan.cache.top / "bytecode"),
        "PYTHONDONTWRITEBYTECODE": "",  # each process of pytest would compile all tests again, and each command all of ovnloom
    }
    if os.environ.get("CI") == "true":
        told["CI_NO_SKIP"] = "1"
    return told


def run_pytest(plan: Plan, arguments: Sequence[str], variables: Mapping[str, str]) -> int:
    """Returns the exit code."""
    sys.stdout.flush()
    argv = [sys.executable, "-m", "pytest", *arguments]
    return subprocess.run(argv, cwd=CHECKOUT, env={**os.environ, **environment(plan), **variables}, check=False).returncode
