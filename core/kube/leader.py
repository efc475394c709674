"""Leader election by a Lease (``coordination.k8s.io/v1``), as Kubernetes' own components do it.

Clocks of different machines are never compared. A standby takes the Lease when it has not changed for its duration, by the standby's
own monotonic clock. The leader may write for a shorter time after it sent its last successful renewal. A standby watches the Lease, so
it takes a released one at once.

A leader that cannot do its work offers the Lease in an annotation, and releases it when a standby that can has requested it. If none can,
the leader stays.
"""

from __future__ import annotations

import asyncio
import contextlib
import dataclasses
import math
import time
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

import msgspec
import structlog

from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import MERGE_PATCH, ApiError, Client
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.wire import decode

log = structlog.get_logger()

ANSWERS_PER_LEASE = 8  # a Lease lasts at least as long as this many answers of the API server take
LONGEST_LEASE = 15.0  # seconds: as long as that of Kubernetes' own components
HANDOVER, OFFERED, REQUESTED = "ovnloom.io/handover", "offered", "requested"


@dataclass(frozen=True, slots=True)
class ElectionTimes:
    """``LeaseDuration``, ``RenewDeadline`` and ``RetryPeriod`` of client-go's leader election, in seconds.

    Kubernetes' own components use 15, 10 and 2. Here they are shorter, because pods wait for the next leader, and a change of leaders costs
    little: the caches of standbys are synced. While the API server is slow, they last longer (``for_slow_server``).
    """

    lease_duration: float = 4.0
    renew_deadline: float = 3.0
    retry_period: float = 1.0

    def __post_init__(self) -> None:
        if not self.lease_duration > self.renew_deadline > self.retry_period > 0:
            raise ValueError(
                f"lease_duration ({self.lease_duration} s) must be longer than renew_deadline ({self.renew_deadline} s), "
                f"and that longer than retry_period ({self.retry_period} s)"
            )

    def for_slow_server(self, answer_time: float) -> ElectionTimes:
        """Longer ones, if the API server takes *answer_time* seconds for an answer: otherwise no renewal would come in time."""
        factor = min(ANSWERS_PER_LEASE * answer_time, LONGEST_LEASE) / self.lease_duration
        if factor <= 1:
            return self
        return ElectionTimes(self.lease_duration * factor, self.renew_deadline * factor, self.retry_period)


class LeaseSpec(msgspec.Struct, rename="camel"):
    holder_identity: str | None = None
    lease_duration_seconds: int | None = None
    renew_time: str | None = None
    lease_transitions: int | None = None


class Lease(Object):
    spec: LeaseSpec = msgspec.field(default_factory=LeaseSpec)


LEASES = Kind("coordination.k8s.io", "v1", "leases", "Lease", Lease)


