"""Builds ``shim.c`` and ``launcher.c`` for the machines Kubernetes nodes are: static, with the compiler of PyPI's ``ziglang``.

``python -m ovnloom.cni.build OUT_DIR`` writes ``kube-ovn-<arch>`` and ``launcher-<arch>`` there, for amd64 and arm64. Equal sources and
an equal compiler give equal bytes. What was built once is taken from ``${OVNLOOM_CACHE:-~/.cache/ovnloom}/cni/``.
"""

from __future__ import annotations

import argparse
import contextlib
import hashlib
import importlib.util
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterable
from importlib.metadata import PackageNotFoundError, version
from pathlib import Path

SOURCE = Path(__file__).parent / "shim.c"
LAUNCHER = Path(__file__).parent / "launcher.c"
TARGETS = {"amd64": "x86_64-linux-musl", "arm64": "aarch64-linux-musl"}  # by the names container images use
FLAGS = ("-static", "-Os", "-s", "-std=c11", "-Wall", "-Wextra", "-Werror")


class BuildError(Exception):
    """The plugin cannot be built; the message says why."""


def cache_folder() -> Path:
    return Path(os.environ.get("OVNLOOM_CACHE") or Path.home() / ".cache/ovnloom")


def binary(arch: str, *defines: str) -> Path:
    """The path of the plugin for *arch* (``amd64`` or ``arm64``), built if the cache lacks it.

    *defines* are macros of the source (``NAME=VALUE``). Raises BuildError.
    """
    return _cached(SOURCE, "kube-ovn", arch, defines)


def launcher(arch: str) -> Path:
    """The same for the program that runs the reference plugins on a node."""
    return _cached(LAUNCHER, "launcher", arch, ())


def _cached(source: Path, name: str, arch: str, defines: Iterable[str]) -> Path:
    if arch not in TARGETS:
        raise BuildError(f"no architecture {arch!r}: the plugin is built for {' and '.join(TARGETS)}")
    try:
        compiler = version("ziglang")
    except PackageNotFoundError:
        raise BuildError("the compiler is missing: pip install ziglang") from None
    flags = [*FLAGS, *(f"-D{define}" for define in defines)]
    key = hashlib.sha256("\0".join([compiler, TARGETS[arch], *flags]).encode() + source.read_bytes()).hexdigest()[:20]
    target = cache_folder() / "cni" / key / f"{name}-{arch}"
    if not target.exists():
        target.parent.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=target.parent) as scratch:
            output = Path(scratch) / target.name
            _compile(source, TARGETS[arch], flags, output)
            output.replace(target)  # another build may do the same at the same time
    return target


def environment(cache: Path) -> dict[str, str]:
    """Where the compiler finds its own files, and keeps what it made of them.

    It builds the C library anew, which takes a minute, when these files have another path. So they get one in *cache*, which outlives this
    Python environment.
    """
    package = importlib.util.find_spec("ziglang")
    assert package and package.origin
    zig = (cache / "zig").resolve()
    library = zig / f"library-{version('ziglang')}"
    if not library.exists():
        zig.mkdir(parents=True, exist_ok=True)
        with tempfile.TemporaryDirectory(dir=zig) as scratch:
            copy = shutil.copytree(Path(package.origin).parent / "lib", Path(scratch) / "library", copy_function=_link)
            with contextlib.suppress(OSError):  # another build was quicker
                copy.rename(library)
    return {"ZIG_LIB_DIR": str(library), "ZIG_GLOBAL_CACHE_DIR": str(zig), "ZIG_LOCAL_CACHE_DIR": str(zig)}


def _link(source: str, target: str) -> None:
    try:
        os.link(source, target)
    except OSError:  # on another disk
        shutil.copy2(source, target)


def _compile(source: Path, target: str, flags: list[str], output: Path) -> None:
    result = subprocess.run(
        [sys.executable, "-m", "ziglang", "cc", "-target", target, *flags, source.name, "-o", str(output)],
        cwd=source.parent,  # no path of this machine may come into the binary
        env=os.environ | environment(cache_folder()),
        capture_output=True,
        text=True,
        check=False,
    )
    if result.returncode:
        raise BuildError(f"{source.name} does not compile for {target}:\n{result.stderr}")


def build(out: Path, architectures: Iterable[str] = TARGETS) -> dict[str, Path]:
    """Writes both programs for each of *architectures* into *out*; the paths of the plugin by architecture. Raises BuildError."""
    out.mkdir(parents=True, exist_ok=True)
    built = {arch: Path(shutil.copy(binary(arch), out)) for arch in architectures}
    for arch in built:
        shutil.copy(launcher(arch), out)
    return built


def main() -> None:
    parser = argparse.ArgumentParser(description="Builds the CNI plugin kube-ovn for amd64 and arm64.")
    parser.add_argument("out", type=Path, metavar="OUT_DIR", help="where the programs go")
    parser.add_argument("arch", nargs="*", help="amd64 or arm64; both if there is none")
    arguments = parser.parse_args()
    try:
        for path in build(arguments.out, arguments.arch or TARGETS).values():
            print(path)
    except (BuildError, OSError) as error:
        sys.exit(f"cni: {error}")


if __name__ == "__main__":
    main()
