"""`./loom release`: the files of a release, from the last commit."""

from __future__ import annotations

import gzip
import json
import re
import shutil
import sys
import tempfile
import tomllib
from collections.abc import Sequence
from dataclasses import replace
from datetime import UTC, datetime
from functools import partial
from pathlib import Path

from ovnloom.cni.build import TARGETS
from ovnloom.sandbox import conda, host, oci, product, supply
from ovnloom.sandbox.build import fresh_log
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT, Cache
from ovnloom.sandbox.plan import BadPlan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.roots import EPOCH, make_root, product_root

REGISTRY = "docker.io/ovnloom"  # the chart's own default
EMULATORS = Path("/proc/sys/fs/binfmt_misc")


def build(cache: Cache, board: Board, target: Path, registry: str, architectures: Sequence[str]) -> None:
    """Writes everything into the empty folder *target*. Raises ``BadPlan`` before it begins."""
    check(target, registry, architectures)
    if run(["git", "status", "--porcelain"], cwd=CHECKOUT):
        raise BadPlan("the checkout has uncommitted changes; commit or stash them")
    host.require(board, install=True)
    target.mkdir(parents=True, exist_ok=True)
    log = fresh_log(cache, "release")
    with tempfile.TemporaryDirectory() as scratch, board.live():
        source = Path(scratch)
        run(["git", "checkout-index", "--all", f"--prefix={source}/"], cwd=CHECKOUT)  # without ignored files
        product.fix_modes(source)
        with board.step("chart, wheel and kubectl-ko", log):
            write_chart(source, target, registry)
            shutil.copy(source / "deploy/kubectl-ko", target)
            reproducible = {"SOURCE_DATE_EPOCH": str(EPOCH)}
            run([sys.executable, "-m", "pip", "wheel", "--no-deps", "--wheel-dir", target, source], env=reproducible, log=log)
        for architecture in architectures:
            with board.step(f"image for {architecture}", log), cache.lock("build"):
                write_image(cache, source, target, registry, architecture, log)
    sums = [f"{oci.digest_of(file)}  {file.name}\n" for file in sorted(target.iterdir())]
    (target / "SHA256SUMS").write_text("".join(sums))
    board.say(f"release {version_of(CHECKOUT)} is in {target}")


def check(target: Path, registry: str, architectures: Sequence[str]) -> None:
    """Raises ``BadPlan``."""
    if target.exists() and (not target.is_dir() or any(target.iterdir())):
        raise BadPlan(f"--output: {target} is not an empty folder; remove it or name another")
    if not re.fullmatch(r"[a-z0-9][-a-z0-9.]*(:\d+)?(/[a-z0-9][-a-z0-9._]*)*", registry):
        raise BadPlan(f"--registry: {registry!r} is not a registry; write it in lower case, like registry.example.com/net")
    for architecture in architectures:
        if architecture not in TARGETS:
            raise BadPlan(f"--arch: {architecture!r} is unknown; choose {' or '.join(TARGETS)}")
        if architecture != oci.architecture() and not (EMULATORS / f"qemu-{TARGETS[architecture].partition('-')[0]}").exists():
            fix = f"install qemu-user-static, binfmt-support and arch-test, or pass --arch {oci.architecture()}"
            raise BadPlan(f"--arch: this machine cannot run programs for {architecture}; {fix}")


def version_of(source: Path) -> str:
    return str(tomllib.loads((source / "pyproject.toml").read_text())["project"]["version"])


def write_chart(source: Path, target: Path, registry: str) -> Path:
    """The archive of a chart whose default image is in *registry*. `helm package` would put the current time into it."""
    archive = target / f"ovnloom-{version_of(source)}.tgz"
    with tempfile.TemporaryDirectory() as scratch:
        chart, tar = Path(scratch, "ovnloom"), Path(scratch, "chart.tar")
        shutil.copytree(source / "deploy/chart", chart)
        for file in (chart / "values.yaml", chart / "templates/_helpers.tpl"):
            file.write_text(file.read_text().replace(REGISTRY, registry))
        product.fix_modes(chart)
        run(["tar", "--sort=name", "--numeric-owner", "--owner=0", "--group=0", "-cf", tar, "-C", scratch, chart.name])
        archive.write_bytes(gzip.compress(tar.read_bytes(), mtime=0))
    return archive


def write_image(cache: Cache, source: Path, target: Path, registry: str, architecture: str, log: Path) -> None:
    """An OCI archive with compressed layers. Cached layers would have the Debian packages of an earlier day."""
    root = replace(product_root(), name=f"release-{architecture}", architecture=architecture)
    shutil.rmtree(root.path(cache), ignore_errors=True)
    for layer in (cache.images / "layers").glob(f"{root.name}-*"):
        layer.unlink()
    make_root(cache, root, log)
    version, buildah, layout = version_of(source), product.Buildah(cache, log), oci.Layout(source / "build" / architecture)
    name, base = f"{registry}/ovnloom:{version}", product.import_base(cache, buildah, root, again=True)
    shutil.rmtree(source / "build", ignore_errors=True)
    run([sys.executable, "-m", "ovnloom.cni.build", source / "build/cni", architecture], cwd=CHECKOUT, log=log)
    times = (f"--timestamp={EPOCH}", f"--build-arg=SOURCE_DATE_EPOCH={EPOCH}")
    product.run_dockerfile(cache, log, source, "--no-cache", "--pull-never", f"--arch={architecture}", *times, "-t", name, base=base)
    buildah("push", name, f"oci:{layout.folder}:{version}")
    buildah("rmi", name)
    manifest, config, layers = layout.parts()
    archive = target / f"ovnloom-{version}-{architecture}.oci.tar"
    oci.write_archive(archive, name, manifest, [config, *layers], architecture)
    write_sbom(cache, archive, name, f"sha256:{manifest.digest}", log)


def write_sbom(cache: Cache, archive: Path, name: str, digest: str, log: Path) -> Path:
    """Lists the Debian and Python packages of an image in SPDX, beside its *archive*. Equal images give equal files."""
    folder = cache.bin / "modules" / f"syft-{conda.SYFT.sha256[:12]}"
    supply.make_folder(folder, partial(conda.fetch_programs, conda.SYFT))
    sbom = archive.with_name(archive.name.replace(".oci.tar", ".spdx.json"))
    settings = {"SYFT_CHECK_FOR_APP_UPDATE": "false", "SYFT_FILE_METADATA_SELECTION": "none"}
    settings["SYFT_RELATIONSHIPS_PACKAGE_FILE_OWNERSHIP"] = "false"
    source = (f"oci-archive:{archive}", f"--source-name={name}", f"--source-version={digest}")
    run([folder / "syft", "scan", *source, f"--output=spdx-json={sbom}"], env=settings, log=log)
    document = json.loads(sbom.read_text())
    document["documentNamespace"] = f"urn:ovnloom:{digest}"
    document["creationInfo"]["created"] = f"{datetime.fromtimestamp(EPOCH, UTC):%Y-%m-%dT%H:%M:%SZ}"
    sbom.write_text(json.dumps(document, indent=1) + "\n")
    return sbom
