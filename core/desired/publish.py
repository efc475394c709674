"""Writes to Kubernetes what plugins contribute: fields of objects, and whole objects. It compares them with the caches.

Nothing is written before the rows of the contributing object are committed. An object gets one patch, and none that changes nothing.
"""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Callable, Collection, Container, Iterable, Mapping
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Literal, NamedTuple

import msgspec

from ovnloom.core.base.fair_queue import FairQueue
from ovnloom.core.desired import pairs
from ovnloom.core.desired.store import Changes, DesiredFields, PublishedField, Store
from ovnloom.core.desired.values import Finalizer, ManagedObject
from ovnloom.core.kube.kinds import IPS, PODS, Ip
from ovnloom.core.kube.names import (
    APPLIED_CIDR,
    CONFIGURED_BY,
    CONTROLLER,
    CONTROLLER_FINALIZERS,
    OWNER_UID,
    RESERVED_LABEL,
    RETIRING_BLOCKS,
)
from ovnloom.core.kube.resource import Key, Kind, Metadata, Object, OwnerReference, has_published_status

if TYPE_CHECKING:
    from ovnloom.core.kube.cache import Cache

MAX_UNANSWERED_WRITES = 64  # at once: more than the API server handles, but not many more, because each needs memory
FINALIZER = PublishedField("finalizer", Finalizer(Key("", "", "")).name)
OLDER_FINALIZER = CONTROLLER  # Kube-OVN wrote it before it had a domain; nobody else would take it away


class Comparison(NamedTuple):
    """Something to compare and maybe write: our fields of an object, or an object that we manage."""

    what: Literal["fields", "object"]
    key: Key


@dataclass(frozen=True, slots=True)
class Write:
    """One request to the API server. *body* is a merge patch or, for ``create``, the object.

    A former leader may wake from a long sleep in the middle of sending. So no write replaces what that process has not seen: it names the
    version of the object, or it only adds annotations that were missing.
    """

    verb: Literal["create", "patch", "delete", "status"]
    key: Key
    body: Mapping[str, Any]
    uid: str = ""
    applied: Mapping[str, Any] | None = None  # the manifest that is sent by server-side apply, instead of the patch

    @property
    def new_annotations(self) -> Mapping[str, str] | None:
        """The annotations, if the patch only adds some."""
        metadata = self.body.get("metadata", {})
        return metadata["annotations"] if self.verb == "patch" and len(self.body) == 1 and metadata.keys() == {"annotations"} else None


