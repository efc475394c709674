"""Renders one object: calls ``validate``, assigns addresses, then calls ``desired_state`` of each plugin, in isolation."""

from __future__ import annotations

from collections.abc import Callable, Collection, Mapping, Sequence
from functools import partial
from itertools import chain
from typing import TYPE_CHECKING

import structlog
from msgspec.structs import replace

from ovnloom.core.base.errors import Invalid, Level, Problem, Retry
from ovnloom.core.base.limits import MAX_CHANGES_PER_STEP
from ovnloom.core.desired.packed import Packed, PackedContributions, pack
from ovnloom.core.desired.store import NO_CHANGES, Changes
from ovnloom.core.desired.values import AddressPool, AddressRequest, SubnetAddresses
from ovnloom.core.engine.address_assignment import AddressAssignment
from ovnloom.core.engine.address_requests import CollectedRequests, collect_requests
from ovnloom.core.engine.applied_rows import AppliedRows
from ovnloom.core.engine.conflicts import Conflicts, RefusedRow
from ovnloom.core.engine.failures import IncompleteObjects, NotAsked, Retries
from ovnloom.core.engine.hook_calls import HookCalls
from ovnloom.core.engine.ignored_fields import IgnoredFields
from ovnloom.core.engine.marks import Marks
from ovnloom.core.engine.report import Report
from ovnloom.core.engine.tombstones import Tombstones
from ovnloom.core.engine.work_queue import not_allocated
from ovnloom.core.ipam.address_claims import SubnetNotReady
from ovnloom.core.ipam.refusals import NO_ADDRESS
from ovnloom.core.kube.attachments import message_in_network
from ovnloom.core.kube.cluster import CLUSTER_KEY, cluster
from ovnloom.core.kube.kinds import PODS, SUBNETS, VPCS
from ovnloom.core.kube.names import APPLIED_SPEC, DEFAULT_PROVIDER, DEFAULTS, FORMER_BLOCKS, NO_ATTACHMENT, RETIRING_BLOCKS
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.kube.status import was_good
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.core.reading.objects import Stale
from ovnloom.core.reading.view import View
from ovnloom.core.selectors.selector_sets import SELECTOR_SETS_PLUGIN, SelectorSets

if TYPE_CHECKING:
    from ovnloom.core.desired.publish import Publisher
    from ovnloom.core.desired.store import Store
    from ovnloom.core.engine.batch import Batch
    from ovnloom.core.ipam.allocator import Ipam
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.plugin_host.plugins import PluginSet
    from ovnloom.core.reading.readers import ReadKey

log = structlog.get_logger()

RECORDS = (APPLIED_SPEC, DEFAULTS, FORMER_BLOCKS, RETIRING_BLOCKS)  # annotations that cannot be derived from the present objects


