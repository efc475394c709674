"""What a node's only NIC leads to: a namespace that plays the router, and behind it an API server."""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
import threading
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import TypeVar

from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.kernel.settings import set_checksum
from tests.agent.node import pod_namespace, sh
from tests.functional.probes import IN_A_ROW, PATIENCE

T = TypeVar("T")

NODE, NODE6, ROUTER, ROUTER6, API = "10.1.0.2", "fd00:1::2", "10.1.0.1", "fd00:1::1", "10.5.5.5"
PORT = 6443


class Wire:
    """*namespace* is the router's, as a file descriptor; *name* is for ip(8)."""

    def __init__(self, name: str, namespace: int) -> None:
        self.name, self._namespace = name, namespace

    def router(self, *words: str, check: bool = True) -> str:
        """What ip(8) says there."""
        return sh("ip", "-n", self.name, *words, check=check)

    def there(self, job: Callable[[], T]) -> T:
        """Does *job* in the router's namespace."""
        results: list[T] = []

        def run() -> None:
            netns._enter(self._namespace)
            results.append(job())

        thread = threading.Thread(target=run)
        thread.start()
        thread.join()
        return results[0]

    def plug(self) -> None:
        self.router("link", "set", "eth0", "up")
        self.router("address", "replace", f"{ROUTER6}/64", "dev", "eth0", "nodad")  # which the kernel takes off a device that is down

    def unplug(self) -> None:
        self.router("link", "set", "eth0", "down")

    def reaches_node(self, address: str = NODE) -> bool:
        """Whether several new connections from outside arrive: the node refuses them, because nobody listens."""

        def connect() -> bool:
            with socket.socket(socket.AF_INET6 if ":" in address else socket.AF_INET) as client:
                client.settimeout(PATIENCE)
                return client.connect_ex((address, 9)) == 111

        return all(self.there(connect) for _ in range(IN_A_ROW))

    @contextmanager
    def api(self) -> Iterator[None]:
        """An API server that says back what it hears, in a process of its own."""

        def listen() -> socket.socket:
            made = socket.socket()
            made.bind((API, PORT))
            made.listen()
            return made

        listening = self.there(listen)
        number = listening.fileno()
        with subprocess.Popen([sys.executable, "-c", _API_SERVER, str(number)], pass_fds=[number]) as server:
            listening.close()
            try:
                yield
            finally:
                server.kill()


_API_SERVER = """
import asyncio, socket, sys

async def echo(reader, writer):
    while data := await reader.read(1024):
        writer.write(data)
    writer.close()

async def serve():
    await (await asyncio.start_server(echo, sock=socket.socket(fileno=int(sys.argv[1])))).serve_forever()

asyncio.run(serve())
"""


async def ask_api() -> None:
    """By a new connection. Raises ``OSError``."""
    reader, writer = await asyncio.open_connection(API, PORT)
    writer.write(b"?")
    await reader.readexactly(1)
    writer.close()


@contextmanager
def wire() -> Iterator[Wire]:
    """For the namespace of the calling thread: ``eth0`` is its way out."""
    with pod_namespace(f"router-{os.getpid()}") as path, netns.opened(path) as namespace:
        made = Wire(path.rpartition("/")[2], namespace)
        sh("ip", "link", "add", "eth0", "mtu", "1450", "type", "veth", "peer", "name", "eth0", "mtu", "1450", "netns", made.name)
        made.router("link", "set", "lo", "up")
        made.plug()
        sh("ip", "link", "set", "eth0", "up")
        for address in (f"{ROUTER}/24", f"{API}/32"):
            made.router("address", "add", address, "dev", "eth0")
        made.there(lambda: set_checksum("eth0", False))  # a switch in userspace gets packets as a real NIC would
        with made.api():
            yield made


def configure_nic() -> None:
    """As the node's own configuration does when it boots."""
    sh("ip", "address", "replace", f"{NODE}/24", "dev", "eth0")
    sh("ip", "address", "replace", f"{NODE6}/64", "dev", "eth0", "nodad")
    sh("ip", "route", "replace", "default", "via", ROUTER, "dev", "eth0", "metric", "100", "mtu", "1400")
    sh("ip", "route", "replace", "10.8.0.0/16", "via", ROUTER, "dev", "eth0", "table", "77")
    sh("ip", "-6", "route", "replace", "default", "via", ROUTER6, "dev", "eth0")
