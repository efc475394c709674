"""Sends and answers the packets of one machine, with sockets in the network namespaces of its Pods and hosts.

Each line on stdin is a JSON list: the name of a method of ``Probe``, and its arguments. The result is a line on stdout.
A *space* is the path of a network namespace, or the MAC address of a Pod's eth0. Each request begins with a token, by which servers
record whom they saw.
"""

from __future__ import annotations

import asyncio
import ctypes
import fcntl
import json
import os
import socket
import struct
import subprocess
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

TOKEN = 16  # bytes
STREAM = 200 * TOKEN  # of a TCP request and its reply, so that both have full segments
ATTEMPTS, TIMEOUT = 3, 2.0  # the first packets may be spent on ARP and on learning the path's MTU
INTERVAL = 0.2  # of flows
CLONE_NEWNET, SIOCGIFHWADDR, ETH_P_ALL = 0x40000000, 0x8927, 3
LIBC = ctypes.CDLL(None, use_errno=True)
HOME = os.open("/proc/self/ns/net", os.O_RDONLY)


@contextmanager
def entered(path: str) -> Iterator[None]:
    with Path(path).open() as namespace:
        if LIBC.setns(namespace.fileno(), CLONE_NEWNET):
            raise OSError(ctypes.get_errno(), f"cannot enter {path}")
    try:
        yield
    finally:
        LIBC.setns(HOME, CLONE_NEWNET)


def ip(*words: str) -> None:
    subprocess.run(["ip", *words], check=True)


def mac_of(interface: str) -> bytes:
    with socket.socket() as sock:
        return fcntl.ioctl(sock, SIOCGIFHWADDR, struct.pack("256s", interface.encode()))[18:24]


def pods_by_mac() -> Iterator[tuple[str, str]]:
    for path in map(str, Path("/run/netns").glob("cni-*")):
        with suppress(OSError), entered(path):
            yield mac_of("eth0").hex(":"), path


def echo_request(address: str, token: bytes) -> bytes:
    body = struct.pack("!HH", int(token) % 65536, 1) + token  # connection tracking tells pings apart by this id
    if ":" in address:
        return b"\x80\0\0\0" + body  # the kernel computes the checksum
    total = 0x0800 + sum(struct.unpack(f"!{len(body) // 2}H", body))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return struct.pack("!BBH", 8, 0, ~total & 0xFFFF) + body


def icmp_type(packet: bytes, address: str) -> int:
    return packet[0] if ":" in address else packet[(packet[0] & 15) * 4]


