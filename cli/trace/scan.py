"""Reads a large table of OVN row by row. Decoded at once, as ``transact`` does it, the rows take ten times the memory of their text."""

from __future__ import annotations

import asyncio
from collections.abc import Iterator, Mapping
from typing import Any

import msgspec

from ovnloom.core.ovn.jsonrpc import READ
from ovnloom.core.ovn.remote import TIMEOUT, Tls, connect, endpoints, send


class _Result(msgspec.Struct):
    rows: list[msgspec.Raw]


class _Reply(msgspec.Struct):
    result: tuple[_Result]


_decode_reply = msgspec.json.Decoder(_Reply).decode


async def scan(remote: str, database: str, selection: Mapping[str, object], tls: Tls | None) -> Iterator[dict[str, Any]]:
    """Returns the rows of one ``select`` as the first server that answers sends them (RFC 7047, 5.2.2). Raises ``ConnectionError``."""
    reasons = []
    for endpoint in endpoints(remote):
        try:
            async with asyncio.timeout(TIMEOUT):
                reply = await _ask(endpoint, database, selection, tls)
        except (OSError, msgspec.ValidationError) as error:
            reasons.append(f"{endpoint}: {str(error) or 'no answer'}")
        else:
            return map(msgspec.json.decode, reply.result[0].rows)
    raise ConnectionError("; ".join(reasons))


async def _ask(endpoint: str, database: str, selection: Mapping[str, object], tls: Tls | None) -> _Reply:
    reader, writer = await connect(endpoint, tls)
    try:
        send(writer, method="transact", params=[database, selection], id=0)
        text = bytearray()
        while received := await reader.read(READ):
            text += received
            if text.endswith(b"}") and (reply := _complete(bytes(text))):
                return reply
        raise ConnectionResetError("the server closed the connection")
    finally:
        writer.close()


def _complete(text: bytes) -> _Reply | None:
    """Returns ``None`` if *text* is only the beginning of a reply. Raises ``msgspec.ValidationError`` if the server refuses."""
    try:
        return _decode_reply(text)
    except msgspec.ValidationError:
        raise
    except msgspec.DecodeError:
        return None
