"""What guests boot from: Debian with systemd and containerd, and the kernel of a Debian release. Built once, and never changed."""

from __future__ import annotations

from dataclasses import dataclass
from functools import partial
from pathlib import Path

from ovnloom.sandbox import build, host, oci, roots
from ovnloom.sandbox.command import enclosed, remove_tree, run
from ovnloom.sandbox.guest import QEMU
from ovnloom.sandbox.paths import HERE, Cache, key_of
from ovnloom.sandbox.plan import Kernel
from ovnloom.sandbox.progress import Board, Step, run_steps

SCRIPT = HERE / "programs" / "guest-disk.sh"
RELEASES: dict[Kernel, str] = {"debian13": "trixie", "debian12": "bookworm"}
PROGRAMS = {QEMU: "qemu-system-x86", "qemu-img": "qemu-utils", "ssh": "openssh-client", "mke2fs": "e2fsprogs"}


@dataclass(frozen=True, slots=True)
class GuestDisk:
    cache: Cache
    kernel: Kernel

    @property
    def roots(self) -> tuple[roots.Root, roots.Root]:
        return roots.machine_root(), roots.kernel_root(RELEASES[self.kernel])

    @property
    def folder(self) -> Path:
        """It has `disk`, `vmlinuz`, `initrd` and the ssh `key`."""
        return self.cache.top / "guests" / f"{self.kernel}-{key_of(SCRIPT.read_bytes(), *(root.key() for root in self.roots))}"


def build_disk(disk: GuestDisk, board: Board, *, install: bool) -> None:
    """Installs QEMU and builds *disk*, unless they are there. Raises ``NotReady`` or ``CommandFailed``."""
    if oci.architecture() != "amd64":
        raise host.NotReady(f"guests need an amd64 host, and this one is {oci.architecture()}")
    host.require(board, install=install, more=PROGRAMS)
    with disk.cache.lock(f"guest-{disk.kernel}"):
        if not disk.folder.exists():
            steps = build.root_steps(disk.cache, disk.roots)
            log = build.fresh_log(disk.cache, "guest-disk")
            write = Step("disk of guests", partial(write_disk, disk, log), needs=tuple(step.name for step in steps), log=log)
            run_steps(board, [*steps, write])


def write_disk(disk: GuestDisk, log: Path) -> None:
    fresh = disk.folder.with_name(disk.folder.name + ".part")
    remove_tree(fresh)
    fresh.mkdir(parents=True)
    run(enclosed(["sh", SCRIPT, *(root.path(disk.cache) for root in disk.roots), fresh]), log=log)
    (fresh / "scratch").rmdir()
    fresh.replace(disk.folder)
