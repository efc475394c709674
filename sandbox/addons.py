"""MetalLB and Cilium, built from their Go modules for the tests in `tests/addons`. Nothing else builds them.

The images get the names of the released ones, so the projects' own manifests and charts apply.
"""

from __future__ import annotations

import shutil
from collections.abc import Mapping
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from importlib import resources
from pathlib import Path

from ovnloom.sandbox import build, golang, images, roots, store, supply
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.paths import Cache, key_of, key_of_files
from ovnloom.sandbox.plan import Plan

METALLB, CILIUM = "go.universe.tf/metallb", "github.com/cilium/cilium"


def metallb() -> golang.Module:
    return golang.Module("metallb", {name: f"{METALLB}/{name}" for name in ("controller", "speaker")})


def cilium() -> golang.Module:
    packages = {"daemon": "daemon", "operator": "operator", "cilium-dbg": "cilium-dbg", "cilium-cni": "plugins/cilium-cni"}
    version = golang.pinned_version("cilium", CILIUM).removeprefix("v")
    return golang.Module(
        "cilium",
        {program: f"{CILIUM}/{package}" for program, package in packages.items()},
        flags=f"{golang.STRIP} -X {CILIUM}/pkg/version.ciliumVersion={version}",
        tags="ipam_provider_operator",
    )


def build_metallb(cache: Cache) -> tuple[Path, list[Path]]:
    """The folder with MetalLB's source, and the archives of its images. Raises ``CommandFailed``."""
    module, version = metallb(), golang.pinned_version("metallb", METALLB)
    source = _built(cache, module, METALLB)
    archives = [
        _archive(cache, module, f"quay.io/metallb/{name}:{version}", {name: module.path(cache) / name}, entrypoint=(f"/{name}",))
        for name in module.packages
    ]
    return source, archives


def build_cilium(cache: Cache) -> tuple[Path, list[Path]]:
    """The same for Cilium, without Envoy and the programs of Hubble."""
    module, version = cilium(), golang.pinned_version("cilium", CILIUM)
    source, agent = cilium_files(cache)
    operator = {"usr/bin/cilium-operator-generic": module.path(cache) / "operator"}
    return source, [
        _archive(cache, module, f"quay.io/cilium/cilium:{version}", agent, below=roots.node_root()),
        _archive(cache, module, f"quay.io/cilium/operator-generic:{version}", operator),
    ]


def cilium_files(cache: Cache) -> tuple[Path, dict[str, Path | str]]:
    """The folder with Cilium's source, and what its agent needs on top of a node's Debian. It compiles with the clang that zig contains."""
    source, programs = _built(cache, cilium(), CILIUM), cilium().path(cache)
    return source, {
        "usr/bin/cilium-agent": programs / "daemon",
        "usr/bin/cilium-dbg": programs / "cilium-dbg",
        "usr/bin/zig": Path(str(resources.files("ziglang") / "zig")),
        "usr/bin/clang": '#!/bin/sh\nexec zig clang "$@"\n',
        "opt/cni/bin/cilium-cni": programs / "cilium-cni",
        "var/lib/cilium/bpf": source / "bpf",
        "init-container.sh": source / "images/cilium/init-container.sh",
        **{name: source / "plugins/cilium-cni" / name for name in ("install-plugin.sh", "cni-uninstall.sh")},
    }


def fill(folder: Path, files: Mapping[str, Path | str]) -> None:
    """*files*: programs, folders and texts of scripts, by their paths in *folder*."""
    for name, source in files.items():
        target = folder / name
        target.parent.mkdir(parents=True, exist_ok=True)
        if isinstance(source, str):
            target.write_text(source)
        else:
            (shutil.copytree if source.is_dir() else shutil.copyfile)(source, target)
        target.chmod(0o755)


def load(plan: Plan, archives: list[Path]) -> None:
    """Gives every node these images."""
    for archive in archives:
        with ThreadPoolExecutor(4) as pool:
            list(pool.map(partial(store.import_archive, archive=archive), (Machine(plan, node) for node in plan.nodes)))


def _built(cache: Cache, module: golang.Module, name: str) -> Path:
    """Builds *module* unless it is there; the folder of the Go module *name*."""
    tools = golang.Toolchain(cache, build.fresh_log(cache, f"programs-{module.name}"))
    tools.prepare()
    supply.programs(cache, module)
    tools.go(module.folder, "mod", "download", name)
    return Path(tools.go(module.folder, "list", "-mod=readonly", "-m", "-f", "{{.Dir}}", name, logged=False).strip())


def _archive(
    cache: Cache,
    module: golang.Module,
    name: str,
    files: Mapping[str, Path | str],
    *,
    below: roots.Root | None = None,
    entrypoint: tuple[str, ...] = (),
) -> Path:
    """The image *name* with these *files*, without the Debian folder *below* them, which nodes have."""
    short = name.rpartition("/")[2].partition(":")[0]
    key = key_of(module.key(), key_of_files([Path(__file__).resolve()]))
    target = cache.images / f"{module.name}-{key}" / f"{short}.tar"
    images.write_archive(cache, images.Support(short, name, lambda _, folder: fill(folder, files), below, entrypoint), target)
    return target