class Publisher:
    """*up_to_date* returns whether an object is valid and was rendered since it changed."""

    def __init__(
        self,
        store: Store,
        caches: Mapping[str, Cache[Object]],
        kinds: Mapping[str, Kind[Object]],
        up_to_date: Callable[[Key], bool] = lambda key: True,
    ) -> None:
        self._store, self._caches, self._kinds, self._up_to_date = store, caches, kinds, up_to_date
        self._awaiting_commit: dict[Key, dict[Comparison, None]] = defaultdict(dict)  # by the object that contributes them
        self._withdrawn: dict[Key, set[PublishedField]] = defaultdict(set)
        self._being_removed: dict[Key, set[PublishedField]] = {}  # by the write that has no answer yet
        self._blocked: set[Key] = set()
        self._ready: FairQueue[Comparison] = FairQueue()  # with a lane for each Namespace of contributors
        self._in_flight: dict[Key, list[Comparison]] = {}  # objects that are being written, with what to compare after the answer
        self._with_status = {name for name, kind in kinds.items() if has_published_status(kind.struct)}
        self.statuses_due: dict[Key, None] = {}  # objects whose status is to be compared
        self._held_back: dict[Key, None] | None = None
        self._created_early: set[Key] = set()

    @property
    def can_write(self) -> bool:
        """Whether ``take_writes`` would return something now."""
        return bool(self._ready) and len(self._in_flight) < MAX_UNANSWERED_WRITES

    @property
    def has_writes_in_flight(self) -> bool:
        return bool(self._in_flight)

    def create_early(self) -> bool:
        """Creates missing objects before the rows of their contributors are committed, except IP objects. Returns whether there are any."""
        managed = self._store.managed_objects.keys() - self._created_early
        missing = [key for key in sorted(managed) if key.resource != IPS.resource and self._object(key) is None]
        self._created_early.update(missing)
        self._ready.extend(Comparison("object", key) for key in missing)
        return bool(self._ready)

    def changed(self, key: Key, changes: Changes) -> None:
        """What plugins contribute because of *key* changed."""
        if changes.objects or changes.managed_objects:
            pending = self._awaiting_commit[key]
            pending |= {Comparison("fields", target): None for target in changes.objects}
            pending |= {Comparison("object", target): None for target in changes.managed_objects}
        for target, fields in changes.withdrawn.items():
            self._withdrawn[target] |= fields

    def publish_committed(self, key: Key) -> None:
        """All rows that exist because of *key* are committed: what plugins contribute because of it is published."""
        if key in self._blocked:
            return
        if self._held_back is not None and key.resource == PODS.resource:
            self._held_back[key] = None
            return
        self._ready.extend(self._awaiting_commit.pop(key, ()), key.namespace)
        obj = self._object(key)
        if obj and obj.metadata.deletion_timestamp and not CONTROLLER_FINALIZERS.isdisjoint(obj.metadata.finalizers):
            # also a finalizer that an earlier process wrote and no plugin contributes now
            if FINALIZER not in self._store.fields_of(key):
                self._withdrawn[key].add(FINALIZER)
            self._ready.add(Comparison("fields", key))

    def hold_pods(self) -> None:
        """A full pass begins. Pods are published only when all objects are rendered that can put them into a port group or address set."""
        self._held_back = {}

    def stop_holding_pods(self) -> Iterable[Key]:
        """Returns the pods that were held back, and ends that."""
        held, self._held_back = self._held_back or {}, None
        return held

    def block(self, key: Key) -> None:
        """Nothing is published because of *key* before every critical plugin has rendered it."""
        self._blocked.add(key)

    def unblock(self, key: Key) -> None:
        self._blocked.discard(key)

    def forget(self, key: Key) -> None:
        self._withdrawn.pop(key, None)
        self._being_removed.pop(key, None)
        self._blocked.discard(key)
        self.statuses_due.pop(key, None)

    def compare_later(self, key: Key) -> None:
        """``take_writes`` compares the object with what plugins contribute, unless that waits for a commit."""
        for comparison, contributions in (
            (Comparison("fields", key), self._store.fields.get(key, ())),
            (Comparison("object", key), self._store.managed_objects.get(key, ())),
        ):
            waits = any(comparison in self._awaiting_commit.get(contributor.object, ()) for contributor, _ in pairs.items(contributions))
            if contributions and not waits:
                self._ready.add(comparison)

    def take_over(self, former: Publisher) -> None:
        """What *former* was still to remove from objects, in an earlier term, is removed when these are rendered."""
        for withdrawn in (former._withdrawn, former._being_removed):
            for key, fields in withdrawn.items():
                self._withdrawn[key] |= fields
                self._awaiting_commit[key][Comparison("fields", key)] = None

    def mark_all(self) -> None:
        for key in (*self._store.fields, *self._store.managed_objects):
            self.compare_later(key)

    def delete_orphans(self, incomplete: Container[str]) -> None:
        """After a full pass: IP objects that nobody contributes any more are deleted, and so are objects that name in the annotation
        ``OWNER_UID`` for whom they were made, if their kind is a plugin's own or is read in our Namespace only. Workloads in other
        Namespaces must have that object as their owner, too: anybody can copy an annotation.

        Those of objects with the uids *incomplete* stay.
        """
        for resource, kind in self._kinds.items():
            is_ours = bool(kind.crd or kind.namespace)
            if resource != IPS.resource and (is_ours or kind.group == "apps"):
                self._delete_orphans_of(resource, incomplete, needs_owner_reference=not is_ours)
        self._delete_orphaned_ips(incomplete)

    def _delete_orphans_of(self, resource: str, incomplete: Container[str], *, needs_owner_reference: bool) -> None:
        cache = self._caches[resource]
        for key in cache:
            obj = None if key in self._store.managed_objects else cache.by_key(key)
            if obj is None:
                continue
            owner = obj.metadata.annotations.get(OWNER_UID)
            if not owner or owner in incomplete:
                continue
            if not needs_owner_reference or any(reference.uid == owner for reference in obj.metadata.owner_references):
                self._ready.add(Comparison("object", key))

    def _delete_orphaned_ips(self, incomplete: Container[str]) -> None:
        ips = self._caches.get(IPS.resource)
        if ips is None:
            return
        for key in (key for key in ips if key not in self._store.managed_objects):
            ip = ips.by_key(key)
            if isinstance(ip, Ip) and ip.made_by_controller and ip.metadata.annotations.get(OWNER_UID) not in incomplete:
                self._ready.add(Comparison("object", key))
            if isinstance(ip, Ip) and ip.has_inherited_finalizer:
                self._withdrawn[key].add(FINALIZER)
                self._ready.add(Comparison("fields", key))

    def has_write_in_flight(self, key: Key) -> bool:
        """Whether a write of *key* has no answer yet."""
        return key in self._in_flight

    def is_own_echo(self, key: Key, old: Object, new: Object) -> bool:
        """Whether *old* and *new* differ only in annotations that now have the value we want, or that we have just removed."""
        if key not in self._store.fields or old.metadata.annotations == new.metadata.annotations:
            return False
        contributed, being_removed = self._store.fields_of(key).annotations, self._being_removed.get(key, ())
        before, after = old.metadata.annotations, new.metadata.annotations
        if before.get(CONFIGURED_BY) != after.get(CONFIGURED_BY):  # plugins act on this one, whoever wrote it
            return False
        if APPLIED_CIDR in before and any(before.get(name) != after.get(name) for name in (APPLIED_CIDR, RETIRING_BLOCKS)):
            return False  # ``Subnet.blocks`` follows them
        for name in before.keys() | after.keys():
            if before.get(name) != after.get(name) and contributed.get(name) != after.get(name):
                return False
            if name not in after and PublishedField("annotation", name) not in being_removed:
                return False
        return _same_otherwise(old, new)

    def status_due(self, key: Key) -> None:
        if key.resource in self._with_status:
            self.statuses_due[key] = None

    def take_writes(self) -> list[Write]:
        """What has to be written now. An object that is being written waits for that answer.

        So does everything beyond ``MAX_UNANSWERED_WRITES``.
        """
        writes = []
        while self.can_write:
            comparison = self._ready.take()
            if (later := self._in_flight.get(comparison.key)) is not None:
                later.append(comparison)
            elif write := self._managed_object_write(comparison.key) if comparison.what == "object" else self._fields_write(comparison.key):
                self._in_flight[comparison.key] = []
                writes.append(write)
        return writes

    def answered(self, write: Write, *, again: bool, refused: bool = False) -> None:
        """The answer to *write* came. *again*: it failed, and the object has to be compared again. *refused*: the API server rejected it;
        ``compare_again`` follows later.
        """
        self._ready.extend(self._in_flight.pop(write.key, ()))
        being_removed = self._being_removed.pop(write.key, None)
        if being_removed and (again or refused):
            self._withdrawn[write.key] |= being_removed
        if again:
            self.compare_again(write)

    def compare_again(self, write: Write) -> None:
        """*write* failed: compares what it was to change."""
        fields = Comparison("fields", write.key)
        if self._withdrawn.get(write.key) and fields not in self._awaiting_commit.get(write.key, ()):
            self._ready.add(fields)
        self.compare_later(write.key)
        if write.verb == "delete":
            self._ready.add(Comparison("object", write.key))

    def fields_written(self, key: Key) -> bool:
        """Whether the object holds the defaults and finalizers that it is to have."""
        obj, fields = self._object(key), self._store.fields_of(key)
        return obj is None or (not fields.missing_defaults and fields.finalizers.keys() <= set(obj.metadata.finalizers))

    def _object(self, key: Key) -> Object | None:
        cache = self._caches.get(key.resource)
        return cache.by_key(key) if cache is not None else None

    def _fields_write(self, key: Key) -> Write | None:
        obj = self._object(key)
        fields = self._store.fields_of(key)
        withdrawn = self._withdrawn.pop(key, set())
        if obj is None:
            return None
        meta = obj.metadata
        gone = {field for field in withdrawn if field not in fields}
        metadata = _metadata_patch(meta, fields, gone)
        body: dict[str, Any] = {"metadata": metadata} if metadata else {}
        if fields.missing_defaults and self._up_to_date(key):
            body["spec"] = fields.missing_defaults
        elif fields.missing_defaults:  # its author has changed it: compared again after it is rendered
            self._awaiting_commit[key][Comparison("fields", key)] = None
        if not body:
            return None
        only_annotations = body.keys() == {"metadata"} and metadata.keys() == {"annotations"}
        if not only_annotations or metadata["annotations"].keys() & meta.annotations.keys():  # new annotations overwrite nothing
            body.setdefault("metadata", {})["resourceVersion"] = meta.resource_version
        if gone:
            self._being_removed[key] = gone
        return Write("patch", key, body, meta.uid)

    def _managed_object_write(self, key: Key) -> Write | None:
        obj = self._object(key)
        managed_object = self._store.managed_object(key)
        if managed_object is None:
            kept = obj is None or obj.metadata.deletion_timestamp or (isinstance(obj, Ip) and obj.reserved)
            return Write("delete", key, {}, obj.metadata.uid) if obj and not kept else None
        if obj is None:
            return Write("create", key, managed_object.manifest)
        if managed_object.create_only:
            return None
        body = difference(self._kinds[key.resource], managed_object, obj)
        if body:
            body.setdefault("metadata", {})["resourceVersion"] = obj.metadata.resource_version
        return Write("patch", key, body, obj.metadata.uid, managed_object.manifest if managed_object.apply else None) if body else None


