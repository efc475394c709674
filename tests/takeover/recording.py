"""A cluster as Kube-OVN left it, in memory: its objects and its northbound rows.

``$OVNLOOM_RECORDING`` may name a folder with another recording than ``tests/vectors/cluster``.
"""

from __future__ import annotations

import gzip
import json
import os
from collections.abc import Iterable
from contextlib import suppress
from pathlib import Path
from typing import Any

from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER, Plugin
from ovnloom.sdk.simulation.memory import database_of
from ovnloom.sdk.testing import Database, FakeCluster

Json = dict[str, Any]
FOLDER = Path(os.environ.get("OVNLOOM_RECORDING") or Path(__file__).parents[1] / "vectors/cluster")


def objects() -> list[Json]:
    return json.loads(gzip.decompress((FOLDER / "objects.json.gz").read_bytes()))  # type: ignore[no-any-return]


def northbound() -> Database:
    return database_of(json.loads(gzip.decompress((FOLDER / "northbound.json.gz").read_bytes())))


def plugins() -> Iterable[Plugin]:
    return load(CONTROLLER, Config(cluster=ClusterConfig(tenants="trusting"))).plugins


def cluster_of(manifests: Iterable[Json], database: Database | None = None) -> FakeCluster:
    """A controller that has filled its caches, and has not done a step yet."""
    cluster = FakeCluster(*plugins(), database=database)
    for manifest in manifests:
        with suppress(LookupError):  # a kind that no plugin reads
            cluster.put(manifest)
    cluster.engine.mark_all()
    return cluster
