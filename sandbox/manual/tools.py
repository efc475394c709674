"""Installs the site's tools in the cache on first use, runs them, and serves the result."""

from __future__ import annotations

import hashlib
import shutil
import sys
import tempfile
from functools import partial
from http.server import SimpleHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path

from ovnloom.sandbox.command import CommandFailed, Word, remove_tree, run
from ovnloom.sandbox.host import NotReady
from ovnloom.sandbox.paths import CHECKOUT, HERE, Cache, key_of

OUTPUT = CHECKOUT / "build/site"
LOCK = HERE / "locks/manual.txt"
# Draws the diagrams. Zensical's theme is made for this major version.
MERMAID = "mermaid@12.4.1"
MERMAID_SHA256 = "451500a73f3f24f6c973ba489dd12cdefa393511d14c3425037b5ba022a34dd6"


def installed(cache: Cache) -> Path:
    """Returns a folder with `venv` and `mermaid`. Raises ``CommandFailed`` or ``NotReady``."""
    folder = cache.top / "manual" / key_of(sys.version, sys.base_prefix, LOCK.read_text(), MERMAID_SHA256)
    with cache.lock("manual"):
        if not (folder / ".complete").exists():
            remove_tree(folder)
            _unpack_mermaid(folder / "mermaid")
            run([sys.executable, "-m", "venv", folder / "venv"])
            run([folder / "venv/bin/pip", "install", "--no-compile", "--no-deps", "--require-hashes", "-r", LOCK])
            (folder / ".complete").touch()
    return folder


def _unpack_mermaid(folder: Path) -> None:
    """Takes only the bundle: `npm ci` would also install the hundred packages that are in it."""
    if not shutil.which("npm"):
        raise NotReady("the site's diagrams need npm (Debian: apt-get install npm)")
    folder.mkdir(parents=True)
    with tempfile.TemporaryDirectory() as downloads:
        archive = Path(downloads, run(["npm", "pack", "--silent", MERMAID], cwd=Path(downloads)).strip())
        if hashlib.sha256(archive.read_bytes()).hexdigest() != MERMAID_SHA256:
            raise NotReady(f"the package {MERMAID} from npm's registry does not have the SHA-256 {MERMAID_SHA256}")
        run(["tar", "-xf", archive, "-C", folder, "--transform=s,.*/,,", "package/dist/mermaid.min.js", "package/LICENSE"])


def build(cache: Cache, output: Path, *, url: str = "", source_url: str = "") -> None:
    """Replaces *output* with the site. Raises ``CommandFailed``, or ``NotReady``, also for broken links and pages that the index lacks.

    *url* is where the site will be published. Links to source files lead below *source_url*; without it they are plain text.
    """
    tools = installed(cache)
    generate: list[Word] = [tools / "venv/bin/python", "-P", "-m", "ovnloom.sandbox.manual.generate"]
    options = [f"--url={url}", f"--source-url={source_url}"]
    try:
        run([*generate, CHECKOUT, output, tools / "mermaid", *options], env={"PYTHONPATH": str(CHECKOUT)})
    except CommandFailed as error:
        raise NotReady(f"the site cannot be built:\n{error.output.strip()}") from error


def server(site: Path, port: int) -> ThreadingHTTPServer:
    """Returns a server for *site* that listens on 127.0.0.1. With the *port* 0 it takes a free one. Raises ``NotReady``."""
    try:
        return ThreadingHTTPServer(("127.0.0.1", port), partial(SimpleHTTPRequestHandler, directory=site))
    except OSError as error:
        raise NotReady(f"cannot listen on 127.0.0.1:{port}: {error.strerror}; choose another --port") from error
