"""The ports of pods on the node's switch, and who works on them now."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator
from contextlib import asynccontextmanager
from weakref import WeakValueDictionary

from ovnloom.agent.pods.attachment import CONTAINER
from ovnloom.core.desired.host import BRIDGE
from ovnloom.sdk.switch import ovs


class PodPorts:
    def __init__(self, switch: ovs.Switch) -> None:
        self._switch = switch
        self._locks: WeakValueDictionary[str, asyncio.Lock] = WeakValueDictionary()

    @asynccontextmanager
    async def locked(self, port: str) -> AsyncIterator[None]:
        """One request at a time for each interface."""
        lock = self._locks.get(port)
        if lock is None:
            lock = self._locks[port] = asyncio.Lock()
        async with lock:
            yield

    @property
    def in_work(self) -> set[str]:
        """The ports that are locked, or that somebody waits for."""
        return set(self._locks)

    def of_container(self, container: str) -> list[str]:
        """Those for secondary networks."""
        return [interface.name for interface in self._switch.interfaces.values() if interface.external_ids.get(CONTAINER) == container]

    def removals(self, names: set[str]) -> list[ovs.Operation]:
        """What takes the ports *names* off the switch, of those that are there."""
        ports = self._switch.ports
        return [ovs.remove_port(self._switch.bridge_of(name) or BRIDGE, ports[name].uuid) for name in sorted(names & ports.keys())]

    async def remove(self, names: list[str]) -> None:
        if removals := self.removals(set(names)):
            await self._switch.commit([*removals, ovs.next_cfg()])
