"""Where the programs of a Go module come from: released packages by default, the projects' own sites, or the compiler.

What `--from-source` or `--download` has put into the cache is preferred from then on, so later commands need no flag.
"""

from __future__ import annotations

import os
import shutil
from collections.abc import Callable, Sequence
from dataclasses import dataclass
from functools import partial
from pathlib import Path
from typing import Literal

from ovnloom.sandbox import conda, download, golang, host, oci, roots
from ovnloom.sandbox.command import enclosed, remove_tree, run, succeeds
from ovnloom.sandbox.download import NotPublished
from ovnloom.sandbox.golang import Module
from ovnloom.sandbox.paths import Cache, key_of, point

Origin = Literal["source", "download", "packages"]
ETCD = "etcd-server"  # Debian's package; conda-forge's etcd is too old for Kubernetes


@dataclass(frozen=True, slots=True)
class Supply:
    """One way to get the programs of *module* into *path*. *fill* puts them into a folder, with a log."""

    module: Module
    origin: Origin
    path: Path
    fill: Callable[[Path, Path], None]


def supplies(cache: Cache, module: Module) -> list[Supply]:
    """The ways that exist on this architecture, the most expensive first."""
    built = module.path(cache)
    ways = [Supply(module, "source", built, partial(golang.compile_module, cache, module))]
    if download.releases(module.name, module.release):
        ways.append(Supply(module, "download", built.with_name(f"{built.name}-download"), partial(from_site, module)))
    if packages := conda.PACKAGES.get((oci.architecture(), module.name)):
        ways.append(Supply(module, "packages", built.with_name(f"{module.name}-{key_of(repr(packages))}"), partial(from_conda, packages)))
    elif module.name == "etcd":
        ways.append(Supply(module, "packages", built.with_name(f"etcd-{roots.RELEASE}"), etcd_from_debian))
    return ways


def choose(cache: Cache, module: Module, origin: Origin = "packages") -> Supply:
    """The supply from *origin*, unless the cache has a more expensive one. What *origin* does not offer is compiled."""
    ways = supplies(cache, module)
    return next((way for way in ways if way.origin == origin or way.path.exists()), ways[0])


def obtain(cache: Cache, supply: Supply, log: Path) -> Path:
    """The folder of *supply*, which is filled unless it is there. Raises ``NotPublished`` or ``CommandFailed``."""
    with cache.lock(f"go-{supply.module.name}"):
        make_folder(supply.path, lambda folder: supply.fill(folder, log))
    return supply.path


def programs(cache: Cache, module: Module) -> Path:
    """The folder with the programs of *module*, for commands and tests that need more than a cluster does."""
    return obtain(cache, choose(cache, module), cache.logs / f"programs-{module.name}.log")


def make_folder(path: Path, fill: Callable[[Path], None]) -> None:
    """Makes *path* unless it is there; it appears only when it is complete."""
    if not path.exists():
        fresh = path.with_name(path.name + ".part")
        shutil.rmtree(fresh, ignore_errors=True)
        fresh.mkdir(parents=True)
        fill(fresh)
        fresh.replace(path)


def from_site(module: Module, folder: Path, log: Path) -> None:
    site = download.site("kubernetes" if module.release else module.name)
    for release in download.releases(module.name, module.release):
        download.fetch_program(site, release, folder / release.program)


def from_conda(packages: Sequence[conda.Package], folder: Path, log: Path) -> None:
    for package in packages:
        conda.fetch_programs(package, folder)


def etcd_from_debian(folder: Path, log: Path) -> None:
    """apt checks the package against Debian's signature. The program runs on the host and needs glibc 2.34, which Debian 12 has."""
    files = folder / "debian"
    lines = host.debian_lines(host.apt_sources(), host.release_of_host(), roots.RELEASE)
    options = [f"--aptopt={line}" for line in host.apt_transport_options()]
    run(enclosed(["mmdebstrap", "--variant=extract", f"--include={ETCD}", *options, roots.RELEASE, files, *lines]), log=log)
    (files / "usr/bin/etcd").rename(folder / "etcd")
    remove_tree(files)
    if not succeeds([folder / "etcd", "--version"]):
        raise NotPublished("Debian's etcd does not run on this host; run ./loom build with --download or --from-source")


def assemble(cache: Cache, chosen: Sequence[Supply], name: str = "current") -> Path:
    """One folder with the programs of all of *chosen* (hard links), and `bin/NAME` pointing at it."""
    path = cache.bin / key_of(*(supply.path.name for supply in chosen))

    def link(folder: Path) -> None:
        for supply in chosen:
            for program in supply.module.programs:
                os.link(supply.path / program, folder / program)

    with cache.lock("bin"):
        make_folder(path, link)
        point(cache.bin / name, path)
    return path