class Probe:
    def __init__(self) -> None:
        self.paths: dict[str, str] = {}
        self.seen: dict[str, dict[str, str]] = {}  # by token: which server saw which source
        self.times: dict[str, dict[str, float]] = {}  # by token: when each server last got it
        self.sources: set[str] = set()
        self.flows: list[asyncio.Task[None]] = []
        self.servers: list[asyncio.Server] = []
        self.loop = asyncio.get_running_loop()

    def path(self, space: str) -> str:
        if not space.startswith("/") and space not in self.paths:
            self.paths = dict(pods_by_mac())
        return self.paths.get(space, space)

    def open(self, space: str, family: int, kind: int, protocol: int = 0) -> socket.socket:
        with entered(self.path(space)):
            return socket.socket(family, kind | socket.SOCK_NONBLOCK, protocol)

    def socket_for(self, space: str, address: str, protocol: str) -> socket.socket:
        family, icmp = (socket.AF_INET6, socket.IPPROTO_ICMPV6) if ":" in address else (socket.AF_INET, socket.IPPROTO_ICMP)
        kinds = {"tcp": (socket.SOCK_STREAM,), "udp": (socket.SOCK_DGRAM,), "icmp": (socket.SOCK_RAW, icmp)}
        return self.open(space, family, *kinds[protocol])

    async def claim(self, space: str, interface: str, addresses: list[str]) -> None:
        """Adds and announces *addresses*, as keepalived does. Routes do not choose them as a source."""
        with entered(self.path(space)):
            mac = mac_of(interface)
            for address in addresses:
                options = ["nodad", "preferred_lft", "0"] if ":" in address else []
                ip("address", "replace", address, "dev", interface, *options)
                if ":" in address:
                    with socket.socket(socket.AF_INET6, socket.SOCK_RAW, socket.IPPROTO_ICMPV6) as sock:
                        sock.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_MULTICAST_HOPS, 255)
                        sock.bind((address, 0))
                        advertisement = b"\x88\0\0\0\x20\0\0\0" + socket.inet_pton(socket.AF_INET6, address) + b"\2\1" + mac
                        sock.sendto(advertisement, ("ff02::1", 0, 0, socket.if_nametoindex(interface)))
                else:
                    with socket.socket(socket.AF_PACKET, socket.SOCK_DGRAM) as sock:
                        request = struct.pack("!HHBBH6s4s6x4s", 1, 0x0800, 6, 4, 1, mac, *[socket.inet_aton(address)] * 2)
                        sock.sendto(request, (interface, 0x0806, 0, 0, b"\xff" * 6))

    async def serve(self, servers: list[tuple[str, str, str, int]]) -> None:
        for name, space, address, port in servers:
            for protocol in ("tcp", "udp") if port else ("icmp",):
                sock = self.socket_for(space, address, protocol)
                sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
                sock.bind((address, port))
                if protocol == "tcp":
                    self.servers.append(await asyncio.start_server(lambda *ends, name=name: self.on_stream(name, *ends), sock=sock))
                else:
                    self.loop.add_reader(sock, self.on_datagram if port else self.on_icmp, name, sock)

    def record(self, name: str, token: bytes, source: str) -> None:
        self.seen.setdefault(token.decode("latin-1"), {})[name] = source
        self.times.setdefault(token.decode("latin-1"), {})[name] = time.time()

    async def on_stream(self, name: str, reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        with suppress(OSError, asyncio.IncompleteReadError):
            while (tokens := await reader.readexactly(TOKEN)) and not writer.is_closing():
                if tokens == b"." * TOKEN:
                    tokens += await reader.readexactly(STREAM - TOKEN)
                self.record(name, tokens[-TOKEN:], writer.get_extra_info("peername")[0])
                writer.write(tokens)
        writer.close()

    def on_datagram(self, name: str, sock: socket.socket) -> None:
        with suppress(OSError):
            request, peer = sock.recvfrom(65536)
            self.record(name, request[:TOKEN], peer[0])
            sock.sendto(request[TOKEN:] + request[:TOKEN], peer)  # as large as the request

    def on_icmp(self, name: str, sock: socket.socket) -> None:
        with suppress(OSError):
            packet, peer = sock.recvfrom(65536)
            if icmp_type(packet, peer[0]) in (8, 128):
                self.record(name, packet[-TOKEN:], peer[0])

    async def ask(self, requests: list[tuple[str, str, str, str, int, str, int]], at_once: int) -> dict[str, str]:
        """By token, why a request got no reply from the address that it asked; empty if it got one."""
        limit = asyncio.Semaphore(at_once)

        async def one(token: str, space: str, source: str, address: str, port: int, protocol: str, size: int) -> tuple[str, str]:
            async with limit:
                for _ in range(ATTEMPTS):
                    try:
                        with self.socket_for(space, address, protocol) as sock:
                            if source:
                                sock.bind((source, 0))
                            await asyncio.wait_for(self.exchange(sock, token.encode(), address, port, size), TIMEOUT)
                        return token, ""
                    except OSError as error:
                        failure = os.strerror(error.errno) if error.errno else "no reply"
            return token, failure

        return dict(await asyncio.gather(*(one(*request) for request in requests)))

    async def exchange(self, sock: socket.socket, token: bytes, address: str, port: int, size: int) -> None:
        """A connected socket takes replies from *address* only."""
        if port:
            await self.loop.sock_connect(sock, (address, port))
        else:
            sock.connect((address, 0))  # asyncio would look up a service for the raw socket
        if sock.type == socket.SOCK_STREAM:
            await self.loop.sock_sendall(sock, token.rjust(STREAM, b"."))
            received = 0
            while received < STREAM:
                if not (part := await self.loop.sock_recv(sock, 65536)):
                    raise ConnectionResetError
                received += len(part)
            return
        await self.loop.sock_sendall(sock, token.ljust(size, b".") if port else echo_request(address, token))
        while not (reply := await self.loop.sock_recv(sock, 65536)).endswith(token) or not (port or icmp_type(reply, address) in (0, 129)):
            pass

    async def collect(self) -> dict[str, dict[str, str]]:
        """What servers saw since the last call."""
        seen, self.seen = self.seen, {}
        return seen

    async def last_arrival(self, receivers: dict[str, str]) -> float:
        """When any of these tokens last reached its receiver."""
        return max((self.times.get(token, {}).get(name, 0) for token, name in receivers.items()), default=0)

    async def start_flows(self, flows: list[tuple[str, str, str, str, int, str]]) -> None:
        """Each keeps its socket, and sends its token until ``stop_flows``."""

        async def flow(token: str, space: str, source: str, address: str, port: int, protocol: str) -> None:
            while True:  # until it has a connection
                with suppress(OSError), self.socket_for(space, address, protocol) as sock:
                    if source:
                        sock.bind((source, 0))
                    async with asyncio.timeout(TIMEOUT):
                        await self.loop.sock_connect(sock, (address, port))
                    while True:
                        with suppress(OSError):
                            sock.send(token.encode())
                            sock.recv(65536)
                        await asyncio.sleep(INTERVAL)
                await asyncio.sleep(INTERVAL)

        self.flows += [asyncio.create_task(flow(*each)) for each in flows]

    async def stop_flows(self) -> None:
        while self.flows:
            self.flows.pop().cancel()

    async def listen(self, spaces: list[str]) -> None:
        """Records the source of each IP packet that arrives in *spaces*."""
        for space in spaces:
            sock = self.open(space, socket.AF_PACKET, socket.SOCK_DGRAM, socket.htons(ETH_P_ALL))
            self.loop.add_reader(sock, self.on_frame, Path(space).name, sock)

    def on_frame(self, host: str, sock: socket.socket) -> None:
        with suppress(OSError):
            packet, (_, ethertype, direction, _, mac) = sock.recvfrom(64)
            if direction == socket.PACKET_HOST and ethertype in (0x0800, 0x86DD):
                family, source = (socket.AF_INET, packet[12:16]) if ethertype == 0x0800 else (socket.AF_INET6, packet[8:24])
                protocol, header = (packet[9], 20) if ethertype == 0x0800 else (packet[6], 40)
                what = f"TCP flags {packet[header + 13]:#x}" if protocol == socket.IPPROTO_TCP else f"protocol {protocol}"
                port = int.from_bytes(packet[header : header + 2], "big")
                self.sources.add(f"{socket.inet_ntop(family, source)} port {port} {what}, from {mac.hex(':')} at {host}")

    async def heard(self) -> list[str]:
        """The sources since the last call, each with the kind of packet."""
        sources, self.sources = self.sources, set()
        return sorted(sources)


async def main() -> None:
    probe = Probe()
    while line := await asyncio.to_thread(sys.stdin.readline):
        method, *arguments = json.loads(line)
        print(json.dumps(await getattr(probe, method)(*arguments)), flush=True)


if __name__ == "__main__":
    asyncio.run(main())
