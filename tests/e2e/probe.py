"""Runs in a pod. ``serve PORT``: echoes TCP. ``hold ADDRESS PORT [SECONDS]``: one connection, a number every 10 ms, until a line on stdin.

Prints JSON then: how many numbers were sent and came back, and the longest time (seconds) in which none came back.
``reconnect ADDRESS PORT``: the same with a new connection for each number, five times a second.
``upload ADDRESS PORT [SECONDS]``: like ``hold``, but the server sends only acknowledgements, and those are counted.
"""

from __future__ import annotations

import fcntl
import json
import select
import socket
import socketserver
import struct
import sys
import termios
import time

INTERVAL = float(sys.argv[4]) if sys.argv[4:] else 0.01
NUMBER = struct.Struct("!Q")
SILENT = b"\xff"  # as the first byte, it turns off the echo
NOTABLE = 0.3  # seconds; longer pauses are listed with the time at which they began
DRAIN = 60.0  # seconds for what is still on its way


class Echo(socketserver.BaseRequestHandler):
    def handle(self) -> None:
        echoes = self.request.recv(1, socket.MSG_PEEK) != SILENT
        while data := self.request.recv(65536):
            if echoes:
                self.request.sendall(data)


class Server(socketserver.ThreadingTCPServer):
    address_family = socket.AF_INET6
    allow_reuse_address = daemon_threads = True


def hold(address: str, port: int) -> dict[str, object]:
    """Raises ``OSError`` when the connection breaks."""
    link = socket.create_connection((address, port), timeout=60)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    link.setblocking(False)
    print("held", flush=True)
    sent = came = 0
    longest, pending, last = 0.0, b"", time.monotonic()
    due, end, pauses = last, 0.0, {}
    while not end or (came < sent * NUMBER.size and time.monotonic() < end):
        now = time.monotonic()
        if not end and now >= due:
            pending += NUMBER.pack(sent)
            sent, due = sent + 1, now + INTERVAL
        readable, writable, _ = select.select([link, *([] if end else [sys.stdin])], [link] if pending else [], [], INTERVAL)
        if writable:
            pending = pending[link.send(pending) :]
        if link in readable:
            data = link.recv(65536)
            if not data:
                raise ConnectionError("the other side closed the connection")
            now = time.monotonic()
            if now - last > NOTABLE:
                pauses[time.strftime("%T", time.gmtime(time.time() - now + last))] = round(now - last, 1)
            longest, last, came = max(longest, now - last), now, came + len(data)
        if sys.stdin in readable:
            end = time.monotonic() + DRAIN
    return {"sent": sent, "came": came // NUMBER.size, "longest": round(longest, 3), "pauses": pauses}


def upload(address: str, port: int) -> dict[str, object]:
    """Raises ``OSError`` when the connection breaks."""
    link = socket.create_connection((address, port), timeout=60)
    link.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
    print("held", flush=True)
    sent = came = 0
    longest, last, end = 0.0, time.monotonic(), 0.0
    while not end or (came < sent and time.monotonic() < end):
        if not end:
            sent += link.send(SILENT)
        if select.select([] if end else [sys.stdin], [], [], INTERVAL)[0]:
            end = time.monotonic() + DRAIN
        [unacknowledged] = struct.unpack("i", fcntl.ioctl(link, termios.TIOCOUTQ, bytes(4)))
        if sent - unacknowledged > came:
            now = time.monotonic()
            longest, last, came = max(longest, now - last), now, sent - unacknowledged
    return {"sent": sent, "came": came, "longest": round(longest, 3)}


def reconnect(address: str, port: int) -> dict[str, object]:
    """Raises ``OSError`` when a connection fails."""
    seconds: list[float] = []
    print("held", flush=True)
    while not select.select([sys.stdin], [], [], 0.2)[0]:
        began = time.monotonic()
        with socket.create_connection((address, port), timeout=60) as link:
            link.sendall(b"?")
            if link.recv(1) != b"?":
                raise ConnectionError("the other side closed the connection")
        seconds.append(time.monotonic() - began)
    return {"connections": len(seconds), "retried": sum(one >= 1 for one in seconds), "longest": round(max(seconds), 3)}


if __name__ == "__main__":
    if sys.argv[1] == "serve":
        Server(("::", int(sys.argv[2])), Echo).serve_forever()
    client = {"hold": hold, "upload": upload, "reconnect": reconnect}[sys.argv[1]]
    try:
        print(json.dumps(client(sys.argv[2], int(sys.argv[3]))), flush=True)
    except OSError as error:
        raise OSError(f"at {time.strftime('%T', time.gmtime())}: {error!r}") from None
