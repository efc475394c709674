"""A controller with its two in-betweens. They stay when it ends; the next one starts behind them."""

from __future__ import annotations

import contextlib
import itertools
import json
from collections.abc import Iterator
from typing import Any

from tests.chaos.between import ApiProxy, Loop, Relay
from tests.chaos.cluster import until
from tests.chaos.gate import Gate
from tests.chaos.process import Process, Zygote
from tests.functional.apiserver import ADMIN, ApiServer
from tests.functional.ovn_server import Ovn

_numbers = itertools.count(1)


class Side:
    """*name* is what the controller is called in the Lease. *remote* replaces the relay."""

    def __init__(self, name: str, api: ApiServer, ovn: Ovn, zygote: Zygote, *, remote: str = "") -> None:
        self.name, self._zygote, self.gate = name, zygote, Gate()
        self.proxy = ApiProxy(api.url, api.home / "apiserver.crt", self.gate)
        self.relay = Relay(ovn.socket("nb"), self.gate)
        self._socket = ovn.home / f"relay-{name}.sock"
        self._remote = remote or f"unix:{self._socket}"
        self._kubeconfig = ovn.home / f"kubeconfig-{name}"
        self._program = f"controller-{name}-{next(_numbers)}"
        self.process: Process | None = None
        self._terms = 0  # of former processes

    @contextlib.contextmanager
    def open(self, loop: Loop) -> Iterator[None]:
        async def serve() -> contextlib.AsyncExitStack:
            stack = contextlib.AsyncExitStack()
            port = await stack.enter_async_context(self.proxy.serving())
            await stack.enter_async_context(self.relay.serving(self._socket))
            self._kubeconfig.write_text(json.dumps(_kubeconfig(f"http://127.0.0.1:{port}")))
            return stack

        stack = loop.call(serve())
        try:
            yield
        finally:
            self.kill()
            loop.call(stack.aclose())

    @property
    def running(self) -> Process:
        assert self.process is not None
        return self.process

    @property
    def alive(self) -> bool:
        return self.process is not None and self.process.alive

    def start(self) -> None:
        """Returns at once."""
        self._terms = self.said("lease.held")
        words = ["controller", f"--nb={self._remote}", f"--kubeconfig={self._kubeconfig}"]
        self.process = self._zygote.start(self._program, *words, POD_NAME=self.name)

    def kill(self) -> None:
        if self.process is not None:
            self.process.kill()
            self.process.wait()

    async def reach_database(self, reachable: bool) -> None:
        hidden = self._socket.with_suffix(".hidden")
        hidden.rename(self._socket) if reachable else self._socket.rename(hidden)
        self.relay.break_all()

    @property
    def leading(self) -> bool:
        """Whether the process that runs now has got the Lease."""
        return self.said("lease.held") > self._terms

    def said(self, word: str) -> int:
        """How often the log of all controllers of this side says *word*."""
        return self.process.log.read_text().count(word) if self.process and self.process.log.exists() else 0

    def warm(self) -> None:
        """Starts it; returns when it could lead."""
        before = self.said("caches.full")
        self.start()
        until(lambda: self.said("caches.full") > before or not self.alive, 90, self.running.tail)


def _kubeconfig(url: str) -> dict[str, Any]:
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "current-context": "test",
        "clusters": [{"name": "test", "cluster": {"server": url}}],
        "users": [{"name": "test", "user": {"token": ADMIN}}],
        "contexts": [{"name": "test", "context": {"cluster": "test", "user": "test"}}],
    }
