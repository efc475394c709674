"""The parts of `./loom release` that need no image build."""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from ovnloom.sandbox import release
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import BadPlan
from tests.packaging.chart import helm

REGISTRY = "registry.example.com:5000/net"


@pytest.mark.kube
def test_the_chart_archive_names_the_published_image_and_is_reproducible(tmp_path: Path) -> None:
    archive = release.write_chart(CHECKOUT, tmp_path, REGISTRY)
    first = archive.read_bytes()
    manifests = run([helm(), "template", archive, "-n", "kube-system", "--kube-version=1.34.0", "--set", "MASTER_NODES=10.0.0.1"])
    assert set(re.findall(r"[\w.:/]+/ovnloom:[\w.]+", manifests)) == {f"{REGISTRY}/ovnloom:{release.version_of(CHECKOUT)}"}
    assert release.write_chart(CHECKOUT, tmp_path, REGISTRY).read_bytes() == first


@pytest.mark.parametrize(
    ("folder", "registry", "architectures", "message"),
    [
        ("..", REGISTRY, [], "not an empty folder"),
        (".", "https://example.com", [], "is not a registry"),
        (".", REGISTRY, ["x86"], "choose amd64 or arm64"),
        (".", REGISTRY, ["amd64", "arm64"], "install qemu-user-static"),
    ],
)
def test_refusals(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, folder: str, registry: str, architectures: list[str], message: str
) -> None:
    monkeypatch.setattr(release, "EMULATORS", tmp_path)
    with pytest.raises(BadPlan, match=message):
        release.check(tmp_path / folder, registry, architectures)
