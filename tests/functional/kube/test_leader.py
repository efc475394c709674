from __future__ import annotations

import asyncio
import json
import os
import signal
import subprocess
import sys
import time
from collections.abc import AsyncGenerator, AsyncIterator, Callable, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest

from ovnloom.core.kube.client import ApiError, Client, RequestType
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.leader import LEASES, ElectionTimes, Leader
from ovnloom.core.kube.writer import NotLeader, Writer
from tests.functional.apiserver import ApiServer
from tests.functional.kube.watching import PATIENCE, pod, until

pytestmark = pytest.mark.kube

SHORT = ElectionTimes(lease_duration=6.0, renew_deadline=4.0, retry_period=0.3)  # the API server may take its time to answer
STEADY = ElectionTimes(lease_duration=600.0, renew_deadline=300.0, retry_period=0.3)  # for whom no lease may run out
PATIENT = ElectionTimes(lease_duration=600.0, renew_deadline=300.0, retry_period=100.0)  # whoever waits for any of these fails
NAME = "kube-ovn-controller"


class Process:
    """A would-be leader, and what it was told."""

    def __init__(self, client: Client, namespace: str, identity: str, times: ElectionTimes = SHORT) -> None:
        self.told: list[str] = []
        self.leader = Leader(
            client, namespace, NAME, identity, started=lambda: self.told.append("started"), stopped=self._stopped, times=times
        )
        self._task: asyncio.Task[None] | None = None

    async def _stopped(self) -> None:
        assert not self.leader.may_write()
        self.told.append("stopped")

    @asynccontextmanager
    async def running(self) -> AsyncIterator[Process]:
        self._task = asyncio.create_task(self.leader.run())
        try:
            yield self
        finally:
            await self.end()

    async def end(self) -> None:
        assert self._task is not None
        self._task.cancel()
        with suppress(asyncio.CancelledError):
            await self._task


def lease(apiserver: ApiServer, namespace: str) -> dict[str, Any]:
    return dict(json.loads(apiserver.request("GET", LEASES.path(namespace, NAME)))["spec"])


async def test_a_released_lease_is_taken_without_waiting(client: Client, apiserver: ApiServer, namespace: str) -> None:
    first, second = Process(client, namespace, "first", PATIENT), Process(client, namespace, "second", PATIENT)
    async with first.running():
        await until(first.leader.may_write)
        async with second.running():
            await until(lambda: second.leader.holder == "first")
            assert (first.told, second.told) == (["started"], [])
            await first.end()
            await until(second.leader.may_write)
            assert (first.told, second.told) == (["started", "stopped"], ["started"])
            assert not first.leader.may_write()
            assert lease(apiserver, namespace)["leaseTransitions"] == 1
    assert "holderIdentity" not in lease(apiserver, namespace)


async def test_a_leader_renews(client: Client, apiserver: ApiServer, namespace: str) -> None:
    process = Process(client, namespace, "only", STEADY)
    async with process.running():
        await until(process.leader.may_write)
        before, deadline = lease(apiserver, namespace), process.leader.deadline
        await until(lambda: process.leader.deadline > deadline and lease(apiserver, namespace)["renewTime"] > before["renewTime"])
        after = lease(apiserver, namespace)
    assert (after["acquireTime"], after["leaseTransitions"]) == (before["acquireTime"], before["leaseTransitions"])
    assert process.told == ["started", "stopped"]


CONTENDER = """
import asyncio, sys, structlog
from ovnloom.core.kube.client import ApiError, Client, RequestType
from ovnloom.core.kube.leader import Leader, ElectionTimes

structlog.configure(logger_factory=structlog.PrintLoggerFactory(sys.stderr))

async def stopped(): print("stopped", leader.may_write(), flush=True)

async def main():
    global leader
    leader = Leader(Client.load(sys.argv[1]), sys.argv[2], sys.argv[3], "frozen", started=lambda: print("started", flush=True),
                    stopped=stopped, times=ElectionTimes(*map(float, sys.argv[4:])))
    await leader.run()

asyncio.run(main())
"""


