"""The default tier of `./loom test`: linters, then the tests from the cheapest to the most expensive, with what each kind needs."""

from __future__ import annotations

import os
import subprocess
import sys
from concurrent.futures import Future, ThreadPoolExecutor
from functools import partial
from pathlib import Path
from typing import Literal

from rich.console import Console

from ovnloom.sandbox import bed, build, guest_disk, host, kernel_tests
from ovnloom.sandbox.command import MORTAL
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.phases import GROUPED, REPORTING, SLOWEST, Run, environment, run_pytest
from ovnloom.sandbox.plan import Kernel, Plan, load_plan
from ovnloom.sandbox.progress import Board

Kind = Literal["fast", "ovn", "node", "e2e", "kernel", "all"]
# pytest's -m for each kind. `kube` and `tools` tests need programs as the `ovn` ones do.
MARKS: dict[Kind, str] = {
    "fast": "not tools and not ovn and not kube and not node and not e2e",
    "ovn": "(tools or ovn or kube) and not node and not e2e",
    "node": "node and not e2e",
    "e2e": "e2e",
    "kernel": "",  # in a guest
    "all": "",
}
WITH_PROGRAMS = "(tools or ovn or kube or node) and not e2e"
ON_A_CLUSTER = "tests/e2e"
OFF_THE_CLUSTER = f"--ignore={ON_A_CLUSTER}"
UNIT_TESTS = (OFF_THE_CLUSTER, "--ignore=tests/packaging", "--ignore=tests/cni")  # to collect less; the marks choose
# What `./loom test fast` leaves out, below tests/.
NOT_FAST = (
    *("conventions", "compat", "sandbox", "takeover", "cli/test_verify.py", "plugins/acl/test_vectors.py"),  # whole clusters or trees
    *("plugins/test_limits.py", "plugins/*cost.py", "plugins/*/test_counts.py"),  # very large objects
    *("functional", "core/test_health.py", "core/kube/test_leader_thread.py", "core/kube/test_misbehaving.py"),  # they wait for timeouts
)
CPUS = os.cpu_count() or 1
LINTERS = (
    ("ruff check", ["ruff", "check", "."]),
    ("ruff format", ["ruff", "format", "--check", "."]),
    ("mypy", ["mypy"]),
    ("lint-imports", ["lint-imports"]),
    ("codespell", ["codespell"]),
)


def lint(plan: Plan, board: Board) -> bool:
    """Runs the linters, prints their complaints, and returns whether there were none."""
    env = {**os.environ, "MYPY_CACHE_DIR": str(plan.cache.top / "mypy" / plan.name)}  # a fresh checkout need not check all libraries again

    def passes(name: str, program: str, *arguments: str) -> bool:
        argv = [str(Path(sys.executable).parent / program), *arguments]
        done = subprocess.run(argv, cwd=CHECKOUT, env=env, text=True, capture_output=True, check=False)
        board.say(f"{name}: FAILED\n{(done.stdout + done.stderr).strip()}" if done.returncode else f"{name}: ok")
        return done.returncode == 0

    with ThreadPoolExecutor(CPUS) as pool:
        results = [pool.submit(passes, name, *argv) for name, argv in LINTERS]
    return all(result.result() for result in results)


def build_everything(plan: Plan, board: Board, *, install: bool) -> None:
    """Builds what the default tier needs. The guests' disk is built beside the rest."""
    host.require(board, install=install, more={**build.TEST_PROGRAMS, **guest_disk.PROGRAMS})  # apt runs once at a time
    with board.live(), ThreadPoolExecutor(1) as pool:
        disk = pool.submit(guest_disk.build_disk, guest_disk.GuestDisk(plan.cache, "debian13"), board, install=install)
        build.build_all(plan, board, install=install)
        build.build_for_tests(plan.cache, board, install=install)
        disk.result()
    kernel_tests.prepare(plan.cache, board, "debian13", install=install)


def build_in_background(plan: Plan, log: Path, *, install: bool) -> None:
    """Builds with the processor time that others leave. It lowers the priority of the calling thread for good."""
    os.nice(10)
    with log.open("w") as file:
        build_everything(plan, Board(Console(file=file, soft_wrap=True)), install=install)


def wait_for_builds(builds: Future[None], log: Path, board: Board) -> None:
    with board.live(), board.step("programs and images", log):
        builds.result()


