"""Deletes our rows that no plugin contributes any more, at the end of a full pass. Rows of plugins that could not render stay.

If it would delete many rows for which no reason is known, it waits until a user approves exactly these rows by their digest.
"""

from __future__ import annotations

import collections
from collections.abc import Callable, Collection, Iterable, Mapping
from hashlib import sha256
from typing import TYPE_CHECKING

import structlog

from ovnloom.core.desired.diff import OrphanedRow, orphans, untagged_orphans
from ovnloom.core.desired.node_groups import is_node_group, used_in
from ovnloom.core.engine.failures import owner_tag
from ovnloom.core.engine.tombstones import RESOURCE as TOMBSTONES
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.failure import Failure
from ovnloom.core.kube.kinds import IPS
from ovnloom.core.kube.names import OWNER_UID
from ovnloom.core.kube.resource import Object
from ovnloom.core.selectors.selector_sets import SELECTOR_SETS_PLUGIN

if TYPE_CHECKING:
    from ovnloom.core.desired.store import Store
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.ovn.keys import RowKey
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.plugin_host.plugins import PluginSet

log = structlog.get_logger()

MAX_UNEXPLAINED, MAX_SHARE = 50, 0.2  # if more rows than both have no known reason to be deleted, a user has to approve it
MAX_LOGGED = 20  # rows that the log names


