"""Forks the product's programs from a process that has imported them already: a start costs no second of imports.

    python zygote.py
    {"arguments": ["controller", …], "env": {…}, "log": PATH, "steps": PATH or ""}   -> the child's process id
    {"arguments": ["plan", …], "env": {…}, "folder": PATH}                            -> the same

The folder has the file ``stdin``, and gets ``stdout``, ``stderr`` and, when the command has ended, ``code``.

One order a line on standard input, one answer a line on standard output. Its end is the end of its children.
"""

from __future__ import annotations

import ctypes
import gc
import json
import os
import signal
import socket
import sys
from pathlib import Path
from typing import Any

from ovnloom.cli import main
from ovnloom.core.config import Config
from ovnloom.core.plugin_host import loading, plugins

SIOCETHTOOL = 0x8946
PR_SET_PDEATHSIG = 1
RTM_GET = 2  # of the four that each kind of message has: new, delete, get, set

libc = ctypes.CDLL(None)
for group in (plugins.CONTROLLER, plugins.AGENT):
    loading.load(group, Config())
gc.freeze()  # else the garbage collector of each child would touch, and so copy, all these pages


def end_at(steps: Path) -> None:
    """After SIGUSR1: kills this process before its n-th change of the kernel, which is a setting, an ioctl, or a netlink request.

    n is in the file *steps*.
    """
    left = 0

    def armed(*_: object) -> None:
        nonlocal left
        left = int(steps.read_text())

    def one_more() -> None:
        nonlocal left
        left -= 1
        if left == 0:
            os.kill(os.getpid(), signal.SIGKILL)

    def heard(event: str, arguments: tuple[Any, ...]) -> None:
        if event == "fcntl.ioctl" and arguments[1] == SIOCETHTOOL:
            one_more()
        if event == "open" and str(arguments[0]).startswith("/proc/sys/") and arguments[2] & os.O_ACCMODE != os.O_RDONLY:
            one_more()

    def counted(self: socket.socket, data: Any, *flags: int) -> int:
        if self.family == socket.AF_NETLINK and int.from_bytes(bytes(data[4:6]), sys.byteorder) % 4 != RTM_GET:
            one_more()
        return send(self, data, *flags)

    send = socket.socket.send
    socket.socket.send = counted  # type: ignore[method-assign,assignment]  # the one step that audit hooks do not hear
    sys.addaudithook(heard)
    signal.signal(signal.SIGUSR1, armed)


def become_command(folder: Path) -> None:
    """Returns in a child that has the files in *folder* as its standard streams. This process stays to note its exit code."""
    if child := os.fork():
        (folder / "code").write_text(str(os.waitstatus_to_exitcode(os.waitpid(child, 0)[1])))
        os._exit(0)
    libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
    for descriptor, name in enumerate(("stdin", "stdout", "stderr")):
        os.dup2(os.open(folder / name, os.O_RDWR | os.O_CREAT, 0o644), descriptor)


def run(order: dict[str, Any]) -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_DFL)
    if "folder" in order:
        become_command(Path(order["folder"]))
    else:
        log = os.open(order["log"], os.O_WRONLY | os.O_CREAT | os.O_APPEND | os.O_CLOEXEC, 0o644)
        for descriptor in (1, 2):
            os.dup2(log, descriptor)
    os.environ.update(order.get("env", {}))
    if order.get("steps"):
        end_at(Path(order["steps"]))
    sys.argv = ["ovnloom", *order["arguments"]]
    main.main()


def serve() -> None:
    signal.signal(signal.SIGCHLD, signal.SIG_IGN)  # nobody waits for them: who asked looks at the process id
    for line in sys.stdin:
        child = os.fork()
        if child == 0:
            # Killed by its number later, it may be somebody else: a thread of any process may have got that number.
            libc.prctl(PR_SET_PDEATHSIG, signal.SIGKILL)
            null = os.open(os.devnull, os.O_RDONLY)
            os.dup2(null, 0)
            run(json.loads(line))
            os._exit(0)
        print(child, flush=True)


if __name__ == "__main__":
    serve()
