from __future__ import annotations

from collections.abc import Callable
from typing import Any

import pytest

from ovnloom.sdk.testing import FakeCluster
from tests.copies import built_once, default_cluster

Make = Callable[..., dict[str, Any]]


def node(number: int, *, ready: str = "True", **labels: str) -> dict[str, Any]:
    """Node ``n<number>``, as its kubelet and its agent describe it."""
    status = {
        "addresses": [{"type": "InternalIP", "address": f"192.0.2.{number}"}],
        "conditions": [{"type": "MemoryPressure", "status": "False"}, {"type": "Ready", "status": ready}],
    }
    notes = {"ovn.kubernetes.io/chassis": f"c{number}"}
    return {
        "apiVersion": "v1",
        "kind": "Node",
        "metadata": {"name": f"n{number}", "labels": labels, "annotations": notes},
        "status": status,
    }


def subnet(name: str = "web", **spec: Any) -> dict[str, Any]:
    given = {"cidrBlock": "10.20.0.0/24", "gatewayType": "centralized", **spec}
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": given}


@pytest.fixture
@built_once
def cluster() -> FakeCluster:
    made = default_cluster()
    made.apply(*(node(number) for number in (1, 2, 3)))
    return made
