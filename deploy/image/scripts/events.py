#!/usr/bin/python3 -SB
"""Lets the start scripts wait without polling.

    events.py watch SOURCE…    prints a line when it has subscribed, and one whenever something may have changed
    events.py end PID          ends a process, which need not be a child, and returns when it is gone

A SOURCE is a folder or a file (inotify), `links` or `nftables` (netlink), or a process id: the watch is over when that process ends.
"""

from __future__ import annotations

import ctypes
import os
import select
import signal
import socket
import sys
from collections.abc import Iterable, Iterator
from pathlib import Path

NETLINK = {"links": (socket.NETLINK_ROUTE, 1), "nftables": (12, 1 << 6)}  # protocol, groups: RTNLGRP_LINK, NFNLGRP_NFTABLES
INOTIFY = 0x3C2  # IN_MODIFY, IN_MOVED_FROM, IN_MOVED_TO, IN_CREATE, IN_DELETE
FALLBACK = 0.5  # seconds between two lines if a source cannot be watched, as on a node that has run out of inotify instances
TERM_TIMEOUT = 10.0  # seconds until SIGKILL follows


def subscribe(source: str) -> int:
    """A descriptor that becomes readable at an event. Raises ``OSError``."""
    if source.isdecimal():
        return os.pidfd_open(int(source))
    if source in NETLINK:
        protocol, groups = NETLINK[source]
        with socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol) as netlink:
            netlink.bind((0, groups))
            return netlink.detach()
    libc = ctypes.CDLL(None, use_errno=True)
    descriptor = int(libc.inotify_init())
    if descriptor < 0 or libc.inotify_add_watch(descriptor, os.fsencode(source), INOTIFY) < 0:
        raise OSError(ctypes.get_errno(), f"{source} cannot be watched")
    return descriptor


def has_ended(pid: str) -> bool:
    """A zombie has ended once its other threads are gone, and with them its files and locks."""
    try:
        status = Path(f"/proc/{pid}/status").read_text()
    except OSError:
        return True
    return "\nState:\tZ" in status and "\nThreads:\t1\n" in status


def events(sources: Iterable[str], reader: int | None = None) -> Iterator[None]:
    """Yields when it has subscribed, and after each event. Ends with a process among *sources*, or when nobody reads the pipe *reader*."""
    poll, timeout, pids = select.poll(), None, []
    if reader is not None:
        poll.register(reader, 0)
    for source in sources:
        pids += [source] if source.isdecimal() else []
        try:
            poll.register(subscribe(source), select.POLLIN)
        except OSError:
            timeout = FALLBACK * 1000
    while not any(map(has_ended, pids)):
        yield
        for descriptor, _ in poll.poll(timeout):
            if descriptor == reader:
                return
            try:
                os.read(descriptor, 1 << 16)
            except OSError:  # netlink has overflowed, or it is a process
                continue


def end(pid: str) -> None:
    signal.signal(signal.SIGALRM, lambda *_: os.kill(int(pid), signal.SIGKILL))
    signal.setitimer(signal.ITIMER_REAL, TERM_TIMEOUT)
    try:
        os.kill(int(pid), signal.SIGTERM)
        for _ in events([pid]):
            pass
    except ProcessLookupError:
        pass
    except PermissionError:
        sys.exit(1)


if __name__ == "__main__":
    if sys.argv[1] == "end":
        end(sys.argv[2])
    else:
        signal.signal(signal.SIGPIPE, signal.SIG_DFL)
        for _ in events(sys.argv[2:], reader=1):
            os.write(1, b"\n")
