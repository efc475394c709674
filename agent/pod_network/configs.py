"""The PodConfigs of this node, and the reports in their status. A node on which no pod has asked for one makes no request."""

from __future__ import annotations

import asyncio
from collections.abc import Callable

import structlog

from ovnloom.core.base.wait import Signal
from ovnloom.core.kube import backoff
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.names import LONGEST_LABEL, pod_port, truncate_with_hash
from ovnloom.core.kube.pod_config import POD_CONFIGS, PodConfig, PodConfigStatus, status_patch
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, key_of
from ovnloom.core.kube.writer import Writer, WriteStatus
from ovnloom.sdk.names import NODE_LABEL

log = structlog.get_logger()


class PodConfigs:
    """*changed* is called with a PodConfig that came, went or changed."""

    def __init__(self, client: Client, node_name: str, changed: Callable[[PodConfig], None]) -> None:
        def on_change(kind: object, key: Key, old: object, new: object) -> None:
            if isinstance(config := new or old, PodConfig):
                changed(config)

        self._client, self._selector = client, f"{NODE_LABEL}={truncate_with_hash(node_name, LONGEST_LABEL)}"
        self.cache: Cache[PodConfig] = Cache(POD_CONFIGS, on_change)
        self._writer = Writer(client, {POD_CONFIGS.resource: self.cache}, lambda: True)
        self._needed, self._reported = asyncio.Event(), Signal()
        self._unwritten: dict[str, PodConfigStatus] = {}

    def of(self, pod: Pod) -> PodConfig | None:
        """The PodConfig with the uid of *pod*, if it is known yet. The first call starts the watch."""
        self._needed.set()
        config = self.cache.get("", pod_port(pod.metadata.namespace, pod.metadata.name))
        return config if config and config.spec.pod_uid == pod.metadata.uid else None

    def report(self, pod: Key, status: PodConfigStatus) -> None:
        """*status* is written soon, if it differs and the PodConfig is still that of this pod."""
        self._unwritten[pod_port(pod.namespace, pod.name)] = status
        self._reported.changed()

    async def run(self) -> None:
        await self._needed.wait()
        async with asyncio.TaskGroup() as tasks:
            tasks.create_task(Reflector(self._client, self.cache, label_selector=self._selector).run())
            tasks.create_task(self._write_reports())

    async def _write_reports(self) -> None:
        failures = 0
        while True:
            name = await self._reported.wait_for(lambda: next(iter(self._unwritten), None))
            status, config = self._unwritten.pop(name), self.cache.get("", name)
            if config is None or config.spec.pod_uid != status.pod_uid or not (patch := status_patch(config, status)):
                continue
            key = key_of(POD_CONFIGS, config)
            written = await self._writer.patch(POD_CONFIGS, key, {"status": patch}, subresource="status", uid=config.metadata.uid)
            if written.ok or written.status is WriteStatus.NOT_FOUND:
                failures = 0
                continue
            failures += 1
            log.warning("pod_network.unreported", pod_config=name, reason=written.reason)
            self._unwritten.setdefault(name, status)
            await asyncio.sleep(backoff.delay(failures, first=0.5, most=30.0))