def _spawn(kubeconfig: str, namespace: str) -> subprocess.Popen[str]:
    arguments = [kubeconfig, namespace, NAME, *(f"{t}" for t in (SHORT.lease_duration, SHORT.renew_deadline, SHORT.retry_period))]
    return subprocess.Popen([sys.executable, "-c", CONTENDER, *arguments], stdout=subprocess.PIPE, text=True, cwd=Path(__file__).parents[3])


@asynccontextmanager
async def contender(apiserver: ApiServer, namespace: str) -> AsyncIterator[tuple[subprocess.Popen[str], Callable[[], Any]]]:
    """Another process that wants to lead; yields it and its next line."""
    process = _spawn(str(apiserver.kubeconfig), namespace)
    out = process.stdout
    assert out is not None

    async def line() -> str:
        async with asyncio.timeout(PATIENCE):
            return (await asyncio.to_thread(out.readline)).strip()

    try:
        yield process, line
    finally:
        process.kill()
        process.wait()


async def test_a_frozen_leader_is_deposed_and_knows_it_when_it_wakes(client: Client, apiserver: ApiServer, namespace: str) -> None:
    heir = Process(client, namespace, "heir")
    async with contender(apiserver, namespace) as (frozen, line):
        assert await line() == "started"
        async with heir.running():
            await until(lambda: heir.leader.holder == "frozen")
            os.kill(frozen.pid, signal.SIGSTOP)
            silent = time.monotonic()
            await until(heir.leader.may_write)
            assert time.monotonic() - silent > SHORT.renew_deadline  # never before the frozen one had stopped by itself
            os.kill(frozen.pid, signal.SIGCONT)
            assert await line() == "stopped False"
            await asyncio.sleep(SHORT.retry_period * 2)
            assert heir.leader.may_write()
            assert lease(apiserver, namespace)["holderIdentity"] == "heir"


@pytest.mark.on_demand
async def test_a_leader_without_server_stops_in_time_and_writes_nothing(apiserver: ApiServer, namespace: str) -> None:
    async with Client.load(str(apiserver.kubeconfig)) as client:
        process = Process(client, namespace, "cut-off")
        async with process.running():
            await until(process.leader.may_write)
            apiserver.stop("kube-apiserver", kill=True)
            try:
                await until(lambda: process.told == ["started", "stopped"])
                writes = client.writes
                with pytest.raises(NotLeader):
                    await Writer(client, {}, process.leader.may_write).create(PODS, pod(namespace, "late"))
                assert client.writes <= writes + 1  # the next attempt at the lease
            finally:
                await asyncio.to_thread(apiserver.start, "kube-apiserver")
            await until(process.leader.may_write)
            assert process.told == ["started", "stopped", "started"]


class Moody(Client):
    """*mood*: ``""``, ``"deaf"`` (no renewal gets through), or the number of seconds by which an answer is late."""

    mood: str | float = ""

    async def request(self, method: str, path: str, **options: Any) -> bytes:
        if method == "PATCH" and self.mood == "deaf":
            raise ApiError(0, "Unreachable", "the test says so")
        answer = await super().request(method, path, **options)
        if method == "PATCH" and isinstance(self.mood, float):
            await asyncio.sleep(self.mood)
            self.mood = ""
        return answer


async def test_a_renewal_that_comes_too_late_begins_a_new_term(apiserver: ApiServer, namespace: str) -> None:
    """For a while it could not write: whatever was refused meanwhile, like the database's lock, is asked for anew."""
    async with Moody.load(str(apiserver.kubeconfig)) as client:
        process = Process(client, namespace, "late")
        async with process.running():
            await until(process.leader.may_write)
            client.mood = "deaf"
            await until(lambda: process.leader.deadline - time.monotonic() < 0.7)
            client.mood = 1.0
            await until(lambda: client.mood == "")
            await until(lambda: process.told == ["started", "stopped", "started"])
            assert process.leader.may_write()


class Slow(Client):
    """Its writes take *answer_time* seconds, or end with their timeout."""

    answer_time = 0.0
    granted = 0

    async def request(self, method: str, path: str, **options: Any) -> bytes:
        if method != "PATCH":
            return await super().request(method, path, **options)
        await asyncio.sleep(min(self.answer_time, options["within"]))
        if self.answer_time > options["within"]:
            raise ApiError(0, "Timeout", "the test says so")
        answer = await super().request(method, path, **options)
        self.granted += 1
        return answer