class Leader:
    """Takes part in the election for the Lease *namespace*/*name* under *identity*, which must be unique among running processes.

    *started* is called when this process becomes the leader. When it no longer is, *stopped* is awaited, which ends all work of a
    leader. Then it takes part again. If ``run`` is cancelled, it releases the Lease, so that a standby leads at once. *seen* is called
    with the Lease whenever that changes. *healthy* returns whether this process can do a leader's work.
    """

    def __init__(
        self,
        client: Client,
        namespace: str,
        name: str,
        identity: str,
        *,
        started: Callable[[], None],
        stopped: Callable[[], Awaitable[None]],
        seen: Callable[[Lease | None], None] = lambda lease: None,
        times: ElectionTimes | None = None,
        healthy: Callable[[], bool] = lambda: True,
    ) -> None:
        self._client, self._namespace, self._name, self.identity = client, namespace, name, identity
        self._started, self._stopped, self._times = started, stopped, times or ElectionTimes()
        self._on_seen, self._healthy = seen, healthy
        self._kind = dataclasses.replace(LEASES, field_selector=f"metadata.name={name}")
        self._cache: Cache[Lease] = Cache(self._kind, self._seen)
        self._reflector = Reflector(client, self._cache, namespace=namespace, page=1)
        self._changed = asyncio.Event()
        self._changed_at = time.monotonic()
        self._log = log.bind(lease=f"{namespace}/{name}", identity=identity)
        self._unanswered = False  # the last write may have changed the Lease, which is then newer than the cache
        self._term = 0  # ``leaseTransitions`` when this process became the leader
        self._answer_time = 0.0  # seconds that the slowest of the last requests took; it counts less with each later one
        self.deadline = 0.0  # of time.monotonic(): until then no other process can lead

    def may_write(self) -> bool:
        return time.monotonic() < self.deadline

    @property
    def holder(self) -> str:
        """The identity of the leader; empty if there is none."""
        return (self.lease.spec.holder_identity or "") if self.lease else ""

    @property
    def lease(self) -> Lease | None:
        return self._cache.get(self._namespace, self._name)

    @property
    def _handover(self) -> str | None:
        return self.lease.metadata.annotations.get(HANDOVER) if self.lease else None

    def _transitions(self) -> int:
        """``leaseTransitions`` of the Lease. If it was deleted, nobody else has held it."""
        lease = self._cache.get(self._namespace, self._name)
        return (lease.spec.lease_transitions or 0) if lease else self._term

    async def run(self) -> None:
        """Never returns. Cancel it to release the Lease."""
        watching = asyncio.create_task(self._reflector.run())
        try:
            await self._reflector.synced()
            while True:
                await self._acquire()
                await self._lead()
                if self._handover == REQUESTED:
                    await self._release()
                    await asyncio.sleep(self._times.lease_duration)  # the standby goes first
        finally:
            watching.cancel()
            await asyncio.gather(watching, return_exceptions=True)
            await self._release()

    def _seen(self, kind: Kind[Any], key: Key, old: Object | None, new: Object | None) -> None:
        if not isinstance(old, Lease) or not isinstance(new, Lease) or old.spec != new.spec:  # a changed annotation is no renewal
            self._changed_at = time.monotonic()
            self._changed.set()
        self._on_seen(new if isinstance(new, Lease) else None)

    async def _wait_for_change(self, seconds: float) -> None:
        """Returns when the Lease changes, at the latest after *seconds*."""
        try:
            async with asyncio.timeout(seconds):
                await self._changed.wait()
        except TimeoutError:
            pass

    def _free_in(self) -> float:
        """Seconds until the Lease may be taken, unless it changes."""
        lease = self.lease
        if lease is None or lease.spec.holder_identity in (None, "", self.identity):
            return 0.0
        return self._changed_at + (lease.spec.lease_duration_seconds or self._times.lease_duration) - time.monotonic()

    async def _acquire(self) -> None:
        since = time.monotonic()
        while True:
            self._changed.clear()
            if self._handover != OFFERED or not self._healthy():
                since = time.monotonic()
            elif time.monotonic() - since >= self._times.lease_duration:  # after a common outage, the leader may recover a little later
                with contextlib.suppress(ApiError):
                    await self._send(self.lease, {}, self._times.renew_deadline / 2, REQUESTED)
            wait = self._free_in()
            if wait <= 0:
                if await self._try_acquire_or_renew():
                    return
                wait = self._times.retry_period
            await self._wait_for_change(wait)

    async def _lead(self) -> None:
        self._log.info("lease.held")
        why = "the process ends"
        try:
            self._started()
            why = await self._renew_until_lost()
        finally:
            self.deadline = 0.0
            self._log.info("lease.left", reason=why)
            await self._stopped()

    async def _renew_until_lost(self) -> str:
        while True:
            await self._wait_for_change(min(self._times.retry_period, max(0.0, self.deadline - time.monotonic())))
            self._changed.clear()
            if self.holder not in ("", self.identity):
                return f"{self.holder} took it"
            if self._transitions() != self._term:
                return "somebody else held it meanwhile"
            if self._handover == REQUESTED and not self._healthy():
                return "it is not ready, and a standby is"
            until, times = self.deadline, self._times.for_slow_server(self._answer_time)
            if self.may_write():
                await self._try_acquire_or_renew()
            if time.monotonic() >= until:  # also if it was granted too late: what could not write meanwhile has to begin again
                return f"it could not be renewed for {times.renew_deadline:.2g} s"

    async def _try_acquire_or_renew(self) -> bool:
        """Takes or renews the Lease, if it is still at the resource version that was last seen."""
        asked, times = time.monotonic(), self._times.for_slow_server(self._answer_time)
        lease = self.lease
        now = datetime.now(UTC).strftime("%Y-%m-%dT%H:%M:%S.%fZ")
        spec: dict[str, Any] = {
            "holderIdentity": self.identity,
            "leaseDurationSeconds": math.ceil(times.lease_duration),
            "renewTime": now,
        }
        if self.holder != self.identity:
            spec |= {"acquireTime": now, "leaseTransitions": (lease.spec.lease_transitions or 0) + 1 if lease else 0}
        # The server may accept a shorter Lease and its answer be lost: then others wait for no longer than that.
        self.deadline = min(self.deadline, asked + times.renew_deadline)
        try:
            await self._send(lease, spec, times.renew_deadline / 2, None if self._healthy() else OFFERED)
        except ApiError as error:
            self._log.info("lease.not_granted", reason=str(error))
            await self._refresh_after_conflict(error)
            return False
        finally:
            self._answer_time = max(time.monotonic() - asked, self._answer_time * 0.98)
        self.deadline, self._term = asked + times.renew_deadline, self._transitions()
        self._changed.clear()  # the change was ours
        return True

    async def _send(self, lease: Lease | None, spec: dict[str, Any], within: float, handover: str | None = None) -> None:
        if lease is None:
            method, path, kind = "POST", self._kind.path(self._namespace), "application/json"
            body: dict[str, Any] = {"apiVersion": self._kind.api_version, "kind": "Lease", "metadata": {"name": self._name}, "spec": spec}
        else:
            method, path, kind = "PATCH", self._kind.path(self._namespace, self._name), MERGE_PATCH
            body = {"metadata": {"resourceVersion": lease.metadata.resource_version}, "spec": spec}
        if handover != self._handover:
            body["metadata"]["annotations"] = {HANDOVER: handover}
        self._unanswered = True
        answer = await self._client.request(method, path, body=msgspec.json.encode(body), content_type=kind, within=within)
        self._cache.upsert(decode(self._kind, answer))
        self._unanswered = False

    async def _refresh_after_conflict(self, error: ApiError) -> None:
        if not (error.conflict or error.not_found):
            return
        try:
            await self._reflector.refresh()
        except ApiError as failed:
            self._log.info("lease.unknown", reason=str(failed))

    async def _release(self) -> None:
        if self._unanswered:  # this process was ended during a renewal: without the Lease's new version it could not release it
            with contextlib.suppress(ApiError, TimeoutError):
                async with asyncio.timeout(self._times.renew_deadline / 2):
                    await self._reflector.refresh()
        lease = self.lease
        if lease is None or self.holder != self.identity:
            return
        try:
            await self._send(lease, {"holderIdentity": None, "leaseDurationSeconds": 1}, self._times.renew_deadline / 2)
            self._log.info("lease.released")
        except ApiError as error:
            self._log.info("lease.not_released", reason=str(error))
