"""Runs each ``OneArmedRouter`` in a network namespace of its own, which is kept like that of a pod that routes.

An unprivileged container cannot give a namespace a name on the node, so these end with the agent. ``stop`` drains them first.
"""

from __future__ import annotations

import asyncio
import os
import secrets
from collections.abc import Callable, Collection, Iterator
from functools import partial
from pathlib import Path

import structlog

from ovnloom.agent.pod_network.desired import DesiredState
from ovnloom.agent.pod_network.reconciler import Reconciler
from ovnloom.agent.pods import veth
from ovnloom.agent.pods.announce import announce
from ovnloom.core.desired.host import BRIDGE, Address, OneArmedRouter, OvsPort, Sysctl
from ovnloom.core.desired.pod_network import NextHop, NftChain, PodNetworkState, PodRoute
from ovnloom.core.kube.names import VENDOR
from ovnloom.sdk.internal.host_rules import reflect_bfd
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.pod_values import checked_answer

log = structlog.get_logger()

LINK = "ovnext0"  # Kube-OVN's name
DRAIN = 1.5  # seconds for OVN to notice the silence and change its routes; the kubelet waits 3


class _Running:
    """*namespace* is a file descriptor. *changed* is called when the error of the reconciler changes."""

    def __init__(self, router: OneArmedRouter, host_end: str, namespace: int, undo_log: Path, changed: Callable[[], None]) -> None:
        self.host_end, self._namespace, self._undo_log = host_end, namespace, undo_log
        self._router, self._changed, self._answers_bfd, self.error = router, changed, True, ""
        self.reconciler = Reconciler(f"/proc/self/fd/{namespace}", undo_log, self._desired, lambda _, error, __: self._done(error))

    def _desired(self) -> DesiredState:
        return DesiredState(checked_answer(_state(self._router, answers_bfd=self._answers_bfd)), {}, {})

    def _done(self, error: str) -> None:
        if error != self.error:
            self.error = error
            self._changed()

    def fall_silent(self) -> None:
        self._answers_bfd = False
        self.reconciler.recompute()

    async def remove(self) -> None:
        await asyncio.wait([self.reconciler.stop()])
        os.close(self._namespace)
        self._undo_log.unlink(missing_ok=True)
        await netns.in_thread(partial(veth.delete, self.host_end))


class OneArmedRouters:
    """*changed* is called when ``apply`` has to be called again. *folder* is for undo logs."""

    def __init__(self, folder: Path, changed: Callable[[], None]) -> None:
        self._folder, self._changed = folder, changed
        self._running: dict[OneArmedRouter, _Running] = {}
        self.errors: dict[str, str] | None = None  # see ``NodeContext.routers``

    @property
    def ports(self) -> list[OvsPort]:
        """What the switch needs for those that run."""
        return [
            OvsPort(BRIDGE, running.host_end, "", external_ids={"iface-id": router.port, "vendor": VENDOR}, temporary=True)
            for router, running in self._running.items()
        ]

    async def apply(self, wanted: Collection[OneArmedRouter], *, userspace: bool) -> None:
        """A router that has changed, or lost its link, is made again."""
        for router, running in list(self._running.items()):
            if router not in wanted or not veth.exists(running.host_end):
                await self._running.pop(router).remove()
        errors = {}
        for router in wanted:
            try:
                if router not in self._running:
                    await self._start(router, userspace=userspace)
                errors[router.port] = self._running[router].error
            except OSError as error:
                log.warning("router.not_started", port=router.port, reason=str(error))
                errors[router.port] = str(error)
        self.errors = errors

    async def stop(self) -> None:
        """They stop answering BFD, and forward until their traffic has taken other ways."""
        for running in self._running.values():
            running.fall_silent()
        if self._running:
            await asyncio.sleep(DRAIN)
        await self.apply((), userspace=False)

    async def _start(self, router: OneArmedRouter, *, userspace: bool) -> None:
        host_end = f"ovnext{secrets.token_hex(3)}_h"  # the switch may still have the port of the last one, whose device is gone
        interface = veth.PodInterface(host_end, LINK, router.mac, router.addresses, (), router.mtu, checksum=not userspace)
        namespace = await netns.in_new(lambda: os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC))
        try:
            await netns.in_thread(lambda: veth.create(interface, namespace))
            await netns.inside(namespace, lambda: veth.configure(interface))
        except BaseException:
            os.close(namespace)  # the veth goes with it
            raise
        running = self._running[router] = _Running(router, host_end, namespace, self._folder / f"{host_end}.json", self._changed)
        await running.reconciler.next_pass()
        await announce(interface, namespace)


def _state(router: OneArmedRouter, *, answers_bfd: bool) -> Iterator[PodNetworkState]:
    yield from (Address(LINK, address) for address in router.addresses)
    for gateway in router.gateways:
        yield PodRoute("::/0" if ":" in gateway else "0.0.0.0/0", (NextHop(LINK, gateway),))
        yield Sysctl("net/ipv6/conf/all/forwarding" if ":" in gateway else "net/ipv4/ip_forward", "1")
    for link in ("all", LINK):  # an answer to BFD is forwarded, and has the router's own address
        settings = {"accept_local": "1", "rp_filter": "0", "send_redirects": "0"}
        yield from (Sysctl(f"net/ipv4/conf/{link}/{name}", value) for name, value in settings.items())
    rules = []
    for address in (text.partition("/")[0] for text in router.addresses if answers_bfd):
        ip, hop_limit = ("ip6", "hoplimit") if ":" in address else ("ip", "ttl")
        # only from neighbours (RFC 5881, section 5), so no answer is answered again
        rules.append(f"{ip} daddr {address} {ip} {hop_limit} 255 udp dport 3784 {reflect_bfd(address)} accept")
    yield NftChain("prerouting", tuple(rules), "type filter hook prerouting priority raw")
