"""`./loom bench whole`: `tests/bench/whole.py` at several sizes, in turns with another commit or controller, and the figures as a table."""

from __future__ import annotations

import shutil
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from rich.table import Table

from ovnloom.sandbox import bench, build
from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT, Cache
from ovnloom.sandbox.plan import Plan
from ovnloom.sandbox.progress import Board, run_steps
from ovnloom.sandbox.roots import Root, earlier_product_root, product_root

DRIVER, TENANTS_DRIVER = bench.DRIVER.with_name("whole.py"), bench.DRIVER.with_name("tenants.py")
SHAPE = ("nodes", "subnets", "services", "policies")
SIZES = {200: (20, 4, 20, 10), 1000: (100, 10, 100, 50), 5000: (200, 20, 500, 200), 20000: (500, 20, 2000, 800)}  # by Pods
# The table leaves the rest to the JSON files.
SHOWN = ("cpu_ms.northd", "cpu_ms.ovn-controller", "installed_ms.p50", "installed_ms.p99", "flows.", ".size.", ".rss_mb.", ".relay")
COSTLY_NODES = ("northd/northd", "northd/lflow", "ovn-controller/logical_flow_output", "ovn-controller/lflow_output")


@dataclass(frozen=True, slots=True)
class Side:
    """A controller: *command* starts it, or else the code of *checkout* runs in the product's image."""

    name: str
    checkout: Path = CHECKOUT
    command: str = ""
    crds: Path | None = None

    @property
    def ovn(self) -> Root:
        """The folder with its programs of OVN. Commits up to 0.3.0 have no pinned packages, and run those that they were released with."""
        return product_root() if (self.checkout / "deploy/image/ovn").is_dir() else earlier_product_root()


def of_commit(cache: Cache, revision: str) -> Side:
    name = run(["git", "rev-parse", "--short", f"{revision}^{{commit}}"], cwd=CHECKOUT).strip()
    folder = cache.top / "bench" / "checkouts" / name
    shutil.rmtree(folder, ignore_errors=True)
    folder.mkdir(parents=True)
    run(["sh", "-c", 'git archive "$0" | tar -x -C "$1"', name, folder], cwd=CHECKOUT)
    return Side(name, folder)


def pods_shape(pods: int) -> list[str]:
    return [f"--pods={pods}", *(f"--{name}={count}" for name, count in zip(SHAPE, SIZES[pods], strict=True))]


def measure(plan: Plan, board: Board, sides: Sequence[Side], sizes: Sequence[int], options: Sequence[str], *, vpcs: bool = False) -> bool:
    """*sizes* are numbers of Pods, or of *vpcs*. *options* go to the driver. Returns whether no run had an error."""
    driver = TENANTS_DRIVER if vpcs else DRIVER
    results: dict[str, dict[int, dict[str, Any]]] = {side.name: {} for side in sides}
    with bench.in_space(plan, board, install=True):
        run_steps(board, build.root_steps(plan.cache, list({side.ovn for side in sides})))
        for size in sizes:
            words = [*([f"--vpcs={size}"] if vpcs else pods_shape(size)), *options]
            for side in sides:
                own = [*words, f"--scripts={side.checkout}/deploy/image/scripts"]
                command = side.command or bench.controller(plan.cache, checkout=side.checkout)
                name, crds = f"{driver.stem}-{side.name}-{size}", side.crds or side.checkout / bench.CRDS
                ovn_root = side.ovn.path(plan.cache)
                results[side.name][size] = bench.drive(plan, board, name, own, driver=driver, command=command, crds=crds, ovn_root=ovn_root)
    board.console.print(table(results))
    return not any(result.get("error") for runs in results.values() for result in runs.values())


def figures(result: Mapping[str, Any]) -> dict[str, float | str]:
    found = bench.leaves(dict(result)).items()
    return {path: value for path, value in found if path == "error" or path.endswith(COSTLY_NODES) or any(part in path for part in SHOWN)}


def table(results: Mapping[str, Mapping[int, Mapping[str, Any]]]) -> Table:
    """A column for each side and size, and one with each side's growth from the first size to the last."""
    columns: dict[str, Mapping[str, float | str]] = {}
    for side, runs in results.items():
        own = {f"{side}\n{pods:,}": figures(result) for pods, result in runs.items()}
        first, *later = own.values()
        columns |= own
        if later:
            numbers = (path for path, value in first.items() if value and path != "error" and path in later[-1])
            columns[f"{side}\ngrowth"] = {path: f"x{float(later[-1][path]) / float(first[path]):.1f}" for path in numbers}
    paths = dict.fromkeys(path for values in columns.values() for path in values)
    view = Table("", *columns)
    view.columns[0].overflow = "fold"
    for section in dict.fromkeys(path.partition(".")[0] for path in paths):
        view.add_row(section, style="bold")
        for path in (path for path in paths if path.partition(".")[0] == section):
            view.add_row(f"  {path.partition('.')[2]}", *(bench.shown(values.get(path, "")) for values in columns.values()))
    return view
