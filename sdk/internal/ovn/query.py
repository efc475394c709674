"""``select`` operations for a database of OVN, and the rows of their results (RFC 7047, 5.1 and 5.2.2)."""

from __future__ import annotations

from collections.abc import Collection, Iterator, Mapping, Sequence
from typing import Any


def select(table: str, columns: Sequence[str], where: Sequence[object] = ()) -> dict[str, object]:
    """An OVSDB operation for ``transact``: the *columns* of the rows of *table* that match *where*."""
    return {"op": "select", "table": table, "columns": columns, "where": where}


def rows(result: Mapping[str, Any], several: Collection[str] = ()) -> Iterator[dict[str, Any]]:
    """The rows that a ``select`` found. Columns in *several* are lists, also with one element, which OVSDB sends as a bare value."""
    for row in result["rows"]:
        yield {name: _plain(value, many=name in several) for name, value in row.items()}


def _plain(value: Any, *, many: bool) -> Any:
    if isinstance(value, list):
        kind, content = value
        if kind == "set":
            return [_plain(element, many=False) for element in content]
        if kind == "map":
            return dict(content)
        value = content
    return [value] if many else value
