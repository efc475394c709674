"""Who has read what. When that changes, its reader is rendered again: nobody writes "enqueue the pods of this subnet"."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Collection, Iterable, Iterator
from typing import TypeAlias, TypeVar

from ovnloom.core.base.multimap import Multimap
from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube.resource import Key, Kind, Object

T = TypeVar("T", bound=Object)

# What can be read: an object, an index value, a whole kind, whether a kind has objects (``exists``), a port's ``lease``, the ``holder`` of
# an address, which ``leases`` a pod has, whether addresses of a Subnet or pool are ``in use``, which ``addresses`` a Subnet gives, whether
# it has more that are ``free``, the ``numbers`` of a named port, whose a port ``group`` is, which ``parts`` it has, whether there are
# ``overlapping vpcs``, whether that of a Subnet is an ``overlapping vpc``, which ``entries`` others give a map column of a row,
# which ``rows`` an object has, whether a row is ``lacking``, its ``uuid``, its ``observed`` columns, the ``foreign`` rows of a table,
# and the condition ``ready`` of an object.
ReadKey: TypeAlias = tuple[str, ...]
ROWS, LACKING, ROW_UUID, OBSERVED, FOREIGN = "rows", "lacking", "uuid", "observed", "foreign"
READY_CONDITION = "ready"


class _SameReads:
    """The readers of exactly the same *read_keys*: all pods of a namespace read its Namespace, its Subnets, … , and little else."""

    __slots__ = ("read_keys", "readers")

    def __init__(self, read_keys: tuple[ReadKey, ...]) -> None:
        self.read_keys = read_keys
        self.readers: dict[Key, None] = {}


class ReaderIndex:
    """Who read what; forgotten and recorded again at each rendering."""

    def __init__(self) -> None:
        self._same_reads: dict[tuple[ReadKey, ...], _SameReads] = {}
        self._by_read_key: dict[ReadKey, dict[_SameReads, None]] = defaultdict(dict)
        self._leases: Multimap[ReadKey, Key] = Multimap()  # apart: no two pods read the same one
        self._by_reader: dict[Key, tuple[_SameReads, tuple[ReadKey, ...]]] = {}

    def record(self, reader: Key, read_keys: Collection[ReadKey]) -> None:
        leases = tuple([read_key for read_key in read_keys if read_key[0] == "lease"])
        common = tuple([read_key for read_key in read_keys if read_key[0] != "lease"])
        if (before := self._by_reader.get(reader)) is not None:
            if (before[0].read_keys, before[1]) == (common, leases):
                return
            self.forget(reader)
        if not read_keys:
            return
        group = self._same_reads.get(common)
        if group is None:
            group = self._same_reads[common] = _SameReads(common)
            for read_key in common:
                self._by_read_key[read_key][group] = None
        group.readers[reader] = None
        for read_key in leases:
            self._leases.add(read_key, reader)
        self._by_reader[reader] = (group, leases)

    def forget(self, reader: Key) -> None:
        if (before := self._by_reader.pop(reader, None)) is None:
            return
        group, leases = before
        for read_key in leases:
            self._leases.discard(read_key, reader)
        del group.readers[reader]
        if not group.readers:
            del self._same_reads[group.read_keys]
            for read_key in group.read_keys:
                del self._by_read_key[read_key][group]
                if not self._by_read_key[read_key]:
                    del self._by_read_key[read_key]

    def of(self, read_key: ReadKey) -> Iterable[Key]:
        if read_key[0] == "lease":
            return self._leases.of(read_key)
        groups = self._by_read_key.get(read_key)
        return [reader for group in groups for reader in group.readers] if groups else ()

    def of_kind(self, what: str) -> set[Key]:
        """All who read anything that begins with *what*. Looks at every read key."""
        read_keys = self._leases if what == "lease" else self._by_read_key
        readers: set[Key] = set()
        for read_key in read_keys:
            if read_key[0] == what:
                readers.update(self.of(read_key))
        return readers


def changed_reads(kind: Kind[T], old: T | None, new: T | None) -> Iterator[ReadKey]:
    """What objects may have read that is different now, after a change from *old* to *new*."""
    name = kind.resource
    known = new or old
    if known is None:
        return
    yield ("object", name, known.metadata.namespace, known.metadata.name)
    yield ("kind", name)
    for index, values in kind.indexes.items():
        for value in {*(values(old) if old else ()), *(values(new) if new else ())}:
            yield ("index", name, index, value)


class Readers(ReaderIndex):
    """The older ``ReaderIndex``."""

    def record(self, reader: Key, tokens: Collection[ReadKey]) -> None:
        super().record(reader, tokens)

    def of(self, token: ReadKey) -> Iterable[Key]:
        return super().of(token)


keep_older_names(__name__, touched="changed_reads")
