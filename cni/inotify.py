"""Tells when files in some folders change (inotify(7))."""

from __future__ import annotations

import contextlib
import ctypes
import os
from collections.abc import Iterable
from pathlib import Path

# IN_ATTRIB, IN_CLOSE_WRITE, IN_MOVED_FROM, IN_MOVED_TO, IN_CREATE, IN_DELETE, IN_DELETE_SELF, IN_MOVE_SELF
_EVENTS = 0x4 | 0x8 | 0x40 | 0x80 | 0x100 | 0x200 | 0x400 | 0x800
_libc = ctypes.CDLL(None, use_errno=True)


class Inotify:
    """Readable, for ``select`` or an event loop, after a change. Raises ``OSError`` beyond ``fs.inotify.max_user_instances``."""

    def __init__(self) -> None:
        self._fd: int = _libc.inotify_init1(os.O_NONBLOCK | os.O_CLOEXEC)
        if self._fd < 0:
            raise OSError(ctypes.get_errno(), f"inotify: {os.strerror(ctypes.get_errno())}")

    def fileno(self) -> int:
        return self._fd

    def watch(self, folders: Iterable[Path]) -> None:
        """Adds *folders*. In place of one that does not exist, its nearest parent is watched."""
        for folder in folders:
            any(_libc.inotify_add_watch(self._fd, bytes(path), _EVENTS) >= 0 for path in (folder, *folder.parents))

    def drain(self) -> None:
        with contextlib.suppress(BlockingIOError):
            while os.read(self._fd, 1 << 16):
                pass

    def close(self) -> None:
        os.close(self._fd)
