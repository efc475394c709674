"""What a plugin may read of the cluster. ``core/reading/`` has the parts."""

from __future__ import annotations

from collections.abc import Callable, Collection, Container, Iterable, Iterator, Mapping, Sequence
from typing import TYPE_CHECKING, Any, TypeVar

from ovnloom.core.base.limits import MAX_MESSAGES
from ovnloom.core.base.renamed import older_name, parameters_also_named
from ovnloom.core.desired.port_security import other_addresses
from ovnloom.core.ipam.ports import PORT_TABLE, ROUTER_PORT_TABLE
from ovnloom.core.kube.kinds import SUBNETS
from ovnloom.core.kube.merged_kinds import as_struct
from ovnloom.core.kube.resource import Key, Kind, Object
from ovnloom.core.ovn.keys import RowKey
from ovnloom.core.ovn.schema import TABLES
from ovnloom.core.reading.addresses import AddressReads
from ovnloom.core.reading.pod_sets import PodSets
from ovnloom.core.reading.readers import FOREIGN, LACKING, OBSERVED, ROW_UUID, ROWS, ReadKey

if TYPE_CHECKING:
    from ovnloom.core.base.net import Network
    from ovnloom.core.desired.store import Store
    from ovnloom.core.desired.values import AddressLease, Row
    from ovnloom.core.ipam.allocator import Ipam
    from ovnloom.core.kube.cache import Cache
    from ovnloom.core.kube.kinds import Pod, Subnet
    from ovnloom.core.ovn.replica import Replica
    from ovnloom.core.selectors.selector_set import SelectorSet
    from ovnloom.core.selectors.selector_sets import SelectorSets


T = TypeVar("T", bound=Object)


