"""Runs the engine on copies of the objects and of the database, so that nothing is written to a server.

Engine, caches and IPAM are the real ones. What the engine writes goes to the copies, until it has nothing left to do.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterable, Mapping, Sequence
from dataclasses import replace
from datetime import UTC, datetime, timedelta
from itertools import count
from random import Random
from typing import TYPE_CHECKING, Any, cast

import msgspec

from ovnloom.core.engine.engine import Engine
from ovnloom.core.ipam.allocator import Ipam
from ovnloom.core.kube import backoff
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.client import ApiError
from ovnloom.core.kube.reflector import Reflector
from ovnloom.core.kube.resource import Key, Kind, Object, key_of
from ovnloom.core.kube.wire import version_of
from ovnloom.core.ovn.columns import BadValue, TableSchema
from ovnloom.core.ovn.committer import CommitStatus, UnitResult, parts_of
from ovnloom.core.ovn.encode import encode
from ovnloom.core.ovn.ops import Insert, Mutate, Op, Update
from ovnloom.core.ovn.session import Session, Tls
from ovnloom.core.reading.readers import READY_CONDITION
from ovnloom.sdk.simulation.memory import Database

if TYPE_CHECKING:
    from ovnloom.core.desired.publish import Write
    from ovnloom.core.engine.batch import Batch
    from ovnloom.core.kube.client import Client
    from ovnloom.core.kube.failure import Failure
    from ovnloom.core.ovn.ops import Unit
    from ovnloom.core.plugin_host.plugins import PluginSet

NOW = "2026-01-01T00:00:00Z"  # the time in a dry run does not pass


def _fault(op: Op, table: TableSchema) -> str:
    """Why the server refuses the values in *op*; empty if it takes them."""
    given: Mapping[str, object] = (
        {op.column: op.insert} if isinstance(op, Mutate) else op.columns if isinstance(op, Insert | Update) else {}
    )
    return next((f"{table.name}, {why}" for name, value in given.items() if (why := table.column(name).fault(value))), "")


class DryRun:
    """An engine with caches and a *database* in memory.

    ``failures`` has what failed, ``writes`` what would be written to Kubernetes, ``units`` what would be written to the database.
    """

    def __init__(self, plugins: PluginSet, kinds: Sequence[Kind[Object]], database: Database | None = None) -> None:
        self.plugins = plugins
        self.kinds: dict[str, Kind[Object]] = {kind.resource: kind for kind in kinds}
        self.caches: dict[str, Cache[Object]] = {name: Cache(kind, self._changed) for name, kind in self.kinds.items()}
        self.database = database or Database()
        plugins.check_tables(self.database.replica.schema)
        self.engine = Engine(self.plugins, self.caches, Ipam(Random(1)), order=kinds)
        self.engine.orphan_cleanup.keeps_tombstones = True
        self.absent: set[str] = set()  # kinds that the cluster does not have
        self.failures: list[Failure] = []
        self.writes: list[Write] = []
        self.units: list[Unit] = []
        self.refreshes = 0
        self.now = 0.0  # seconds
        self._versions = count(1)
        self._created = NOW[:17]  # objects of the dry run are younger than all others, because the older one often counts

    # the API server's part

    def put(
        self,
        manifest: Mapping[str, Any],
        labels: Mapping[str, str] | None = None,
        complete: Callable[[Mapping[str, Any]], Mapping[str, Any]] | None = None,
    ) -> Object:
        """Creates the object or merges *manifest* into it (RFC 7386). *labels* replaces all its labels, *complete* adds what is missing.

        Raises ``LookupError`` for a kind that no plugin reads, ``msgspec.ValidationError`` for a field of a wrong type.
        """
        kind = self.kind_of(manifest)
        now = self.merge(kind, manifest)[1]
        if labels is not None:
            now["metadata"]["labels"] = labels
        return self._store(kind, complete(now) if complete else now)

    def merge(self, kind: Kind[Object], manifest: Mapping[str, Any]) -> tuple[Object | None, dict[str, Any]]:
        """The present object (or ``None``), and the object as it would be with *manifest*."""
        meta = manifest["metadata"]
        namespace = meta.get("namespace", "default") if kind.namespaced else ""
        held = self.caches[kind.resource].as_stored(Key(kind.resource, namespace, meta["name"]))
        return held, merged(plain(held) if held else {"metadata": {"namespace": namespace}}, manifest)

    def remove(self, kind: Kind[Any], name: str, namespace: str = "") -> None:
        """Deletes an object as the API server does: one with finalizers only gets its deletion timestamp."""
        self._delete(Key(kind.resource, namespace, name))

    def kind_of(self, manifest: Mapping[str, Any]) -> Kind[Object]:
        """Raises ``LookupError`` if no plugin reads objects of that kind."""
        wanted = (manifest.get("apiVersion"), manifest.get("kind"))
        for kind in self.kinds.values():
            if (kind.api_version, kind.kind) == wanted:
                return kind
        raise LookupError(f"no plugin reads {wanted[1]} ({wanted[0]})")

    # the controller's part

    def settle(self, rounds: int = 200_000) -> None:
        """Runs the engine until it has nothing left to do. Raises ``AssertionError`` after so many *rounds*."""
        for _ in range(rounds):
            if self.engine.busy:
                self.step()
            else:
                is_read = self._write_statuses()
                if not is_read and not self.engine.busy:  # else a plugin reads what a status says
                    return
        raise AssertionError("it never settles")

    def _write_statuses(self) -> bool:
        """Returns whether a status that was written is read by that of another object."""
        statuses, failures = self.engine.statuses(NOW, self.now)
        self.record_failures(failures)
        for write in statuses:
            self.writes.append(write)
            self._patch(write)
            self.engine.status_written(write.key)
        readers = self.engine.marks.status_readers
        return any(any(readers.of((READY_CONDITION, *write.key))) for write in statuses)

    def step(self) -> Batch:
        batch = self.engine.step(self.database.replica, now=self.now)
        for kind in batch.refresh:
            self.refreshes += 1
            self.caches[kind].advance(next(self._versions))
            self.engine.refreshed(kind)
        writes, failures = self.engine.done(batch, self.commit(batch.units))
        self.record_failures(failures)
        for write in writes:
            self.engine.publisher.answered(write, again=not self.write(write))
        return batch

    def record_failures(self, failures: Sequence[Failure]) -> None:
        """Keeps what did not work in ``failures``."""
        self.failures += failures

    def commit(self, units: Sequence[Unit]) -> list[UnitResult]:
        results = [replace(result, parts=[self._result_of(part) for part in parts_of(result)]) for result in map(self._result_of, units)]
        if any(result.status is CommitStatus.REJECTED for result in results):
            results = [UnitResult(result.unit, CommitStatus.AGAIN) if result.unit.depends_on_others else result for result in results]
        if committed := [unit for result in results for unit in result.committed_units]:
            self.units += committed
            self.database.commit(op for unit in committed for op in unit.ops)
        return results

    def _result_of(self, unit: Unit) -> UnitResult:
        """The server's answer to *unit*: it refuses values and columns that its schema does not have."""
        schema = self.database.replica.schema
        try:
            encode(unit.ops, schema)
        except BadValue as bad:
            return UnitResult(unit, CommitStatus.REJECTED, str(bad))
        refused = next((fault for op in unit.ops if (fault := _fault(op, schema.table(op.table)))), "")
        return UnitResult(unit, CommitStatus.REJECTED if refused else CommitStatus.COMMITTED, refused)

    def write(self, write: Write) -> bool:
        """Does one write to the API server, and returns whether it succeeded."""
        self.writes.append(write)
        match write.verb:
            case "create":
                self.put(write.body)
            case "delete":
                self._delete(write.key)
            case _:
                self._patch(write)
        return True

    def _patch(self, write: Write) -> None:
        held = self.caches[write.key.resource].as_stored(write.key)
        if held is not None:
            replaced = {"spec": write.applied["spec"]} if write.applied and "spec" in write.applied else {}
            self._store(self.kinds[write.key.resource], {**merged(plain(held), write.body), **replaced})

    def _store(self, kind: Kind[Object], document: Mapping[str, Any]) -> Object:
        version = next(self._versions)
        defaults = {"uid": f"uid-{version}", "creationTimestamp": f"{self._created}00.{version:06}Z"}
        meta = {**defaults, **{k: v for k, v in document["metadata"].items() if v}, "resourceVersion": str(version)}
        obj = msgspec.json.decode(msgspec.json.encode({**document, "metadata": meta}), type=kind.struct)
        key = key_of(kind, obj)
        held = self.caches[key.resource].as_stored(key)
        if held and held.metadata.generation and getattr(held, "spec", None) != getattr(obj, "spec", None):
            metadata = msgspec.structs.replace(obj.metadata, generation=max(held.metadata.generation + 1, obj.metadata.generation))
            obj = msgspec.structs.replace(obj, metadata=metadata)
        if obj.metadata.deletion_timestamp and not obj.metadata.finalizers:
            self.caches[key.resource].remove(key)
        else:
            self.caches[key.resource].upsert(obj)
        return obj

    def _delete(self, key: Key) -> None:
        held = self.caches[key.resource].as_stored(key)
        if held is None:
            return
        if held.metadata.finalizers:
            self._store(self.kinds[key.resource], merged(plain(held), {"metadata": {"deletionTimestamp": NOW}}))
        else:
            self.caches[key.resource].remove(key)

    def _changed(self, kind: Kind[Any], key: Key, old: Object | None, new: Object | None) -> None:
        self.engine.changed(kind, key, old, new)

    # the live cluster

    async def load(self, client: Client, *, missing_ok: bool = False) -> None:
        """Fills the caches from the API server and marks everything for rendering. Waits for the server as long as necessary.

        Raises ``ApiError`` if a kind may not be listed. *missing_ok*: kinds whose CRDs are not installed count as empty.
        """
        # Objects that refer to others are last in `kinds`. They are listed first, so that what they refer to is not older.
        for name, cache in reversed(self.caches.items()):
            if not await _listed(Reflector(client, cache), missing_ok):
                self.absent.add(name)
        self._begin()

    def load_excerpt(self, objects: Mapping[str, Sequence[Object]]) -> None:
        """Fills the caches with a part of a cluster's *objects*, by resource, and marks them for rendering. The rows of others stay."""
        self.engine.orphan_cleanup.keeps_all = True
        for name, cache in reversed(self.caches.items()):
            cache.replace(objects[name], max(map(version_of, objects[name]), default=0))
        self._begin()

    def _begin(self) -> None:
        newest = max((version_of(obj) for cache in self.caches.values() for obj in cache.all()), default=0)
        self._versions = count(max(newest, *(cache.resource_version for cache in self.caches.values())) + 1)
        self._created = (datetime.now(UTC) + timedelta(minutes=1)).strftime("%Y-%m-%dT%H:%M:")
        self.engine.mark_all()

    def follow(self, other: DryRun) -> None:
        """Replaces the objects of the kinds that both have by those of *other*."""
        for name in self.caches.keys() & other.caches.keys():
            theirs = other.caches[name].all()
            self.caches[name].replace(theirs, max(map(version_of, theirs), default=0), reset=True)
        self._versions = other._versions