@pytest.mark.on_demand
async def test_a_slow_server_does_not_end_term_after_term(apiserver: ApiServer, namespace: str) -> None:
    """Answers take longer than a renewal may take. The leader learns that, and asks for a Lease that lasts long enough."""
    async with Slow.load(str(apiserver.kubeconfig)) as client:
        process = Process(client, namespace, "slow")
        async with process.running():
            await until(process.leader.may_write)
            client.answer_time = SHORT.renew_deadline / 2 + 0.1
            await until(lambda: process.told == ["started", "stopped", "started"])
            granted = client.granted
            await until(lambda: client.granted > granted + 3)
            assert process.told == ["started", "stopped", "started"]
            assert lease(apiserver, namespace)["leaseDurationSeconds"] > SHORT.lease_duration
            client.answer_time = 0.0


async def test_an_answer_that_is_lost_may_have_shortened_the_lease(apiserver: ApiServer, namespace: str) -> None:
    """The server was slow and is quick again. Others wait only for the shorter Lease that it has accepted."""
    async with Slow.load(str(apiserver.kubeconfig)) as client:
        process = Process(client, namespace, "slow")
        process.leader._answer_time = 100.0
        async with process.running():
            await until(process.leader.may_write)
            assert process.leader.deadline - time.monotonic() > SHORT.lease_duration
            process.leader._answer_time, client.answer_time = 0.0, 100.0
            asked = time.monotonic()
            await until(lambda: process.leader.deadline < asked + SHORT.lease_duration)
            client.answer_time = 0.0


async def test_a_robbed_leader_stops_at_once(client: Client, apiserver: ApiServer, namespace: str) -> None:
    process = Process(client, namespace, "robbed", PATIENT)
    async with process.running():
        await until(process.leader.may_write)
        robbery = {"spec": {"holderIdentity": "robber"}}
        apiserver.request("PATCH", LEASES.path(namespace, NAME), robbery, content_type="application/merge-patch+json")
        await until(lambda: process.told == ["started", "stopped"])
    assert lease(apiserver, namespace)["holderIdentity"] == "robber"  # it does not give back what is not its own


@pytest.mark.on_demand
@pytest.mark.parametrize("year", [1999, pytest.param(2199, marks=pytest.mark.on_demand)])
async def test_the_clock_of_the_holder_does_not_matter(client: Client, apiserver: ApiServer, namespace: str, year: int) -> None:
    """Its node's clock is years behind or ahead: it leads as long as it renews, and not for much longer."""
    path = LEASES.path(namespace, NAME)
    spec = {"holderIdentity": "skewed", "leaseDurationSeconds": 5, "renewTime": f"{year}-01-01T00:00:00.000000Z"}
    apiserver.request("POST", LEASES.path(namespace), {"metadata": {"name": NAME}, "spec": spec})
    heir = Process(client, namespace, "heir")
    async with heir.running():
        for second in range(1, 13):  # it renews for longer than its lease lasts
            await asyncio.sleep(0.5)
            renewal = {"spec": {"renewTime": f"{year}-01-01T00:00:{second:02}.000000Z"}}
            await asyncio.to_thread(apiserver.request, "PATCH", path, renewal, content_type="application/merge-patch+json")
            assert heir.told == []
        silent = time.monotonic()
        await until(heir.leader.may_write)
        assert time.monotonic() - silent > 4.5


async def test_a_note_on_the_lease_is_no_renewal(client: Client, apiserver: ApiServer, namespace: str) -> None:
    path, seen = LEASES.path(namespace, NAME), []
    spec = {"holderIdentity": "silent", "leaseDurationSeconds": 3}
    apiserver.request("POST", LEASES.path(namespace), {"metadata": {"name": NAME}, "spec": spec})
    heir = Process(client, namespace, "heir")
    heir.leader._on_seen = seen.append
    async with heir.running():
        await until(lambda: heir.leader.holder == "silent")
        began = time.monotonic()
        while not heir.leader.may_write():
            assert time.monotonic() - began < PATIENCE, "it waits for as long as somebody writes notes"
            note = {"metadata": {"annotations": {"example.com/note": f"{time.monotonic()}"}}}
            await asyncio.to_thread(apiserver.request, "PATCH", path, note, content_type="application/merge-patch+json")
            await asyncio.sleep(0.2)
    assert any("example.com/note" in lease.metadata.annotations for lease in seen if lease)


