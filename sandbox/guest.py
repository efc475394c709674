"""A QEMU guest: its process, and commands in it. They go by ssh over a serial port, so they work while its network is broken."""

from __future__ import annotations

import contextlib
import fcntl
import os
import shlex
import signal
import socket
import sys
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from functools import cache
from pathlib import Path

from ovnloom.sandbox.command import CommandFailed, Word, run, succeeds
from ovnloom.sandbox.paths import HERE, point
from ovnloom.sandbox.ready import until

QEMU = "qemu-system-x86_64"
BOOT = 600.0  # seconds that a boot may take on a busy host without KVM
# The emulator translates code again for each address at which it is mapped, and empties its TLB at each context switch.
EMULATED = ("norandmaps", "mitigations=off", "preempt=none", "highres=off", "psi=0", "init_on_alloc=0", "tsc=reliable", "no_timer_check")
# QEMU 7.2 corrupts the flags in cmpxchg16b, and now and then the kernel's allocator panics on them.
NO_CMPXCHG16B = ("clearcpuid=cx16",)
PATIENT = tuple(f"systemd.default_{what}_sec={BOOT:.0f}" for what in ("device_timeout", "timeout_start"))
FIRST_SLOT = 5  # of the NICs, which udev names ens5, ens6, …
SHARE = "trans=virtio,version=9p2000.L,msize=512000,ro"  # options of mount(8) for a folder of the host
SSH = ("BatchMode=yes", "StrictHostKeyChecking=no", "UserKnownHostsFile=/dev/null", "LogLevel=ERROR", "KexAlgorithms=curve25519-sha256")
KEEP_ALIVE = ("-o", "ServerAliveInterval=20", "-o", "ServerAliveCountMax=9")  # commands in a guest that has crashed fail


@cache
def has_kvm() -> bool:
    """A host that is a virtual machine itself may have /dev/kvm without the processor's support for it."""
    return os.access("/dev/kvm", os.R_OK | os.W_OK) and not {"vmx", "svm"}.isdisjoint(Path("/proc/cpuinfo").read_text().split())


@dataclass(frozen=True, slots=True)
class Hardware:
    """*cpus*: with KVM. *nics*: MAC -> QEMU's ``-netdev`` without an id. *disks*: raw images, which become vdb, vdc, … by copy on write.

    *shares*: tag -> a folder of the host, which the guest can mount read-only with ``SHARE``. *options*: of the kernel.
    """

    cpus: int
    megabytes: int
    nics: Mapping[str, str]
    shares: Mapping[str, Path]
    disks: Sequence[Path] = ()
    options: Sequence[str] = ()


