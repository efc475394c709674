"""Sends and answers the packets of one machine, with sockets in the network namespaces of its Pods and hosts.

Each line on stdin is a JSON list: the name of a method of ``Probe``, and its arguments. The result is a line on stdout.
A *space* is the path of a network namespace, or the MAC address of a Pod's eth0. Each request begins with a token, by which servers
record whom they saw. A request is sent once: the only patience is a long timeout, so that a busy machine delays it and loses nothing.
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
from typing import Any

TOKEN = 16  # bytes
TRACKED_SECONDS = 180  # for which a switch may still know a UDP flow
STREAM = 200 * TOKEN  # of a TCP request and its reply, so that both have full segments
SEQUENCE = 6  # the last digits of a flow's token count its packets
RECONNECT = 1.0  # seconds after which a flow without a connection tries a new one
INTERVAL = 0.2  # of flows
DNS_PORT = 53
TCP_INFO = struct.Struct("68xI28xI")  # tcpi_rtt and tcpi_total_retrans of linux/tcp.h
CLONE_NEWNET, SIOCGIFHWADDR, ETH_P_ALL = 0x40000000, 0x8927, 3
LIBC = ctypes.CDLL(None, use_errno=True)
HOME = os.open("/proc/self/ns/net", os.O_RDONLY)
Answer = tuple[str, float]  # why a request got no reply from the address that it asked, if so, and when it was sent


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


def write_sysctls(values: dict[str, int]) -> None:
    for pattern, value in values.items():
        for path in Path("/proc/sys").glob(pattern):
            with suppress(FileNotFoundError):  # its device is gone
                path.write_text(str(value))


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


def dns_query(token: bytes) -> bytes:
    labels = b"".join(bytes([len(label)]) + label for label in (token, b"cluster", b"local", b""))
    return struct.pack("!6H", int(token) % 65536, 0x0100, 1, 0, 0, 0) + labels + struct.pack("!HH", 1, 1)


def has_lost_a_syn(sock: socket.socket) -> bool:
    """Tells loss from delay: the answer to a SYN that was only late echoes its timestamp, which gives a long round-trip time."""
    info = sock.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, TCP_INFO.size)
    microseconds, retransmissions = TCP_INFO.unpack(info)
    return retransmissions > 0 and microseconds < 900_000


def icmp_type(packet: bytes, address: str) -> int:
    return packet[0] if ":" in address else packet[(packet[0] & 15) * 4]


class Probe:
    def __init__(self) -> None:
        self.paths: dict[str, str] = {}
        self.seen: dict[str, dict[str, str]] = {}  # by token: which server saw which source
        self.times: dict[str, dict[str, float]] = {}  # by flow: when each server last got a packet of it
        self.sent: dict[str, int] = {}  # by flow: the number of its next packet
        self.repeated: list[tuple[int, float, asyncio.Task[str]]] = []  # which request, when it was sent, and its failure
        self.peers: dict[tuple[str, str, int], float] = {}  # by server, source and port: when the last datagram came
        self.from_used_ports: list[str] = []  # tokens
        self.sources: set[str] = set()
        self.flows: list[asyncio.Task[None]] = []
        self.servers: list[asyncio.Server] = []
        self.loop = asyncio.get_running_loop()

    def path(self, space: str) -> str:
        if not space.startswith("/") and space not in self.paths:
            self.paths = dict(pods_by_mac())
            assert space in self.paths, f"a Pod's annotation has the MAC {space}, but no eth0 on its node does"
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

    async def set_sysctls(self, spaces: list[str], values: dict[str, int]) -> None:
        for space in spaces:
            with entered(self.path(space)):
                write_sysctls(values)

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
        self.times.setdefault(token[:-SEQUENCE].decode("latin-1"), {})[name] = time.time()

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
            if time.time() - self.peers.get((name, *peer[:2]), 0) < TRACKED_SECONDS:
                self.from_used_ports.append(request[:TOKEN].decode("latin-1"))
            self.peers[name, *peer[:2]] = time.time()
            sock.sendto(request[TOKEN:] + request[:TOKEN], peer)  # as large as the request

    def on_icmp(self, name: str, sock: socket.socket) -> None:
        with suppress(OSError):
            packet, peer = sock.recvfrom(65536)
            if icmp_type(packet, peer[0]) in (8, 128):
                self.record(name, packet[-TOKEN:], peer[0])

    async def ask(self, requests: list[tuple[str, float, str, str, str, int, str, int, float]], at_once: int) -> dict[str, Answer]:
        """Sends *requests*, and returns what became of each by its token."""
        limit = asyncio.Semaphore(at_once)

        async def one(token: str, holds: float, *request: Any) -> tuple[str, Answer]:
            async with limit:
                sent_at = time.time()
                sending = asyncio.create_task(self.send(token, *request))
                await asyncio.wait([sending], timeout=holds)
            return token, (await sending, sent_at)

        return dict(await asyncio.gather(*(one(*request) for request in requests)))

    async def send(self, token: str, space: str, source: str, address: str, port: int, protocol: str, size: int, seconds: float) -> str:
        """Sends one request on a new socket, and returns why it failed."""
        try:
            with self.socket_for(space, address, protocol) as sock:
                if source:
                    sock.bind((source, 0))
                await asyncio.wait_for(self.exchange(sock, token.encode(), address, port, size), seconds)
        except OSError as error:
            return os.strerror(error.errno) if error.errno else str(error) or "no reply"
        return ""

    async def start_repeating(self, requests: list[tuple[int, str, str, str, int, str, int, float]], interval: float) -> None:
        """Sends each request again and again, each time on a new socket, until ``stop_repeating``."""

        async def repeat() -> None:
            while True:
                for index, *request in requests:
                    token = f"{len(self.repeated):0{TOKEN}}"
                    self.repeated.append((index, time.time(), asyncio.create_task(self.send(token, *request))))
                await asyncio.sleep(interval)

        self.flows.append(asyncio.create_task(repeat()))

    async def stop_repeating(self) -> list[tuple[int, float, str]]:
        """Returns, for each time that a request was sent, its index, the time and its failure."""
        await self.stop_flows()
        repeated, self.repeated = self.repeated, []
        return [(index, sent_at, await sending) for index, sent_at, sending in repeated]

    async def exchange(self, sock: socket.socket, token: bytes, address: str, port: int, size: int) -> None:
        """A connected socket takes replies from *address* only."""
        if port:
            await self.loop.sock_connect(sock, (address, port))
        else:
            sock.connect((address, 0))  # asyncio would look up a service for the raw socket
        if sock.type == socket.SOCK_STREAM:
            if has_lost_a_syn(sock):
                raise OSError("the first SYN was lost")
            await self.loop.sock_sendall(sock, token.rjust(STREAM, b"."))
            received = 0
            while received < STREAM:
                if not (part := await self.loop.sock_recv(sock, 65536)):
                    raise ConnectionResetError
                received += len(part)
            return
        if port == DNS_PORT:
            await self.loop.sock_sendall(sock, dns_query(token))
            await self.loop.sock_recv(sock, 65536)
            return
        await self.loop.sock_sendall(sock, token.ljust(size, b".") if port else echo_request(address, token))
        while not (reply := await self.loop.sock_recv(sock, 65536)).endswith(token) or not (port or icmp_type(reply, address) in (0, 129)):
            pass

    async def collect(self) -> dict[str, dict[str, str]]:
        """What servers saw since the last call."""
        seen, self.seen = self.seen, {}
        return seen

    async def collect_from_used_ports(self) -> list[str]:
        """The datagrams since the last call whose source and port a server had just seen."""
        tokens, self.from_used_ports = self.from_used_ports, []
        return tokens

    async def last_arrival(self, receivers: dict[str, str]) -> float:
        """When any of these flows last reached its receiver."""
        return max((self.times.get(flow, {}).get(name, 0) for flow, name in receivers.items()), default=0)

    async def start_flows(self, flows: list[tuple[str, str, str, str, int, str]]) -> None:
        """Each keeps its socket, and sends its name with a sequence number until ``stop_flows``."""

        async def flow(name: str, space: str, source: str, address: str, port: int, protocol: str) -> None:
            self.sent[name] = 0
            while True:  # until it has a connection
                with suppress(OSError), self.socket_for(space, address, protocol) as sock:
                    if source:
                        sock.bind((source, 0))
                    async with asyncio.timeout(RECONNECT):
                        await self.loop.sock_connect(sock, (address, port))
                    while True:
                        sock.getsockopt(socket.SOL_SOCKET, socket.SO_ERROR)  # an earlier ICMP error would take this packet's place
                        with suppress(OSError):
                            sock.send(f"{name}{self.sent[name]:0{SEQUENCE}}".encode())
                            sock.recv(65536)
                        self.sent[name] += 1
                        await asyncio.sleep(INTERVAL - time.time() % INTERVAL)  # with the others: a switch pays for each wake-up
                await asyncio.sleep(INTERVAL)

        self.flows += [asyncio.create_task(flow(*each)) for each in flows]

    async def positions(self) -> dict[str, int]:
        """Returns the number of each flow's next packet."""
        return self.sent

    async def stop_flows(self) -> None:
        self.sent = {}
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
