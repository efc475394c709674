"""Which process of a node delivers DNS responses."""

from __future__ import annotations

import asyncio
import tempfile
from pathlib import Path

from ovnloom.plugins.acl.fqdn.failover import Election


async def test_current_rules_come_first_and_then_the_primary() -> None:
    elected: asyncio.Queue[Election] = asyncio.Queue()

    async def serve(election: Election) -> None:
        while True:
            async with election.active():
                elected.put_nowait(election)
                await election.outranked()

    async def until_active(election: Election) -> None:
        while await elected.get() is not election:
            pass

    with tempfile.TemporaryDirectory() as folder:  # its path is short enough for a socket
        primary, backup = Election(Path(folder), backup=False), Election(Path(folder), backup=True)
        async with asyncio.timeout(30), asyncio.TaskGroup() as tasks:
            running = [tasks.create_task(serve(election)) for election in (backup, primary)]
            await until_active(primary)
            for changed, stale, expected in [
                (primary, True, backup),
                (backup, True, primary),
                (backup, False, backup),
                (primary, False, primary),
            ]:
                changed.stale = stale
                await until_active(expected)
            for task in running:
                task.cancel()
