"""JSON-RPC to a database or daemon of OVN, without a session. Remotes are written as in OVN: ``ssl:HOST:PORT,…``, ``unix:PATH``."""

from __future__ import annotations

import asyncio
import ssl
from collections.abc import AsyncGenerator, Mapping, Sequence
from contextlib import aclosing
from typing import Any

import msgspec
import structlog

from ovnloom.core.base.tls_errors import CLOSED, explained
from ovnloom.core.ovn.jsonrpc import READ, BadMessage, Frames
from ovnloom.core.ovn.jsonrpc import Tls as Tls

log = structlog.get_logger()

TIMEOUT = 5.0  # seconds for one server to answer
FIRST_PAUSE, LAST_PAUSE = 0.5, 4.0  # seconds between two rounds over all servers


def endpoints(remote: str) -> list[str]:
    """The single remotes in *remote*. Raises ``ValueError`` if one is malformed."""
    remotes = [part.strip() for part in remote.split(",") if part.strip()]
    for endpoint in remotes:
        scheme, _, rest = endpoint.partition(":")
        good = bool(rest) if scheme == "unix" else scheme in ("tcp", "ssl") and rest.rpartition(":")[2].isdigit()
        if not good:
            raise ValueError(f"{endpoint!r} is no remote such as unix:/run/ovn/ovnnb_db.sock, tcp:10.0.0.1:6641 or ssl:10.0.0.1:6641")
    if not remotes:
        raise ValueError("no remote is given")
    return remotes


async def fetch_schema(remote: str, database: str, tls: Tls | None) -> dict[str, Any]:
    """The schema of *database* from the first server that answers. Waits until one does, and logs each new reason."""
    pause, logged = FIRST_PAUSE, list[str]()
    while True:
        reasons = []
        for endpoint in endpoints(remote):
            try:
                return await served_schema(endpoint, database, tls)
            except (OSError, TimeoutError, BadMessage) as error:
                reasons.append(f"{endpoint}: {str(error) or 'no answer'}")
        if reasons != logged:
            log.warning("ovsdb.unreachable", database=database, reasons=reasons)
            logged = reasons
        await asyncio.sleep(pause)
        pause = min(2 * pause, LAST_PAUSE)


async def transact(remote: str, database: str, operations: Sequence[Mapping[str, Any]], tls: Tls | None) -> list[dict[str, Any]]:
    """Sends one transaction (RFC 7047, 4.1.3) to the first server that answers, and returns its results. Raises ``ConnectionError``."""
    reasons = []
    for endpoint in endpoints(remote):
        try:
            async with asyncio.timeout(TIMEOUT):
                answer: list[dict[str, Any]] = await _ask(endpoint, "transact", [database, *operations], tls)
        except (OSError, TimeoutError, BadMessage) as error:
            reasons.append(f"{endpoint}: {str(error) or 'no answer'}")
            continue
        if faults := [result for result in answer if result and "error" in result]:
            raise ConnectionError(f"{endpoint} refuses: {faults[0]}")
        return answer
    raise ConnectionError("; ".join(reasons))


async def control(socket: str, command: str, *arguments: str) -> str:
    """The answer of a daemon to *command* at its control *socket* (a path), as ``ovs-appctl`` prints it. Raises ``ConnectionError``."""
    try:
        async with asyncio.timeout(TIMEOUT):
            reply = await _request(f"unix:{socket}", command, arguments, None)
    except TimeoutError:
        raise ConnectionError("it does not answer") from None
    except BadMessage as error:
        raise ConnectionError(f"it answers {error}") from None
    except OSError as error:
        raise ConnectionError(f"it cannot be reached: {error.strerror or error}") from None
    if reply.get("error") is not None:
        raise ConnectionError(str(reply["error"]).strip())
    return str(reply.get("result") or "").strip()


async def served_schema(endpoint: str, database: str, tls: Tls | None) -> dict[str, Any]:
    """The schema that one server has for *database*. Raises ``OSError`` or ``BadMessage``, which say why there is none."""
    async with asyncio.timeout(TIMEOUT):
        schema: dict[str, Any] = await _ask(endpoint, "get_schema", [database], tls)
    return schema


async def _ask(endpoint: str, method: str, params: Sequence[Any], tls: Tls | None) -> Any:
    try:
        reply = await _request(endpoint, method, params, tls)
    except ssl.SSLError as error:
        raise ConnectionError(explained(error)) from error
    except (BrokenPipeError, ConnectionResetError) as error:
        if endpoint.startswith("ssl:"):
            raise ConnectionError(CLOSED) from error
        raise
    if reply.get("error") is not None or reply.get("result") is None:
        raise ConnectionError(f"it does not serve {params[0]}: {reply.get('error')}")
    return reply["result"]


async def _request(endpoint: str, method: str, params: Sequence[Any], tls: Tls | None) -> dict[str, Any]:
    reader, writer = await connect(endpoint, tls)
    try:
        send(writer, method=method, params=params, id=0)
        async with aclosing(messages(reader, writer)) as replies:
            return await anext(replies)
    finally:
        writer.close()


def send(writer: asyncio.StreamWriter, **message: Any) -> None:
    """Queues one JSON-RPC message."""
    writer.write(msgspec.json.encode(message))


async def messages(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> AsyncGenerator[dict[str, Any], None]:
    """The JSON-RPC messages of a connection, except echo requests (RFC 7047, 4.1.11), which it answers.

    It ends only by raising ``ConnectionResetError``, another ``OSError``, or ``BadMessage``.
    """
    frames = Frames()
    while True:
        while (message := frames.next()) is not None:
            if not isinstance(message, dict):
                raise BadMessage("something that is not JSON-RPC")
            if message.get("method") == "echo":
                send(writer, id=message.get("id"), result=message.get("params"), error=None)
            else:
                yield message
        if not (received := await reader.read(READ)):
            raise ConnectionResetError("the server closed the connection")
        frames.feed(received)


async def connect(endpoint: str, tls: Tls | None) -> tuple[asyncio.StreamReader, asyncio.StreamWriter]:
    """Opens a connection to one server, such as ``ssl:10.0.0.1:6641``. Raises ``OSError``."""
    scheme, _, rest = endpoint.partition(":")
    if scheme == "unix":
        return await asyncio.open_unix_connection(rest)
    host, _, port = rest.rpartition(":")
    return await asyncio.open_connection(host.strip("[]"), int(port), ssl=_context(tls) if scheme == "ssl" else None)


def _context(tls: Tls | None) -> ssl.SSLContext:
    """As in OVN, the server's certificate must be signed by the authority, and its name is not checked."""
    if tls is None:
        raise ValueError("an ssl: remote needs key, certificate and authority")
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
    context.check_hostname = False
    context.load_verify_locations(tls.ca)
    context.load_cert_chain(tls.certificate, tls.key)
    return context
