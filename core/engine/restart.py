"""After a start: what an earlier process wrote stays in the northbound database until everything that may need it has been rendered.

The full pass renders everything. It ends with the deletion of rows that nobody contributes any more.
"""

from __future__ import annotations

from collections.abc import Callable, Container, Iterable, Mapping, Sequence
from functools import cached_property
from typing import TYPE_CHECKING, Any, NamedTuple

from ovnloom.core.engine.failures import owner_tag
from ovnloom.core.engine.orphans import OrphanCleanup
from ovnloom.core.ipam.ports import port_elements
from ovnloom.core.kube.attachments import recorded_providers
from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.names import DEFAULT_PROVIDER, pod_port, port_of
from ovnloom.core.ovn.keys import DiffTarget
from ovnloom.core.selectors.selector_sets import SELECTOR_SETS_PLUGIN

if TYPE_CHECKING:
    from ovnloom.core.desired.diff import OwnerTagOf
    from ovnloom.core.desired.publish import Publisher
    from ovnloom.core.desired.store import Store
    from ovnloom.core.engine.batch import Batch
    from ovnloom.core.engine.pending_rows import PendingRows
    from ovnloom.core.engine.render import Rendering
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.resource import Key, Object
    from ovnloom.core.ovn.keys import RowKey
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.plugin_host.plugins import PluginSet


class _Anything:
    def __contains__(self, element: object) -> bool:
        return True


ANYTHING = _Anything()


class PortElements:
    """The UUIDs and addresses of the ports of *pods*, for membership tests. They are read from *replica* at the first test."""

    def __init__(self, replica: Replica, pods: Iterable[tuple[Key, str]], find: Callable[[Key], Object | None]) -> None:
        self._replica, self._pods, self._find = replica, pods, find

    @cached_property
    def _all(self) -> set[str]:
        return {element for key, uid in self._pods for port in self._ports(key) for element in port_elements(self._replica, port, uid)}

    def _ports(self, key: Key) -> Iterable[str]:
        if (pod := self._find(key)) is None:
            return [pod_port(key.namespace, key.name)]
        return {port_of(pod.metadata, provider) for provider in (DEFAULT_PROVIDER, *recorded_providers(pod.metadata.annotations))}

    def __contains__(self, element: object) -> bool:
        return element in self._all


class _Retained(NamedTuple):
    """The ``RetainedElements`` of a step. The first two are those of port groups and address sets of pods."""

    in_selector_sets: Container[Any] = ()
    in_other_sets: Container[Any] = ()
    in_other_columns: Container[Any] = ()
    in_filled_columns: Container[Any] = ()

    def of(self, plugin: str, column: str, *, pods_only: bool, filled: bool) -> Container[Any]:
        if filled:
            return self.in_filled_columns
        if not pods_only or column not in ("ports", "addresses"):
            return self.in_other_columns
        return self.in_selector_sets if plugin == SELECTOR_SETS_PLUGIN else self.in_other_sets