class View(PodSets, AddressReads):
    """Other objects, addresses, and sets of pods, to read.

    Core remembers what a hook read here, and calls the hook again when that changes. It has the kinds that plugins list in
    ``resource_kinds``, or on a node in ``node_kinds``. Reading another kind is an error.
    """

    def __init__(
        self,
        caches: Mapping[str, Cache[Object]],
        ipam: Ipam | None = None,
        faults: Mapping[Key, list[str]] | None = None,  # the older name of errors, which others may give
        sets: SelectorSets | None = None,
        warned: Mapping[Key, Collection[str]] | None = None,
        has_good_state: Callable[[Key], bool] = lambda key: True,
        comparisons: int | None = None,  # ``members`` compares pods with selectors no more often than that
        replica: Replica | None = None,
        reader: Key | None = None,
        store: Store | None = None,
        refused: Callable[[Key], Iterable[str]] = lambda key: (),
        applied_rows: Callable[[Key, str], Sequence[Row]] | None = None,
    ) -> None:
        self._caches, self._ipam, self._errors = caches, ipam, faults if faults is not None else {}
        self._sets, self._warned = sets, warned if warned is not None else {}
        self._last_good, self._comparisons, self._replica, self._reader = has_good_state, comparisons, replica, reader
        self._store, self._refused, self._applied_rows = store, refused, applied_rows
        self.all_members = True  # whether what ``members`` says is complete
        self.reads: dict[ReadKey, None] = {}
        self.requested_sets: dict[SelectorSet, None] = {}
        self.warnings: dict[str, str] = {}  # message -> reason
        self.warnings_elsewhere: dict[tuple[Key, str], str] = {}  # object and message -> reason
        self.in_part = False  # whether a warning says that what is returned is not all that the author wants
        self._pods_by_port: Mapping[str, Sequence[Pod]] | None = None  # pods by the ports that they name, if that was asked for
        self._other_addresses: dict[AddressLease, Sequence[str]] = {}  # as they were returned
        self._members: tuple[int, Mapping[str, Iterable[Pod]]] | None = None  # of so many sets, by name

    def other_addresses(self, lease: AddressLease) -> Sequence[str]:
        """The addresses that the port of *lease* may send with besides those of the lease. Only for ``desired_state`` of the pod, which is
        called again if another plugin has more to say about it.

        ``other_address_set`` has them for pods that selectors choose.
        """
        port = self._store.rows.get(RowKey(PORT_TABLE, lease.port)) if self._store else None
        self._other_addresses[lease] = addresses = other_addresses(lease, port)
        return addresses

    @property
    def other_addresses_changed(self) -> bool:
        """Whether ``other_addresses`` would now return something else."""
        return any(addresses != self.other_addresses(lease) for lease, addresses in [*self._other_addresses.items()])

    def map_entries(self, row: RowKey, column: str) -> Mapping[str, str]:
        """What ``MapEntries`` add to a map column of *row*. The hook is called again when these entries change, before other objects.

        So many objects can tell one what it has to know: it is not called for each of them if they all say the same.
        """
        self.reads["entries", row.table, row.key, column] = None
        return self._store.map_entries(row, column) if self._store else {}

    @parameters_also_named(sentence="message")
    def warn(self, message: str, reason: str = "Invalid", *, in_part: bool = False, about: Key | None = None) -> None:
        """Tells the author of the object about an error, by an Event. What ``desired_state`` returns is applied, and the object can be
        ready. *about*: the Event is at this object, whose author it concerns.

        *in_part*: something that the author wants is missing. What is there stays, but ``has_good_state`` is then false.
        """
        self.in_part |= in_part
        if about:
            self.warnings_elsewhere[about, message] = reason
        elif len(self.warnings) < MAX_MESSAGES:
            self.warnings[message] = reason

    def has_good_state(self, key: Key) -> bool:
        """Whether the object was applied as its author wrote it, and that still stands. Only for ``validate``.

        If it does, it stays while ``validate`` complains; ask there for the selector sets that it uses, so that they stay current after a
        restart. If not, a plugin may apply the object in part: see ``validate``. In the webhook this is always true, so that the author
        hears of every error.
        """
        return self._last_good(key)

    @property
    def rendered_uid(self) -> str:
        """The uid of the object whose ``desired_state`` is called; empty in ``status`` and on a node."""
        cache = self._caches.get(self._reader.resource) if self._reader else None
        obj = cache.by_key(self._reader) if cache and self._reader else None
        return obj.metadata.uid if obj else ""

    def errors_of(self, key: Key) -> Iterable[str]:
        """The messages that say why an object is not applied, or not all of it: it is invalid, another object or plugin has a row that it
        wants, or the database refuses one. Only for ``status``, which is called again when that changes.
        """
        return [*map(str, self._errors.get(key, ())), *self._refused(key)]

    def warnings_of(self, key: Key) -> Collection[str]:
        """The messages that plugins gave to ``warn`` about an object. Only for ``status``."""
        return self._warned.get(key, ())

    def row_uuid(self, row: RowKey) -> str:
        """The UUID that *row* has in the northbound database; empty if it is not there. ``status`` is called again when the rows of its
        object have been written, and when another program changes *row*. Other hooks are not.
        """
        self.reads[ROW_UUID, row.table, row.key] = None
        return (self._replica.by_key(row) or "") if self._replica else ""

    def lacks_row(self, row: RowKey) -> bool:
        """Says whether *row* is neither in the northbound database nor on its way there. The hook is called again when that changes.

        The webhook and the nodes cannot know, and get ``False``.
        """
        self.reads[LACKING, *row] = None
        if self._replica is None or self._store is None:
            return False
        return self._store.contributing_object(row) is None and not self._replica.by_key(row)

    def applied_rows(self, key: Key, table: str) -> Sequence[Row]:
        """The rows of *table* that the object *key*, of any kind, has in the northbound database or on their way there, ordered by their
        keys. The hook is called again when they change, ``status`` too.

        ``get`` returns what an author wrote last. While that is invalid, or a plugin fails, the object keeps its earlier rows, also after a
        restart. Ask here before you give another object something that only one can have. A row that it wants but somebody else has is not
        among them.

        Each row has all its columns. Those that may be empty or have several values are a ``frozenset``. After a restart, rows of tables
        without ``external_ids`` are known only once their object is rendered. In the webhook and on nodes there are none.
        """
        self.reads[ROWS, *key] = None
        return self._applied_rows(key, table) if self._applied_rows else ()

    def observed(self, row: RowKey, column: str) -> Any:
        """A *column* that OVN writes, such as ``status`` of a ``BFD`` row or a router port; ``None`` if there is no such *row*. The hook is
        called again when OVN changes the row.
        """
        if column not in TABLES[row.table].observed:
            raise ValueError(f"the column {column} of {row.table} is not observed")
        self.reads[OBSERVED, *row] = None
        uuid = self._replica.by_key(row) if self._replica else None
        held = self._replica.get(row.table, uuid) if self._replica and uuid else None
        return held.get(column, None) if held else None

    def foreign_rows(self, table: str, parent: RowKey | None = None) -> Sequence[Mapping[str, Any]]:
        """Returns the rows of *table* that other programs have made, or only those in *parent*. Since API 1.5.

        The hook is called again when another program changes a row of *table*, or with *parent* that row. In the webhook and on nodes
        there are none.
        """
        self.reads[(OBSERVED, *parent) if parent else (FOREIGN, table)] = None
        if self._replica is None:
            return []
        rows = self._replica.children(parent, table) if parent else self._replica.table(table).values()
        return [row for row in rows if self._replica.is_foreign(row)]

    def hosting_chassis(self, router_port: str) -> str:
        """The ``observed`` chassis of a distributed gateway port; empty if it is on none."""
        return str((self.observed(RowKey(ROUTER_PORT_TABLE, router_port), "status") or {}).get("hosting-chassis", ""))

    def bfd_status(self, session: RowKey) -> str:
        """The ``observed`` status of a ``BFD`` row: ``up``, ``down``, ``init`` or ``admin_down``; empty before OVN has written one."""
        return "".join(self.observed(session, "status") or ())

    faults, faults_of = older_name("faults", errors_of), older_name("faults_of", errors_of)


