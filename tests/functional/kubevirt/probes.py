"""A pod talks to a guest, and counts what is lost."""

from __future__ import annotations

import asyncio
import socket
import struct
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager

from tests.functional.controller.conftest import until
from tests.functional.kubevirt.cluster import RunningPod
from tests.functional.kubevirt.qemu import ECHO

INTERVAL = 0.01  # seconds between two probes
MOST_LOST = 100  # probes in one migration
PATIENCE = 240.0  # seconds


class Probes:
    """Numbered pings from a pod, and the same numbers through one TCP connection."""

    def __init__(self, pings: socket.socket, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self._pings, self._reader, self._writer = pings, reader, writer
        self.sent, self._echoed, self._answered = 0, 0, set[int]()

    async def send(self) -> None:
        while True:
            checksum = ~(0x0800 + self.sent) & 0xFFFF
            self._pings.send(struct.pack("!BBHHH", 8, 0, checksum, 0, self.sent))
            self._writer.write(struct.pack("!H", self.sent))
            self.sent += 1
            await asyncio.sleep(INTERVAL)

    async def receive_pings(self) -> None:
        while packet := await asyncio.get_running_loop().sock_recv(self._pings, 99):
            self._answered.add(int.from_bytes(packet[26:28], "big"))

    async def receive_stream(self) -> None:
        while True:
            assert await self._reader.readexactly(2) == struct.pack("!H", self._echoed)
            self._echoed += 1

    async def lost_since(self, first: int) -> tuple[int, int]:
        """How many pings were lost from number *first* until now, and the next number. Returns when later probes have been answered."""
        end = self.sent
        await until(lambda: self._echoed > end + 20 and end + 20 <= max(self._answered.copy()), PATIENCE, "the guest does not answer")
        return len(set(range(first, end)) - self._answered), end


@asynccontextmanager
async def probing(client: RunningPod, address: str) -> AsyncIterator[Probes]:
    connection = await client.inside(lambda: socket.create_connection((address, ECHO), PATIENCE))
    reader, writer = await asyncio.open_connection(sock=connection)
    with await client.inside(lambda: socket.socket(socket.AF_INET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.IPPROTO_ICMP)) as pings:
        pings.connect((address, 0))
        probes = Probes(pings, reader, writer)
        async with asyncio.TaskGroup() as group:
            tasks = [group.create_task(job) for job in (probes.send(), probes.receive_pings(), probes.receive_stream())]
            yield probes
            for task in tasks:
                task.cancel()
    writer.close()
