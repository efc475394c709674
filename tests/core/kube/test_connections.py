"""Connections to a server that answers as HTTP allows it, or does not."""

from __future__ import annotations

import asyncio
import socket
import ssl
import subprocess
from collections.abc import AsyncIterator, Awaitable, Callable
from contextlib import asynccontextmanager, suppress
from pathlib import Path

import aiohttp
import pytest

from ovnloom.core.kube import connections
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import ApiError, Client
from ovnloom.core.kube.connections import HANDSHAKES, Connections
from ovnloom.core.process.listen import NEW_KEY

LENGTH = b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok"


class Server:
    """Answers each request with the next of *answers*; ``None`` closes the connection."""

    def __init__(self, *answers: bytes | None) -> None:
        self.answers, self.heard, self.opened = iter(answers), list[bytes](), 0
        self.to_all: Callable[[bytes], Awaitable[None]] | None = None

    async def talk(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        self.opened += 1
        self.writer = writer
        with suppress(asyncio.IncompleteReadError, ConnectionError):
            while True:
                self.heard.append(await reader.readuntil(b"\r\n\r\n"))
                answer = next(self.answers, None)
                if answer is None:
                    break
                writer.write(answer)
                if b"Connection: close" in answer:
                    break
        writer.close()


@asynccontextmanager
async def serving(*answers: bytes | None) -> AsyncIterator[tuple[Server, Connections]]:
    server = Server(*answers)
    listener = await asyncio.start_server(server.talk, "127.0.0.1", 0)
    made = Connections(f"http://127.0.0.1:{listener.sockets[0].getsockname()[1]}/prefix", {"Accept": "application/json"})
    try:
        yield server, made
    finally:
        made.close()
        listener.close()
        await listener.wait_closed()


async def ask(made: Connections, method: str = "GET", path: str = "/") -> tuple[int, bytes]:
    status, _, body = await made.ask(method, path, {}, within=5)
    return status, body


@pytest.mark.parametrize(
    "answer",
    [
        LENGTH,
        b"HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n1\r\no\r\n1\r\nk\r\n0\r\n\r\n",
        b"HTTP/1.1 200 OK\r\nConnection: close\r\n\r\nok",
        b"HTTP/1.1 103 Early Hints\r\nLink: x\r\n\r\n" + LENGTH,
    ],
    ids=["length", "chunks", "until the end", "after a hint"],
)
async def test_an_answer_of_any_form_is_read(answer: bytes) -> None:
    async with serving(answer) as (_, made):
        assert await ask(made) == (200, b"ok")


async def test_requests_one_after_the_other_share_a_connection() -> None:
    async with serving(LENGTH, LENGTH, LENGTH) as (server, made):
        for _ in range(3):
            await ask(made, "PATCH")
        assert (server.opened, len(server.heard)) == (1, 3)


async def test_a_connection_that_was_closed_meanwhile_costs_nobody_an_answer() -> None:
    async with serving(LENGTH, None, LENGTH) as (server, made):
        await ask(made)
        assert await ask(made) == (200, b"ok")  # the second answer never came, so it was sent again
        assert server.opened == 2


async def test_what_may_have_been_done_is_not_sent_again() -> None:
    async with serving(LENGTH, None, LENGTH) as (server, made):
        await ask(made)
        with pytest.raises((aiohttp.ServerDisconnectedError, ConnectionError)):
            await ask(made, "POST")
        assert len(server.heard) == 2


async def test_a_connection_on_which_something_came_unasked_is_not_used_again() -> None:
    async with serving(LENGTH, LENGTH) as (server, made):
        await ask(made)
        server.writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nother")
        await server.writer.drain()
        await asyncio.sleep(0.05)
        assert await ask(made, "POST") == (200, b"ok")
        assert server.opened == 2


async def test_an_answer_that_comes_too_late_is_not_taken_for_the_next() -> None:
    async with serving(b"", LENGTH) as (server, made):
        with pytest.raises(TimeoutError):
            await made.ask("GET", "/", {}, within=0.05)
        assert await ask(made) == (200, b"ok")
        assert server.opened == 2


async def test_each_request_on_a_connection_has_its_own_deadline() -> None:
    async with serving(LENGTH, b"") as (server, made):
        await made.ask("GET", "/", {}, within=3600)
        with pytest.raises(TimeoutError):
            await made.ask("POST", "/", {}, within=0.05)
        assert server.opened == 1
    async with serving(LENGTH, b"") as (server, made):
        await made.ask("GET", "/", {}, within=0.5)
        waiting = asyncio.create_task(made.ask("POST", "/", {}, within=0.8))
        started = asyncio.get_running_loop().time()
        with pytest.raises(TimeoutError):
            await waiting
        assert asyncio.get_running_loop().time() >= started + 0.79 and server.opened == 1


async def test_a_large_answer_is_whole_although_tls_ends_right_after_it(tmp_path: Path) -> None:
    words = ["openssl", "req", "-x509", *NEW_KEY, "-subj", "/CN=api", "-addext", "subjectAltName=IP:127.0.0.1"]
    await asyncio.to_thread(subprocess.run, [*words, "-keyout", "key", "-out", "cert"], cwd=tmp_path, check=True, capture_output=True)
    tls = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    tls.load_cert_chain(tmp_path / "cert", tmp_path / "key")
    body = bytes(range(5)) * 500_000

    def answer_and_close() -> None:
        with tls.wrap_socket(listener.accept()[0], server_side=True) as accepted:
            accepted.recv(4096)
            accepted.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n%b" % (len(body), body))

    with socket.create_server(("127.0.0.1", 0)) as listener:
        made = Connections(f"https://127.0.0.1:{listener.getsockname()[1]}", {}, tls=ssl.create_default_context(cafile=tmp_path / "cert"))
        _, (status, received) = await asyncio.gather(asyncio.to_thread(answer_and_close), ask(made))
        made.close()
    assert status == 200 and received == body


@pytest.mark.parametrize("answer", [b"SSH-2.0-OpenSSH_9.2\r\n", b"HTTP/1.1 200 OK\r\nContent-Length: 9\r\nConnection: close\r\n\r\nok"])
async def test_what_is_no_whole_answer_is_an_error(answer: bytes) -> None:
    async with serving(answer) as (_, made):
        with pytest.raises(aiohttp.ClientPayloadError):
            await ask(made)


async def test_a_name_cannot_become_a_header() -> None:
    async with serving(LENGTH) as (server, made):
        await ask(made, path="/api/v1/pods/a b\r\nX-Remote-User: admin?limit=1")
        assert server.heard[0].startswith(b"GET /prefix/api/v1/pods/a%20b%0D%0AX-Remote-User:%20admin?limit=1 HTTP/1.1\r\n")


async def test_a_connection_that_nobody_uses_is_closed(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(connections, "KEPT_FOR", 0.05)
    async with serving(LENGTH, LENGTH) as (server, made):
        await ask(made)
        async with asyncio.timeout(60):
            await server.writer.wait_closed()
        await ask(made)
        assert server.opened == 2


@pytest.mark.parametrize("verb", ["list", "watch"])
async def test_only_a_few_handshakes_run_at_a_time(verb: str) -> None:
    waiting, counts = list[asyncio.StreamWriter](), list[int]()

    async def refuse_later(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        await reader.read(1)  # of the ClientHello
        waiting.append(writer)
        counts.append(len(waiting))
        await asyncio.sleep(0.1)
        waiting.remove(writer)
        writer.close()

    server, path = await asyncio.start_server(refuse_later, "127.0.0.1", 0), "/api/v1/pods"
    async with server, Client(Access(f"https://127.0.0.1:{server.sockets[0].getsockname()[1]}")) as client:
        calls = [client.request("GET", path) if verb == "list" else anext(client.watch(path, {})) for _ in range(20)]
        errors = await asyncio.gather(*calls, return_exceptions=True)
    assert all(isinstance(error, ApiError) for error in errors)
    assert len(counts) >= 20 and max(counts) <= HANDSHAKES
