"""The controller's pause after a restore of etcd."""

from __future__ import annotations

import asyncio

from structlog.testing import capture_logs

from ovnloom.core.process.etcd_restore import EtcdRestore

RESOURCES = ("pods", "ips")


async def pause(restore: EtcdRestore) -> None:
    """Reports a restore, and returns when reconciliation may resume."""
    running = asyncio.create_task(restore.run())
    try:
        restore.notice()
        await asyncio.wait_for(restore.wait_for_caches(), 60)
    finally:
        running.cancel()


async def test_a_restore_during_the_lists_repeats_them() -> None:
    steps: list[str] = []

    async def relist(resource: str) -> None:
        steps.append(resource)
        if steps == list(RESOURCES):
            restore.notice()

    restore = EtcdRestore(RESOURCES, relist, lambda not_listed: steps.extend([*not_listed, "resume"]))
    await pause(restore)
    assert steps == [*RESOURCES, *RESOURCES, "resume"]


async def test_a_kind_that_cannot_be_listed_is_named_and_stops_nothing_else() -> None:
    reported: list[list[str]] = []

    async def relist(resource: str) -> None:
        if resource == "ips":
            await asyncio.Event().wait()

    with capture_logs() as logs:
        await pause(EtcdRestore(RESOURCES, relist, reported.append, max_pause=0.05))
    assert reported == [["ips"]]
    assert [entry["kinds"] for entry in logs if entry["event"] == "etcd.not_relisted"] == [["ips"]]
