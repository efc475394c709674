"""The agent's part for uplinks alone: it takes the NIC ``eth0`` over, and gives it back.

    python uplink_agent.py ENDPOINT FOLDER

forks such agents, which have no threads of a test. One order a line: the step at which the next one is killed. The answer is the signal.
An order that begins with ``exchanged`` lets NIC and bridge exchange their names.
"""

from __future__ import annotations

import asyncio
import os
import signal
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path

from ovnloom.core.desired.host_uplink import Uplink
from ovnloom.plugins.underlay.uplink import dbus
from ovnloom.plugins.underlay.uplink.uplinks import Uplinks
from ovnloom.sdk.switch.ovs import Switch
from tests.agent.wire import ask_api

PATIENCE = 90.0  # seconds: the machine may be busy with other tests
OFFICE = Uplink("office", "eth0", "br-office", frozenset({0, 10}))
EXCHANGED = "exchanged "


@asynccontextmanager
async def running(endpoint: str, folder: Path, on_step: Callable[[str], None] = lambda step: None) -> AsyncIterator[Uplinks]:
    switch = Switch(endpoint)
    made = Uplinks(switch, folder, ask_api, on_step)
    switch.start()
    task = asyncio.create_task(made.run())
    try:
        yield made
    finally:
        task.cancel()
        with suppress(asyncio.CancelledError):
            await task
        await switch.stop()


async def until(made: Uplinks, done: Callable[[], bool]) -> None:
    await asyncio.wait_for(made.changes.wait_until(done), PATIENCE)


async def _there_and_back(endpoint: str, folder: Path, order: str) -> None:
    last = order.removeprefix(EXCHANGED)

    def end(step: str) -> None:
        if step == last:
            os.kill(os.getpid(), signal.SIGKILL)

    async with running(endpoint, folder, end) as made:
        made.want([replace(OFFICE, exchange_names=order.startswith(EXCHANGED))])
        await until(made, lambda: "office" in made.reports)
        made.want([])
        await until(made, lambda: not made.reports)


def main(endpoint: str, folder: str) -> None:
    for line in sys.stdin:
        child = os.fork()
        if child == 0:
            os.dup2(2, 1)  # the answers are the parent's
            dbus.BUS = Path(folder, "no-bus")  # the machine's services belong to another network namespace
            with suppress(BaseException):
                asyncio.run(_there_and_back(endpoint, Path(folder), line.strip()))
            os._exit(0)
        print(os.WTERMSIG(os.waitpid(child, 0)[1]), flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
