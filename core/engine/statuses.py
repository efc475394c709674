"""The status of objects: what plugins say of them, and the condition ``Ready``, which is written last."""

from __future__ import annotations

from typing import TYPE_CHECKING, Any

import structlog

from ovnloom.core.base.errors import Problem
from ovnloom.core.desired.publish import Write
from ovnloom.core.desired.values import AddressPool, SubnetAddresses
from ovnloom.core.engine.conflicts import ROW_CONFLICT
from ovnloom.core.engine.failures import NotAsked, Retries
from ovnloom.core.kube import status

if TYPE_CHECKING:
    from ovnloom.core.desired.publish import Publisher
    from ovnloom.core.desired.store import Store
    from ovnloom.core.engine.pending_rows import PendingRows
    from ovnloom.core.engine.render import Rendering
    from ovnloom.core.kube.resource import Key, Object

log = structlog.get_logger()


class Statuses:
    def __init__(self, store: Store, publisher: Publisher, rendering: Rendering, pending_rows: PendingRows) -> None:
        self._store, self._publisher, self._rendering, self._pending_rows = store, publisher, rendering, pending_rows
        self._retries = Retries()

    def to_write(self, timestamp: str, now: float) -> list[Write]:
        """Status that differs from what the API server holds. The arguments are those of ``Engine.statuses``."""
        writes, self._rendering.hook_calls.now = [], now
        due, self._publisher.statuses_due = self._publisher.statuses_due, {}
        for key in due:
            obj = self._rendering.with_valid_spec(key)
            if obj is None:
                self._retries.forget(key)
                continue
            wanted, complete = self._ask(key, obj)
            if complete or "conditions" in wanted or key in self._rendering.errors:  # else nobody knows whether it is ready
                self._add_ready(wanted, key, obj)
            if key not in self._rendering.errors and (refusal := self._refusal(key)):
                status.unready(wanted, *refusal)
            elif status.is_ready(wanted) and not (self._publisher.fields_written(key) and self._pending_rows.rows_committed(key)):
                self._publisher.statuses_due[key] = None  # ``Ready`` is written last: then everything else is done
                continue
            if not wanted:
                continue
            if body := status.patch(status.status_json(obj), wanted, now=timestamp, generation=obj.metadata.generation):
                body["metadata"] = {"resourceVersion": obj.metadata.resource_version}  # others may have written conditions meanwhile
                writes.append(Write("status", key, body, obj.metadata.uid))
        return writes

    def _ask(self, key: Key, obj: Object) -> tuple[dict[str, object], bool]:
        """What plugins say of *obj*, and whether all have answered."""
        wanted, view, complete = dict[str, object](), self._rendering.view(), True
        for outcome in self._rendering.hook_calls.call("status", key, obj, view):
            wanted, complete = wanted | dict(outcome.result or {}), complete and not outcome.error
            if (error := outcome.error) and not isinstance(error, NotAsked):
                log.error("status.failed", plugin=(plugin := outcome.plugin.name), object=str(key), exc_info=error)
                message = f"plugin {plugin} failed in status: {type(error).__name__}: {error}"
                self._rendering.report.add(key, "PluginFailed", message, retry=self._retries.next(key), plugin=plugin)
        if complete:
            self._retries.forget(key)
        self._rendering.marks.status_readers.record(key, view.reads)
        return wanted, complete

    def _add_ready(self, wanted: dict[str, Any], key: Key, obj: Object) -> None:
        """Completes the status *wanted* by the condition ``Ready``, if core writes that for the kind."""
        kind = self._rendering.caches[key.resource].kind
        if kind.ready_reason or any(isinstance(one, Problem) for one in wanted.get("conditions", ())):
            view, ignored = self._rendering.view(), self._rendering.plugins.unsupported.ignored(obj)
            in_part = self._rendering.is_applied_in_part(key)
            errors = [*dict.fromkeys([*self._rendering.errors.get(key, ()), *view.errors_of(key)])]  # the first ones have their reasons
            status.add_ready(wanted, kind, errors, [*view.warnings_of(key), *ignored], in_part=in_part)

    def _refusal(self, key: Key) -> tuple[str, str] | None:
        """Why *key* is not applied as plugins want it, though it is valid: reason and message."""
        if row := self._pending_rows.refused.get(key):
            return "RowRejected", row.message
        if message := self._addresses_refused(key):
            return "PoolRefused", message
        conflicts = self._rendering.conflicts.of(key)
        return (ROW_CONFLICT, conflicts[0].message) if conflicts else None

    def _addresses_refused(self, key: Key) -> str:
        """Why addresses that plugins contribute for *key* are refused; empty if none are."""
        refused = self._rendering.address_claims.refused
        contributions = self._store.contributions(key).values() if refused else ()
        named = (
            contribution.name if isinstance(contribution, SubnetAddresses) else contribution.full_name
            for of_plugin in contributions
            for contribution in of_plugin
            if isinstance(contribution, SubnetAddresses | AddressPool)
        )
        return next((refused[name] for name in named if name in refused), "")