def difference(kind: Kind[Object], managed_object: ManagedObject, existing: Object) -> dict[str, Any]:
    """The merge patch that makes *existing* match *managed_object*; labels and annotations of others stay."""
    wanted = msgspec.convert(managed_object.manifest, kind.struct)
    metadata: Mapping[str, Any] = managed_object.manifest["metadata"]  # type: ignore[assignment]
    body: dict[str, Any] = {}
    for part, have in (("labels", existing.metadata.labels), ("annotations", existing.metadata.annotations)):
        ours = dict(metadata.get(part, {}))
        if RESERVED_LABEL in ours and isinstance(existing, Ip) and existing.reserved:  # its author decides that
            ours[RESERVED_LABEL] = "true"
        missing = {name: value for name, value in ours.items() if have.get(name) != value}
        if missing:
            body.setdefault("metadata", {})[part] = missing
    if isinstance(existing, Ip) and existing.has_inherited_finalizer:
        body.setdefault("metadata", {})["finalizers"] = [name for name in existing.metadata.finalizers if name not in CONTROLLER_FINALIZERS]
    owners = wanted.metadata.owner_references
    if not {o.uid for o in owners} <= {o.uid for o in existing.metadata.owner_references}:
        names = {(o.kind, o.name) for o in owners}  # an owner that was created again replaces the former one
        theirs = [_plain(o) for o in existing.metadata.owner_references if (o.kind, o.name) not in names]
        body.setdefault("metadata", {})["ownerReferences"] = [*theirs, *metadata["ownerReferences"]]
    if "spec" in managed_object.manifest and getattr(wanted, "spec", None) != getattr(existing, "spec", None):
        body["spec"] = _with_removed_keys(managed_object.manifest["spec"], getattr(existing, "spec", None))  # type: ignore[arg-type]
    return body


