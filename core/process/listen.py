"""Listens for HTTP: addresses, limits for connections, and the certificate."""

from __future__ import annotations

import asyncio
import contextlib
import socket
import ssl
import subprocess
import tempfile
from collections.abc import AsyncIterator, Callable, Sequence
from functools import partial
from pathlib import Path
from typing import NamedTuple, TypeAlias

from aiohttp import web

IP_FREEBIND = 15  # linux/in.h; Python has no name for it
NEW_KEY = ("-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:prime256v1", "-nodes")
MAX_CONNECTIONS = 256  # each needs memory, and anybody who reaches the port can open some
MAX_PER_ADDRESS = 32
IDLE = 30.0  # seconds after an answer until a connection is closed
HANDSHAKE = 10.0  # seconds
PAUSE = 0.1  # seconds, after ``accept`` failed

Tls: TypeAlias = ssl.SSLContext | Callable[[], ssl.SSLContext] | None


@contextlib.asynccontextmanager
async def serving(application: web.Application, port: int, addresses: Sequence[str] = (), tls: Tls = None) -> AsyncIterator[None]:
    """Serves *application* at *port* of *addresses*; without any, of all that the machine has. Raises ``OSError``.

    *tls* may be a function that returns the context for each new connection.

    The machine need not have the addresses yet: after a boot an IPv6 address is not usable at once. The limits do not apply to connections
    from this machine, because the kubelet's probes must always get through.
    """
    runner = web.AppRunner(application, access_log=None, shutdown_timeout=1.0, keepalive_timeout=IDLE)
    await runner.setup()
    assert runner.server
    async with contextlib.AsyncExitStack() as stack:
        stack.push_async_callback(runner.cleanup)
        listeners = [stack.enter_context(_listener(address, port)) for address in addresses or _everywhere()]
        for listener in listeners:
            stack.push_async_callback(_end, asyncio.create_task(_accept(listener, runner.server, tls)))
        yield


async def _end(task: asyncio.Task[None]) -> None:
    task.cancel()
    await asyncio.gather(task, return_exceptions=True)


def _everywhere() -> Sequence[str]:
    try:
        socket.socket(socket.AF_INET6).close()
    except OSError:  # the kernel was started without IPv6
        return ("0.0.0.0",)
    return ("0.0.0.0", "::")


def _listener(address: str, port: int) -> socket.socket:
    made = socket.socket(_family(address))
    try:
        made.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        made.setsockopt(socket.IPPROTO_IP, IP_FREEBIND, 1)
        if made.family is socket.AF_INET6:
            made.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        made.bind((address, port))
        made.listen(128)
        made.setblocking(False)
    except OSError:
        made.close()
        raise
    return made


def _family(address: str) -> socket.AddressFamily:
    return socket.AF_INET6 if ":" in address else socket.AF_INET


async def _accept(listener: socket.socket, server: web.Server, tls: Tls) -> None:
    loop = asyncio.get_running_loop()
    opening: set[asyncio.Task[None]] = set()
    peers: dict[socket.socket, str] = {}  # the server's transports cannot be asked: those of TLS raise while they close

    def forget(connection: socket.socket, _: object) -> None:
        peers.pop(connection, None)

    while True:
        try:
            connection, peer = await loop.sock_accept(listener)
        except OSError:  # the caller has gone, or there is no file descriptor left
            await asyncio.sleep(PAUSE)
            continue
        peers = {other: address for other, address in peers.items() if other.fileno() >= 0}
        full = len(peers) >= MAX_CONNECTIONS or sum(address == peer[0] for address in peers.values()) >= MAX_PER_ADDRESS
        if full and not is_local(peer[0]):
            connection.close()
            continue
        peers[connection] = peer[0]
        context = tls() if callable(tls) else tls
        task = asyncio.create_task(_open(connection, server, context))
        opening.add(task)
        task.add_done_callback(opening.discard)
        if context and context.verify_mode is ssl.CERT_REQUIRED:  # who has shown a certificate does not count
            task.add_done_callback(partial(forget, connection))


async def _open(connection: socket.socket, server: web.Server, tls: ssl.SSLContext | None) -> None:
    loop = asyncio.get_running_loop()
    try:
        await loop.connect_accepted_socket(server, connection, ssl=tls, ssl_handshake_timeout=HANDSHAKE if tls else None)
    except OSError as error:  # who speaks no TLS, or not in time
        error.__traceback__ = None  # it would keep the connection's buffers, 256 kB, until the next garbage collection


def is_local(address: str) -> bool:
    """Whether this machine has *address*: only then can a socket be bound to it."""
    with socket.socket(_family(address)) as probe:
        try:
            probe.bind((address, 0))
        except OSError:
            return False
    return True


async def own_certificate() -> ssl.SSLContext:
    """A context with a new self-signed certificate, for callers that do not verify it. Raises ``OSError`` and ``CalledProcessError``."""
    identity = await asyncio.to_thread(self_signed, "ovnloom")
    return identity.server_context()


class Identity(NamedTuple):
    """A certificate and its key, as PEM."""

    certificate: bytes
    key: bytes

    def server_context(self) -> ssl.SSLContext:
        context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
        with tempfile.NamedTemporaryFile() as file:  # 0600; OpenSSL takes keys from files only
            file.write(self.certificate + self.key)
            file.flush()
            context.load_cert_chain(file.name)
        return context


def self_signed(host: str) -> Identity:
    """Makes a key, and a certificate for *host*."""
    with tempfile.TemporaryDirectory() as folder:
        words = ("openssl", "req", "-x509", *NEW_KEY, "-days", "3650", "-subj", "/CN=ovnloom", "-out", "tls.crt", "-keyout", "tls.key")
        subprocess.run((*words, "-addext", f"subjectAltName=DNS:{host}"), cwd=folder, check=True, capture_output=True)
        return Identity(Path(folder, "tls.crt").read_bytes(), Path(folder, "tls.key").read_bytes())