class OwnStructs:
    """*view*, for a plugin that named another struct for *kinds* than the one that objects are kept as."""

    def __init__(self, view: View, kinds: Container[str]) -> None:
        self._view, self._kinds = view, kinds

    def __getattr__(self, name: str) -> Any:
        return getattr(self._view, name)

    def get(self, kind: Kind[T], name: str, namespace: str = "") -> T | None:
        obj = self._view.get(kind, name, namespace)
        return None if obj is None else self._own(kind, obj)

    def get_referenced(self, kind: Kind[T], name: str, by: Object, namespace: str = "") -> T | None:
        obj = self._view.get_referenced(kind, name, by, namespace)
        return None if obj is None else self._own(kind, obj)

    def applied_subnet(self, name: str) -> Subnet | None:
        subnet = self._view.applied_subnet(name)
        return None if subnet is None else self._own(SUBNETS, subnet)

    def overlapping_subnets(self, vpc: str, blocks: Collection[Network]) -> Sequence[Subnet]:
        return [self._own(SUBNETS, subnet) for subnet in self._view.overlapping_subnets(vpc, blocks)]

    def select(self, kind: Kind[T], index: str, value: str) -> Iterable[T]:
        return [self._own(kind, obj) for obj in self._view.select(kind, index, value)]

    def scan(self, kind: Kind[T], index: str, value: str) -> Iterator[T]:
        return (self._own(kind, obj) for obj in self._view.scan(kind, index, value))

    def list(self, kind: Kind[T]) -> Iterable[T]:
        return [self._own(kind, obj) for obj in self._view.list(kind)]

    def _own(self, kind: Kind[T], obj: T) -> T:
        return as_struct(obj, kind.struct) if kind.resource in self._kinds else obj
