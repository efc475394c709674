"""A TCP balancer before an API server, as before the masters of a cluster: while none of them runs it takes connections and closes them."""

from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager, suppress
from urllib.parse import urlsplit

from tests.functional.apiserver import ApiServer
from tests.functional.ports import free_port


@asynccontextmanager
async def balanced(server: ApiServer, is_cut: Callable[[], bool] = lambda: False) -> AsyncIterator[str]:
    """The kubeconfig of who asks *server* through a balancer. While *is_cut*, that closes new connections."""
    port, behind = free_port(), urlsplit(server.url).port

    async def carry(source: asyncio.StreamReader, target: asyncio.StreamWriter) -> None:
        with suppress(OSError):
            while data := await source.read(65536):
                target.write(data)
                await target.drain()
        target.close()

    async def serve(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        if is_cut():
            writer.close()
            return
        try:
            other, to_other = await asyncio.open_connection("127.0.0.1", behind)
        except OSError:
            writer.close()
            return
        with suppress(asyncio.CancelledError):  # the test is over
            await asyncio.gather(carry(reader, to_other), carry(other, writer))

    config = json.loads(server.kubeconfig.read_text())
    config["clusters"][0]["cluster"]["server"] = f"https://127.0.0.1:{port}"
    path = server.home / "kubeconfig-balanced"
    await asyncio.to_thread(path.write_text, json.dumps(config))
    async with await asyncio.start_server(serve, "127.0.0.1", port):
        yield str(path)
