"""deploy/image/fetch-ovn.sh, with a mirror and an archive on the loopback interface."""

from __future__ import annotations

import hashlib
import re
import subprocess
from collections.abc import Iterator
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from threading import Thread

import pytest

from ovnloom.sandbox.roots import DEFAULT_OVN, IMAGE

pytestmark = pytest.mark.tools
PACKAGE, CONTENT = "pool/main/o/ovn/ovn-host_1+b1_amd64.deb", b"the package"
CHECKSUM = hashlib.sha256(CONTENT).hexdigest()


@pytest.fixture
def site(tmp_path: Path) -> Iterator[str]:
    with ThreadingHTTPServer(("127.0.0.1", 0), partial(SimpleHTTPRequestHandler, directory=tmp_path)) as server:
        Thread(target=server.serve_forever, daemon=True).start()
        yield f"http://127.0.0.1:{server.server_port}"
        server.shutdown()


def publish(file: Path, content: bytes) -> None:
    file.parent.mkdir(parents=True, exist_ok=True)
    file.write_bytes(content)


def fetch(folder: Path, site: str, package: str = PACKAGE, architecture: str = "amd64") -> subprocess.CompletedProcess[str]:
    listing = folder / "list.txt"
    listing.write_bytes(f"# saved on Windows\r\narchive {site}/archive\r\n{CHECKSUM}  {package}\r\n".encode())
    words = [IMAGE / "fetch-ovn.sh", listing, architecture, folder / "fetched", f"{site}/mirror/"]
    return subprocess.run(words, capture_output=True, text=True, timeout=60, check=False)


def fetched(folder: Path) -> list[bytes]:
    return [file.read_bytes() for file in (folder / "fetched").iterdir()]


@pytest.mark.parametrize("place", ["mirror", "archive"])
def test_a_package_comes_from_the_mirror_or_else_from_the_archive(tmp_path: Path, site: str, place: str) -> None:
    publish(tmp_path / place / PACKAGE, CONTENT)
    assert fetch(tmp_path, site).returncode == 0
    assert fetched(tmp_path) == [CONTENT]


def test_a_builders_own_package_lies_beside_the_list(tmp_path: Path, site: str) -> None:
    publish(tmp_path / "own_1_all.deb", CONTENT)
    assert fetch(tmp_path, site, "own_1_all.deb").returncode == 0
    assert fetched(tmp_path) == [CONTENT]


def test_another_content_is_refused(tmp_path: Path, site: str) -> None:
    for place in ("mirror", "archive"):
        publish(tmp_path / place / PACKAGE, b"another one")
    done = fetch(tmp_path, site)
    assert done.returncode == 1 and f"{PACKAGE} is nowhere to be had with the checksum" in done.stderr
    assert fetched(tmp_path) == []


def test_an_architecture_without_packages_is_refused(tmp_path: Path, site: str) -> None:
    done = fetch(tmp_path, site, architecture="riscv64")
    assert done.returncode == 1 and "has no package for riscv64" in done.stderr


def test_the_sandbox_has_the_dockerfiles_default() -> None:
    assert re.findall(r"^ARG OVN=(.*)", (IMAGE / "Dockerfile").read_text(), re.MULTILINE) == [DEFAULT_OVN]
