"""Network namespaces of node drivers. An unprivileged container cannot give a namespace a name on the node, so they end with the agent."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable, Iterable
from functools import partial
from pathlib import Path

from ovnloom.agent.pod_network.desired import DesiredState
from ovnloom.agent.pod_network.reconciler import Reconciler
from ovnloom.agent.pods import veth
from ovnloom.agent.pods.announce import announce
from ovnloom.core.desired.pod_network import PodNetworkState
from ovnloom.sdk.drivers import Veth
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.internal.pod_values import checked_answer

State = Callable[[], Iterable[PodNetworkState]]


class OwnNamespace:
    """Implements ``NetworkNamespace``. *namespace* is a file descriptor. *changed* is called when ``error`` changes."""

    def __init__(self, host_end: str, namespace: int, undo_log: Path, state: State, changed: Callable[[], None]) -> None:
        self._host_end = host_end
        self._namespace = namespace
        self._undo_log = undo_log
        self._state = state
        self._changed = changed
        self.error = ""
        self.reconciler = Reconciler(f"/proc/self/fd/{namespace}", undo_log, self._desired, lambda _, error, __: self._done(error))

    def _desired(self) -> DesiredState:
        return DesiredState(checked_answer(self._state()), {}, {})

    def _done(self, error: str) -> None:
        if error != self.error:
            self.error = error
            self._changed()

    @property
    def has_link(self) -> bool:
        return veth.exists(self._host_end)

    def recompute(self) -> None:
        self.reconciler.recompute()

    async def remove(self) -> None:
        await asyncio.wait([self.reconciler.stop()])
        os.close(self._namespace)
        self._undo_log.unlink(missing_ok=True)
        await netns.in_thread(partial(veth.delete, self._host_end))


async def create(link: Veth, state: State, *, undo_logs: Path, userspace: bool, changed: Callable[[], None]) -> OwnNamespace:
    """Returns after the first pass. Raises ``OSError``."""
    interface = veth.PodInterface(link.host_end, link.name, link.mac, link.addresses, (), link.mtu, checksum=not userspace)
    namespace = await netns.in_new(lambda: os.open("/proc/thread-self/ns/net", os.O_RDONLY | os.O_CLOEXEC))
    try:
        await netns.in_thread(lambda: veth.create(interface, namespace))
        await netns.inside(namespace, lambda: veth.configure(interface))
    except BaseException:
        os.close(namespace)  # the veth goes with it
        raise
    created = OwnNamespace(link.host_end, namespace, undo_logs / f"{link.host_end}.json", state, changed)
    await created.reconciler.next_pass()
    await announce(interface, namespace)
    return created
