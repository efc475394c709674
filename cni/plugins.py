"""Puts ``kube-ovn`` and the reference plugins into a folder of the node, and removes them. The node's own plugins are never touched."""

from __future__ import annotations

import os
import re
import shutil
import subprocess
from dataclasses import dataclass
from pathlib import Path

SHIM = "kube-ovn"
REFERENCE = ("loopback", "portmap", "macvlan", "ipvlan")
BUNDLE = ".kube-ovn-plugins"  # see launcher.c
ARCHITECTURES = {"x86_64": "amd64", "aarch64": "arm64"}
LARGEST_LAUNCHER = 100_000  # bytes


@dataclass(frozen=True, slots=True)
class Payload:
    """Open files of the image, which stay readable after ``chroot``. *bundle*: the reference plugins and their libraries, by name."""

    shim: int
    launcher: int | None
    bundle: dict[str, int]

    @classmethod
    def of_image(cls, programs: Path, reference: Path) -> Payload:
        """*programs* has what ``build.py`` makes, *reference* Debian's plugins. Raises ``OSError``."""
        machine = os.uname().machine
        arch = ARCHITECTURES.get(machine, machine)
        shims = [path for name in (f"{SHIM}-{arch}", SHIM, f"{SHIM}.py") if (path := programs / name).exists()]
        if not shims:
            raise FileNotFoundError(f"no CNI binary for {arch} in {programs}")
        shim, launcher = os.open(shims[0], os.O_RDONLY), programs / f"launcher-{arch}"
        files = {name: str(reference / name) for name in REFERENCE if (reference / name).exists()}
        if not files or not launcher.exists():
            return cls(shim, None, {})
        linked = subprocess.run(["ldd", *files.values()], capture_output=True, text=True, check=False).stdout
        for name, path in re.findall(r"(?m)^\t(?:(\S+) => )?(/\S+) \(", linked):
            files[name or "ld.so"] = path
        return cls(shim, os.open(launcher, os.O_RDONLY), {name: os.open(path, os.O_RDONLY) for name, path in files.items()})


def install(payload: Payload, folder: Path, searched: tuple[Path, ...] = ()) -> None:
    """Writes only what differs. A reference plugin is left out if a folder of *searched* has the node's own. Raises ``OSError``."""
    folder.mkdir(parents=True, exist_ok=True)
    _put(payload.shim, folder / SHIM)
    offered = [name for name in REFERENCE if name in payload.bundle]
    lacking = [name for name in offered if not any(_foreign(one / name) for one in (folder, *searched))]
    if payload.launcher is not None and lacking:
        (folder / BUNDLE).mkdir(exist_ok=True)
        for name, source in payload.bundle.items():
            if name in lacking or name not in REFERENCE:
                _put(source, folder / BUNDLE / name)
        for name in lacking:
            _put(payload.launcher, folder / name)


def remove(folder: Path, *, keep_reference: bool) -> None:
    """Raises ``OSError``."""
    doomed = [folder / SHIM, *(folder / f".{name}.new" for name in (SHIM, *REFERENCE))]
    doomed += [] if keep_reference else [folder / name for name in REFERENCE if _launcher(folder / name)]
    for path in filter(os.path.lexists, doomed):
        path.unlink()
        print(f"removed {path}", flush=True)
    if (folder / BUNDLE).is_dir() and not any(_launcher(folder / name) for name in REFERENCE):
        shutil.rmtree(folder / BUNDLE)


def _launcher(path: Path) -> bool:
    """Whether *path* is a reference plugin that we installed."""
    return not path.is_symlink() and path.is_file() and path.stat().st_size < LARGEST_LAUNCHER and BUNDLE.encode() in path.read_bytes()


def _foreign(path: Path) -> bool:
    return os.path.lexists(path) and not _launcher(path)


def _put(source: int, target: Path) -> None:
    """In one step, so that the runtime never finds half a file."""
    content = os.pread(source, os.fstat(source).st_size, 0)
    if target.is_file() and target.stat().st_mode & 0o100 and target.read_bytes() == content:
        return
    fresh = target.with_name(f".{target.name}.new")
    fresh.unlink(missing_ok=True)
    try:
        with fresh.open("xb") as file:
            file.write(content)
            os.fchmod(file.fileno(), 0o755)
        fresh.replace(target)
    finally:
        fresh.unlink(missing_ok=True)
    print(f"installed {target}", flush=True)
