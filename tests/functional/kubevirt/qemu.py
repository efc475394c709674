"""A small virtual machine: QEMU with software emulation, a kernel of Debian, and BusyBox in an initramfs.

It needs QEMU and the kernel that ``./loom test kernel`` installs. ``$OVNLOOM_GUEST_KERNEL`` may name the root folder of another kernel.
"""

from __future__ import annotations

import asyncio
import json
import lzma
import os
import re
import shutil
import subprocess
from contextlib import AsyncExitStack, suppress
from pathlib import Path
from typing import Any, NamedTuple

from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.roots import RELEASE, kernel_root
from tests.agent.node import sh
from tests.functional.controller.conftest import until
from tests.functional.kubevirt.cluster import BRIDGE, RunningPod

PROGRAM, ECHO = "qemu-system-x86_64", 7
DRIVERS = (
    *("virtio_ring", "virtio", "virtio_pci_legacy_dev", "virtio_pci_modern_dev", "virtio_pci"),
    *("failover", "net_failover", "virtio_net"),
)
INIT = f"""#!/bin/busybox sh
/bin/busybox --install -s /bin
for driver in {" ".join(DRIVERS * 2)}; do insmod /$driver.ko 2>&-; done  # twice: their order differs between kernels
ip link set eth0 up
udhcpc -i eth0 -O mtu -t 30 -f -q -n -s /bound
exec nc -ll -p {ECHO} -e cat
"""
BOUND = """#!/bin/sh
[ "$1" = bound ] || exit 0
ip link set eth0 mtu $mtu
ip address add $ip/$mask dev eth0
ip route add default via $router
echo "leased $ip/$mask via $router mtu $mtu."
"""


class Image(NamedTuple):
    kernel: Path
    initramfs: Path


def build_image(folder: Path) -> Image:
    root = Path(os.environ.get("OVNLOOM_GUEST_KERNEL") or kernel_root(RELEASE).path(default_cache()))
    kernels = sorted(root.glob("boot/vmlinuz-*"))
    assert kernels and all(map(shutil.which, (PROGRAM, "busybox"))), __doc__
    files = folder / "initramfs"
    (files / "bin").mkdir(parents=True)
    shutil.copy(str(shutil.which("busybox")), files / "bin")
    version = kernels[-1].name.removeprefix("vmlinuz-")
    for module in (file for top in ("lib", "usr/lib") for file in (root / top / "modules" / version).rglob("*.ko*")):
        if (name := module.name.partition(".")[0]) in DRIVERS:  # the others are built in
            packed = module.read_bytes()
            (files / f"{name}.ko").write_bytes(lzma.decompress(packed) if module.suffix == ".xz" else packed)
    for name, script in (("init", INIT), ("bound", BOUND)):
        (files / name).write_text(script)
        (files / name).chmod(0o755)
    names = "\n".join(str(path.relative_to(files)) for path in sorted(files.rglob("*")))
    image = Image(kernels[-1], folder / "initramfs.cpio")
    subprocess.run(["busybox", "cpio", "-o", "-H", "newc", "-F", image.initramfs], input=names, text=True, cwd=files, check=True)
    return image


class Qemu:
    """In the network namespace of *pod*, on its bridge. Its console and sockets are files in *folder*."""

    def __init__(self, pod: RunningPod, folder: Path) -> None:
        self.pod = pod
        self.console, self._monitor, self.incoming = (folder / f"{pod.space}.{suffix}" for suffix in ("console", "qmp", "incoming"))

    async def start(self, image: Image, stack: AsyncExitStack, *, receives: bool = False) -> None:
        """With *receives* it does not boot, and waits for a migration."""
        space = self.pod.space
        sh("ip", "-n", space, "tuntap", "add", "tap0", "mode", "tap")
        sh("ip", "-n", space, "link", "set", "tap0", "master", BRIDGE, "up")
        # Open vSwitch's userspace datapath completes no checksums, so the guest has to
        device = f"virtio-net-pci,netdev=pod,mac={self.pod.mac},romfile=,csum=off,host_tso4=off,host_tso6=off,host_ufo=off,host_ecn=off"
        words = [
            *("-accel", "tcg", "-m", "160", "-nodefaults", "-display", "none", "-serial", f"file:{self.console}"),
            *("-kernel", str(image.kernel), "-initrd", str(image.initramfs), "-append", "console=ttyS0 quiet no_timer_check"),
            *("-netdev", "tap,id=pod,ifname=tap0,script=no,downscript=no", "-device", device),
            *("-qmp", f"unix:{self._monitor},server=on,wait=off", *(("-incoming", f"unix:{self.incoming}") if receives else ())),
        ]
        await self._run(words, stack)
        await until(self._monitor.exists, what="QEMU does not start")
        self._answers, self._commands = await asyncio.open_unix_connection(self._monitor)
        stack.callback(self._commands.close)
        await self.ask("qmp_capabilities")

    async def _run(self, words: list[str], stack: AsyncExitStack) -> None:
        self._process = await asyncio.create_subprocess_exec("nsenter", f"--net=/run/netns/{self.pod.space}", PROGRAM, *words)
        stack.push_async_callback(self.end)

    async def lease(self) -> str:
        """What the guest got by DHCP. Returns when it listens."""
        with suppress(AssertionError):  # the assertion below shows the console
            await until(lambda: "leased" in self.console.read_text(), 120)
        await asyncio.sleep(2)
        leased = re.search(r"leased (.*)\.", console := self.console.read_text())
        assert leased, console
        return leased[1]

    async def migrate(self, to: Path, *, cancelled: bool) -> str:
        """Sends the guest to the socket *to*, and says how that ended."""
        await self.ask("migrate-set-parameters", **{"max-bandwidth": 1 << (20 if cancelled else 30)})
        await self.ask("migrate", uri=f"unix:{to}")
        if cancelled:
            await self.migration("active")
            await self.ask("migrate_cancel")
        said = await self.migration("cancelled" if cancelled else "completed")
        return "cancelled" if cancelled else f"QEMU paused for {said['downtime']} ms"

    async def ask(self, command: str, **arguments: Any) -> Any:
        self._commands.write(json.dumps({"execute": command, "arguments": arguments}).encode())
        while not {"return", "error"} & (answer := json.loads(await self._answers.readline())).keys():  # a greeting or an event
            pass
        assert "return" in answer, answer
        return answer["return"]

    async def migration(self, *ends: str) -> Any:
        """What QEMU says of its migration, once that has one of the statuses *ends*."""
        async with asyncio.timeout(180):
            while (said := await self.ask("query-migrate")).get("status") not in (*ends, "failed"):  # noqa: ASYNC110 - it has to be asked
                await asyncio.sleep(0.05)
        assert said["status"] in ends, said
        return said

    async def end(self) -> None:
        if self._process.returncode is None:
            self._process.kill()
            await self._process.wait()
