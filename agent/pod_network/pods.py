"""The pods of this node whose network namespace a plugin runs: a ``Reconciler`` for each, and the reports of them.

A reconciler starts with ADD. After a restart the agent finds these pods by their ports on the switch.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Collection, Iterable, Mapping
from dataclasses import dataclass, field
from functools import partial
from pathlib import Path

import structlog

from ovnloom.agent.pod_network import connections
from ovnloom.agent.pod_network.configs import PodConfigs
from ovnloom.agent.pod_network.desired import DesiredState
from ovnloom.agent.pod_network.reconciler import Reconciler
from ovnloom.agent.pods.attachment import MADE_WITH
from ovnloom.agent.pods.pod_ports import PodPorts
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.names import CONFIGURED_BY
from ovnloom.core.kube.pod_config import PodConfig, PodConfigSpec, PodConfigStatus
from ovnloom.core.kube.resource import Key, key_of
from ovnloom.core.reading.readers import ReadKey
from ovnloom.core.reading.view import View
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.switch import ovs

log = structlog.get_logger()

MAX_REFUSED, LONGEST_REASON = 200, 300  # entries and characters in a report, so that the PodConfig can be stored
POD_UID = "ovnloom-pod-uid"  # in ``external_ids`` of a port: tells it from that of an earlier pod with the same name


@dataclass(slots=True)
class _ManagedPod:
    """*path* is that of its network namespace. *applied*: the digests of the entries in effect; ``None``: as its PodConfig says."""

    uid: str
    path: str
    ports: set[str]
    applied: dict[str, str] | None
    reconciler: Reconciler = field(init=False)
    spec: PodConfigSpec | None = None  # what the plugin was last asked with
    reads: Collection[ReadKey] = ()
    error: str = ""
    refused: dict[str, str] = field(default_factory=dict)


class PodNetworks:
    """*wanted* calls the hook, as ``desired_in`` does. *warn* tells the author of a pod. *undo_logs* is a folder that a reboot empties."""

    def __init__(
        self,
        switch: ovs.Switch,
        ports: PodPorts,
        pods: Cache[Pod],
        configs: PodConfigs,
        undo_logs: Path,
        *,
        view: Callable[[], View],
        wanted: Callable[[Pod, PodConfig, View], DesiredState],
        warn: Callable[[Pod, str], None],
    ) -> None:
        self._switch, self._ports, self._pods, self.configs, self._undo_logs = switch, ports, pods, configs, undo_logs
        self._view, self._wanted, self._warn = view, wanted, warn
        self._managed: dict[Key, _ManagedPod] = {}
        self._tasks: set[asyncio.Task[None]] = set()
        self._running = False

    @property
    def writes(self) -> int:
        return sum(managed.reconciler.writes for managed in self._managed.values())

    async def run(self) -> None:
        """Run it when the caches are filled. Pods stay as they are when it is cancelled."""
        try:
            await self._switch.changes.wait_until(lambda: self._switch.connected)
            self._running = True
            for port in self._switch.interfaces:
                self.port_changed(port)
            existing = {pod.metadata.uid for pod in self._pods.all()}
            for undo_log in self._undo_logs.glob("*"):
                if undo_log.stem not in existing:
                    undo_log.unlink(missing_ok=True)
            await self.configs.run()
        finally:
            self._running = False
            await asyncio.gather(*(managed.reconciler.stop() for managed in self._managed.values()), return_exceptions=True)

    async def restore_connections(self, pod: Pod, namespace: int) -> None:
        """For ADD, if connections were saved for *pod* (``connections.py``). It starts also without them."""
        saved = self._undo_logs.with_name("connections") / f"{pod.metadata.namespace}.{pod.metadata.labels.get('app', '')}"
        if saved.exists():
            try:
                text = saved.read_text()
                refused = await netns.inside(namespace, lambda: connections.restore(text))
                log.info("pod.connections_restored", pod=pod.metadata.name, saved=len(text.split()), refused=refused)
            except (OSError, ValueError) as error:
                log.warning("pod.connections_lost", pod=pod.metadata.name, reason=str(error))

    async def apply(self, pod: Pod, path: str, port: str) -> str:
        """For ADD of *port*: returns when the namespace at *path* is as wanted, or else why it is not."""
        key = key_of(PODS, pod)
        if (managed := self._managed.get(key)) and (managed.uid, managed.path) != (pod.metadata.uid, path):
            await self.release(set(managed.ports))
        managed = self._managed.get(key) or self._manage(pod, path, applied={})
        managed.ports.add(port)
        managed.reconciler.recompute()
        return await managed.reconciler.next_pass()

    async def applied(self) -> None:
        """Waits until each pod has had a pass for its present desired state."""
        for managed in list(self._managed.values()):
            await managed.reconciler.applied()

    def failed(self, pod: Pod, message: str) -> None:
        """Reports why the ADD of *pod* failed."""
        self._warn(pod, message)
        self.configs.report(key_of(PODS, pod), PodConfigStatus(pod.metadata.uid, {}, message))

    async def release(self, ports: Collection[str]) -> None:
        """*ports* are about to go. Returns when the agent no longer works in pods that have no others."""
        if stopping := self._drop(ports):
            await asyncio.wait(stopping)

    def port_changed(self, port: str) -> None:
        """Called when the interface *port* of the switch was added, removed or changed."""
        if not self._running:
            return
        if port not in self._switch.interfaces:
            if self._switch.connected:
                self._drop([port], keep_undo_log=True)  # the pod still runs, and its port may be restored
        elif self._pod_to_adopt(port):
            self._track(asyncio.create_task(self._adopt(port)))

    def object_changed(self, key: Key, read_keys: Iterable[ReadKey]) -> None:
        """Called when the object *key* was created, changed or deleted. *read_keys* are the reads that this outdates."""
        for pod_key, managed in self._managed.items():
            if pod_key == key or any(read_key in managed.reads for read_key in read_keys):
                managed.reconciler.recompute()
        pod = self._pods.by_key(key)
        if pod and key not in self._managed and CONFIGURED_BY in pod.metadata.annotations:
            for port, interface in self._switch.interfaces.items():
                if interface.external_ids.get("pod_name") == key.name:
                    self.port_changed(port)

    def config_changed(self, config: PodConfig) -> None:
        if managed := self._managed.get(Key(PODS.resource, config.spec.namespace, config.spec.pod_name)):
            managed.reconciler.recheck() if config.spec == managed.spec else managed.reconciler.recompute()

    def recompute_all(self) -> None:
        for managed in self._managed.values():
            managed.reconciler.recompute()

    def _pod_to_adopt(self, port: str) -> tuple[Pod, str] | None:
        """The pod with *port* and the path of its namespace, if it is to be managed and the port is not known as its own yet."""
        interface = self._switch.interfaces.get(port)
        ids = interface.external_ids if interface else {}
        pod = self._pods.get(ids.get("pod_namespace", ""), ids.get("pod_name", ""))
        if pod is None or (POD_UID not in ids and CONFIGURED_BY not in pod.metadata.annotations):  # the usual case
            return None
        # Without the mark, the pod ran before it got the annotation. If it does not run yet, the port is of a former pod of its name.
        is_its_port = ids[POD_UID] == pod.metadata.uid if POD_UID in ids else pod.status.phase == "Running"
        managed, path = self._managed.get(key_of(PODS, pod)), ids.get("pod_netns", "")
        is_new = managed is None or (managed.path == path and port not in managed.ports)
        return (pod, path) if is_its_port and is_new and path and MADE_WITH not in ids else None

    async def _adopt(self, port: str) -> None:
        async with self._ports.locked(port):  # not in the middle of an ADD or DEL
            if self._running and (found := self._pod_to_adopt(port)):
                pod, path = found
                (self._managed.get(key_of(PODS, pod)) or self._manage(pod, path, applied=None)).ports.add(port)

    def _track(self, task: asyncio.Task[None]) -> None:
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    def _manage(self, pod: Pod, path: str, applied: dict[str, str] | None) -> _ManagedPod:
        key = key_of(PODS, pod)
        managed = self._managed[key] = _ManagedPod(pod.metadata.uid, path, set(), applied)
        if applied is not None:  # it is a new namespace
            self._undo_log(managed).unlink(missing_ok=True)
        managed.reconciler = Reconciler(
            path, self._undo_log(managed), lambda: self._ask(key, managed), lambda *result: self._report(key, managed, *result)
        )
        return managed

    def _drop(self, ports: Collection[str], *, keep_undo_log: bool = False) -> list[asyncio.Task[None]]:
        stopping = []
        for key, managed in list(self._managed.items()):
            managed.ports.difference_update(ports)
            if not managed.ports:
                del self._managed[key]
                stopping.append(task := managed.reconciler.stop())
                self._track(task)
                if not keep_undo_log:
                    task.add_done_callback(partial(self._delete_undo_log, managed))
                self.configs.report(key, PodConfigStatus(managed.uid, {}, managed.error))
        return stopping

    def _delete_undo_log(self, managed: _ManagedPod, stopped: asyncio.Task[None]) -> None:
        if all(other.uid != managed.uid for other in self._managed.values()):
            self._undo_log(managed).unlink(missing_ok=True)

    def _undo_log(self, managed: _ManagedPod) -> Path:
        return self._undo_logs / f"{managed.uid}.json"

    def _pod_and_config(self, key: Key, managed: _ManagedPod) -> tuple[Pod, PodConfig] | None:
        pod = self._pods.by_key(key)
        config = self.configs.of(pod) if pod and pod.metadata.uid == managed.uid else None
        return (pod, config) if pod and config else None

    def _ask(self, key: Key, managed: _ManagedPod) -> DesiredState | None:
        if (both := self._pod_and_config(key, managed)) is None:
            managed.spec = None
            return None
        view = self._view()
        managed.spec, managed.reads = both[1].spec, view.reads
        return self._wanted(*both, view)

    def _report(self, key: Key, managed: _ManagedPod, applied: dict[str, str] | None, error: str, refused: Mapping[str, str]) -> None:
        refused = {name: reason[:LONGEST_REASON] for name, reason in sorted(refused.items())[:MAX_REFUSED]}
        news = [f"{name} is not applied: {reason}" for name, reason in refused.items() if managed.refused.get(name) != reason]
        if message := error if error and error != managed.error else next(iter(news), ""):
            log.warning("pod_network.not_applied", pod=str(key), reason=message)
            if (pod := self._pods.by_key(key)) and pod.metadata.uid == managed.uid:
                self._warn(pod, message)
        managed.error, managed.refused = error, refused
        if applied is not None:
            managed.applied = applied
        if (applied is not None or error) and (both := self._pod_and_config(key, managed)):
            status = both[1].status
            in_effect = managed.applied if managed.applied is not None else status.applied if status.pod_uid == managed.uid else {}
            no_carrier = tuple(interface.name for interface in both[1].spec.interfaces if interface.name in managed.reconciler.no_carrier)
            self.configs.report(key, PodConfigStatus(managed.uid, in_effect, error, refused, no_carrier))
