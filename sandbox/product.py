"""The product's image, built by buildah from the Dockerfile that registry users build too.

Its lowest layer is a Debian folder of ours instead of `debian:…`; its last layer is the source code alone. So after a change of
code only that layer is imported into nodes that hold the others: the *thin* archive. And that layer is then made here, without
buildah, in the way of the Dockerfile's last stage: two seconds instead of ten.
"""

from __future__ import annotations

import compileall
import json
import os
import resource
import shutil
import sys
from dataclasses import dataclass
from pathlib import Path
from threading import Lock

from ovnloom.sandbox import host, oci
from ovnloom.sandbox.command import CommandFailed, enclosed, remove_tree, run
from ovnloom.sandbox.images import base_layer, base_name
from ovnloom.sandbox.paths import CHECKOUT, HERE, Cache, key_of, key_of_files
from ovnloom.sandbox.roots import EPOCH, Root, product_root

NAME = "docker.io/ovnloom/ovnloom:dev"
DOCKERFILE = CHECKOUT / "deploy" / "image" / "Dockerfile"
# What the last layer is made of, by top folder, and what the layers below it are made of.
SOURCES = ("core", "sdk", "cli", "plugins", "agent", "central", "cni")
DEPENDENCIES = ("cni", "deploy/image", "pyproject.toml")
WRITING = Lock()


@dataclass(frozen=True, slots=True)
class Product:
    """A built image. *key* changes with everything that it is made of, *dependencies_key* with what all its layers but the last are made
    of.

    *manifest* is its digest, *dependencies* that of all its layers but the last.
    """

    key: str
    dependencies_key: str
    manifest: str
    dependencies: str


def exists() -> bool:
    """Whether this checkout has an image definition."""
    return DOCKERFILE.exists()


def released_image() -> Path | None:
    """Returns the archive of `./loom release` that `$OVNLOOM_IMAGE` names, to run instead of a build. Raises ``NotReady``."""
    named = os.environ.get("OVNLOOM_IMAGE")
    if not named:
        return None
    if not Path(named).is_file():
        raise host.NotReady(f"OVNLOOM_IMAGE is {named}, which is no file; set it to an .oci.tar of ./loom release")
    return Path(named).resolve()


def context_key() -> str:
    """Changes with everything that goes into the image."""
    if archive := released_image():
        status = archive.stat()
        return key_of(str(archive), str(status.st_size), str(status.st_mtime_ns))
    return key_of(base_name(product_root()), key_of_files(CHECKOUT / name for name in sorted({*SOURCES, *DEPENDENCIES})))


def dependencies_key() -> str:
    """Changes with what goes into the layers below the last."""
    return key_of(base_name(product_root()), key_of_files(CHECKOUT / name for name in DEPENDENCIES))


def thin_archive(cache: Cache, product: Product) -> Path:
    """The image without the layers below the last."""
    return cache.images / "product" / f"{product.manifest[:12]}-thin.tar"


def full_archive(cache: Cache, product: Product) -> Path:
    """The whole image, written when it is first asked for."""
    target = cache.images / "product" / f"{product.manifest[:12]}.tar"
    with WRITING:  # every node asks for it at once
        if not target.exists():
            manifest, config, layers = layout_of(cache).parts()
            oci.write_archive(target, NAME, manifest, [config, *layers])
    return target


def layout_of(cache: Cache) -> oci.Layout:
    return oci.Layout(cache.images / "product" / "layout")


def record(cache: Cache) -> Path:
    return cache.images / "product" / "product.json"


def current(cache: Cache) -> Product | None:
    """The image that was built last."""
    try:
        return Product(**json.loads(record(cache).read_text()))
    except (OSError, ValueError, TypeError):
        return None


def fresh(cache: Cache) -> bool:
    """Whether the last image is of the code as it is now."""
    product = current(cache)
    return product is not None and product.key == context_key() and thin_archive(cache, product).exists()


LIMITS = {"nofile": resource.getrlimit(resource.RLIMIT_NOFILE), "nproc": resource.getrlimit(resource.RLIMIT_NPROC)}


