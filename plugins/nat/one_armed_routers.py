"""The node driver for ``OneArmedRouter``: each runs in a network namespace of its own, which ends with the agent."""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Iterable, Iterator
from typing import NamedTuple

import structlog

from ovnloom.sdk.drivers import DriverContext, NetworkNamespace, NodeDriver, Veth, Wanted
from ovnloom.sdk.names import VENDOR
from ovnloom.sdk.node import (
    BRIDGE,
    Address,
    HostState,
    NextHop,
    NftChain,
    OneArmedRouter,
    OvsPort,
    PodNetworkState,
    PodRoute,
    Sysctl,
    reflect_bfd,
)

log = structlog.get_logger()

LINK = "ovnext0"  # Kube-OVN's name
DRAIN = 1.5  # seconds for OVN to notice the silence and change its routes; the kubelet waits 3
RETRY_AFTER = 10.0  # seconds, for a router that could not be started


class _Running(NamedTuple):
    host_end: str
    namespace: NetworkNamespace


class RouterDriver(NodeDriver):
    applies = (OneArmedRouter,)

    def __init__(self, context: DriverContext) -> None:
        super().__init__(context)
        self._running: dict[OneArmedRouter, _Running] = {}
        self._answers_bfd = True
        self._retry: asyncio.TimerHandle | None = None
        self._removed: set[str] = set()  # host ends whose ports may still be on the switch
        context.switch.watch(self._seen, context.recheck)

    def _seen(self) -> object:
        on_switch = self.context.switch.interfaces
        running = [(one.host_end, one.host_end in on_switch, one.namespace.has_link) for one in self._running.values()]
        return running, {name: name in on_switch for name in self._removed}

    def _ports_are_current(self) -> bool:
        on_switch = self.context.switch.interfaces.keys()
        return on_switch.isdisjoint(self._removed) and all(running.host_end in on_switch for running in self._running.values())

    def node_state(self) -> Iterable[HostState]:
        for router, running in self._running.items():
            yield OvsPort(BRIDGE, running.host_end, "", external_ids={"iface-id": router.port, "vendor": VENDOR}, temporary=True)

    async def apply(self, wanted: Wanted) -> None:
        """Recreates a router that has changed, or has lost its link."""
        routers = wanted.of(OneArmedRouter)
        for router, running in list(self._running.items()):
            if router not in routers or not running.namespace.has_link:
                del self._running[router]
                self._removed.add(running.host_end)
                await running.namespace.remove()
        errors = {}
        for router in routers:
            try:
                if router not in self._running:
                    await self._start(router)
                errors[router.port] = self._running[router].namespace.error
            except OSError as error:
                log.warning("router.not_started", port=router.port, reason=str(error))
                errors[router.port] = str(error)
                self._retry_later()
        if self._ports_are_current():  # otherwise the change of the switch brings another pass
            self._removed.clear()
            self._report(errors)

    def _retry_later(self) -> None:
        if self._retry:
            self._retry.cancel()
        self._retry = asyncio.get_running_loop().call_later(RETRY_AFTER, self.context.recheck)

    def _report(self, errors: dict[str, str]) -> None:
        workers = self.context.workers
        if errors != workers.routers:
            workers.routers = errors
            workers.uplinks_changed()

    async def stop(self) -> None:
        """Stops answering BFD, and forwards until the traffic has taken other paths."""
        self._answers_bfd = False
        for running in self._running.values():
            running.namespace.recompute()
        if self._running:
            await asyncio.sleep(DRAIN)
        while self._running:
            _, running = self._running.popitem()
            await running.namespace.remove()

    async def _start(self, router: OneArmedRouter) -> None:
        host_end = f"ovnext{secrets.token_hex(3)}_h"  # the switch may still have the port of the last one, whose device is gone
        link = Veth(host_end, LINK, router.mac, router.addresses, router.mtu)
        namespace = await self.context.new_namespace(link, lambda: _state(router, answers_bfd=self._answers_bfd))
        self._running[router] = _Running(host_end, namespace)


def _state(router: OneArmedRouter, *, answers_bfd: bool) -> Iterator[PodNetworkState]:
    yield from (Address(LINK, address) for address in router.addresses)
    for gateway in router.gateways:
        yield PodRoute("::/0" if ":" in gateway else "0.0.0.0/0", (NextHop(LINK, gateway),))
        yield Sysctl("net/ipv6/conf/all/forwarding" if ":" in gateway else "net/ipv4/ip_forward", "1")
    for link in ("all", LINK):  # an answer to BFD is forwarded, and has the router's own address
        settings = {"accept_local": "1", "rp_filter": "0", "send_redirects": "0"}
        yield from (Sysctl(f"net/ipv4/conf/{link}/{name}", value) for name, value in settings.items())
    rules = []
    answering = router.addresses if answers_bfd else ()
    for with_prefix in answering:
        address = with_prefix.partition("/")[0]
        ip, hop_limit = ("ip6", "hoplimit") if ":" in address else ("ip", "ttl")
        # only from neighbours (RFC 5881, section 5), so no answer is answered again
        rules.append(f"{ip} daddr {address} {ip} {hop_limit} 255 udp dport 3784 {reflect_bfd(address)} accept")
    yield NftChain("prerouting", tuple(rules), "type filter hook prerouting priority raw")