class Rendering:
    """Renders marked objects. *changed* is called when the contributions of an object changed."""

    def __init__(
        self,
        plugins: PluginSet,
        caches: Mapping[str, Cache[Object]],
        ipam: Ipam,
        order: Sequence[Kind[Object]],
        store: Store,
        publisher: Publisher,
        changed: Callable[[Key, Changes], None],
    ) -> None:
        self.plugins, self.caches, self.ipam = plugins, caches, ipam
        self._store, self._publisher, self._changed = store, publisher, changed
        self._invalid_reasons = {kind.resource: kind.invalid_reason for kind in order}
        self.marks = Marks(caches, order, self.object, publisher.status_due)
        self.queue = self.marks.queue
        self.report = Report()
        self.tombstones = Tombstones(self._contribute)
        self.hook_calls = HookCalls(plugins, caches, self.report, self.queue.add)
        self.errors: dict[Key, list[str]] = {}
        self.warnings: dict[Key, tuple[str, ...]] = {}  # warnings about objects that are applied
        self.refused: Mapping[Key, RefusedRow] = {}  # those of ``PendingRows``
        self._applied_in_part: set[Key] = set()  # objects that are applied only in part, because the rest is invalid
        self.ignored_fields = IgnoredFields(plugins, caches)
        self.addresses = AddressAssignment(
            plugins,
            caches,
            ipam,
            store,
            publisher,
            self.queue,
            self.report,
            self.errors,
            self.object,
            self.view,
            self._addresses_changed,
            self._peer_changed,
            self.marks.mark_readers_of_leases,
        )
        self.address_claims = self.addresses.claims
        self.sets = SelectorSets(
            caches,
            ipam,
            self._contribute,
            self._exchange,
            self.marks.mark_readers,
            store.rows,
            self.queue.__contains__,
            next((plugin.cluster.router for plugin in plugins.plugins), ""),
        )
        self.conflicts = Conflicts(store, self.queue.__contains__, self.sets.holder, self.addresses.subnets.preferred, publisher.status_due)
        self.retries, self.incomplete = Retries(), IncompleteObjects()
        self.applied_rows = AppliedRows(store, self.incomplete, self.object, lambda: self.addresses.replica, self.marks.mark_readers)
        self.in_full_pass = False  # a full pass is under way
        self._changed_entries: list[ReadKey] = []  # by the object that is being rendered
        self._without_own_addresses: dict[Key, None] = {}  # Vpcs and Subnets that request addresses, until those of all Subnets are known
        self.rendered_late: list[str] = []  # owner tags of objects that were rendered only after the full pass
        self._step_size = 0  # rows and elements that have changed in this step

    def mark_all(self) -> None:
        """Begins a full pass, in which every object is rendered."""
        self.addresses.restored, self.in_full_pass = False, True
        self.ignored_fields.begin_full_pass()
        self.applied_rows.begin_full_pass()
        self.queue.add(CLUSTER_KEY)
        for cache in self.caches.values():
            for key in cache.to_render():
                self.queue.add(key)
        for key in self._store.objects():
            self.queue.add(key)

    @property
    def has_work(self) -> bool:
        return bool(self.queue) or bool(self._without_own_addresses)

    def up_to_date(self, key: Key) -> bool:
        """Whether *key* was rendered as it is now."""
        return key not in self.errors and key not in self.queue and key not in self._without_own_addresses

    def render_batch(self, limit: int, batch: Batch, replica: Replica) -> None:
        """Renders up to *limit* marked objects, fewer if they produce many rows.

        In a full pass pods that have an address wait for a later batch than new ones.
        """
        self.addresses.replica, self.hook_calls.now = replica, batch.now
        for probe in self.hook_calls.breakers.due(batch.now):
            self.queue.add(probe)
        new_pods_first, self._step_size = self.in_full_pass and self.queue.has_new_pods, 0
        while (
            self.queue.has_first
            or (
                len(batch.rendered) < limit
                and self._step_size < MAX_CHANGES_PER_STEP
                and (not new_pods_first or self.queue.has_memberships)
            )
        ) and (key := self._next()):
            batch.rendered.append(key)
            self.render(key)
        self.address_claims.release_unclaimed(self.queue.__contains__)
        # an address that was refused may be free by now: these objects are rendered again
        batch.failures = [failure for failure in self.report.take() if failure.reason != NO_ADDRESS or failure.key not in self.queue]
        batch.failures += self.conflicts.report()
        batch.refresh, batch.timers = self.marks.take_kinds_to_list(), self.tombstones.take_timers()

    def _next(self) -> Key | None:
        if not self.addresses.restored and (self.queue.is_at_pods or (self._without_own_addresses and not self.queue)):
            self._restore_addresses()
        return self.queue.pop()

    def _restore_addresses(self) -> None:
        """All Subnets are known now, so addresses that are in use can be kept for who has them."""
        for key in self._without_own_addresses:
            self.queue.add(key)
        self._without_own_addresses.clear()
        self.addresses.restore()

    def _addresses_changed(self, read_key: ReadKey) -> None:
        if read_key[0] == "addresses":
            self.sets.subnet_changed(read_key[1])
        self.marks.mark_readers(read_key)

    def _peer_changed(self, port: str, router: str, peer: str) -> None:
        self.sets.peer_changed(port, router, peer)

    # what plugins see

    def view(self, reader: Key | None = None) -> View:
        """*reader*: the object that is rendered with it."""
        return View(
            self.caches,
            self.ipam,
            self.errors,
            self.sets,
            self.warnings,
            self._has_good_state,
            replica=self.addresses.replica,
            reader=reader,
            store=self._store,
            refused=self._refusals,
            applied_rows=self.applied_rows.of,
        )

    def _refusals(self, key: Key) -> list[str]:
        """Why rows of *key* are not in the database as those plugins want them that make its status."""
        refused = [self.refused[key]] if key in self.refused else []
        refused += self.conflicts.of(key)
        obj = self.object(key) if refused else None
        asked = self.plugins.called_for("status", obj) if obj else ()
        return [row.message for row in refused if not row.plugin or row.plugin in asked]

    def _has_good_state(self, key: Key) -> bool:
        """Whether *key* has a good state. If this process has not rendered it yet, its rows in the database and its status decide."""
        if self._store.plugins_of(key):
            return key not in self._applied_in_part
        if key in self.errors and not self.in_full_pass:  # its good state was already known when it became invalid
            return True
        if (obj := self.object(key)) is None or self.addresses.replica is None:
            return False
        if not was_good(obj):
            return False
        return any(row.owner_tag.partition("/")[2] == obj.metadata.uid for row in self.addresses.replica.owned())

    def is_applied_in_part(self, key: Key) -> bool:
        """Whether a plugin said so by ``view.warn``."""
        return key in self._applied_in_part

    def object(self, key: Key) -> Object | None:
        if key == CLUSTER_KEY:
            return cluster()
        return self.caches[key.resource].by_key(key) if key.resource in self.caches else None

    def with_valid_spec(self, key: Key) -> Object | None:
        """Returns the object with our records, such as its last valid spec, even if ``kubectl replace`` has just dropped them."""
        obj = self.object(key)
        if obj is None or key.resource == PODS.resource or key not in self._store.fields:
            return obj
        annotations, contributed = obj.metadata.annotations, self._store.fields_of(key).annotations
        dropped = {name: value for name in RECORDS if name not in annotations and (value := contributed.get(name))}
        return replace(obj, metadata=replace(obj.metadata, annotations=annotations | dropped)) if dropped else obj

    # one object

    def render(self, key: Key) -> None:
        """Validates the object, gives it its addresses, and asks plugins what they want to exist because of it."""
        obj, self._changed_entries = self.with_valid_spec(key), []
        if obj is None:
            self.withdraw(key)
            return
        if key in self.hook_calls.breakers.affected:  # it may have lost the annotation for which a failing plugin was called
            self.hook_calls.breakers.forget_uncalled(key, lambda call: call.plugin in self.plugins.called_for(call.hook, obj))
        view = self.view(key)
        # rows that an earlier process wrote for it stay until every plugin has rendered it
        first_rendering = all(plugin == SELECTOR_SETS_PLUGIN for plugin in self._store.plugins_of(key))  # it may be in sets already
        if self.in_full_pass and first_rendering and self._may_have_rows(key, obj):
            self.incomplete.add(key, obj.metadata.uid, self.plugins.called_for("desired_state", obj) | {SELECTOR_SETS_PLUGIN})
        self.ignored_fields.report(key, self.report)
        try:
            non_blocking: dict[str, list[str]] = {}
            skipped_plugins = self._validate(key, obj, view, non_blocking)
            if skipped_plugins is not None and self._assign_addresses(key, obj, view):
                if first_rendering and key.resource == SUBNETS.resource:  # it may want an address of the block that it is about to add
                    self.marks.readers.record(key, view.reads)
                self._ask_desired_state(key, obj, view, skipped_plugins, non_blocking)
            self.report.add_warnings(key, view)
        finally:
            self.marks.readers.record(key, view.reads)
            if not view.reads.keys().isdisjoint(self._changed_entries):  # it may not have been their reader yet
                self.queue.add_first(key)
            self._publisher.status_due(key)

    def _may_have_rows(self, key: Key, obj: Object) -> bool:
        """Returns false for a pod that has neither annotations nor a port from an earlier leader."""
        return not not_allocated(key, obj) or obj.metadata.uid in self.addresses.unpublished_uids

    def _validate(self, key: Key, obj: Object, view: View, non_blocking: dict[str, list[str]]) -> frozenset[str] | None:
        """Calls ``validate``. Returns ``None`` if *obj* is not rendered now: it is invalid, or a plugin that it needs fails. Its good state
        stays.

        Otherwise returns the plugins without which *obj* is rendered: those that fail, and their dependents. What is being deleted is not
        validated. *non_blocking* gets, by plugin, the errors that do not stop the rendering.
        """
        if obj.metadata.deletion_timestamp:
            self.errors.pop(key, None)
            return frozenset()
        errors, reason = list[str](), self._invalid_reasons.get(key.resource, "Invalid")
        skipped_plugins = frozenset[str]()
        for outcome in self.hook_calls.call("validate", key, obj, view):
            if outcome.error:
                self._note_failure(key, outcome.plugin, outcome.error)
                failed = self.plugins.with_dependents(outcome.plugin.name)
                if isinstance(outcome.error, Invalid | Retry | Stale) or key in self.errors or self._needs(obj, outcome.plugin, failed):
                    return None
                skipped_plugins |= failed
            for message in outcome.result or ():
                if (problem := Problem.of(message)).level is Level.WARNING:
                    view.warn(message)
                elif problem.blocks:
                    errors.append(message)
                else:
                    view.warn(message, reason)
                    non_blocking.setdefault(outcome.plugin.name, []).append(message)
        if not errors:
            self.errors.pop(key, None)
            return skipped_plugins
        self.errors[key] = errors
        self.sets.keep(key, view.requested_sets)
        for message in errors:
            self.report.add_invalid(key, reason, message)
        return None

    def _needs(self, obj: Object, plugin: Plugin, dependents: frozenset[str]) -> bool:
        """Whether *obj* has to wait for *plugin*: it, or one of its *dependents*, is critical for *obj* or decides about its addresses."""
        critical = {other.name for other in self.plugins.plugins if other.critical} & self.plugins.called_for("desired_state", obj)
        addressing = self.plugins.called_for("address_request", obj) | self.plugins.called_for("address_candidates", obj)
        return plugin.critical or not dependents.isdisjoint(critical | addressing)

    def _assign_addresses(self, key: Key, obj: Object, view: View) -> bool:
        """Gives *obj* the addresses that it requests. Returns whether rendering goes on: not without one that it needs."""
        collected = collect_requests(partial(self.hook_calls.call, key=key, obj=obj, view=view))
        requests = collected.requests if collected else ()
        try:
            if collected and collected.error:
                raise collected.error
            if requests and not self.addresses.restored:
                if key.resource in (SUBNETS.resource, VPCS.resource):
                    self._without_own_addresses[key] = None
                    return True
                self.queue.add(key)  # only marked objects are looked at
                self._restore_addresses()
                self.queue.discard(key)
            refused = self.address_claims.assign(key, obj, requests, complete=not (collected and collected.failed))
        except Stale as stale:
            self.marks.wait_for_pools(key, obj, stale.resource)
            return False
        except SubnetNotReady as not_ready:
            self._report_waiting(key, not_ready)
            return False
        except Exception as error:
            if not isinstance(error, Invalid | Retry) and (collected is None or collected.error is not error):
                raise
            if collected:
                self._note_failure(key, collected.plugin, error)
            return False
        self.errors.pop(key, None)
        if collected:
            self._report_unmet_requests(key, collected, refused)
        return True

    def _report_waiting(self, key: Key, not_ready: SubnetNotReady) -> None:
        """Reports it only if the Subnet is invalid: at the first start, every node is rendered before the join Subnet."""
        named = (subnet_or_pool.partition("/") for subnet_or_pool in not_ready.subnets)
        is_invalid = any(pool or Key(SUBNETS.resource, "", subnet) in self.errors for subnet, _, pool in named)
        if not_ready.refused or is_invalid:
            self.report.add_invalid(key, "SubnetNotReady", str(not_ready))

    def _report_unmet_requests(self, key: Key, collected: CollectedRequests, refused: Sequence[tuple[AddressRequest, Exception]]) -> None:
        for plugin, failure in collected.failed:
            self._note_failure(key, plugin, failure)
        for request, refusal in (*collected.refused, *refused):
            reason = refusal.reason if isinstance(refusal, Invalid) else "SubnetNotReady"
            where = "" if request.provider in (DEFAULT_PROVIDER, NO_ATTACHMENT) else f"network {request.provider}: "
            self.report.add_invalid(key, reason, where + message_in_network(str(refusal), request.provider))

    def _ask_desired_state(
        self, key: Key, obj: Object, view: View, skipped_plugins: frozenset[str], non_blocking: Mapping[str, list[str]]
    ) -> None:
        rendered_by = {SELECTOR_SETS_PLUGIN}
        failed: set[str] = set()
        publishable = True
        contributed_before = self._plugins_of(key)
        for outcome in self.hook_calls.call("desired_state", key, obj, view, not_asked=skipped_plugins):
            if outcome.error:
                self._note_failure(key, outcome.plugin, outcome.error)
                publishable &= not self._holds_back(key, outcome.plugin)
                failed.add(outcome.plugin.name)
            elif outcome.plugin.name in non_blocking and not outcome.result and APPLIED_SPEC not in obj.metadata.annotations:
                self.errors[key] = non_blocking[outcome.plugin.name]  # no valid spec to fall back to, so what exists stays
                failed.add(outcome.plugin.name)
            else:
                rendered_by.add(outcome.plugin.name)
                if outcome.result or outcome.plugin.name in contributed_before:  # most plugins have nothing for most pods
                    self._store_answer(key, outcome.plugin.name, outcome.result or {})
        for plugin in contributed_before:
            if plugin not in rendered_by and plugin not in failed:  # it is no longer called for *obj*: see ``Plugin.only_annotated``
                self._contribute(key, plugin, {})
        if not failed:
            self.retries.forget(key)
        if self.incomplete:
            self._note_rendered(self.incomplete.mark_rendered(key, failed))
        if publishable:
            self._publisher.unblock(key)
        self._update_sets(key, view)
        self._note_warnings(key, view)

    def _store_answer(self, key: Key, plugin: str, contributions: PackedContributions) -> None:
        if key in self._without_own_addresses:  # no rows until it has its addresses; those of an earlier process stay
            if plugin in self._store.plugins_of(key):
                return
            every = chain.from_iterable(contributions.values())
            contributions = pack(contribution for contribution in every if isinstance(contribution, SubnetAddresses | AddressPool))
        self.conflicts.add(self._contribute(key, plugin, contributions).conflicts)

    def _note_warnings(self, key: Key, view: View) -> None:
        if view.in_part:
            self._applied_in_part.add(key)
        else:
            self._applied_in_part.discard(key)
        self.warnings.pop(key, None)
        if view.warnings:
            self.warnings[key] = tuple(map(str, view.warnings))

    def _note_failure(self, key: Key, plugin: Plugin, error: Exception) -> None:
        """Handles the *error* of a plugin. Its former contributions stay."""
        if isinstance(error, Invalid):
            self.errors[key] = [message := error.message if isinstance(error.message, Problem) else str(error)]
            self.report.add_invalid(key, error.reason, message)
        elif isinstance(error, Retry):
            self.report.add_waiting(key, str(error), error.after)
        elif isinstance(error, Stale):
            self.marks.wait_for_list(key, error.resource)
        elif not isinstance(error, NotAsked):
            log.error("plugin.failed", plugin=plugin.name, object=str(key), exc_info=error)
            message = f"plugin {plugin.name} failed: {type(error).__name__}: {error}"
            self.report.add(key, "PluginFailed", message, retry=self.retries.next(key), plugin=plugin.name)
        if self._holds_back(key, plugin):
            self._publisher.block(key)

    def _holds_back(self, key: Key, failed: Plugin) -> bool:
        """Whether *key* is not published while the plugin *failed* fails: it is critical, and has no former contributions."""
        return failed.critical and failed.name not in self._store.plugins_of(key)

    def _note_rendered(self, owner_tags: list[str]) -> None:
        if not self.in_full_pass:  # else the end of the pass looks at all rows
            self.rendered_late += owner_tags
            self.applied_rows.rendered(owner_tags)

    def withdraw(self, key: Key) -> None:
        """*key* was deleted: removes all that was contributed for it."""
        self.addresses.forget_invalid_subnet(key)
        self.marks.readers.forget(key)
        self.marks.status_readers.forget(key)
        self.errors.pop(key, None)
        self.warnings.pop(key, None)
        self._applied_in_part.discard(key)
        if self.object(key) is None:
            self.ignored_fields.forget(key)
        self.retries.forget(key)
        self.hook_calls.breakers.forget(key)
        self._note_rendered(self.incomplete.forget(key))
        for plugin in self._plugins_of(key):
            self._contribute(key, plugin, {})
        self.conflicts.forget(key)
        self.address_claims.drop(key)
        self._update_sets(key, self.view())
        self._publisher.forget(key)

    def _update_sets(self, key: Key, view: View) -> None:
        self.sets.record(key, view.requested_sets)
        if key.resource == PODS.resource:
            self.sets.update_pod(key)
            if view.other_addresses_changed:
                self.queue.add(key)

    # what plugins contribute for it

    def _plugins_of(self, key: Key) -> tuple[str, ...]:
        """Those that have returned anything for *key*; one may be named twice."""
        return self._store.plugins_of(key) + self.tombstones.plugins_of(key)

    def _contribute(self, key: Key, plugin: str, contributions: PackedContributions) -> Changes:
        return self._propagate(key, self._store.replace(key, plugin, self.tombstones.take_from(key, plugin, contributions)))

    def _exchange(self, key: Key, plugin: str, removed: Collection[Packed], added: PackedContributions) -> bool:
        if (changes := self._store.exchange(key, plugin, removed, added)) is None:
            return False
        self._propagate(key, changes)
        return True

    def _propagate(self, key: Key, changes: Changes) -> Changes:
        """Tells all who depend on the contributions of *key* what has changed in them."""
        if changes is NO_CHANGES:
            return changes
        self._step_size += len(changes.diff_targets)
        self.conflicts.changed(changes)
        for row, column in changes.maps:
            self._changed_entries.append(entries := ("entries", row.table, row.key, column))
            self.marks.mark_readers(entries)
        self.marks.rows_may_have_come_or_gone(changes.diff_targets)
        self.applied_rows.contributions_changed(key, changes)
        self._changed(key, changes)
        self._publisher.changed(key, changes)
        self.addresses.contributions_changed(changes, starting=self.in_full_pass)
        return changes
