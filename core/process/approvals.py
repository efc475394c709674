"""Deletions that a user has to approve: question and answer are annotations of the leader's Lease.

So every leader sees them, and an answer needs the right to change the Lease.
"""

from __future__ import annotations

import contextlib
from collections.abc import Callable, Coroutine
from typing import TYPE_CHECKING, Any

from ovnloom.core.kube.leader import LEASES, Lease
from ovnloom.core.kube.names import APPROVED, HELD_DELETIONS
from ovnloom.core.kube.resource import Key
from ovnloom.core.kube.writer import NotLeader, Writer

if TYPE_CHECKING:
    from ovnloom.core.engine.engine import Engine


class Approvals:
    """*engine* is replaced when another term begins. *spawn* runs a job until this process stops leading."""

    def __init__(self, engine: Engine, writer: Writer, spawn: Callable[[Coroutine[Any, Any, None]], None]) -> None:
        self.engine, self._writer, self._spawn = engine, writer, spawn
        self._published_digest: tuple[str, str] | None = None  # with the uid of the Lease that has it

    def read(self, lease: Lease | None) -> bool:
        """Approves the deletions that *lease* says are approved. Returns whether there are any."""
        digest = lease.metadata.annotations.get(APPROVED, "") if lease else ""
        if digest:
            self.engine.approve(digest)
        return bool(digest)

    def ask(self, lease: Lease | None) -> None:
        """Writes on *lease* which deletions wait for an approval, if that has changed."""
        digest = self.engine.orphan_cleanup.digest
        if not self.engine.full_pass_done or lease is None or self._published_digest == (lease.metadata.uid, digest):
            return
        if digest != lease.metadata.annotations.get(HELD_DELETIONS, ""):
            self._published_digest = (lease.metadata.uid, digest)
            self._spawn(self._publish(lease, digest))

    async def _publish(self, lease: Lease, digest: str) -> None:
        key = Key(LEASES.resource, lease.metadata.namespace, lease.metadata.name)
        # an approval counts once: the same rows may exist, and lose their objects, again
        annotations = {HELD_DELETIONS: digest} if digest else {HELD_DELETIONS: None, APPROVED: None}
        with contextlib.suppress(NotLeader):
            written = await self._writer.patch(LEASES, key, {"metadata": {"annotations": annotations}})
            if not written.ok:
                self._published_digest = None