@dataclass(frozen=True, slots=True)
class Guest:
    """*folder* has its disks, sockets and console. *space* is the network namespace of its QEMU and its ssh, which end with it."""

    name: str
    folder: Path
    space: str

    @property
    def image(self) -> Path:
        return (self.folder / "image").resolve()

    def create(self, image: Path) -> None:
        """*image* is the folder of a ``GuestDisk``."""
        self.folder.mkdir(parents=True)
        point(self.folder / "image", image)

    def start(self, hardware: Hardware) -> None:
        """Powers the guest on, with the disks that it had before, if any. Returns when its taps exist."""
        bases = [self.image / "disk", *hardware.disks]
        for number, base in enumerate(bases):
            if not (disk := self.folder / f"disk{number}").exists():
                run(["qemu-img", "create", "-q", "-f", "qcow2", "-F", "raw", "-b", base, disk])
        run(["ip", "netns", "exec", self.space, *self._qemu(hardware)], cwd=self.folder)

    def _qemu(self, hardware: Hardware) -> list[Word]:
        kvm = has_kvm()
        options = [
            "console=ttyS0",
            "quiet",
            f"systemd.hostname={self.name}",
            *PATIENT,
            *hardware.options,
            *(() if kvm else EMULATED + NO_CMPXCHG16B),
        ]
        words: list[Word] = [QEMU, *(("-accel", "kvm", "-cpu", "host") if kvm else ("-accel", "tcg,tb-size=1536", "-cpu", "Nehalem"))]
        # Several emulated processors are no faster than one, and with QEMU 7.2 the kernel sometimes panics when it patches its own code.
        words += ["-smp", str(hardware.cpus if kvm else 1), "-m", str(hardware.megabytes), "-nodefaults", "-display", "none"]
        words += ["-kernel", self.image / "vmlinuz", "-initrd", self.image / "initrd", "-append", " ".join(options)]
        for number in range(1 + len(hardware.disks)):
            words += ["-drive", f"file=disk{number},if=none,id=disk{number},cache=unsafe"]
            words += ["-device", f"virtio-blk-pci,drive=disk{number},addr={16 + number:x}"]
        for slot, (mac, backend) in enumerate(hardware.nics.items(), FIRST_SLOT):
            words += ["-netdev", f"{backend},id=net{slot}"]
            words += ["-device", f"virtio-net-pci,netdev=net{slot},id=nic{slot},addr={slot:x},mac={mac},speed=1000,duplex=full,romfile="]
        for tag, folder in hardware.shares.items():
            path = str(folder).replace(",", ",,")
            words += ["-virtfs", f"local,path={path},mount_tag={tag},security_model=passthrough,readonly=on,multidevs=remap"]
        words += ["-device", "virtio-rng-pci", "-device", "virtio-serial-pci", "-device", "virtserialport,chardev=control,name=control"]
        words += ["-chardev", "socket,id=control,path=control,server=on,wait=off", "-monitor", "unix:monitor,server=on,wait=off"]
        return [*words, "-serial", "file:console", "-pidfile", self.folder / "pid", "-daemonize"]

    @property
    def pid(self) -> int | None:
        """Of QEMU, if it runs."""
        with contextlib.suppress(OSError, ValueError):
            pid = int((self.folder / "pid").read_text())
            if os.fsencode(self.folder / "pid") in Path(f"/proc/{pid}/cmdline").read_bytes():
                return pid
        return None

    def power_off(self) -> None:
        if pid := self.pid:
            os.kill(pid, signal.SIGKILL)
            until(lambda: not Path(f"/proc/{pid}/fd/0").exists(), f"the end of {self.name}", 30)

    def set_carrier(self, nic: int, *, up: bool) -> None:
        """Of the *nic*-th NIC, counted from 0. The guest does not notice the state of its tap."""
        with contextlib.chdir(self.folder), socket.socket(socket.AF_UNIX) as monitor:
            monitor.settimeout(60)
            monitor.connect("monitor")
            monitor.sendall(f"set_link nic{FIRST_SLOT + nic} {'on' if up else 'off'}\n".encode())
            said = b""
            while said.count(b"(qemu)") < 2 and (more := monitor.recv(4096)):  # the second prompt follows the command
                said += more

    def _ssh(self, *words: str) -> list[str]:
        """Paths are relative, because that of a socket has at most 107 bytes."""
        options = [word for option in SSH for word in ("-o", option)]
        return ["env", "-C", str(self.folder), "ssh", "-F", "none", "-i", str(self.image / "key"), "-S", "ssh", *options, *words]

    def connect(self) -> None:
        """Returns when the guest takes commands. One connection holds the serial port, and all commands share it.

        Raises ``CommandFailed`` with the end of the guest's console.
        """
        if self.pid is None:
            raise CommandFailed([self.name], 1, f"{self.name} is powered off")
        proxy = f"ProxyCommand={shlex.join([sys.executable, '-IS', str(HERE / 'programs' / 'serial.py')])}"
        master = self._ssh("-o", proxy, "-o", "ProxyUseFdpass=yes", *KEEP_ALIVE, "-MNf", "root@guest")
        with (self.folder / "ssh.lock").open("w") as lock:
            fcntl.flock(lock, fcntl.LOCK_EX)
            if succeeds(self._ssh("-O", "check", "root@guest")):
                return
            (self.folder / "ssh").unlink(missing_ok=True)
            try:
                run(["ip", "netns", "exec", self.space, *master], log=self.folder / "ssh.log", timeout=BOOT)
            except CommandFailed as error:
                console = (self.folder / "console").read_text(errors="replace")
                raise CommandFailed(["ssh", self.name], error.code, f"{console}\n{error.output}") from error

    def argv(self, *words: str, terminal: bool = False) -> list[str]:
        """The command line that runs *words* in the guest. Each stays one word."""
        self.connect()
        return self._ssh("-o", "ProxyCommand=false", "-t" if terminal else "-T", "root@guest", f"exec {shlex.join(words)}")

    def run(self, *words: str, stdin: str = "", timeout: float | None = None) -> str:
        """Raises ``CommandFailed``."""
        return run(self.argv(*words), stdin=stdin, timeout=timeout)

    def reboot(self) -> None:
        """An orderly reboot. Returns when the guest takes commands again."""
        boot_id = ("cat", "/proc/sys/kernel/random/boot_id")
        before = self.run(*boot_id)
        with contextlib.suppress(CommandFailed):  # the connection may end first
            self.run("systemctl", "--no-block", "reboot", timeout=60)

        def rebooted() -> bool:
            try:
                return self.run(*boot_id, timeout=60) != before
            except CommandFailed:  # a serial port does not tell that the other end has gone
                succeeds(self._ssh("-O", "exit", "root@guest"))
                return False

        until(rebooted, f"the reboot of {self.name}", BOOT)