class OrphanCleanup:
    """Rows *awaiting_approval* go when *digest* is approved. *not_installed*: rows of plugins that are not
    installed, by plugin; they stay.
    """

    def __init__(self, store: Store, plugins: PluginSet, caches: Mapping[str, Cache[Object]]) -> None:
        self._store, self._plugins, self._caches = store, plugins, caches
        self.awaiting_approval: dict[RowKey, str] = {}
        self.not_installed: collections.Counter[str] = collections.Counter()
        self._approved = ""
        self.keeps_tombstones = False  # in a dry run: the controller that has written their rows deletes them in time
        self.keeps_all = False  # in a dry run over a part of the objects: the other rows are not orphans

    @property
    def digest(self) -> str:
        """Names the rows *awaiting_approval*; empty, if there are none."""
        if not self.awaiting_approval:
            return ""
        return sha256("\n".join(sorted(f"{row.table} {uuid}" for row, uuid in self.awaiting_approval.items())).encode()).hexdigest()[:12]

    def approve(self, digest: str) -> list[RowKey]:
        """The rows that may be deleted now. If *digest* comes before its rows are known, it counts once when they are."""
        self._approved = digest
        if not digest or digest != self.digest:
            return []
        return self._release_held()

    def _release_held(self) -> list[RowKey]:
        log.warning("deletions.approved", digest=self.digest, rows=len(self.awaiting_approval))
        rows, self.awaiting_approval, self._approved = list(self.awaiting_approval), {}, ""
        return rows

    def run(
        self, replica: Replica, incomplete: Collection[str], known_withdrawn: Callable[[RowKey], bool]
    ) -> tuple[list[RowKey], list[Failure]]:
        """The rows to delete. Rows whose owner tags are in *incomplete* stay. *known_withdrawn*: whether a row is known to be no longer
        desired; its deletion needs no approval.
        """
        self.awaiting_approval, self.not_installed = {}, collections.Counter()
        if self.keeps_all:
            return [], []
        tags = {tag for _, _, tag in replica.owned()}
        ours = self._plugins.installed | {SELECTOR_SETS_PLUGIN}
        not_installed = {tag for tag in tags if tag.partition("/")[0] not in ours}
        keep = {tag for tag in tags if tag in incomplete and tag.partition("/")[0] in self._plugins.enabled | {SELECTOR_SETS_PLUGIN}}
        keep |= {tag for tag in tags if self.keeps_tombstones and tag.partition("/")[2] == TOMBSTONES}
        orphaned_rows = list(orphans(self._store, replica, tags - keep - not_installed))
        if not incomplete and not not_installed:
            orphaned_rows += untagged_orphans(self._store, replica)
        orphaned_rows = _without_groups_in_use(orphaned_rows, replica)
        failures = self._not_installed(replica, not_installed)
        lasting = [orphan for orphan in orphaned_rows if orphan.owner_tag.partition("/")[2] != TOMBSTONES]
        unexplained = self._unexplained(lasting, known_withdrawn, replica)
        total = sum(1 for _ in replica.owned())
        if len(unexplained) > max(MAX_UNEXPLAINED, MAX_SHARE * total):
            failures += self.hold(unexplained, total)
        return [orphan.row for orphan in orphaned_rows if orphan.row not in self.awaiting_approval], failures

    def hold(self, rows: list[OrphanedRow], total: int) -> list[Failure]:
        """Asks for approval to delete *rows*. Returns nothing if it was given already."""
        self.awaiting_approval = {orphan.row: orphan.uuid for orphan in rows}
        if self.digest != self._approved:
            return [self._ask_approval(rows, total)]
        self._release_held()
        return []

    def run_late(self, replica: Replica, owner_tags: Iterable[str], *, last: bool) -> list[RowKey]:
        """The rows to delete of objects that were rendered after the full pass: *owner_tags* are theirs. *last*: no more are to come."""
        orphaned_rows = list(orphans(self._store, replica, {*owner_tags, f"{SELECTOR_SETS_PLUGIN}/"} if last else owner_tags))
        if last and not self.not_installed:
            orphaned_rows += untagged_orphans(self._store, replica)
        return [orphan.row for orphan in _without_groups_in_use(orphaned_rows, replica) if orphan.row not in self.awaiting_approval]

    def _unexplained(
        self, orphaned_rows: list[OrphanedRow], known_withdrawn: Callable[[RowKey], bool], replica: Replica
    ) -> list[OrphanedRow]:
        """Orphaned rows of enabled plugins whose object is not known to be deleted, and has no others in their place."""
        enabled, of_core = self._plugins.enabled, ("", SELECTOR_SETS_PLUGIN)
        disabled = any(orphan.plugin not in enabled and orphan.plugin not in of_core for orphan in orphaned_rows)
        kept = [orphan for orphan in orphaned_rows if orphan.plugin in enabled or (orphan.plugin in of_core and not disabled)]
        if len(kept) <= MAX_UNEXPLAINED:
            return kept
        deleted, replaced = self._deleted_uids(), self._replaced(kept, replica)
        return [
            orphan
            for orphan in kept
            if orphan.owner_tag.partition("/")[2] not in deleted and not known_withdrawn(orphan.row) and orphan.uuid not in replaced
        ]

    def _replaced(self, orphaned_rows: Iterable[OrphanedRow], replica: Replica) -> set[str]:
        """The UUIDs of orphaned rows whose object has at least as many others in the same table: a new version names them otherwise."""
        desired: collections.Counter[tuple[str, str]] = collections.Counter()
        for row, desired_row in self._store.rows.items():
            if (contributor := desired_row.contributor) and (cache := self._caches.get(contributor.object.resource)):
                obj = cache.by_key(contributor.object)
                desired[row.table, owner_tag(contributor.plugin, obj.metadata.uid if obj else "")] += 1
        orphaned = collections.Counter((orphan.row.table, orphan.owner_tag) for orphan in orphaned_rows)
        replaced = {orphan.uuid for orphan in orphaned_rows if orphaned[place := (orphan.row.table, orphan.owner_tag)] <= desired[place]}
        # core's port groups are of no single object: they go with the lists in them
        groups = replica.table("Port_Group") if "Port_Group" in replica.tables else {}
        for orphan in orphaned_rows:
            if orphan.row.table == "Port_Group" and orphan.uuid not in replaced:
                lists = {str(uuid) for uuid in groups[orphan.uuid]["acls"]}
                if is_node_group(orphan.row) and desired["Address_Set", orphan.owner_tag]:  # its Node exists, and nothing uses it
                    replaced |= {orphan.uuid, *lists}
                elif lists and lists <= replaced:
                    replaced.add(orphan.uuid)
        return replaced

    def _deleted_uids(self) -> set[str]:
        """Uids that have an IP object but no object of their own: it was deleted while no controller ran."""
        ips = self._caches.get(IPS.resource)
        if ips is None:
            return set()
        uids = {uid for ip in ips.all() if (uid := ip.metadata.annotations.get(OWNER_UID))}
        return uids.difference(obj.metadata.uid for cache in self._caches.values() for obj in cache.all())

    def _ask_approval(self, orphaned_rows: list[OrphanedRow], total: int) -> Failure:
        by_table = collections.Counter(orphan.row.table for orphan in orphaned_rows)
        tables = ", ".join(f"{count} {table}" for table, count in by_table.most_common())
        log.error(
            "deletions.held",
            digest=self.digest,
            rows=len(orphaned_rows),
            of=total,
            shown=[str(orphan.row) for orphan in orphaned_rows[:MAX_LOGGED]],
        )
        message = (
            f"{len(orphaned_rows)} of our {total} rows in the northbound database belong to nothing in this cluster ({tables}), and nobody "
            f"knows that it was deleted: they stay. If they are to go: ovnloom approve {self.digest}"
        )
        return Failure(CLUSTER_KEY, "DeletionsHeld", message)

    def _not_installed(self, replica: Replica, owner_tags: Collection[str]) -> list[Failure]:
        self.not_installed.update(tag.partition("/")[0] for _, _, tag in replica.owned() if tag in owner_tags)
        return [
            Failure(
                CLUSTER_KEY,
                "PluginNotInstalled",
                f"{count} rows in the northbound database belong to plugin {plugin}, which is not installed: they stay. "
                "To delete them, install it again and leave it out of the configuration's plugins",
                plugin=plugin,
            )
            for plugin, count in sorted(self.not_installed.items())
        ]


def _without_groups_in_use(orphaned_rows: list[OrphanedRow], replica: Replica) -> list[OrphanedRow]:
    groups = {orphan.row for orphan in orphaned_rows if is_node_group(orphan.row)}
    in_use = groups and groups & used_in(replica, {orphan.uuid for orphan in orphaned_rows})
    return [orphan for orphan in orphaned_rows if orphan.row not in in_use]
