"""The images beside the product's: what Kubernetes and its end-to-end suite ask for, under the names they ask for."""

from __future__ import annotations

import shutil
import sys
from collections.abc import Callable
from dataclasses import dataclass
from pathlib import Path

from ovnloom.cni import build
from ovnloom.sandbox import golang, oci, supply
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import HERE, Cache, key_of, key_of_files
from ovnloom.sandbox.roots import Root, node_root
from ovnloom.sandbox.settings import PAUSE

SUITE = "registry.k8s.io/e2e-test-images"
AGNHOST = f"{SUITE}/agnhost:2.56"
DISTROLESS_IPTABLES = "registry.k8s.io/build-image/distroless-iptables:v0.7.14"
COREDNS = "localhost/coredns:sandbox"
PAUSE_SOURCE = HERE / "programs" / "pause.c"
RECIPE = "3"  # to be raised when a function below fills a folder differently


@dataclass(frozen=True, slots=True)
class Support:
    """One image: a Debian folder below (or nothing), and a layer that *fill* makes from the cache."""

    short: str
    name: str
    fill: Callable[[Cache, Path], None]
    below: Root | None = None
    entrypoint: tuple[str, ...] = ()
    command: tuple[str, ...] = ()


def support_images() -> list[Support]:
    """The images of every cluster."""
    return [
        Support("pause", PAUSE, fill_pause, entrypoint=("/pause",)),
        Support("busybox", f"{SUITE}/busybox:1.37.0-1", fill_busybox, command=("sh",)),
        Support("coredns", COREDNS, fill_coredns, entrypoint=("/coredns",)),
        Support("agnhost", AGNHOST, fill_agnhost, node_root(), entrypoint=("/agnhost",), command=("pause",)),
    ]


def suite_images() -> list[Support]:
    """What Kubernetes' end-to-end suite asks for beside them. Its agnhost has all commands, and replaces the other."""
    return [
        Support("agnhost", AGNHOST, fill_complete_agnhost, node_root(), entrypoint=("/agnhost",), command=("pause",)),
        Support("boom", f"{SUITE}/regression-issue-74839:1.2", fill_boom, entrypoint=("/regression-issue-74839",)),
        Support("iptables", DISTROLESS_IPTABLES, fill_nothing, node_root(), command=("sleep", "infinity")),
        Support("dnsutils", f"{SUITE}/jessie-dnsutils:1.7", fill_nothing, node_root(), command=("sleep", "infinity")),
    ]


def recent_coredns(name: str) -> Support:
    """CoreDNS for kubeadm, under the *name* that it asks for."""
    return Support("coredns", name, fill_recent_coredns, entrypoint=("/coredns",))


def build_pause(cache: Cache, log: Path) -> None:
    """`images/pause`: a static program, compiled by the zig compiler of the Python environment."""
    target, memo = cache.images / "pause", cache.images / "pause.key"
    key = key_of_files([PAUSE_SOURCE])
    if target.exists() and memo.exists() and memo.read_text() == key:
        return
    cache.images.mkdir(parents=True, exist_ok=True)
    machine = {"amd64": "x86_64", "arm64": "aarch64"}[oci.architecture()]
    flags = ["-target", f"{machine}-linux-musl", "-static", "-Os", "-s"]
    fresh = target.with_suffix(".part")
    run([sys.executable, "-m", "ziglang", "cc", *flags, "-o", fresh, PAUSE_SOURCE], log=log, env=build.environment(cache.top))
    fresh.replace(target)
    memo.write_text(key)


def fill_pause(cache: Cache, folder: Path) -> None:
    shutil.copy2(cache.images / "pause", folder / "pause")


def fill_coredns(cache: Cache, folder: Path) -> None:
    shutil.copy2(cache.bin / "current" / "coredns", folder / "coredns")


def fill_recent_coredns(cache: Cache, folder: Path) -> None:
    shutil.copy2(supply.programs(cache, golang.recent_coredns()) / "coredns", folder / "coredns")