def start_cluster(plan: Plan, board: Board, *, install: bool) -> None:
    """Brings the present code to the cluster of that name, whatever its options are, or creates it."""
    saved = load_plan(plan.cache, plan.name)
    if saved and saved[1].get("bare") == "no":
        plan = saved[0]
    bed.up(plan, board, install_packages=install, bare=False)


def run_in_guest(run: Run, *arguments: str, install: bool) -> bool:
    words = [*REPORTING, *arguments]
    return kernel_tests.run_tests(run.plan, run.board, words, kernel="debian13", install=install, variables=run.variables) == 0


def run_guest_in_background(run: Run, builds: Future[None], log: Path) -> bool:
    """Runs ``./loom test kernel`` once *builds* have ended. An emulated guest needs a whole processor, so it takes precedence."""
    builds.result()
    argv = [*MORTAL, "nice", "-n", "-5", sys.executable, "-P", "-m", "ovnloom.sandbox", "test", "kernel", "--no-install"]
    env = {**os.environ, **environment(run.plan), **run.variables}
    with log.open("w") as file:
        return subprocess.run(argv, env=env, stdin=subprocess.DEVNULL, stdout=file, stderr=file, check=False).returncode == 0


def wait_for_guest(guest: Future[bool], log: Path, board: Board) -> bool:
    with board.live(), board.step("tests in a guest", log):
        passed = guest.result()
    board.say(log.read_text())
    return passed


def run_cluster_tests(run: Run, *arguments: str) -> None:
    """tests/e2e/conftest.py says which tests can share the cluster."""
    run.tests("cluster: side by side", "-m", "not alone and not changes_nodes", *arguments, processes=2 * CPUS)
    run.tests("cluster: changing the nodes", "-m", "changes_nodes", *arguments, processes=2)
    run.tests("cluster: one at a time", "-m", "alone", "--others-ran", *arguments)


def run_default_tier(run: Run, *, install: bool) -> None:
    """Runs all phases. A cluster needs processors even when nobody uses it, so it comes last."""
    plan, board = run.plan, run.board
    build_log = build.fresh_log(plan.cache, f"builds-{plan.name}")
    guest_log = build.fresh_log(plan.cache, f"kernel-{plan.name}")
    with ThreadPoolExecutor(1) as builder, ThreadPoolExecutor(1) as emulator:  # both leave processors idle
        builds = builder.submit(build_in_background, plan, build_log, install=install)
        guest = emulator.submit(run_guest_in_background, run, builds, guest_log)
        run.phase("linters", partial(lint, plan, board))
        run.tests("unit tests", "-m", MARKS["fast"], *UNIT_TESTS, processes=CPUS)
        run.phase("rest of the builds", partial(wait_for_builds, builds, build_log, board))
        run.phase("rest of the kernel tests", partial(wait_for_guest, guest, guest_log, board))
    run.tests("real programs", "-m", WITH_PROGRAMS, OFF_THE_CLUSTER, processes=3 * CPUS)  # they often wait for other programs
    run.phase("cluster: start", partial(start_cluster, plan, board, install=install))
    run_cluster_tests(run, ON_A_CLUSTER)


def run_kind(plan: Plan, board: Board, kind: Kind, arguments: list[str], *, install: bool, kernel: Kernel) -> int:
    """Runs one pytest for the tests of *kind*, with *arguments*. Returns its exit code, or 1 for a linter's complaint."""
    if kind == "kernel":
        return kernel_tests.run_tests(plan, board, arguments or [SLOWEST], kernel=kernel, install=install)
    is_clean = lint(plan, board) if kind == "all" else True
    if kind == "fast":
        left_out = [f"--ignore-glob=tests/{pattern}" for pattern in NOT_FAST]
        arguments = arguments or [*UNIT_TESTS, *left_out, f"--numprocesses={CPUS}", *GROUPED]
    else:
        build.build_base(plan.cache, board, install=install)
        build.build_for_tests(plan.cache, board, install=install)
    if kind in ("e2e", "all"):
        start_cluster(plan, board, install=install)
    chosen = ["-m", MARKS[kind]] if MARKS[kind] else []
    return run_pytest(plan, [*chosen, *arguments], {}) or int(not is_clean)
