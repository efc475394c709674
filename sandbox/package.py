"""Images of plugins' packages, made here and given to the nodes of a cluster: elsewhere a registry does that."""

from __future__ import annotations

import re
import shutil
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from tempfile import TemporaryDirectory

from ovnloom.sandbox import oci, product, store
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.plan import BadPlan, Plan


def bring(plan: Plan, name: str, folder: Path) -> None:
    """Gives every node the image *name*, which has *folder* as /packages and nothing else. Raises ``BadPlan``."""
    if not re.fullmatch(r"[a-z0-9.-]+(:\d+)?/[a-z0-9._/-]+:[\w.-]+", name):
        raise BadPlan(f"{name!r}: an image's full name has a registry and a tag: registry.example.com/rate-limit:1.0")
    if not folder.is_dir():
        raise BadPlan(f"{folder} is no folder")
    images = plan.cache.images / "packages"
    images.mkdir(parents=True, exist_ok=True)
    with TemporaryDirectory(dir=images) as scratch:
        content, archive = Path(scratch) / "content", Path(scratch) / "image.tar"
        shutil.copytree(folder, content / "packages", ignore=shutil.ignore_patterns("__pycache__"))
        product.fix_modes(content)
        oci.write_image(archive, oci.Image(name, (oci.pack_layer(content, Path(scratch) / "layer.tar"),)))
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda node: store.import_archive(Machine(plan, node), archive), plan.nodes))
