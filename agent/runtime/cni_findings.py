"""What the container ``install-cni`` has found out about the node's container runtime (``cni/install.py``)."""

from __future__ import annotations

import asyncio
import json
from collections.abc import Callable
from contextlib import closing
from pathlib import Path

import structlog

from ovnloom.cni.inotify import Inotify

log = structlog.get_logger()

REREAD = 5.0  # seconds, on a node that has no inotify instance left


class CniFindings:
    """Follows the file *path*; ``""``: nobody checks. *errors* say why the runtime cannot start Pods with this network."""

    def __init__(self, path: str, changed: Callable[[], None]) -> None:
        self._path, self._changed = path, changed
        self.errors: list[str] = []
        self._known = not path

    @property
    def unready(self) -> list[str]:
        return self.errors if self._known else ["the container install-cni has not checked the node yet"]

    async def run(self) -> None:
        """Runs until cancelled."""
        if not self._path:
            return
        try:
            changes = Inotify()
        except OSError as error:
            log.warning("findings.unwatched", reason=str(error), hint="raise fs.inotify.max_user_instances")
            while True:
                self._read()
                await asyncio.sleep(REREAD)
        loop, changed = asyncio.get_running_loop(), asyncio.Event()
        with closing(changes):
            changes.watch([Path(self._path).parent])
            loop.add_reader(changes, changed.set)
            try:
                while True:
                    changes.drain()
                    changed.clear()
                    self._read()
                    await changed.wait()
            finally:
                loop.remove_reader(changes)

    def _read(self) -> None:
        try:
            errors = json.loads(Path(self._path).read_bytes())["errors"]
        except FileNotFoundError:
            return
        if errors != self.errors:
            log.error("runtime.unready", reasons=errors) if errors else log.info("runtime.ready")
        self.errors, self._known = errors, True
        self._changed()
