"""Where programs come from. The channel of conda packages is a folder that is served on loopback."""

from __future__ import annotations

import hashlib
import io
import os
import ssl
import sys
import tarfile
from collections.abc import Iterator
from dataclasses import replace
from functools import partial
from http.server import ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from ovnloom.sandbox import build, conda, golang, oci, supply
from ovnloom.sandbox.command import run
from ovnloom.sandbox.download import NotPublished
from ovnloom.sandbox.paths import CHECKOUT, Cache
from ovnloom.sandbox.supply import Origin
from tests.sandbox.test_download import Quiet, module, program

FILE = "linux-64/kubernetes-helm-4.2.0-0.tar.bz2"


def origins(cache: Cache, origin: Origin = "packages") -> dict[str, Origin]:
    return {one.name: supply.choose(cache, one, origin).origin for one in golang.modules()}


def compiled(cache: Cache, origin: Origin = "packages") -> set[str]:
    return {name for name, found in origins(cache, origin).items() if found == "source"}


@pytest.fixture(autouse=True)
def amd64(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(oci, "architecture", lambda: "amd64")


def test_only_what_nobody_releases_is_compiled_unless_asked(tmp_path: Path) -> None:
    assert compiled(Cache(tmp_path)) == {"agnhost"}
    assert compiled(Cache(tmp_path), "download") == {"agnhost"}
    assert compiled(Cache(tmp_path), "source") == {one.name for one in golang.modules()}
    assert "download" not in origins(Cache(tmp_path)).values()


def test_an_architecture_without_packages_compiles(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(oci, "architecture", lambda: "arm64")
    assert compiled(Cache(tmp_path)) == {"agnhost", "coredns", "kubernetes", "helm"}


def test_a_flag_wins_over_the_cache_and_later_commands_keep_its_programs(tmp_path: Path) -> None:
    cache = Cache(tmp_path)
    asked: tuple[Origin, ...] = ("packages", "download", "source")
    for origin in asked:
        chosen = supply.choose(cache, module("helm"), origin)
        assert chosen.origin == origin
        chosen.path.mkdir(parents=True)
        assert origins(cache)["helm"] == origin


def test_packages_have_all_programs_of_their_module() -> None:
    modules = {one.name: one for one in (*golang.modules(), golang.kubernetes("1.30.3"), golang.kubeadm(), golang.helm3())}
    for (_, name), packages in conda.PACKAGES.items():
        assert sorted(program for package in packages for program in package.programs) == sorted(modules[name].programs)


def test_only_the_last_stages_of_the_image_wait_for_the_c_library(tmp_path: Path) -> None:
    cache = Cache(tmp_path)
    needs = {step.name: set(step.needs) for step in build.image_steps(cache, build.base_steps(cache), with_product=True)}
    assert needs == {
        "images of Kubernetes and its suite": {"Debian folder node", "pause", build.ASSEMBLED},
        "libraries of ovnloom": {"Debian folder product"},
        "image of ovnloom": {"libraries of ovnloom", "pause"},
    }


def test_up_needs_no_library_of_the_product() -> None:
    """`./loom up` installs only what is imported here, and the compiler."""
    script = "import rattler, rich.progress, typer, sys; had = {*sys.modules}; import ovnloom.sandbox.cli; print(*{*sys.modules} - had)"
    imported = {name.partition(".")[0] for name in run([sys.executable, "-c", script], cwd=CHECKOUT).split()}
    assert imported - sys.stdlib_module_names <= {"ovnloom", "rattler", "rich", "typer"}


@pytest.fixture
def package(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[conda.Package]:
    """The pinned Helm, on a mirror whose certificate only `SSL_CERT_FILE` vouches for."""
    file = tmp_path / "channel" / FILE
    file.parent.mkdir(parents=True)
    with tarfile.open(file, "w:bz2") as tar:
        entry = tarfile.TarInfo("bin/helm")
        entry.size = len(program("helm"))
        tar.addfile(entry, io.BytesIO(program("helm")))
    pinned = conda.Package(FILE, hashlib.sha256(file.read_bytes()).hexdigest(), ("helm",))
    monkeypatch.setitem(conda.PACKAGES, ("amd64", "helm"), (pinned,))
    key, certificate = tmp_path / "key", tmp_path / "certificate"
    extensions = ["-addext", "subjectAltName=IP:127.0.0.1", "-addext", "basicConstraints=critical,CA:FALSE"]
    new = ["openssl", "req", "-x509", "-newkey", "ed25519", "-nodes", "-subj", "/CN=mirror", *extensions]
    run([*new, "-keyout", key, "-out", certificate])
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(certificate, key)
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(Quiet, directory=str(tmp_path))) as server:
        server.socket = context.wrap_socket(server.socket, server_side=True)
        thread = Thread(target=server.serve_forever)
        thread.start()
        monkeypatch.setenv("NO_PROXY", "127.0.0.1")
        monkeypatch.setenv("SSL_CERT_FILE", str(certificate))
        monkeypatch.setenv("OVNLOOM_CONDA_CHANNEL", f"https://127.0.0.1:{server.server_port}/channel")
        yield pinned
        server.shutdown()
        thread.join()


@pytest.mark.usefixtures("package")
def test_a_program_comes_from_its_package(tmp_path: Path) -> None:
    [helm] = supply.programs(Cache(tmp_path / "cache"), module("helm")).iterdir()
    assert (helm.name, helm.read_bytes()) == ("helm", program("helm")) and os.access(helm, os.X_OK)


def test_a_package_with_another_checksum_is_refused(package: conda.Package, tmp_path: Path) -> None:
    with (tmp_path / "channel" / package.file).open("ab") as file:
        file.write(b"\0")
    cache = Cache(tmp_path / "cache")
    with pytest.raises(NotPublished, match=rf"kubernetes-helm.* has the SHA-256 [0-9a-f]{{64}}, but {package.sha256} is pinned"):
        supply.programs(cache, module("helm"))
    assert not supply.choose(cache, module("helm")).path.exists()


def test_a_missing_package_names_the_other_ways(package: conda.Package, tmp_path: Path) -> None:
    with pytest.raises(NotPublished, match=r"gone-1-0.conda of conda-forge could not be downloaded .*404.*--download or --from-source"):
        conda.fetch_programs(replace(package, file="linux-64/gone-1-0.conda"), tmp_path)