def _with_removed_keys(wanted: Mapping[str, Any], existing: object) -> Mapping[str, Any]:
    """A merge patch merges maps, such as the selector of a Service: it has to name the keys that go."""
    spec = dict(wanted)
    for field in msgspec.structs.fields(existing) if isinstance(existing, msgspec.Struct) else ():
        before, now = getattr(existing, field.name), wanted.get(field.encode_name)
        if isinstance(before, Mapping) and isinstance(now, Mapping):
            spec[field.encode_name] = {**dict.fromkeys(before.keys() - now.keys()), **now}
    return spec


def _plain(owner: OwnerReference) -> Any:
    return msgspec.to_builtins(owner)


def _same_otherwise(old: Object, new: Object) -> bool:
    """Equal in everything but annotations, versions and published status."""
    a, b = old.metadata, new.metadata
    same_meta = (a.labels, a.deletion_timestamp, a.finalizers, a.uid) == (b.labels, b.deletion_timestamp, b.finalizers, b.uid)
    if a.generation != b.generation:  # the stored spec has changed, even if ``Kind.revise`` makes the same of it
        return False
    return same_meta and all(
        getattr(old, f) == getattr(new, f)
        for f in old.__struct_fields__
        if f != "metadata" and not isinstance(getattr(old, f), msgspec.Raw)
    )


def _metadata_patch(meta: Metadata, fields: DesiredFields, gone: Collection[PublishedField]) -> dict[str, Any]:
    """Returns the annotations, labels and finalizers that have to change."""
    is_deleted = bool(meta.deletion_timestamp)  # then its annotations and labels go with it, and it may get no finalizer
    patch: dict[str, Any] = {}
    for kind, wanted, present in (("annotation", fields.annotations, meta.annotations), ("label", fields.labels, meta.labels)):
        changes: dict[str, object] = {name: value for name, value in wanted.items() if present.get(name) != value}
        if not is_deleted:
            changes |= {field.key: None for field in gone if field.kind == kind and field.key in present}
        if changes:
            patch[f"{kind}s"] = changes
    finalizers = [name for name in meta.finalizers if name != OLDER_FINALIZER and PublishedField("finalizer", name) not in gone]
    if not is_deleted:
        finalizers += [name for name in fields.finalizers if name not in finalizers]
    if finalizers != meta.finalizers:
        patch["finalizers"] = finalizers
    return patch
