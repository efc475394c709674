"""`./loom test`: the linters, pytest with what each kind of test needs, and some specs of Kubernetes' own suite."""

from __future__ import annotations

import json
import os
import shutil
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Literal

from ovnloom.sandbox import bed, build, conformance, kernel_tests
from ovnloom.sandbox.command import MORTAL
from ovnloom.sandbox.guest_disk import GuestDisk, build_disk
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import Kernel, Plan, load_plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.settings import GOGC
from ovnloom.sandbox.specs import CHOICES

Kind = Literal["fast", "ovn", "node", "e2e", "kernel", "all"]
# pytest's -m for each kind. `kube` tests are real API servers: they need programs as the `ovn` ones do.
MARKS: dict[Kind, str] = {
    "fast": "not ovn and not kube and not node and not e2e",
    "ovn": "(ovn or kube) and not node and not e2e",
    "node": "node and not e2e",
    "e2e": "e2e",
    "kernel": "",  # in a guest
    "all": "",
}
ON_A_CLUSTER = "tests/e2e"
# tests/conftest.py says which tests stay together, and which ones are begun first.
GROUPED = ("--dist=loadgroup", "--no-loadscope-reorder")
SIDE_BY_SIDE = (f"--numprocesses={2 * (os.cpu_count() or 1)}", *GROUPED)  # tests that take long wait for other programs
FEW_SIDE_BY_SIDE = (f"--numprocesses={1 + (os.cpu_count() or 1)}", *GROUPED)  # a cluster has work of its own
ONE_FOR_EACH_PROCESSOR = (f"--numprocesses={os.cpu_count() or 1}", *GROUPED)
# These tests start no server. They wait for nothing, so they may be given what time is left.
COMPUTING_TESTS = (
    *(f"tests/{folder}" for folder in ("plugins", "conventions", "core", "compat", "cli")),
    *(f"tests/packaging/test_{name}.py" for name in ("chart", "chart_values")),
)
# Before a command: it gives way to all other processes. Linux shares processors among sessions first, so it gets a session of its own.
LOW_PRIORITY = ("setsid", "--wait", *MORTAL, "sh", "-c", '{ echo 10 >/proc/self/autogroup; } 2>/dev/null; exec nice "$@"', "sh")
SLOWEST = "--durations=20"
SPECS_AT_ONCE = 4
FAILED = 1  # pytest's exit code when tests failed; others mean that it could not run them
LINTERS = (
    ("ruff check", ["ruff", "check", "."]),
    ("ruff format", ["ruff", "format", "--check", "."]),
    ("mypy", ["mypy"]),
    ("lint-imports", ["lint-imports"]),
    ("codespell", ["codespell"]),
)


@dataclass(frozen=True, slots=True)
class Part:
    """Tests that one pytest runs."""

    name: str
    arguments: tuple[str, ...]  # of pytest
    processes: tuple[str, ...] = ()


WITHOUT_CLUSTER = Part("tests without a cluster", tuple(f"--ignore={path}" for path in (ON_A_CLUSTER, *COMPUTING_TESTS)), SIDE_BY_SIDE)
COMPUTING = Part("tests that only compute", COMPUTING_TESTS, ONE_FOR_EACH_PROCESSOR)
SHARING = Part("tests side by side on a cluster", ("-m", "not alone and not changes_nodes", ON_A_CLUSTER), FEW_SIDE_BY_SIDE)
CHANGING_NODES = Part("tests that change the nodes", ("-m", "changes_nodes", ON_A_CLUSTER), ("--numprocesses=2", *GROUPED))
ALONE = Part("tests that need the cluster for themselves", ("-m", "alone", "--others-ran", ON_A_CLUSTER))
MOST_AGAIN = 10  # tests of a part: more do not fail because the machine was busy


def environment(plan: Plan) -> dict[str, str]:
    """What tests are told: where programs and root folders are, which bed there is."""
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


def prepare(plan: Plan, board: Board, kind: Kind, *, install: bool) -> Plan:
    """Makes what *kind* needs, and no more. Returns the cluster as it runs."""
    if kind != "fast":
        build.build_base(plan.cache, board, install=install)
        build.build_for_tests(plan.cache, board, install=install)
    if kind in ("e2e", "all"):
        saved = load_plan(plan.cache, plan.name)
        if saved and saved[1].get("bare") == "no":
            plan = saved[0]
        bed.up(plan, board, install_packages=install, bare=False)
    return plan


def lint(plan: Plan, board: Board, before: tuple[str, ...] = ()) -> list[str]:
    """Runs the linters, with the words *before* each command. Prints their complaints, and returns the names of those that had some."""
    failed = []
    env = {**os.environ, "MYPY_CACHE_DIR": str(plan.cache.top / "mypy" / plan.name)}  # a fresh checkout need not check all libraries again
    for name, (program, *arguments) in LINTERS:
        argv = [*before, str(Path(sys.executable).parent / program), *arguments]
        done = subprocess.run(argv, cwd=CHECKOUT, env=env, text=True, capture_output=True, check=False)
        board.say(f"{name}: {'ok' if done.returncode == 0 else 'FAILED'}")
        if done.returncode:
            failed.append(name)
            board.say((done.stdout + done.stderr).strip())
    return failed


