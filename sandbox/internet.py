"""A stand-in for the Internet: a DNS server whose every response has a new address and a TTL of one second, and a web server at each.

The first label of a name changes that: ``fixed`` keeps its address, ``alias`` is a CNAME for ``edge.cdn.test``, ``big`` has 200 addresses.
It runs in the namespace of the nodes' default gateway, and the sandbox's CoreDNS forwards a few domains to it.
"""

from __future__ import annotations

import asyncio
import itertools
import socket
import struct
import sys
from collections.abc import Iterable
from contextlib import closing, suppress
from ipaddress import ip_network

from ovnloom.sandbox.command import run
from ovnloom.sandbox.plan import Plan

BLOCKS = {4: ip_network("198.18.0.0/16"), 6: ip_network("2001:db8:18::/112")}
DNS_PORT, WEB_PORT = 5300, 80
MANY = 200
_A, _CNAME, _AAAA = 1, 5, 28
_FIRST_NAME = b"\xc0\x0c"  # a pointer to the question
_EDGE = b"\x04edge\x03cdn\x04test\x00"


def argv(plan: Plan) -> list[str]:
    """Returns the command line that runs it for a cluster."""
    return ["ip", "netns", "exec", plan.space("lan"), sys.executable, "-m", "ovnloom.sandbox.internet", *plan.versions]


class RotatingDns:
    def __init__(self) -> None:
        self._hosts = itertools.cycle(range(2, 65_000))

    def respond(self, query: bytes) -> bytes:
        end = query.index(0, 12) + 5
        question, first_label = query[12:end], query[13 : 13 + query[12]].lower()
        kind = int.from_bytes(question[-4:-2], "big")
        owner, records = _FIRST_NAME, []
        if first_label == b"alias":
            records.append(_record(owner, _CNAME, _EDGE))
            owner = _EDGE
        if kind in (_A, _AAAA):
            block = BLOCKS[4 if kind == _A else 6]
            hosts = [1] if first_label == b"fixed" else itertools.islice(self._hosts, MANY if first_label == b"big" else 1)
            records += [_record(owner, kind, block[host].packed) for host in hosts]
        return query[:2] + struct.pack("!HHHHH", 0x8180, 1, len(records), 0, 0) + question + b"".join(records)

    async def serve(self, datagrams: socket.socket, listener: socket.socket) -> None:
        """Serves both sockets, which are bound, until cancelled."""
        loop = asyncio.get_running_loop()
        datagrams.setblocking(False)
        with closing(await asyncio.start_server(self._serve_stream, sock=listener)):
            while True:
                query, client = await loop.sock_recvfrom(datagrams, 512)
                await loop.sock_sendto(datagrams, self.respond(query), client)

    async def _serve_stream(self, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with closing(writer), suppress(asyncio.IncompleteReadError, OSError):
            while True:
                length = int.from_bytes(await reader.readexactly(2), "big")
                response = self.respond(await reader.readexactly(length))
                writer.write(len(response).to_bytes(2, "big") + response)


def _record(owner: bytes, kind: int, data: bytes) -> bytes:
    return owner + struct.pack("!HHIH", kind, 1, 1, len(data)) + data


async def _serve_web(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with closing(writer), suppress(asyncio.IncompleteReadError, OSError):
        while await reader.readuntil(b"\r\n\r\n"):
            writer.write(b"HTTP/1.1 200 OK\r\nContent-Length: 3\r\n\r\nok\n")


async def serve(versions: Iterable[int]) -> None:
    """Takes the addresses of these IP *versions*, and serves until cancelled."""
    for version in versions:
        run(["ip", "route", "replace", "local", str(BLOCKS[version]), "dev", "lo"])
    datagrams = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
    try:
        datagrams.bind(("::", DNS_PORT))
    except OSError as error:
        raise SystemExit(f"loom: port {DNS_PORT}: {error.strerror}; `./loom internet` or a test may be running already") from None
    listener = socket.create_server(("::", DNS_PORT), family=socket.AF_INET6, dualstack_ipv6=True)
    with closing(await asyncio.start_server(_serve_web, port=WEB_PORT)):
        print(
            f"example.com, example.org, test and their subdomains resolve, and serve HTTP at port {WEB_PORT}. Ctrl-C ends that.", flush=True
        )
        await RotatingDns().serve(datagrams, listener)


if __name__ == "__main__":
    with suppress(KeyboardInterrupt):
        asyncio.run(serve(map(int, sys.argv[1:])))
