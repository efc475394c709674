"""`./loom test kernel`: pytest inside a guest without Kubernetes, against the datapath, VLANs, bonds and VRFs of Debian's kernel.

A guest reads the cache and a copy of the checkout from the host. It has no network but two NICs that are wired to each other.
"""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
import sys
import tomllib
from collections.abc import Iterator, Mapping, Sequence
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path

from ovnloom.sandbox import build, host, network, teardown
from ovnloom.sandbox.command import MORTAL, Word, enclosed, remove_tree, run
from ovnloom.sandbox.guest import SHARE, Guest, Hardware
from ovnloom.sandbox.guest_disk import GuestDisk, build_disk
from ovnloom.sandbox.paths import CHECKOUT, HERE, Cache, key_of
from ovnloom.sandbox.plan import Kernel, Plan
from ovnloom.sandbox.progress import Board, run_steps
from ovnloom.sandbox.roots import earlier_product_root, product_root

# tests/kernel runs nowhere else. The others run on the host too, with the userspace datapath.
TESTS = ("tests/kernel", "tests/agent/test_own_address.py", "tests/agent/test_tunnel_link.py")
# OVNLOOM_TESTS=full adds these.
MORE_TESTS = (
    "tests/agent/test_interfaces.py",
    "tests/functional/nat/test_ways.py",
    "tests/functional/nat/test_first_packets.py",
    "tests/functional/nat/test_echo_identifiers.py",
    "tests/functional/gateway/test_routed_in.py",
    "tests/functional/flows/test_audit.py",
    "tests/functional/flows/test_sampling.py",
    "tests/functional/acl/test_fqdn.py",
    "tests/functional/underlay/test_client_address.py",
    "tests/functional/service/test_remembered.py",
    "tests/functional/vpc/test_crowds.py",
)
LOCKS = (CHECKOUT / "deploy/image/python.txt", HERE / "locks/guest.txt")
INSTALL = """
python3 -m venv "$0"
"$0/bin/pip" install --no-cache-dir --no-deps --requirement python.txt --requirement guest.txt
"$0/bin/pip" install --no-cache-dir --no-deps --no-build-isolation .
"""
PASSED_ON = ("OVNLOOM_TESTS", "OVNLOOM_OVN", "CI_NO_SKIP")
NICS = {"52:54:00:00:00:05": "hubport,hubid=0", "52:54:00:00:00:06": "hubport,hubid=0"}
# The cache is at the same path as on the host, under a layer in memory.
MOUNT = f"""
mkdir -p "$1" /run/cache && mount -t tmpfs tmpfs /run/cache && cd /run/cache && mkdir lower upper work
mount -t 9p -o {SHARE},cache=loose cache lower
mount -t overlay -o lowerdir=/run/cache/lower,upperdir=/run/cache/upper,workdir=/run/cache/work overlay "$1"
"""


def in_debian(cache: Cache, folder: Path, *words: Word) -> list[str]:
    """The command line that runs *words* in *folder*, on the host but with the Python of guests."""
    scratch = cache.top / "guests" / "scratch"
    scratch.mkdir(parents=True, exist_ok=True)
    return enclosed(["sh", HERE / "programs" / "inside.sh", product_root().path(cache), scratch, folder, cache.top, "--", *words])


def venv_of(cache: Cache) -> Path:
    project = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
    locks = [lock.read_text() for lock in LOCKS]
    return cache.top / "guests" / f"venv-{key_of(project['version'], repr(project['entry-points']), *locks)}"


def make_venv(cache: Cache, log: Path) -> None:
    """Installs the locked dependencies and entry points of ovnloom, and pytest, for the Python of guests. The code comes by PYTHONPATH."""
    venv = venv_of(cache)
    remove_tree(venv)
    project = venv / "project"
    project.mkdir(parents=True)
    for file in (CHECKOUT / "pyproject.toml", *LOCKS):
        shutil.copy(file, project)
    for name in ("README.md", "LICENSE"):
        (project / name).touch()
    settings = project / "pip.conf"
    settings.touch(0o600)
    settings.write_text(host.pip_configuration(Path(sys.executable)) + f"cert = {host.TRUST}\n")
    words = ["env", "-u", "PYTHONPATH", "PATH=/usr/bin", f"PIP_CONFIG_FILE={settings}", "sh", "-ec", INSTALL, str(venv)]
    run(in_debian(cache, project, *words), log=log)
    remove_tree(project)
    (venv / ".complete").touch()