def fill_nothing(cache: Cache, folder: Path) -> None:
    (folder / ".empty").touch()


def fill_busybox(cache: Cache, folder: Path) -> None:
    """The host's static busybox. An image of its own, so a real `bin` hides nothing."""
    for name in ("bin", "etc", "root", "tmp"):
        (folder / name).mkdir()
    (folder / "tmp").chmod(0o1777)
    program = shutil.which("busybox")
    if program is None:
        raise FileNotFoundError("busybox is not on PATH")
    shutil.copy2(program, folder / "bin" / "busybox")
    for applet in run([program, "--list"]).split():
        if applet != "busybox":
            (folder / "bin" / applet).symlink_to("busybox")
    (folder / "etc" / "passwd").write_text("root:x:0:0:root:/root:/bin/sh\n")
    (folder / "etc" / "group").write_text("root:x:0:\n")


def fill_boom(cache: Cache, folder: Path) -> None:
    """The server that sends packets outside of the window."""
    shutil.copy2(golang.suite().path(cache) / "regression-issue-74839", folder / "regression-issue-74839")


def fill_agnhost(cache: Cache, folder: Path) -> None:
    """agnhost with what its specs expect beside it: a second name, an upload folder, a certificate for the https proxy, CoreDNS."""
    programs = cache.bin / "current"
    for name in ("agnhost", "coredns"):
        shutil.copy2(programs / name, folder / name)
    (folder / "agnhost-2").symlink_to("agnhost")
    (folder / "uploads").mkdir()
    for name in ("localhost.crt", "localhost.key"):
        shutil.copy2(programs / name, folder / name)
        (folder / name).chmod(0o644)


def fill_complete_agnhost(cache: Cache, folder: Path) -> None:
    fill_agnhost(cache, folder)
    shutil.copy2(golang.suite().path(cache) / "agnhost", folder / "agnhost")


def base_name(root: Root) -> str:
    return f"{root.name}-{root.key()}-{oci.FORMAT}"


def base_layer(cache: Cache, root: Root) -> oci.Blob:
    """The layer of a Debian folder: packed once."""
    tar = cache.images / "layers" / f"{base_name(root)}.tar"
    memo = tar.with_suffix(".sha256")
    if tar.exists() and memo.exists():
        return oci.Blob(memo.read_text(), tar.stat().st_size, tar)
    blob = oci.pack_layer(root.path(cache), tar)
    memo.write_text(blob.digest)
    return blob


def support_key() -> str:
    """Changes when any of these images would."""
    programs = [module.key() for module in golang.modules() if module.name in ("agnhost", "coredns")]
    return key_of(RECIPE, repr([image.name for image in support_images()]), node_root().key(), *programs, key_of_files([PAUSE_SOURCE]))


def support_archive(cache: Cache, image: Support) -> Path:
    return cache.images / f"support-{support_key()}" / f"{image.short}.tar"


def suite_archive(cache: Cache, image: Support) -> Path:
    return cache.images / f"suite-{key_of(support_key(), golang.suite().key())}" / f"{image.short}.tar"


def build_support(cache: Cache) -> None:
    """Writes the archives of all support images that are not there."""
    for image in support_images():
        write_archive(cache, image, support_archive(cache, image), thin=False)


def write_archive(cache: Cache, image: Support, target: Path, *, thin: bool = True) -> None:
    """Writes *image* to *target* unless that is there. *thin*: without the Debian folder, which nodes have from the support images."""
    if target.exists():
        return
    folder = target.with_suffix(".folder")
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    image.fill(cache, folder)
    layers = [base_layer(cache, image.below)] if image.below else []
    tar = target.with_suffix(".layer")
    layers.append(oci.pack_layer(folder, tar))
    oci.write_image(target, oci.Image(image.name, tuple(layers), image.entrypoint, image.command), thin=thin)
    shutil.rmtree(folder)
    tar.unlink()
