"""The package in examples/blocklist, with a real API server and a real database."""

from __future__ import annotations

import importlib
import json
import sys
import tomllib
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import yaml

from tests.conventions.repository import ROOT
from tests.functional.controller.conftest import Cluster, until

PACKAGE = ROOT / "examples" / "blocklist"
LISTS = "/apis/example.com/v1/blocklists"


@pytest.fixture
def installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The package is found as one that pip installed."""
    project = tomllib.loads((PACKAGE / "pyproject.toml").read_text())["project"]
    about = tmp_path / "blocklist-1.0.0.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: blocklist\nVersion: 1.0.0\n")
    groups = project["entry-points"].items()
    lines = [line for group, entries in groups for line in (f"[{group}]", *(f"{name} = {value}" for name, value in entries.items()))]
    (about / "entry_points.txt").write_text("\n".join(lines))
    monkeypatch.syspath_prepend(str(PACKAGE))
    monkeypatch.syspath_prepend(str(tmp_path))
    importlib.invalidate_caches()
    yield
    for name in [name for name in sys.modules if name.partition(".")[0] == "blocklist"]:
        del sys.modules[name]


@pytest.mark.kube
@pytest.mark.ovn
async def test_a_blocklist_blocks_until_its_end(cluster: Cluster, installed: None) -> None:
    cluster.api.install(yaml.safe_load((PACKAGE / "blocklist" / "crds" / "blocklists.yaml").read_text()))

    def dropped() -> set[str]:
        listed = json.loads(cluster.ovn.nbctl("--format=json", "--columns=match", "find", "ACL", "priority=4000", "action=drop"))
        return {row[0].partition("ip4.dst == ")[2] for row in listed["data"]}

    def status(name: str) -> dict[str, Any]:
        return dict(cluster.get(f"{LISTS}/{name}").get("status", {}))

    async with cluster.controller("vpc", "subnet", "blocklist"):
        for name, until_when in (("bad", "2099-01-01T00:00:00Z"), ("over", "2020-01-01T00:00:00Z")):
            spec = {"networks": ["198.51.100.0/24"], "until": until_when}
            cluster.make(LISTS, {"apiVersion": "example.com/v1", "kind": "Blocklist", "metadata": {"name": name}, "spec": spec})
        await until(lambda: status("over").get("expired"), what="its worker did not say that it is over")
        await until(lambda: dropped() == {"$blocklist.bad.ip4"}, what="the wrong networks are blocked")
        cluster.api.request("DELETE", f"{LISTS}/bad")
        await until(lambda: not dropped())