def prepare(cache: Cache, board: Board, kernel: Kernel, *, install: bool) -> None:
    """Builds what the guest needs."""
    build_disk(GuestDisk(cache, kernel), board, install=install)
    run_steps(board, build.root_steps(cache, [product_root()]))
    with cache.lock("guest-venv"):
        if not (venv_of(cache) / ".complete").exists():
            log = build.fresh_log(cache, "guest-venv")
            with board.step("Python environment of guests", log):
                make_venv(cache, log)


def copy_checkout(target: Path) -> None:
    """Files keep their times, so the bytecode of the last copy stays valid."""
    ignored = shutil.ignore_patterns(".*", "__pycache__", "*.egg-info")
    for folder, folders, files in os.walk(target):
        folders[:] = [name for name in folders if name != "__pycache__"]
        for name in (*files, *(name for name in folders if Path(folder, name).is_symlink())):
            Path(folder, name).unlink()
    shutil.copytree(CHECKOUT, target, symlinks=True, ignore=ignored, dirs_exist_ok=True)


@contextmanager
def booting(plan: Plan, kernel: Kernel, name: str) -> Iterator[Guest]:
    """A guest that has been powered on. It is gone afterwards; after a ``kill -9``, `down` or the next call removes it."""
    guest = Guest(name, plan.folder / name, plan.space(name))
    teardown.end_space(guest.space)
    remove_tree(guest.folder)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    try:
        network.make_space(guest.space)
        guest.create(GuestDisk(plan.cache, kernel).folder)
        guest.start(Hardware(min(4, os.cpu_count() or 1), 3072, NICS, {"cache": plan.cache.top}))
        yield guest
    finally:
        teardown.end_space(guest.space)
        remove_tree(guest.folder)
        with suppress(OSError):  # a cluster of that name is up
            plan.folder.rmdir()


def run_tests(
    plan: Plan,
    board: Board,
    arguments: Sequence[str],
    *,
    kernel: Kernel,
    install: bool,
    variables: Mapping[str, str] | None = None,
) -> int:
    """Runs pytest with *arguments* in a new guest, and returns its exit code. ``TESTS`` run unless the arguments name others.

    *variables* are added to the environment.
    """
    cache = plan.cache
    prepare(cache, board, kernel, install=install)
    if arguments or os.environ.get("OVNLOOM_TESTS") == "full":  # the default tier has no test that needs it
        run_steps(board, build.root_steps(cache, [earlier_product_root()]))
    checkout, venv = cache.top / "guests" / f"checkout-{plan.name}", venv_of(cache)
    told = {name: os.environ[name] for name in PASSED_ON if name in os.environ} | {
        "OVNLOOM_TEST_DATAPATH": "system",
        "OVNLOOM_CACHE": str(cache.top),
        "OVNLOOM_BIN": str(plan.bin),
        "OVNLOOM_OVN_ROOT": str(product_root().path(cache)),
        "PYTHONPATH": str(checkout),
        "PATH": f"{venv}/bin:/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin",
        "LANG": "C.UTF-8",
        **(variables or {}),
    }
    python = ["env", "-i", "-C", str(checkout), *(f"{name}={value}" for name, value in told.items()), str(venv / "bin/python")]
    paths = TESTS + (MORE_TESTS if told.get("OVNLOOM_TESTS") == "full" else ())
    pytest = [*python, "-m", "pytest", f"--override-ini=testpaths={' '.join(paths)}", *arguments]
    with cache.lock(f"guest-of-{plan.name}"), ExitStack() as stack:
        with board.step("guest with Debian's kernel"):
            guest = stack.enter_context(booting(plan, kernel, "guest"))
            # While it boots, the host compiles what it will import.
            copy_checkout(checkout)
            run(in_debian(cache, checkout, *python, "-m", "compileall", "-q", "."), check=False)
            run(in_debian(cache, checkout, *pytest, "--collect-only", "--override-ini=cache_dir=/tmp"), check=False)
            guest.run("sh", "-euc", MOUNT, "sh", str(cache.top))
        return run_shown(guest, *pytest)


def run_shown(guest: Guest, *words: str) -> int:
    """Runs *words* in *guest* with our own input and output. Returns the exit code."""
    sys.stdout.flush()
    return subprocess.run([*MORTAL, *guest.argv(*words, terminal=sys.stdin.isatty())], check=False).returncode
