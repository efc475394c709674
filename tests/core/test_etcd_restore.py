"""The controller's pause after an outage of the API server."""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable

from ovnloom.core.process.etcd_restore import EtcdRestore

RESOURCES = ("ips", "pods")


class Follower:
    """A reflector whose watch broke, if it has something to do *on_catch_up*."""

    def __init__(self) -> None:
        self.on_catch_up: Callable[[], Awaitable[object]] | None = None

    @property
    def is_behind(self) -> bool:
        return self.on_catch_up is not None

    async def catch_up(self) -> None:
        assert self.on_catch_up
        await self.on_catch_up()
        self.on_catch_up = None


class Recorder:
    def __init__(self, max_pause: float = 60.0) -> None:
        self.steps: list[object] = []
        self.followers = {resource: Follower() for resource in RESOURCES}
        self.restore = EtcdRestore(self.followers, lambda name: self.relist(name), self.restored, self.steps.append, max_pause)

    async def relist(self, resource: str) -> None:
        self.steps.append(resource)

    def restored(self) -> None:
        self.steps.append("restored")

    async def until_resumed(self) -> list[object]:
        running = asyncio.create_task(self.restore.run())
        try:
            await asyncio.wait_for(self.restore.wait_for_caches(), 60)
        finally:
            running.cancel()
        return self.steps


async def test_an_outage_without_a_restore_costs_no_further_list() -> None:
    recorder = Recorder()
    recorder.followers["ips"].on_catch_up = lambda: asyncio.sleep(0.01)
    recorder.restore.pause()
    assert await recorder.until_resumed() == []
    assert not recorder.followers["ips"].is_behind


async def test_the_last_kind_may_show_the_restore() -> None:
    async def notice_later() -> None:
        await asyncio.sleep(0.01)
        recorder.restore.notice()

    recorder = Recorder()
    recorder.followers["ips"].on_catch_up = notice_later
    recorder.restore.pause()
    assert await recorder.until_resumed() == [*RESOURCES, "restored"]


async def test_a_restore_during_the_lists_repeats_them() -> None:
    class RestoredTwice(Recorder):
        async def relist(self, resource: str) -> None:
            await super().relist(resource)
            if self.steps == list(RESOURCES):
                self.restore.notice()

    recorder = RestoredTwice()
    recorder.restore.notice()
    assert await recorder.until_resumed() == [*RESOURCES, *RESOURCES, "restored"]


async def test_a_kind_that_cannot_be_listed_is_named_and_stops_nothing_else() -> None:
    recorder = Recorder(max_pause=0.05)
    recorder.followers["ips"].on_catch_up = asyncio.Event().wait
    recorder.restore.notice()
    assert await recorder.until_resumed() == [["ips"], "restored"]
