"""relay.py HOST PORT: passes on each connection to the listening socket on standard input, which may be of another network namespace."""

import asyncio
import socket
import sys
from contextlib import closing, suppress


async def copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError), closing(writer):
        while data := await reader.read(1 << 16):
            writer.write(data)
            await writer.drain()


async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError), closing(writer):
        far_reader, far_writer = await asyncio.open_connection(sys.argv[1], sys.argv[2])
        await asyncio.gather(copy(reader, far_writer), copy(far_reader, writer))


async def main() -> None:
    await (await asyncio.start_server(relay, sock=socket.socket(fileno=0))).serve_forever()


if __name__ == "__main__":
    asyncio.run(main())
