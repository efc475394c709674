"""The chart and the image of an earlier commit."""

from __future__ import annotations

import shutil
import sys
from dataclasses import dataclass
from pathlib import Path

from ovnloom.sandbox import oci, product
from ovnloom.sandbox.build import fresh_log
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT, Cache


@dataclass(frozen=True, slots=True)
class Release:
    tag: str
    chart: Path
    image: Path  # an archive in the folder that nodes import from


def build_release(cache: Cache, revision: str) -> Release:
    """Built once for each commit, by its own Dockerfile."""
    tag = run(["git", "rev-parse", "--short=12", f"{revision}^{{commit}}"], cwd=CHECKOUT).strip()
    folder = cache.images / "releases" / tag
    source, name = folder / "source", f"{product.NAME.rpartition(':')[0]}:{tag}"
    release = Release(tag, source / "deploy/chart", folder / "image.tar")
    with cache.lock("build"):
        if release.image.exists():
            return release
        shutil.rmtree(folder, ignore_errors=True)
        source.mkdir(parents=True)
        log, layout = fresh_log(cache, f"release-{tag}"), oci.Layout(folder / "layout")
        run(["git", "archive", f"--output={folder}/source.tar", tag], cwd=CHECKOUT)
        run(["tar", "-xf", folder / "source.tar", "-C", source])
        run([sys.executable, "-P", source / "cni/build.py", source / "build/cni"], log=log)
        product.run_dockerfile(cache, log, source, "-t", name)
        product.Buildah(cache, log)("push", "--disable-compression", name, f"oci:{layout.folder}:{tag}")
        manifest, config, layers = layout.parts()
        oci.write_archive(release.image, name, manifest, [config, *layers])
        shutil.rmtree(layout.folder)
    return release
