"""Connections to one server, kept open from one request to the next. ``httptools`` reads the answers.

The controller sends two requests for each new pod. With aiohttp's session a request took four times as much CPU.
"""

from __future__ import annotations

import asyncio
import re
import socket
import ssl
from collections import deque
from collections.abc import Callable
from typing import Any, NamedTuple
from urllib.parse import quote, urlsplit

import aiohappyeyeballs
import aiohttp
import httptools

KEPT_FOR = 30.0  # seconds without a request; the API server closes such a connection after 90
# TLS handshakes at a time. On a starved node dozens would all time out, at each retry too, and keep the loop from answering probes.
HANDSHAKES = 4
_REPEATABLE = frozenset({"GET", "PUT", "DELETE"})  # idempotent methods


class Answer(NamedTuple):
    status: int
    retry_after: str
    body: bytes


class _Connection(asyncio.Protocol):
    """One request at a time."""

    def __init__(self, closed: Callable[[_Connection], None]) -> None:
        self._closed = closed
        self._parser = httptools.HttpResponseParser(self)
        self._answer: asyncio.Future[Answer] | None = None
        self._retry_after, self._body, self._has_length, self._began = "", list[bytes](), False, False
        self._loop = asyncio.get_running_loop()
        self._deadline = 0.0
        self._timer: asyncio.TimerHandle | None = None  # one for many requests: it may be due before the deadline
        self.reusable = True

    def ask(self, request: bytes, deadline: float) -> asyncio.Future[Answer]:
        """The answer fails with ``TimeoutError`` at *deadline*, a time of the event loop."""
        self._answer, self._deadline = self._loop.create_future(), deadline
        self._retry_after, self._body, self._has_length, self._began = "", [], False, False
        if self._timer is None or self._timer.when() > deadline:
            self._stop_timer()
            self._timer = self._loop.call_at(deadline, self._check_deadline, deadline)
        self._transport.write(request)
        return self._answer

    def close(self) -> None:
        self.reusable = False
        self._stop_timer()
        self._transport.abort()

    def _check_deadline(self, due_at: float) -> None:
        self._timer = None
        if self._deadline <= due_at:
            self._fail(TimeoutError())
        elif self._answer and not self._answer.done():
            self._timer = self._loop.call_at(self._deadline, self._check_deadline, self._deadline)

    def _stop_timer(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None

    # the transport calls

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport

    def data_received(self, data: bytes) -> None:
        if self._answer is None or self._answer.done():  # nobody asked
            self.close()
            return
        try:
            self._parser.feed_data(data)
        except httptools.HttpParserError as error:
            self._fail(aiohttp.ClientPayloadError(f"its answer is no HTTP: {error}"))
            self.close()

    def connection_lost(self, exc: Exception | None) -> None:
        self.reusable = False
        self._stop_timer()
        if self._began and not self._has_length and exc is None:  # then the end of the connection is that of the answer
            self._finish()
        self._fail(aiohttp.ClientPayloadError("") if self._began else exc or aiohttp.ServerDisconnectedError())
        self._closed(self)

    # the parser calls

    def on_header(self, name: bytes, value: bytes) -> None:
        match name.lower():
            case b"content-length" | b"transfer-encoding":
                self._has_length = True
            case b"retry-after":
                self._retry_after = value.decode("latin-1")

    def on_headers_complete(self) -> None:
        self._began = self._parser.get_status_code() >= 200

    def on_body(self, data: bytes) -> None:
        self._body.append(data)

    def on_message_complete(self) -> None:
        if self._began:  # else the server only says that it goes on
            self.reusable &= self._parser.should_keep_alive()
            self._finish()

    def _finish(self) -> None:
        if self._answer and not self._answer.done():
            self._answer.set_result(Answer(self._parser.get_status_code(), self._retry_after, b"".join(self._body)))
        self._body = []

    def _fail(self, error: Exception) -> None:
        if self._answer and not self._answer.done():
            self._answer.set_exception(error)


class PacedConnector(aiohttp.TCPConnector):
    """aiohttp's connector, which opens at most ``HANDSHAKES`` connections at a time. The timeout of each starts with its turn."""

    def __init__(self, **options: Any) -> None:
        super().__init__(**options)
        self._handshakes = asyncio.Semaphore(HANDSHAKES)

    async def connect(self, *arguments: Any, **options: Any) -> aiohttp.connector.Connection:
        async with self._handshakes:
            return await super().connect(*arguments, **options)


class Connections:
    """A pool of connections to the server of *url*. *headers* are sent with each request. Use it in one event loop."""

    def __init__(
        self,
        url: str,
        headers: dict[str, str],
        *,
        tls: ssl.SSLContext | None = None,
        server_name: str | None = None,
        socket_factory: Callable[[Any], socket.socket] | None = None,
    ) -> None:
        parts = urlsplit(url)
        self._host, self._port = parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80)
        self._tls = (tls or ssl.create_default_context()) if parts.scheme == "https" else None
        self._server_name = (server_name or self._host) if self._tls else None
        self._socket_factory = socket_factory
        self._path = parts.path.rstrip("/")
        self._headers = "".join(f"{name}: {value}\r\n" for name, value in {"Host": parts.netloc, **headers}.items())
        self._idle: deque[tuple[float, _Connection]] = deque()  # since when
        self._open: set[_Connection] = set()
        self._handshakes = asyncio.Semaphore(HANDSHAKES)
        self._timer: asyncio.TimerHandle | None = None

    async def ask(
        self,
        method: str,
        path: str,
        headers: dict[str, str],
        body: bytes | None = None,
        *,
        within: float,
        allowed: Callable[[], bool] = lambda: True,
    ) -> Answer:
        """*path* may have a query. *within* is in seconds. Nothing is sent unless *allowed* says so at the last moment.

        Raises ``PermissionError`` if it does not, and ``OSError``, ``TimeoutError`` or ``aiohttp.ClientError`` if there is no answer.
        """
        deadline = asyncio.get_running_loop().time() + within
        more = "".join([f"{name}: {value}\r\n" for name, value in headers.items()])
        length = "" if body is None else f"Content-Length: {len(body)}\r\n"
        quoted = quote(path, safe=_SAFE) if _NEEDS_QUOTING.search(path) else path
        head = f"{method} {self._path}{quoted} HTTP/1.1\r\n{self._headers}{more}{length}\r\n"
        request = head.encode("latin-1") + (body or b"")
        connection = self._take()
        if connection and method in _REPEATABLE:
            try:
                return await self._exchange(connection, request, deadline, allowed)
            except (aiohttp.ServerDisconnectedError, ConnectionError):
                connection = None  # it was about to be closed
        return await self._exchange(connection or await self._connect(deadline), request, deadline, allowed)

    async def _exchange(self, connection: _Connection, request: bytes, deadline: float, allowed: Callable[[], bool]) -> Answer:
        try:
            if not allowed():
                raise PermissionError("the right to write ended before the request was sent")
            answer = await connection.ask(request, deadline)
        except BaseException:
            connection.close()
            raise
        if connection.reusable:
            self._keep(connection)
        else:
            connection.close()
        return answer

    def _take(self) -> _Connection | None:
        while self._idle:
            _, connection = self._idle.pop()  # the one that was used last
            if connection.reusable:
                return connection
        return None

    def _keep(self, connection: _Connection) -> None:
        loop = asyncio.get_running_loop()
        self._idle.append((loop.time(), connection))
        if self._timer is None:
            self._timer = loop.call_later(KEPT_FOR, self._close_idle)

    def _close_idle(self) -> None:
        loop = asyncio.get_running_loop()
        while self._idle and self._idle[0][0] <= loop.time() - KEPT_FOR:
            self._idle.popleft()[1].close()
        self._timer = loop.call_at(self._idle[0][0] + KEPT_FOR, self._close_idle) if self._idle else None

    async def _connect(self, deadline: float) -> _Connection:
        loop = asyncio.get_running_loop()
        try:
            async with asyncio.timeout_at(deadline):
                addresses = await loop.getaddrinfo(self._host, self._port, type=socket.SOCK_STREAM)
                connected = await aiohappyeyeballs.start_connection(
                    addresses, happy_eyeballs_delay=0.25, interleave=1, socket_factory=self._socket_factory
                )
                try:
                    await self._handshakes.acquire()
                except BaseException:
                    connected.close()
                    raise
                try:
                    _, connection = await loop.create_connection(
                        lambda: _Connection(self._open.discard), sock=connected, ssl=self._tls, server_hostname=self._server_name
                    )
                finally:
                    self._handshakes.release()
        except TimeoutError as error:
            raise aiohttp.ConnectionTimeoutError from error
        self._open.add(connection)
        return connection

    def close(self) -> None:
        if self._timer:
            self._timer.cancel()
            self._timer = None
        for connection in [*self._open]:
            connection.close()
        self._idle.clear()


_SAFE = "/?&=:@!$'()*+,;%~"  # what a path and its query keep as it is
_NEEDS_QUOTING = re.compile(rf"[^A-Za-z0-9_.\-{re.escape(_SAFE)}]")