async def test_a_deleted_lease_is_made_again(client: Client, apiserver: ApiServer, namespace: str) -> None:
    process = Process(client, namespace, "only", STEADY)

    def held() -> bool:
        try:
            return bool(lease(apiserver, namespace)["holderIdentity"] == "only")
        except HTTPError:  # a renewal that was under way came before the end of the old one
            return False

    async with process.running():
        await until(process.leader.may_write)
        apiserver.request("DELETE", LEASES.path(namespace, NAME))
        await until(held)
        assert process.told == ["started"]


class Deaf(Client):
    """Its watches bring nothing."""

    async def watch(self, path: str, params: Mapping[str, str], **options: Any) -> AsyncGenerator[bytes, None]:
        await asyncio.Event().wait()
        yield b""


class Absent(Deaf, Moody):
    """Hears nothing, and answers come late."""


async def test_who_ends_during_a_renewal_releases_the_lease_too(apiserver: ApiServer, namespace: str) -> None:
    """Neither the answer nor the watch has come: the Lease is newer than this process knows."""
    async with Absent.load(str(apiserver.kubeconfig)) as client:
        process = Process(client, namespace, "ends", STEADY)
        async with process.running():
            await until(process.leader.may_write)
            before = lease(apiserver, namespace)["renewTime"]
            client.mood = PATIENCE * 2
            await until(lambda: lease(apiserver, namespace)["renewTime"] > before)
            client.mood = ""
        assert "holderIdentity" not in lease(apiserver, namespace)


@pytest.mark.on_demand
async def test_who_hears_nothing_robs_nobody_and_leads_in_the_end(client: Client, apiserver: ApiServer, namespace: str) -> None:
    first = Process(client, namespace, "first")
    async with first.running(), Deaf.load(str(apiserver.kubeconfig)) as deaf:
        await until(first.leader.may_write)
        second = Process(deaf, namespace, "second")
        async with second.running():
            await until(lambda: deaf.requests[RequestType("patch", "leases.coordination.k8s.io")])  # it believes that the first is silent
            await asyncio.sleep(SHORT.retry_period * 2)
            assert (first.told, second.told) == (["started"], [])
            await first.end()
            await until(second.leader.may_write)


async def test_of_many_one_leads(client: Client, namespace: str) -> None:
    processes = [Process(client, namespace, f"p{n}", STEADY) for n in range(5)]
    leading = set()
    for process in processes:
        process._task = asyncio.create_task(process.leader.run())
    for _ in processes:
        await until(lambda: sum(process.leader.may_write() for process in processes) == 1)
        [one] = [process for process in processes if process.leader.may_write()]
        leading.add(one.leader.identity)
        await one.end()
    assert len(leading) == 5


def test_terms_that_would_let_two_lead_are_refused() -> None:
    with pytest.raises(ValueError, match=r"lease_duration \(10 s\) must be longer than renew_deadline \(15 s\)"):
        ElectionTimes(lease_duration=10, renew_deadline=15)


def test_a_lease_is_never_longer_than_that_of_kubernetes() -> None:
    times = ElectionTimes()
    assert times.for_slow_server(0.5) == times
    assert times.for_slow_server(1.0) == ElectionTimes(lease_duration=8.0, renew_deadline=6.0, retry_period=1.0)
    assert times.for_slow_server(60.0) == ElectionTimes(lease_duration=15.0, renew_deadline=11.25, retry_period=1.0)


async def test_who_held_it_meanwhile_is_noticed_after_the_fact(client: Client, apiserver: ApiServer, namespace: str) -> None:
    process = Process(client, namespace, "only", STEADY)
    async with process.running():
        await until(process.leader.may_write)
        for spec in ({"holderIdentity": "other", "leaseTransitions": 1}, {"holderIdentity": None}):  # nothing else runs between these
            apiserver.request("PATCH", LEASES.path(namespace, NAME), {"spec": spec}, content_type="application/merge-patch+json")
        await until(lambda: process.told == ["started", "stopped", "started"])
        assert process.leader.may_write()