class Buildah:
    """buildah with its storage in the cache, away from the user's own."""

    def __init__(self, cache: Cache, log: Path) -> None:
        self.cache, self.log = cache, log
        self.home = cache.top / "buildah"

    def __call__(self, *arguments: str | Path, logged: bool = True) -> str:
        self.home.mkdir(parents=True, exist_ok=True)
        policy = self.home / "policy.json"
        policy.write_text('{"default": [{"type": "insecureAcceptAnything"}]}\n')
        storage: list[str | Path] = ["--root", self.home / "root", "--runroot", self.home / "run", "--storage-driver", "overlay"]
        verb, *rest = arguments
        policies: list[str | Path] = ["--signature-policy", policy] if verb in ("pull", "bud", "push") else []
        # The mount namespace is buildah's own: it leaves mounts of its storage behind.
        return run(enclosed(["buildah", *storage, verb, *policies, *rest]), log=self.log if logged else None)


def build_product(cache: Cache, log: Path) -> Product:
    """Builds the image unless it is of the present code. Raises ``CommandFailed`` with buildah's words."""
    write_bytecode()
    made = current(cache)
    if made and fresh(cache):
        return made
    (cache.images / "product").mkdir(parents=True, exist_ok=True)
    key, below_key, layout = context_key(), dependencies_key(), layout_of(cache)
    if archive := released_image():
        below_key = key
        layout.folder.mkdir(exist_ok=True)
        run(["tar", "-xf", archive, "-C", layout.folder], log=log)
    elif made and made.dependencies_key == below_key and (layout.folder / "index.json").exists():
        layout.replace_last_layer(source_layer(cache, log))
    else:
        build_with_buildah(cache, log)
    manifest, config, layers = layout.parts()
    product = Product(key, below_key, manifest.digest, key_of(*(layer.digest for layer in layers[:-1])))
    for old in (cache.images / "product").glob("*.tar"):
        old.unlink()
    oci.write_archive(thin_archive(cache, product), NAME, manifest, [config, layers[-1]])
    layout.prune()
    record(cache).write_text(json.dumps({name: getattr(product, name) for name in product.__slots__}) + "\n")
    return product


def unpacked(cache: Cache, product: Product) -> str:
    """The image's files, for a process without a container: the lower folders of an overlay, the uppermost first."""
    folder = cache.images / "product" / f"unpacked-{product.manifest[:12]}"
    if not folder.exists():
        for old in folder.parent.glob("unpacked-*"):
            remove_tree(old)
        part = folder.with_name("unpacked-part")
        part.mkdir()
        _, _, (_, *layers) = layout_of(cache).parts()
        for layer in layers:
            run(["tar", "-xf", str(layer.path), "-C", part])
        part.rename(folder)
    return f"{folder}:{product_root().path(cache)}"


def write_bytecode() -> None:
    """For commands that run from this checkout: pip leaves an editable install without."""
    for name in SOURCES:
        compileall.compile_dir(CHECKOUT / name, quiet=2)


def source_layer(cache: Cache, log: Path) -> oci.Blob:
    """The last layer: the sources, and their bytecode made by the image's Python, which trusts its hash of the source."""
    folder = cache.images / "product" / "sources"
    shutil.rmtree(folder, ignore_errors=True)
    target = folder / "opt" / "ovnloom" / "src" / "ovnloom"
    target.mkdir(parents=True)
    for name in SOURCES:
        copy(CHECKOUT / name, target / name)
    scratch = cache.images / "product" / "scratch"
    scratch.mkdir(exist_ok=True)
    inside: list[str | Path] = ["sh", HERE / "programs" / "inside.sh", product_root().path(cache), scratch, folder, folder, "--"]
    compiler: list[str | Path] = [
        "python3",
        "-m",
        "compileall",
        "-q",
        "--invalidation-mode",
        "checked-hash",
        "-s",
        folder,
        "-p",
        "/",
        folder,
    ]
    run(enclosed([*inside, *compiler]), log=log)
    fix_modes(folder)
    return oci.pack_layer(folder, folder.with_suffix(".layer"))


