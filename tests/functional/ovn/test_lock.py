"""Who holds the database's lock writes; who was robbed of it does not, and does not rob back."""

from __future__ import annotations

import asyncio

import pytest

from ovnloom.core.ovn.committer import CommitStatus
from ovnloom.core.ovn.connection import Idl
from ovnloom.core.ovn.keys import RowKey
from tests.functional.ovn.conftest import Open
from tests.functional.ovn.words import SWITCH, commit, done, make, until
from tests.functional.ovn_server import Ovn

pytestmark = pytest.mark.ovn


async def test_nothing_is_written_before_the_lock_is_taken(nb: Ovn, connect: Open) -> None:
    session = await connect(nb.remote("nb"), lock="ovnloom")
    assert not session.locked
    assert (await commit(session, *make("Logical_Switch", {"name": "s"}))).status is CommitStatus.NOT_LOCKED
    assert session.requests == 0
    await session.take_lock()
    await session.wait_until_usable()
    await done(session, *make("Logical_Switch", {"name": "s"}))


async def test_a_thief_silences_the_old_leader(nb: Ovn, connect: Open) -> None:
    old, new = [await connect(nb.remote("nb"), lock="ovnloom") for _ in range(2)]
    heard: list[bool] = []
    old.on_lock(heard.append)
    await old.take_lock()
    await new.take_lock()
    await until(lambda: not old.locked)
    assert heard == [True, False]
    assert (await commit(old, *make("Logical_Switch", {"name": "s"}))).status is CommitStatus.NOT_LOCKED
    await done(new, *make("Logical_Switch", {"name": "t"}))
    assert [row["name"] for row in new.replica.table("Logical_Switch").values()] == ["t"]


async def test_the_server_refuses_who_does_not_know_yet(nb: Ovn, connect: Open) -> None:
    """The theft and the old leader's commit cross: the assertion in the transaction decides."""
    old, new = [await connect(nb.remote("nb"), lock="ovnloom") for _ in range(2)]
    await old.take_lock()
    results = []
    for number in range(20):
        theft = asyncio.create_task(new.take_lock())
        outcome = (await commit(old, *make("Logical_Switch", {"name": f"s{number}"}))).status
        await theft
        results.append(outcome)
        await done(new, *make("Logical_Router", {"name": f"r{number}"}))  # after it in the server's order
        present = new.replica.by_key(RowKey("Logical_Switch", f"s{number}")) is not None
        assert present is (outcome is CommitStatus.COMMITTED)
        await until(lambda: not old.locked)
        await old.take_lock()
        await until(lambda: not new.locked)
    assert set(results) <= {CommitStatus.COMMITTED, CommitStatus.NOT_LOCKED}


async def test_the_lock_does_not_come_back_by_itself(nb: Ovn, connect: Open) -> None:
    old, new = [await connect(nb.remote("nb"), lock="ovnloom") for _ in range(2)]
    await old.take_lock()
    await new.take_lock()
    await until(lambda: not old.locked)
    await new.stop()
    third = await connect(nb.remote("nb"))
    await done(third, *make("Logical_Switch", {"name": "s"}))
    await until(lambda: old.replica.by_key(SWITCH) is not None)
    assert not old.locked
    await old.take_lock()
    await done(old, *make("Logical_Switch", {"name": "t"}))


async def test_a_dropped_lock(nb: Ovn, connect: Open) -> None:
    session = await connect(nb.remote("nb"), lock="ovnloom")
    await session.take_lock()
    await session.drop_lock()
    assert not session.locked
    assert (await commit(session, *make("Logical_Switch", {"name": "s"}))).status is CommitStatus.NOT_LOCKED


@pytest.mark.parametrize("steps", [("take", "take"), ("take", "drop", "take"), ("take", "drop", "take", "drop", "take")])
async def test_who_changes_his_mind_before_the_answer(nb: Ovn, connect: Open, steps: tuple[str, ...]) -> None:
    """The server refuses a second request of one connection: it must not be sent, and the first not be forgotten."""
    session = await connect(nb.remote("nb"), lock="ovnloom")

    def at_once(idl: Idl) -> None:
        for step in steps:
            (idl.take_lock if step == "take" else idl.drop_lock)()

    await session._do(at_once)
    async with asyncio.timeout(60):
        await session.wait_until_usable()
    await done(session, *make("Logical_Switch", {"name": "s"}))


@pytest.mark.parametrize("may_write", [True, False])
async def test_after_a_lost_connection_only_who_may_write_takes_it_again(nb: Ovn, connect: Open, may_write: bool) -> None:
    leading = [True]
    session = await connect(nb.remote("nb"), lock="ovnloom", may_write=lambda: leading[0])
    await session.take_lock()
    leading[0] = may_write
    resynced = asyncio.Event()
    session.on_reload(resynced.set)
    await asyncio.to_thread(nb.end, "nb")
    await asyncio.to_thread(nb.serve, "nb")
    async with asyncio.timeout(60):
        await resynced.wait()
    assert session.locked is may_write
    outcome = (await commit(session, *make("Logical_Switch", {"name": "s"}))).status
    assert outcome is (CommitStatus.COMMITTED if may_write else CommitStatus.NOT_LOCKED)
