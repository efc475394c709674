"""`--download`: a folder with the layout of the real sites, served on loopback."""

from __future__ import annotations

import hashlib
import io
import os
import tarfile
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from ovnloom.sandbox import build, download, golang, oci, supply
from ovnloom.sandbox.download import NotPublished
from ovnloom.sandbox.paths import Cache

MACHINE = oci.architecture()
KUBERNETES, ETCD, HELM, COREDNS = (
    golang.pinned_version(folder, module)
    for folder, module in (
        ("kubernetes", "k8s.io/kubernetes"),
        ("etcd", "go.etcd.io/etcd/server/v3"),
        ("helm", "helm.sh/helm/v4"),
        ("coredns", "github.com/coredns/coredns"),
    )
)


def sha256(content: bytes) -> str:
    return hashlib.sha256(content).hexdigest()


def archive(member: str, content: bytes) -> bytes:
    packed = io.BytesIO()
    with tarfile.open(fileobj=packed, mode="w:gz") as tar:
        entry = tarfile.TarInfo(member)
        entry.size = len(content)
        tar.addfile(entry, io.BytesIO(content))
    return packed.getvalue()


def program(name: str) -> bytes:
    return f"#!/bin/sh\necho {name}\n".encode()


def publish(folder: Path) -> None:
    """Every release as its project publishes it."""

    def write(path: str, content: bytes) -> None:
        (folder / path).parent.mkdir(parents=True, exist_ok=True)
        (folder / path).write_bytes(content)

    for name in golang.KUBERNETES_PROGRAMS:
        path = f"kubernetes/{KUBERNETES}/bin/linux/{MACHINE}/{name}"
        write(path, program(name))
        write(f"{path}.sha256", sha256(program(name)).encode())  # without a newline
    name = f"etcd-{ETCD}-linux-{MACHINE}"
    etcd = archive(f"{name}/etcd", program("etcd"))
    write(f"etcd/{ETCD}/{name}.tar.gz", etcd)
    write(f"etcd/{ETCD}/SHA256SUMS", f"{sha256(b'')}  etcd-{ETCD}-darwin-arm64.zip\n{sha256(etcd)}  {name}.tar.gz\n".encode())
    helm = archive(f"linux-{MACHINE}/helm", program("helm"))
    write(f"helm/helm-{HELM}-linux-{MACHINE}.tar.gz", helm)
    write(f"helm/helm-{HELM}-linux-{MACHINE}.tar.gz.sha256sum", f"{sha256(helm)}  helm-{HELM}-linux-{MACHINE}.tar.gz\n".encode())
    coredns = archive("coredns", program("coredns"))
    name = f"coredns_{COREDNS.removeprefix('v')}_linux_{MACHINE}.tgz"
    write(f"coredns/{COREDNS}/{name}", coredns)
    write(f"coredns/{COREDNS}/{name}.sha256", f"{sha256(coredns)}  {name}\n".encode())


class Quiet(SimpleHTTPRequestHandler):
    def log_message(self, format: str, *args: object) -> None:
        pass


@pytest.fixture
def sites(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """The folder that is served in the place of the real sites."""
    folder = tmp_path / "sites"
    publish(folder)
    monkeypatch.setenv("no_proxy", "127.0.0.1")
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=str(folder))) as server:
        thread = Thread(target=server.serve_forever)
        thread.start()
        for name in download.SITES:
            monkeypatch.setenv(f"OVNLOOM_SITE_{name.upper()}", f"http://127.0.0.1:{server.server_port}/{name}/")
        yield folder
        server.shutdown()
        thread.join()


def module(name: str) -> golang.Module:
    return next(module for module in golang.modules() if module.name == name)


def test_all_programs_that_are_published_come_from_their_sites(sites: Path, tmp_path: Path) -> None:
    cache = Cache(tmp_path / "cache")
    steps = [step for step in build.program_steps(cache, "download") if step.name.startswith("released")]
    for step in steps:
        step.work()
    there = {module.name: one for module in golang.modules() if (one := supply.choose(cache, module)).path.exists()}
    assert there.keys() == {module.name for module in golang.modules()} - {"agnhost"}  # which is published in an image alone
    for each in there.values():
        for name in each.module.programs:
            file = each.path / name
            assert file.read_bytes() == program(name) and os.access(file, os.X_OK)


def test_a_file_with_another_checksum_is_refused(sites: Path, tmp_path: Path) -> None:
    (sites / f"helm/helm-{HELM}-linux-{MACHINE}.tar.gz").write_bytes(archive(f"linux-{MACHINE}/helm", b"something else"))
    cache = Cache(tmp_path / "cache")
    helm = supply.choose(cache, module("helm"), "download")
    with pytest.raises(NotPublished, match=r"helm-.* has the SHA-256 [0-9a-f]{64}, but .*sha256sum says [0-9a-f]{64}; it was removed"):
        supply.obtain(cache, helm, tmp_path / "log")
    assert not helm.path.exists()


def test_a_release_that_is_not_there_names_the_way_without(sites: Path, tmp_path: Path) -> None:
    (sites / f"kubernetes/{KUBERNETES}/bin/linux/{MACHINE}/kubelet").unlink()
    with pytest.raises(NotPublished, match=r"/kubelet: HTTP Error 404.*leave out --download"):
        supply.from_site(module("kubernetes"), tmp_path, tmp_path / "log")
