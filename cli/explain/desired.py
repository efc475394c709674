"""What a dry run finds about one object: its addresses, its errors, and its rows with whether the database has them."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from dataclasses import dataclass, field

from ovnloom.cli.explain.stages import AS_DESIRED, MISSING, UNKNOWN, Contributed
from ovnloom.core.desired.diff import is_desired
from ovnloom.core.desired.node_groups import is_node_group
from ovnloom.core.desired.store import row_key
from ovnloom.core.desired.values import AddressLease, Contribution, MapEntries, Row, SetElement
from ovnloom.core.ipam.refusals import NO_ADDRESS
from ovnloom.core.kube.resource import Key, Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.rows import FormerRow, ReplicaRow
from ovnloom.core.plugin_host.unsupported import NOT_SUPPORTED
from ovnloom.core.reading.view import View
from ovnloom.sdk.simulation.dry_run import DryRun, messages_by_object


@dataclass(slots=True)
class _Changes:
    """What differs between the live database and what the engine wants, by UUID."""

    created: set[str] = field(default_factory=set)
    updated: dict[str, dict[str, set[object]]] = field(default_factory=dict)  # the elements that differ, by column

    def record(self, table: str, uuid: str, old: ReplicaRow | None, new: ReplicaRow | None) -> None:
        if old is None:
            self.created.add(uuid)
        elif isinstance(old, FormerRow):
            columns = self.updated.setdefault(uuid, {})
            for column in old.changed:
                columns.setdefault(column, set()).update(old.changed_elements(column))


@dataclass(frozen=True, slots=True)
class Findings:
    """What a dry run finds about one object.

    *waits*: Subnets and pools that have no address for it yet. *warnings*: errors that keep nothing from being applied.
    *stands*: the object has errors, and its last good state is still in the database.
    *address_refused*: it does not get the address that it asks for. Its *lease* is then an earlier one.
    """

    obj: Object | None
    errors: Collection[str] = ()
    waits: Collection[str] = ()
    lease: AddressLease | None = None
    rows: Sequence[Contributed] = ()
    facts: Sequence[tuple[str, str]] = ()
    warnings: Collection[str] = ()
    stands: bool = False
    address_refused: bool = False

    @property
    def messages(self) -> Sequence[str]:
        """Errors and warnings."""
        return (*self.errors, *self.warnings)

    @property
    def pending(self) -> list[Contributed]:
        return [row for row in self.rows if row.pending]


class DryRunResult:
    """What a dry run finds, object by object. *known*: whether its database is a copy of the live one."""

    def __init__(self, dry_run: DryRun, *, known: bool) -> None:
        self.dry_run, self._known = dry_run, known
        self._changes = _Changes()
        # the objects as they are: after the dry run the caches have them as the controller would write them
        self.live: Mapping[str, Mapping[Key, Object]] = {
            name: {Key(name, o.metadata.namespace, o.metadata.name): o for o in cache.all()} for name, cache in dry_run.caches.items()
        }
        dry_run.database.replica.listen(self._changes.record)
        dry_run.settle()
        self.errors = messages_by_object(failure for failure in dry_run.failures if failure.reason != NOT_SUPPORTED)

    def of(self, key: Key, port: str = "") -> Findings:
        """All about the object *key*; *port* is that of its lease."""
        engine = self.dry_run.engine
        obj = self.live.get(key.resource, {}).get(key)
        if obj is None:
            return Findings(None)
        errors, warnings = dict.fromkeys(map(str, engine.errors.get(key, ()))), engine.rendering.warnings.get(key, ())
        for message in self.errors.get(key, ()):  # as in Events, some of which end with the reason in brackets
            if message not in warnings and not any(message.startswith(f"{error} (") for error in errors):
                errors[message] = None
        return Findings(
            obj,
            tuple(errors),
            engine.address_claims.awaited_subnets(key),
            engine.ipam.lease(port) if port else None,
            tuple(self._rows(key)),
            tuple(self._facts(obj)),
            warnings,
            bool(errors) and any(row.owner_tag.partition("/")[2] == obj.metadata.uid for row in self.dry_run.database.replica.owned()),
            any(failure.key == key and failure.reason == NO_ADDRESS for failure in self.dry_run.failures),
        )

    def _facts(self, obj: Object) -> Iterator[tuple[str, str]]:
        engine = self.dry_run.engine
        yield from (("core", message) for message in engine.plugins.unsupported.ignored(obj))
        view = View(
            engine.caches, engine.ipam, engine.errors, engine.sets, store=engine.store, applied_rows=engine.rendering.applied_rows.of
        )
        for outcome in self.dry_run.plugins.fan_out("explain", obj=obj, view=view):
            if outcome.error:
                yield outcome.plugin.name, f"cannot explain it: {type(outcome.error).__name__}: {outcome.error}"
            yield from ((outcome.plugin.name, message) for message in outcome.result or ())

    def _rows(self, key: Key) -> Iterator[Contributed]:
        for plugin, contributions in self.dry_run.engine.store.contributions(key).items():
            for contribution in contributions:
                yield from self._with_state(key, plugin, contribution)

    def _with_state(self, key: Key, plugin: str, contribution: Contribution) -> Iterator[Contributed]:
        match contribution:
            case Row():
                row = row_key(contribution)
                yield Contributed(plugin, str(row), self._row_state(key, row, contribution.columns.keys()))
            case SetElement(target) | MapEntries(target) if is_node_group(target) and not is_desired(self.dry_run.engine.store, target):
                pass
            case SetElement(target, column, element):
                uuid = self.dry_run.database.replica.by_key(element) if isinstance(element, RowKey) else element
                yield Contributed(plugin, f"{target}.{column}: {element}", self._element_state(target, column, (uuid,)))
            case MapEntries(target, column, entries):
                yield Contributed(plugin, f"{target}.{column}: {', '.join(entries)}", self._element_state(target, column, tuple(entries)))

    def _row_state(self, key: Key, row: RowKey, columns: Collection[str]) -> str:
        if not self._known:
            return UNKNOWN
        uuid = self.dry_run.database.replica.by_key(row)
        if uuid is None or uuid in self._changes.created:
            return MISSING
        if any(message.startswith(f"{row} exists") for message in self.errors.get(key, ())):
            return "somebody else's in OVN"
        differs = sorted(self._changes.updated.get(uuid, {}).keys() & {*columns, "external_ids"})
        return f"different in OVN ({', '.join(differs)})" if differs else AS_DESIRED

    def _element_state(self, target: RowKey, column: str, elements: Collection[object]) -> str:
        if not self._known:
            return UNKNOWN
        uuid = self.dry_run.database.replica.by_key(target)
        if uuid is None or uuid in self._changes.created:
            return MISSING
        return MISSING if self._changes.updated.get(uuid, {}).get(column, set()) & set(elements) else AS_DESIRED