def copy(source: Path, target: Path) -> None:
    """A file or a folder, without Python's caches."""
    target.parent.mkdir(parents=True, exist_ok=True)
    if source.is_dir():
        shutil.copytree(source, target, ignore=shutil.ignore_patterns("__pycache__"))
    else:
        shutil.copyfile(source, target)
        shutil.copymode(source, target)


def fix_modes(folder: Path) -> None:
    """Times and modes that say nothing of this checkout: a layer is found again by them too."""
    for path in [folder, *folder.rglob("*")]:
        path.chmod(0o755 if path.is_dir() or path.stat().st_mode & 0o100 else 0o644)
        os.utime(path, (EPOCH, EPOCH))


def build_dependencies(cache: Cache, log: Path) -> None:
    """Puts the Dockerfile's slowest stage into buildah's cache. It does not need the CNI programs, so it need not wait for them."""
    run_dockerfile(cache, log, stage_context(cache), "--target", "dependencies")


def build_with_buildah(cache: Cache, log: Path) -> None:
    """All layers, by the Dockerfile, into the layout."""
    context, tag = stage_context(cache), "localhost/ovnloom:dev"
    run([sys.executable, "-m", "ovnloom.cni.build", context / "build" / "cni", oci.architecture()], cwd=CHECKOUT, log=log)
    run_dockerfile(cache, log, context, "-t", tag)
    layout = layout_of(cache)
    (layout.folder / "index.json").unlink(missing_ok=True)  # blobs stay: only new ones are written
    Buildah(cache, log)("push", "--disable-compression", tag, f"oci:{layout.folder}:dev")


def run_dockerfile(cache: Cache, log: Path, context: Path, *options: str, base: str = "") -> None:
    folder = cache.images / "product"
    buildah = Buildah(cache, log)
    fix_modes(context)
    base = base or import_base(cache, buildah, product_root())
    trust = host.TRUST.resolve()
    pip = folder / "pip.conf"
    pip.write_text(host.pip_configuration(Path(sys.executable)) + (f"cert = {host.TRUST}\n" if trust.exists() else ""))
    pip.chmod(0o600)
    volumes = ["--volume", f"{pip}:/etc/pip.conf:ro"] + (["--volume", f"{trust}:{host.TRUST}:ro"] if trust.exists() else [])
    dockerfile = context / DOCKERFILE.relative_to(CHECKOUT)
    # newer buildah would raise the limits of the build beyond the machine's own, which not every root may
    limits = [f"--ulimit={name}={soft}:{hard}" for name, (soft, hard) in LIMITS.items()]
    buildah(
        "bud", "--isolation", "chroot", "--layers", *volumes, *limits, "--build-arg", f"BASE={base}", *options, "-f", dockerfile, context
    )


def stage_context(cache: Cache) -> Path:
    """The build's context: a copy of what the Dockerfile takes from the checkout."""
    folder = cache.images / "product" / "context"
    shutil.rmtree(folder, ignore_errors=True)
    for name in sorted({*SOURCES, *DEPENDENCIES}):
        copy(CHECKOUT / name, folder / name)
    return folder


def import_base(cache: Cache, buildah: Buildah, root: Root, *, again: bool = False) -> str:
    """Gives buildah the Debian folder as an image; returns its name."""
    name = f"localhost/ovnloom-base:{base_name(root)}"
    if again or not knows(buildah, "inspect", "--type", "image", name):
        archive = cache.images / "product" / "base.tar"
        oci.write_image(archive, oci.Image(name, (base_layer(cache, root),), command=("/bin/sh",), machine=root.architecture))
        identity = buildah("pull", f"oci-archive:{archive}", logged=False).strip().splitlines()[-1]
        buildah("tag", identity, name)
        archive.unlink()
    return name


def knows(buildah: Buildah, *arguments: str) -> bool:
    try:
        buildah(*arguments, logged=False)
    except CommandFailed:
        return False
    return True
