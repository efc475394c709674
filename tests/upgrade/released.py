"""The chart and the image of an earlier commit, and a cluster that runs them."""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path
from uuid import uuid4

from ovnloom.sandbox import build, install, oci, product, roots, store, teardown
from ovnloom.sandbox.build import fresh_log
from ovnloom.sandbox.cluster import boot_bare
from ovnloom.sandbox.command import run
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.paths import CHECKOUT, Cache, default_cache
from ovnloom.sandbox.plan import Options, make_plan
from ovnloom.sandbox.progress import Board
from tests.e2e import settling
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, pod_spec

UPGRADE = ("upgrade", install.RELEASE, str(install.CHART), "--reset-then-reuse-values", "--set=global.images.kubeovn.tag=dev")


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
        root = roots.earlier_product_root()
        roots.make_root(cache, root, log)
        base = product.import_base(cache, product.Buildah(cache, log), root)
        product.run_dockerfile(cache, log, source, "-t", name, base=base)
        product.Buildah(cache, log)("push", "--disable-compression", name, f"oci:{layout.folder}:{tag}")
        manifest, config, layers = layout.parts()
        oci.write_archive(release.image, name, manifest, [config, *layers])
        shutil.rmtree(layout.folder)
    return release


@contextmanager
def running(release: Release, options: Options, scratch: Path) -> Iterator[Cluster]:
    plan, board = make_plan(default_cache(), f"t{uuid4().hex[:8]}", options), Board()
    values = scratch / "values.yaml"
    values.write_text(json.dumps({"global": {"images": {"kubeovn": {"tag": release.tag}}}}))
    build.build_all(plan, board, install=False)
    try:
        boot_bare(plan, board)
        for node in plan.nodes:
            store.import_archive(Machine(plan, node), release.image)
            Cluster(plan).on(node, "cp", "/usr/lib/cni/loopback", "/usr/lib/cni/portmap", "/opt/cni/bin")  # 0.1 does not install them
        install.install(plan, board, values, chart=release.chart)
        yield Cluster(plan)
    finally:
        teardown.down(plan)


def check_after(cluster: Cluster, verb: str) -> None:
    """Old Pods talk, a new one has a network, and the status is clean."""
    install.check_pods(cluster.plan)
    [new] = cluster.run_pods(
        "default", pod_spec("default", f"after-{verb}-{uuid4().hex[:4]}", node="node2", image=TOOLS, command=("sleep", "infinity"))
    )
    settling.wait_for_flows(cluster)
    cluster.pings(new, cluster.pod("default", "a1").addresses["4"])
    status = ("-n", SYSTEM, "exec", "deployment/kube-ovn-controller", "--", "ovnloom", "status")
    cluster.eventually(lambda: "Nothing is wrong." in cluster.kubectl(*status), "a status without problems")
