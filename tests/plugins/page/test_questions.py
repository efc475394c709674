from __future__ import annotations

import json
from typing import Any

import pytest

from ovnloom.plugins.page.questions import MAX_MANIFEST, Questions, _within_limits
from ovnloom.sdk.aggregation import Refused


class NoNamespaces:
    def all(self, kind: object) -> list[object]:
        return []


@pytest.mark.parametrize(("manifest", "connections", "code"), [(MAX_MANIFEST + 1, 0, 413), (MAX_MANIFEST, MAX_MANIFEST, 403)])
async def test_the_server_limits_a_manifest_but_not_the_connections_behind_it(manifest: int, connections: int, code: int) -> None:
    seen = json.dumps({"kind": "SeenConnections", "warnings": ["x" * connections]})
    viewer: Any = NoNamespaces()
    with pytest.raises(Refused) as refusal:
        await Questions("").plan(viewer, "alice", f"{'#' * manifest}\n---\n{seen}".encode(), {})
    assert refusal.value.code == code


def test_nothing_large_passes_as_connections() -> None:
    """The parser of YAML needs a hundred times the size of a list of numbers."""
    head = {"apiVersion": "flows.ovnloom.io/v1", "kind": "SeenConnections", "metadata": {"name": "flows"}}
    seen: dict[str, Any] = head | {
        "connections": [{"name": "a -> b", "question": "pod/shop/a pod/shop/b:80 tcp 4"}],
        "omitted": 1,
        "warnings": ["late"],
    }
    seen["connections"] = [*seen["connections"], {"name": "a -> c", "question": "pod/shop/a 192.0.2.9:80 tcp 4", "domain": "example.com"}]
    passed = _within_limits(f"kind: Pod\n---\n{json.dumps(seen | {'filler': [0] * MAX_MANIFEST})}".encode())
    assert json.loads(passed.removeprefix(b"kind: Pod\n---\n")) == seen
    with pytest.raises(Refused, match="larger than 1 MB"):
        _within_limits(f"kind: Pod\n---\n{json.dumps(seen | {'warnings': [''] * MAX_MANIFEST})}".encode())