class Restart:
    """*full_pass_done*: every object has been rendered once, or its plugins have failed. *members_complete*: so have all objects that can
    put a pod into a port group or address set. *retained_elements*: see ``PendingRows.compare``.
    """

    def __init__(
        self,
        store: Store,
        plugins: PluginSet,
        caches: Mapping[str, Cache[Object]],
        publisher: Publisher,
        rendering: Rendering,
        pending_rows: PendingRows,
        owner_tag_of: OwnerTagOf,
    ) -> None:
        self._store, self._publisher, self._rendering, self._pending_rows = store, publisher, rendering, pending_rows
        self._owner_tag_of = owner_tag_of
        self.orphan_cleanup = OrphanCleanup(store, plugins, caches)
        self.full_pass_done = self.members_complete = False
        self.retained_elements = _Retained()
        self._unrendered_before: tuple[int, ...] = ()  # as counted in the last step

    def begin(self) -> None:
        """A full pass begins. Nothing is deleted before it is complete."""
        self.full_pass_done = self.members_complete = False

    def after_rendering(self, replica: Replica, batch: Batch) -> list[RowKey]:
        """The objects of this step are rendered. Returns the rows to delete because nobody contributes them any more."""
        self.members_complete = self.members_complete or not self._rendering.queue.has_memberships
        orphans: list[RowKey] = []
        if self._rendering.in_full_pass and not self._rendering.has_work:
            orphans = self._finish_full_pass(replica, batch)
        elif self._rendering.rendered_late:
            orphans = self._orphans_of_late_objects(replica)
        self._choose_retained_elements(replica)
        return orphans

    def _finish_full_pass(self, replica: Replica, batch: Batch) -> list[RowKey]:
        self._rendering.in_full_pass, self.full_pass_done = False, True
        incomplete, pending = self._rendering.incomplete, self._pending_rows.to_compare
        tags = incomplete.owner_tags()
        if tags:  # these objects may need any selector set
            tags |= {owner_tag(SELECTOR_SETS_PLUGIN, ""), *self._dependent_owner_tags()}
        orphans, failures = self.orphan_cleanup.run(replica, tags, lambda row: DiffTarget(row) in pending)
        batch.failures += failures
        self._delete_orphans()
        self._rendering.applied_rows.end_full_pass()
        return orphans

    def _orphans_of_late_objects(self, replica: Replica) -> list[RowKey]:
        """Of objects that were rendered only after the full pass, because a plugin had failed for them."""
        last = not self._rendering.incomplete
        tags = {*self._rendering.rendered_late, *(self._dependent_owner_tags() if last else ())}
        self._rendering.rendered_late = []
        orphans = self.orphan_cleanup.run_late(replica, tags, last=last)
        self._delete_orphans()
        return orphans

    def _delete_orphans(self) -> None:
        if not self.orphan_cleanup.awaiting_approval:  # rows that stay keep their addresses
            self._publisher.delete_orphans(self._rendering.incomplete.uids())

    def _dependent_owner_tags(self) -> set[str]:
        """The owner tags of objects whose rows depend on what others contribute: ``view.map_entries``."""
        readers = self._rendering.marks.readers.of_kind("entries")
        return {self._owner_tag_of(key, plugin) for key in readers for plugin in self._store.plugins_of(key)}

    def _choose_retained_elements(self, replica: Replica) -> None:
        """Selector sets get their members from pods, through core; other port groups and address sets also from plugins. In both, a pod
        that is not rendered keeps its port and addresses. Those of a deleted pod are removed: another pod may get them next.
        """
        everything = self._rendering.in_full_pass or bool(self.orphan_cleanup.awaiting_approval)
        incomplete = self._rendering.incomplete
        unrendered_by_core = [] if everything else incomplete.of(PODS.resource, SELECTOR_SETS_PLUGIN)
        unrendered_by_some_plugin = [] if everything else incomplete.of(PODS.resource)
        some = everything or bool(incomplete) or bool(self.orphan_cleanup.not_installed)
        unrendered = everything, some, len(unrendered_by_core), len(unrendered_by_some_plugin)
        before, self._unrendered_before = self._unrendered_before, unrendered
        if any(now < then for then, now in zip(before, unrendered, strict=False)):  # less has to stay than in the last step
            self._pending_rows.compare_unpruned()

        def of_pods(pods: Sequence[tuple[Key, str]]) -> Container[Any]:
            return ANYTHING if everything else PortElements(replica, pods, self._rendering.object) if pods else ()

        # Others seldom add something to a column that the row's owner fills, and what the owner takes out must not stay for long.
        in_filled = ANYTHING if self._rendering.in_full_pass else ()
        self.retained_elements = _Retained(
            of_pods(unrendered_by_core), of_pods(unrendered_by_some_plugin), ANYTHING if some else (), in_filled
        )
