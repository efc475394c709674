"""Saves memory with ten thousand objects: equal parts are kept once, and objects that are rarely read are kept compressed."""

from __future__ import annotations

import zlib
from collections.abc import Iterator, MutableMapping
from typing import Any, Generic, TypeVar

import msgspec

from ovnloom.core.kube.resource import Key, Object

T = TypeVar("T", bound=Object)
P = TypeVar("P")

_MAX_PARTS = 4096
_WINDOW, _LEVEL, _MEMORY = -12, 1, 4  # raw deflate with a window of 4 KiB: its state is allocated for each object, so it must be small


class Interner:
    """Keeps equal parts of objects once, as ``sys.intern`` does with strings: labels, specs of pods of one Deployment, most texts."""

    def __init__(self) -> None:
        self._parts: dict[Any, Any] = {}

    def intern(self, obj: Object, old: Object | None = None) -> None:
        """Replaces parts of *obj* by equal ones of earlier objects. *old* is its former version, which has most of them."""
        if len(self._parts) > _MAX_PARTS:
            self._parts.clear()
        meta, same = obj.metadata, self._parts.setdefault
        meta.namespace, meta.uid = same(meta.namespace, meta.namespace), same(meta.uid, meta.uid)
        meta.creation_timestamp = same(meta.creation_timestamp, meta.creation_timestamp)
        meta.labels, meta.finalizers = self._interned(meta.labels), self._interned(meta.finalizers)
        meta.owner_references = self._interned(meta.owner_references)
        meta.annotations = {same(name, name): same(value, value) for name, value in meta.annotations.items()}
        for name in obj.__struct_fields__:
            part = getattr(obj, name)
            if name != "metadata" and isinstance(part, msgspec.Struct):
                former = getattr(old, name, None)
                msgspec.structs.force_setattr(obj, name, former if former == part else self._interned(part))

    def _interned(self, part: P) -> P:
        shared: P = self._parts.setdefault((type(part), msgspec.json.encode(part) if part else b""), part)
        return shared


class CompressedObjects(MutableMapping[Key, T], Generic[T]):
    """A mapping that keeps objects compressed, with the first one as dictionary. Reading one takes some microseconds and returns a copy."""

    def __init__(self, struct: type[T]) -> None:
        self._compressed: dict[Key, bytes] = {}
        self._first = b""
        self._decoder = msgspec.json.Decoder(struct)

    def __getitem__(self, key: Key) -> T:
        compressed = self._compressed[key]  # first, so that a missing key costs no more than this
        return self._decoder.decode(zlib.decompressobj(_WINDOW, zdict=self._first).decompress(compressed))

    def get(self, key: Key, default: Any = None) -> Any:
        return self[key] if key in self._compressed else default  # the inherited one raises and catches a KeyError

    def __setitem__(self, key: Key, obj: T) -> None:
        plain = msgspec.json.encode(obj)
        self._first = self._first or plain
        compressor = zlib.compressobj(_LEVEL, zlib.DEFLATED, _WINDOW, _MEMORY, zdict=self._first)
        self._compressed[key] = compressor.compress(plain) + compressor.flush()

    def __delitem__(self, key: Key) -> None:
        del self._compressed[key]

    def __contains__(self, key: object) -> bool:
        return key in self._compressed

    def __iter__(self) -> Iterator[Key]:
        return iter(self._compressed)

    def __len__(self) -> int:
        return len(self._compressed)
