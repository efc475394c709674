"""Everything a cluster stands on, made once and kept in the cache: programs, Debian folders, images."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial
from pathlib import Path

from ovnloom.sandbox import golang, host, images, product, roots, store, supply, web
from ovnloom.sandbox.paths import Cache
from ovnloom.sandbox.plan import Plan
from ovnloom.sandbox.progress import Board, Step, run_steps
from ovnloom.sandbox.supply import Origin, Supply

# About what each Go module puts out while it is built from nothing: lines of `go build -v`, for the bars.
COMPILED = {"etcd": 460, "kubernetes": 2000, "agnhost": 330, "helm": 1000, "coredns": 900, "suite": 2000}
ASSEMBLED = "programs together"
TEST_PROGRAMS = {"chromium": "chromium", **web.PROGRAMS}  # with their Debian packages
AT_ONCE = 8  # steps: most use one CPU at most, or wait for the network


def build_all(plan: Plan, board: Board, *, install: bool, with_product: bool = True, origin: Origin = "packages") -> None:
    """Makes what a cluster needs and is missing. *origin*: where Kubernetes, etcd and Helm come from.

    Raises ``NotReady``, ``NotPublished`` or ``CommandFailed``; nothing half-made is ever used.
    """
    cache = plan.cache
    host.require(board, install=install)
    with cache.lock("build"):
        steps = base_steps(cache, origin="packages" if plan.options.kubernetes else origin)
        run_steps(board, [*steps, *image_steps(cache, steps, with_product=with_product)], AT_ONCE)
        if plan.options.kubernetes:
            build_other_kubernetes(cache, board, plan.options.kubernetes, origin)
        made = product.current(cache)
        if not (cache.store / store.store_key(made)).exists():
            with board.live(), board.step("images unpacked for all nodes"):
                store.seed(plan, made)
        store.select(cache, made)


def build_other_kubernetes(cache: Cache, board: Board, version: str, origin: Origin) -> None:
    """Makes `bin/VERSION`, which is `bin/current` with the programs of another Kubernetes."""
    other = supply.choose(cache, golang.kubernetes(version), origin)
    if not other.path.exists():
        run_steps(board, [supply_step(cache, other)])
    rest = [supply.choose(cache, module) for module in golang.modules() if module.name != "kubernetes"]
    supply.assemble(cache, [other, *rest], version)


def complete(cache: Cache) -> bool:
    """Whether a bare bed could boot at once."""
    wanted = [roots.node_root(), roots.product_root()]
    return all(root.ready(cache) for root in wanted) and all(supply.choose(cache, module).path.exists() for module in golang.modules())


def build_base(cache: Cache, board: Board, *, install: bool, origin: Origin = "packages") -> None:
    """Programs and Debian folders alone: what tests need that start no cluster."""
    host.require(board, install=install)
    with cache.lock("build"):
        run_steps(board, base_steps(cache, origin=origin), AT_ONCE)


def build_for_tests(cache: Cache, board: Board, *, install: bool) -> None:
    """What tests need beside a cluster: routers of the outside, and a browser."""
    host.require(board, install=install, more=TEST_PROGRAMS)
    with cache.lock("build"):
        run_steps(board, root_steps(cache, [roots.routers_root()]))


def build_suite(cache: Cache, board: Board) -> None:
    """Kubernetes' end-to-end suite and its images."""
    module = golang.suite()
    with cache.lock("build"):
        if not module.path(cache).exists():
            run_steps(board, [supply_step(cache, supply.choose(cache, module))])
        for image in images.suite_images():
            images.write_archive(cache, image, images.suite_archive(cache, image))


def build_image(cache: Cache, board: Board) -> product.Product:
    """The product's image of the present code."""
    if not product.fresh(cache):
        log = fresh_log(cache, "product")
        with board.live(), board.step("image of ovnloom", log):
            return product.build_product(cache, log)
    made = product.current(cache)
    assert made
    return made


def fresh_log(cache: Cache, name: str) -> Path:
    cache.logs.mkdir(parents=True, exist_ok=True)
    log = cache.logs / f"{name}.log"
    log.write_text("")
    return log


def base_steps(cache: Cache, *, origin: Origin = "packages") -> list[Step]:
    """The steps of what is missing: Debian folders beside the Go programs, which mostly wait for the network in turn."""
    steps = root_steps(cache, [roots.node_root()] + ([roots.product_root()] if product.exists() else []))
    steps += program_steps(cache, origin)
    if not (cache.images / "pause").exists():
        log = fresh_log(cache, "pause")
        steps.append(Step("pause", partial(images.build_pause, cache, log), log=log))
    return steps


def image_steps(cache: Cache, before: Sequence[Step], *, with_product: bool) -> list[Step]:
    """The steps of the images that are missing. Each begins as soon as those of *before* that it needs have ended."""

    def among(*names: str) -> tuple[str, ...]:
        return tuple(step.name for step in before if step.name in names)

    steps = []
    if any(not images.support_archive(cache, image).exists() for image in images.support_images()):
        needs = among("Debian folder node", "pause", ASSEMBLED)
        steps.append(Step("images of Kubernetes and its suite", partial(images.build_support, cache), needs))
    if with_product and product.exists() and not product.fresh(cache):
        log = fresh_log(cache, "product")
        needs = among("Debian folder product")
        if among("pause"):  # it compiles the C library, which the CNI plugin has to wait for
            steps.append(Step("libraries of ovnloom", partial(product.build_dependencies, cache, log), needs, log))
            needs = (steps[-1].name, "pause")
        steps.append(Step("image of ovnloom", partial(product.build_product, cache, log), needs, log))
    return steps


def root_steps(cache: Cache, wanted: Sequence[roots.Root]) -> list[Step]:
    steps = []
    for root in wanted:
        if root.ready(cache):
            roots.make_root(cache, root, Path("/dev/null"))  # the link alone
            continue
        log = fresh_log(cache, f"root-{root.name}")
        steps.append(Step(f"Debian folder {root.name}", partial(roots.make_root, cache, root, log), log=log))
    return steps


def program_steps(cache: Cache, origin: Origin = "packages") -> list[Step]:
    chosen = [supply.choose(cache, module, origin) for module in golang.modules()]
    missing = [one for one in chosen if not one.path.exists()]
    if not missing:
        supply.assemble(cache, chosen)
        return []
    steps: list[Step] = []
    for one in missing:
        if one.origin == "source":  # one compiler at a time: each uses all CPUs
            steps.append(supply_step(cache, one, needs=tuple(step.name for step in steps)))
    steps += [supply_step(cache, one) for one in missing if one.origin != "source"]
    return [*steps, Step(ASSEMBLED, partial(supply.assemble, cache, chosen), needs=tuple(step.name for step in steps))]


def supply_step(cache: Cache, one: Supply, needs: tuple[str, ...] = ()) -> Step:
    name = one.module.name
    log = fresh_log(cache, f"programs-{name}")
    work = partial(supply.obtain, cache, one, log)
    if one.origin != "source":
        return Step(f"released programs of {name}", work, needs=needs, log=log)
    return Step(f"Go programs of {name}", work, needs=needs, log=log, done=partial(compiled, log, COMPILED[name.partition("-")[0]]))


def compiled(log: Path, expected: int) -> float:
    """How much of a module is compiled, from the lines of its log."""
    try:
        return min(0.99, log.read_bytes().count(b"\n") / expected)
    except OSError:
        return 0.0
