"""Work in a pod's network namespace: each job is done by a thread of its own that enters the namespace and ends there.

Such a thread is never used again, so no thread of ours is ever in the wrong namespace. (``pyroute2`` would fork instead.)
"""

from __future__ import annotations

import _thread
import asyncio
import ctypes
import fcntl
import os
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any, TypeVar

T = TypeVar("T")

_CLONE_NEWNET = 0x40000000
_NS_GET_NSTYPE = 0xB703
_libc = ctypes.CDLL(None, use_errno=True)
unfinished: set[asyncio.Future[Any]] = set()  # the results of the jobs of ``in_thread``


NAMED = (Path("/run/docker/netns"), Path("/run/netns"))  # folders in which runtimes name the namespaces of pods


def local_path(path: str, inode: int) -> str:
    """The path by which this process can open the namespace with the number *inode*, which another one opens by *path*.

    *path* itself if *inode* is 0, or nothing has this number.
    """
    if not inode:
        return path
    kind = Path("/proc/self/ns/net").stat().st_dev
    for candidate in (Path(path), *(name for folder in NAMED if folder.is_dir() for name in folder.iterdir())):
        with suppress(OSError):
            state = candidate.stat()
            if (state.st_dev, state.st_ino) == (kind, inode):
                return str(candidate)
    return path


@contextmanager
def opened(path: str) -> Iterator[int]:
    """The network namespace at *path* as a file descriptor.

    Raises ``FileNotFoundError`` if there is nothing, ``ValueError`` with a message if it is something else
    or the node's own namespace (whose devices must not be taken for a pod's).
    """
    fd = os.open(path, os.O_RDONLY | os.O_CLOEXEC | os.O_NONBLOCK | os.O_NOCTTY)
    try:
        try:
            kind = fcntl.ioctl(fd, _NS_GET_NSTYPE)
        except OSError:
            raise ValueError(f"{path} is not a namespace") from None
        if kind != _CLONE_NEWNET:
            raise ValueError(f"{path} is a namespace, but not of the network")
        if os.path.samestat(os.fstat(fd), Path("/proc/self/ns/net").stat()):
            raise ValueError(f"{path} is the node's own network namespace")
        yield fd
    finally:
        os.close(fd)


def _enter(fd: int) -> None:
    if _libc.setns(fd, _CLONE_NEWNET):
        number = ctypes.get_errno()
        raise OSError(number, f"cannot enter the network namespace: {os.strerror(number)}")


async def inside(fd: int, work: Callable[[], T]) -> T:
    """Does *work* in the namespace *fd* and returns what it returns. When cancelled it waits for the work to end first."""

    def job() -> T:
        _enter(fd)
        return work()

    return await in_thread(job)


async def in_thread(job: Callable[[], T]) -> T:
    """Does *job* in a new thread. When cancelled it waits for the job to end first: a job is never left running behind."""
    loop = asyncio.get_running_loop()
    done: asyncio.Future[T] = loop.create_future()

    def run() -> None:
        try:
            result = job()
        except BaseException as error:  # handed to the one who awaits
            loop.call_soon_threadsafe(done.set_exception, error)
        else:
            loop.call_soon_threadsafe(done.set_result, result)

    done.add_done_callback(unfinished.discard)
    unfinished.add(done)
    _thread.start_new_thread(run, ())  # ``Thread.start`` would block the event loop until a busy node runs the thread
    try:
        return await asyncio.shield(done)
    except asyncio.CancelledError:
        await asyncio.wait([done])
        if not done.cancelled():
            done.exception()
        raise


async def in_new(work: Callable[[], T]) -> T:
    """Does *work* in a new, empty network namespace that goes when the work is done."""
    return await in_thread(lambda: _after_unshare(work))


def in_new_blocking(work: Callable[[], T]) -> T:
    """As ``in_new``, for a job that is in a thread already."""
    with ThreadPoolExecutor(1, "netns") as thread:
        return thread.submit(_after_unshare, work).result()


def _after_unshare(work: Callable[[], T]) -> T:
    if _libc.unshare(_CLONE_NEWNET):
        number = ctypes.get_errno()
        raise OSError(number, f"cannot make a network namespace: {os.strerror(number)}")
    return work()
