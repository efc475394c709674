"""A member's side of `kubectl ko nb restore`, which names one step in each line of standard input: ``NUMBER STEP``.

The answer is ``NUMBER ok TEXT`` or ``NUMBER failed TEXT``. However the input ends, northd works again and the server starts. It has the
former database then, unless the last of the steps ``start`` and ``stop`` was ``start``.
"""

from __future__ import annotations

import fcntl
import json
import os
import shutil
import signal
import time
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager, suppress
from pathlib import Path
from threading import Event, Thread
from typing import IO

from ovnloom.central.databases import files, peers
from ovnloom.central.databases.member import Member
from ovnloom.central.databases.tools import Failed, control, run

STOP_TIMEOUT, START_TIMEOUT = 10.0, 60.0  # seconds


class Restore:
    """*stamp* is in the names of the new file and of the one that it replaces."""

    def __init__(self, member: Member, stamp: str) -> None:
        self._member = member
        self._new = Path(f"{member.file}.new-{stamp}")
        self._former = Path(f"{member.file}.before-{stamp}")
        self._northd = member.run_folder / "ovn-northd.ctl"
        self._locks = ExitStack()
        self._throttling = ExitStack()
        self._is_started = False

    def steps(self) -> dict[str, Callable[[], str | None]]:
        return {
            "check": self.check,
            "pause": self.pause,
            "index": self.index,
            "stop": self.stop,
            "copy": self.copy,
            "exchange": self.exchange,
            "start": self.start,
            "await": self.wait_until_served,
        }

    def check(self) -> None:
        """Reads the whole of the new file."""
        run("ovsdb-tool", "query", self._new, json.dumps([self._member.database.name]))
        name = run("ovsdb-tool", "db-name", self._new)
        if name != self._member.database.name:
            raise Failed(f"it is a backup of {name}")

    def pause(self) -> None:
        """Pauses northd, if it runs, so that the nodes keep their flows."""
        with suppress(Failed, OSError, ValueError):
            control(self._northd, "pause")
            pid = int(self._northd.with_suffix(".pid").read_text())
            self._throttling.enter_context(_throttled(pid))

    def index(self) -> str:
        """Returns the length of this member's Raft log."""
        return str(peers.status_at(self._member, self._member.local_remote).log_index)

    def stop(self) -> None:
        """Ends the server, and keeps the next one from starting."""
        self._is_started = False
        self._locks.close()
        self._locks.enter_context(files.exclusive(self._member, wait=True))
        self._member.run_file("caught-up").unlink(missing_ok=True)
        with suppress(Failed):
            control(self._member.run_file("ctl"), "exit")
        # A server that was about to start fails for want of this lock.
        lock = self._locks.enter_context(files.server_lock(self._member.file).open("a"))
        if _wait_until(lambda: _try_lock(lock), STOP_TIMEOUT):
            return
        os.kill(int(self._member.run_file("pid").read_text()), signal.SIGKILL)
        if not _wait_until(lambda: _try_lock(lock), STOP_TIMEOUT):
            raise Failed("its server does not end")

    def copy(self) -> None:
        """Makes the new file from this member's own."""
        if files.is_clustered(self._member.file):
            run("ovsdb-tool", "cluster-to-standalone", self._new, self._member.file)
        else:
            shutil.copyfile(self._member.file, self._new)

    def exchange(self) -> str:
        """Puts the new file in place. Only the first member has one; the others join it. Returns "kept" if there was a file before."""
        had_file = self._member.file.exists()
        if had_file:
            self._member.file.rename(self._former)
        if self._new.exists():
            self._new.rename(self._member.file)
        return "kept" if had_file else ""

    def start(self) -> None:
        self._is_started = True
        self._locks.close()

    def wait_until_served(self) -> None:
        if not _wait_until(self._member.run_file("caught-up").exists, START_TIMEOUT):
            raise Failed("after a minute it is not served")

    def finish(self) -> None:
        self._throttling.close()
        with self._locks:
            if not self._is_started and self._former.exists():
                self._former.replace(self._member.file)
            self._new.unlink(missing_ok=True)
            files.server_lock(self._new).unlink(missing_ok=True)
        with suppress(Failed):  # a northd that knows the old cluster would take the new one for outdated, so another one is started
            control(self._northd, "exit" if self._is_started else "resume")


def serve(restore: Restore, requests: Iterable[str]) -> None:
    """Runs the steps that *requests* name, and prints the answers."""
    steps = restore.steps()
    try:
        for request in requests:
            number, name = request.split()
            try:
                answer = f"ok {steps[name]() or ''}"
            except (Failed, OSError, ValueError) as error:
                answer = f"failed {error}"
            print(number, *answer.split(), flush=True)
    finally:
        restore.finish()


@contextmanager
def _throttled(pid: int) -> Iterator[None]:
    """Gives a paused northd a tenth of the time. It would take a whole CPU, up to OVN 26.03.2."""
    ended = Event()

    def throttle() -> None:
        with suppress(ProcessLookupError):
            while not ended.wait(0.1):
                os.kill(pid, signal.SIGSTOP)
                ended.wait(0.9)
                os.kill(pid, signal.SIGCONT)

    thread = Thread(target=throttle)
    thread.start()
    try:
        yield
    finally:
        ended.set()
        thread.join()


def _try_lock(file: IO[str]) -> bool:
    try:
        fcntl.lockf(file, fcntl.LOCK_EX | fcntl.LOCK_NB)
    except OSError:
        return False
    return True


def _wait_until(condition: Callable[[], bool], timeout: float) -> bool:
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.1)
    return True
