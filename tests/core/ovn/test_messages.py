"""The messages of a JSON-RPC connection, with the test as the server at the other end of a socket pair."""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import AsyncIterator

import pytest

from ovnloom.core.ovn.jsonrpc import BadMessage
from ovnloom.core.ovn.remote import messages, send

Stream = tuple[asyncio.StreamReader, asyncio.StreamWriter]


@pytest.fixture
async def streams() -> AsyncIterator[list[Stream]]:
    """The client's end and the server's."""
    ends = [await asyncio.open_connection(sock=end) for end in socket.socketpair()]
    yield ends
    for _, writer in ends:
        writer.close()
        await writer.wait_closed()


async def test_messages_may_be_cut_anywhere(streams: list[Stream]) -> None:
    first: dict[str, object] = {"a": ["}", '"', "\\", "ü{"], "b": {}}
    second: dict[str, object] = {"c": [[], {}]}
    wire = json.dumps(first, ensure_ascii=False).encode() + b"\n" + json.dumps(second).encode()
    for cut in range(1, len(wire)):
        reader = asyncio.StreamReader()
        reader.feed_data(wire[:cut])
        asyncio.get_running_loop().call_soon(reader.feed_data, wire[cut:])
        asyncio.get_running_loop().call_soon(reader.feed_eof)
        received = messages(reader, streams[0][1])
        assert [await anext(received), await anext(received)] == [first, second]
        with pytest.raises(ConnectionResetError):
            await anext(received)


@pytest.mark.parametrize("wire", [b'{"a": nonsense}', b"[1, 2]"])
async def test_anything_but_a_json_object_is_refused(streams: list[Stream], wire: bytes) -> None:
    client, (_, server) = streams
    server.write(wire)
    with pytest.raises(BadMessage):
        await anext(messages(*client))


async def test_an_echo_request_is_answered_and_not_passed_on(streams: list[Stream]) -> None:
    client, (requests, server) = streams
    send(server, method="echo", id="echo", params=[1])
    send(server, id=0, result={})
    assert await anext(messages(*client)) == {"id": 0, "result": {}}
    assert json.loads(await requests.read(1000)) == {"id": "echo", "result": [1], "error": None}