async def _listed(reflector: Reflector[Object], missing_ok: bool) -> bool:
    """Fills the cache of *reflector*. Returns whether the cluster has the kind."""
    failures = 0
    while True:
        try:
            await reflector.refresh()
            return True
        except ApiError as error:
            if reflector.can_do_without(error) or (error.not_found and missing_ok):
                return False
            if error.status in (401, 403):
                raise
        failures += 1
        await asyncio.sleep(backoff.delay(failures, first=0.2, most=5.0))


async def load_database(remote: str, tls: Tls | None = None) -> Database:
    """A copy of the northbound database at *remote*. Waits for the server as long as necessary."""
    session = Session("OVN_Northbound", remote, tls=tls, leader_only=False)
    await session.start()
    await session.stop()
    await asyncio.sleep(0)  # updates that were received before the end are applied first
    return Database(session.replica)


def merged(held: Any, patch: Mapping[str, Any]) -> dict[str, Any]:
    """*held* with the merge *patch* (RFC 7386)."""
    result = dict(held) if isinstance(held, Mapping) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        elif isinstance(value, Mapping):
            result[name] = merged(result.get(name), value)
        else:
            result[name] = value
    return result


def plain(obj: Object) -> dict[str, Any]:
    """*obj* as the API server would send it."""
    return cast("dict[str, Any]", msgspec.json.decode(msgspec.json.encode(obj)))


def messages_by_object(failures: Iterable[Failure]) -> dict[Key, list[str]]:
    """The messages of *failures* by object, each once."""
    by_object: dict[Key, dict[str, None]] = {}
    for failure in failures:
        by_object.setdefault(failure.key, {})[failure.message] = None
    return {key: list(messages) for key, messages in by_object.items()}
