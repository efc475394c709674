"""Netlink notifications. They only say that something changed; the caller then reads the state."""

from __future__ import annotations

import asyncio
import socket
from collections.abc import Callable, Iterable, Iterator
from contextlib import ExitStack, contextmanager

from ovnloom.sdk.internal.kernel.rtnetlink import NETFILTER, attribute, u32

# RTNLGRP_… of rtnetlink(7), for both families. NETCONF has forwarding, rp_filter and a few more sysctls.
LINKS, NEIGHBOURS, TC, ADDRESSES, ROUTES, RULES, NETCONF = (1,), (3,), (4,), (5, 9), (7, 11), (8, 19), (24, 25)
NFTABLES = (7,)  # NFNLGRP_NFTABLES


def subscribe(groups: tuple[int, ...], protocol: int = socket.NETLINK_ROUTE) -> socket.socket:
    """A socket in the network namespace of the calling thread. It keeps that alive."""
    sock = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC, protocol)
    sock.bind((0, sum(1 << group - 1 for group in groups)))
    return sock


def listen(sock: socket.socket, stack: ExitStack, changed: Callable[[], None], concerns: Callable[[bytes], bool] = bool) -> None:
    """Calls *changed* in the event loop after packets for which *concerns* is true. Closing *stack* ends that, and closes *sock*."""
    loop = asyncio.get_running_loop()
    loop.add_reader(stack.enter_context(sock), _drain, sock, changed, concerns)
    stack.callback(loop.remove_reader, sock)


@contextmanager
def watching(changed: Callable[[], None], names: Iterable[str], table: int) -> Iterator[None]:
    """Calls *changed* in the event loop after changes of the routing *table*, and of devices and nftables tables with one of *names*."""
    marks = [attribute(15, u32(table)), *map(str.encode, names)]  # RTA_TABLE, which is also FRA_TABLE
    with ExitStack() as stack:
        for sock in (subscribe(LINKS + ADDRESSES + ROUTES + RULES), subscribe(NFTABLES, NETFILTER)):
            listen(sock, stack, changed, lambda message: any(mark in message for mark in marks))
        yield


def _drain(sock: socket.socket, changed: Callable[[], None], concerns: Callable[[bytes], bool]) -> None:
    heard = False
    while True:
        try:
            heard = concerns(sock.recv(1 << 16)) or heard
        except BlockingIOError:
            break
        except OSError:  # ENOBUFS: notifications were lost, and they may have been relevant
            heard = True
    if heard:
        changed()
