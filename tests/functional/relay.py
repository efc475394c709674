"""Makes a server that listens on 127.0.0.1 of one network namespace that of another one, too."""

from __future__ import annotations

import select
import socket
import threading
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

from tests.agent.node import in_namespace


@contextmanager
def present_namespace() -> Iterator[int]:
    """Opens the network namespace that the calling thread is in now."""
    with Path("/proc/thread-self/ns/net").open("rb") as namespace:
        yield namespace.fileno()


@contextmanager
def relaying(listener: socket.socket, namespace: int) -> Iterator[None]:
    """Passes the connections of *listener* on to the same address in the network *namespace*, until the block ends."""
    stop = threading.Event()
    thread = threading.Thread(target=in_namespace, args=(namespace, lambda: _relay(listener, stop)))
    thread.start()
    try:
        yield
    finally:
        stop.set()
        thread.join()


def _relay(listener: socket.socket, stop: threading.Event) -> None:
    ends: dict[socket.socket, socket.socket] = {}
    while not stop.is_set():
        for ready in select.select([listener, *ends], [], [], 0.1)[0]:
            if ready is listener:
                near = listener.accept()[0]
                far = socket.create_connection(listener.getsockname())
                for end in (near, far):
                    end.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
                ends |= {near: far, far: near}
            elif ready in ends and not _passed_on(ready, ends[ready]):
                far = ends.pop(ready)
                ends.pop(far).close()
                far.close()
    for end in ends:
        end.close()


def _passed_on(source: socket.socket, target: socket.socket) -> bool:
    with suppress(OSError):
        if data := source.recv(1 << 16):
            target.sendall(data)
            return True
    return False