def pytest(*arguments: str) -> list[str]:
    return [sys.executable, "-m", "pytest", *arguments]


def run_pytest(plan: Plan, argv: list[str]) -> int:
    """Returns the exit code."""
    sys.stdout.flush()
    return subprocess.run(argv, cwd=CHECKOUT, env={**os.environ, **environment(plan)}, check=False).returncode


def run_in_spare_time(plan: Plan, part: Part) -> tuple[int, str]:
    """Runs *part* with a low priority. Returns the exit code and the output."""
    argv, env = [*LOW_PRIORITY, *first_attempt(plan, part)], {**os.environ, **environment(plan)}
    done = subprocess.run(argv, cwd=CHECKOUT, env=env, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)
    return done.returncode, done.stdout


def memory(plan: Plan, part: Part) -> Path:
    """Where pytest keeps which tests of *part* failed."""
    return plan.cache.top / "pytest" / plan.name / part.name.replace(" ", "-")


def first_attempt(plan: Plan, part: Part) -> list[str]:
    shutil.rmtree(memory(plan, part), ignore_errors=True)
    return pytest(SLOWEST, f"--override-ini=cache_dir={memory(plan, part)}", *part.processes, *part.arguments)


def second_attempt(plan: Plan, part: Part, board: Board) -> int:
    """What failed runs again, one test after the other, now that nothing else runs: somebody's patience may have been too short before.

    Returns the exit code.
    """
    cache = memory(plan, part)
    record = cache / "v/cache/lastfailed"
    failed = json.loads(record.read_text()) if record.exists() else {}
    if not 0 < len(failed) <= MOST_AGAIN:
        return FAILED
    board.say(f"once more, of the {part.name}: {', '.join(failed)}")
    return run_pytest(plan, pytest("--last-failed", f"--override-ini=cache_dir={cache}", *part.arguments))


def run_all(plan: Plan, board: Board, *, install: bool) -> dict[str, int]:
    """Every test; the exit code of each part. A cluster needs processors even when nobody uses it, so it comes last."""
    build.build_all(plan, board, install=install)
    build.build_for_tests(plan.cache, board, install=install)
    build.build_suite(plan.cache, board)
    build_disk(GuestDisk(plan.cache, "debian13"), board, install=install)  # a test without a cluster boots its kernel too
    codes = {WITHOUT_CLUSTER.name: run_pytest(plan, first_attempt(plan, WITHOUT_CLUSTER))}
    codes["tests in guests"] = kernel_tests.run_tests(plan, board, [SLOWEST], kernel="debian13", install=install, whole=True)
    plan = prepare(plan, board, "e2e", install=install)
    with ThreadPoolExecutor(1) as pool:
        specs = pool.submit(conformance.run, plan, board, CHOICES["ci"], SPECS_AT_ONCE, attempts=2)
        codes[SHARING.name] = run_pytest(plan, first_attempt(plan, SHARING))
        codes["Kubernetes' suite"] = 0 if specs.result() else FAILED
        computing = pool.submit(run_in_spare_time, plan, COMPUTING)  # one test at a time leaves processors idle
        for part in (CHANGING_NODES, ALONE):
            codes[part.name] = run_pytest(plan, first_attempt(plan, part))
        codes[COMPUTING.name], output = computing.result()
        print(output, end="")
    for part in (WITHOUT_CLUSTER, COMPUTING, SHARING, CHANGING_NODES, ALONE):
        if codes[part.name] == FAILED:
            codes[part.name] = second_attempt(plan, part, board)
    return codes


def run(plan: Plan, board: Board, kind: Kind, arguments: list[str], *, install: bool, kernel: Kernel = "debian13") -> int:
    """Runs tests of *kind*; *arguments* go to pytest; all tests without any close with some of Kubernetes' own.

    Returns the exit code: pytest's, or 1 for a linter's complaint or a spec that failed.
    """
    if kind == "kernel":
        return kernel_tests.run_tests(plan, board, arguments or [SLOWEST], kernel=kernel, install=install, whole=not arguments)
    if kind == "all" and not arguments:
        with ThreadPoolExecutor(1) as pool:
            complaining = pool.submit(lint, plan, board, LOW_PRIORITY)
            codes = run_all(plan, board, install=install) | dict.fromkeys(complaining.result(), 1)
    else:
        codes = dict.fromkeys(lint(plan, board) if kind == "all" else [], 1)
        chosen = ["-m", MARKS[kind]] if MARKS[kind] else []
        codes = {"tests": run_pytest(prepare(plan, board, kind, install=install), pytest(*chosen, *arguments))} | codes
    if complaints := [name for name, code in codes.items() if code]:
        print(f"complaints of: {', '.join(complaints)}", file=sys.stderr)
    return next(filter(None, codes.values()), 0)
