"""`./loom bench scale`: the runs of `tests/bench/scale.py` one after another, and their figures as a table and as JSON."""

from __future__ import annotations

import json
import math
from collections.abc import Iterable, Iterator, Mapping
from typing import Any, NamedTuple

from rich.table import Table

from ovnloom.sandbox.bench import OURS, WRITES, drive, in_space
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.plan import Plan
from ovnloom.sandbox.progress import Board

DRIVER = CHECKOUT / "tests" / "bench" / "scale.py"
PROFILED = CHECKOUT / "tests" / "bench" / "profiled.py"
PARTS = ("pods", "matrix", "policies", "soak", "large", "profile")


class Choice(NamedTuple):
    """What to run. *squares*: nodes and Subnets, as many of each."""

    parts: tuple[str, ...] = PARTS
    sizes: tuple[int, ...] = (1000, 5000, 10000)
    subnets: tuple[int, ...] = (1, 20, 200)
    squares: tuple[int, ...] = (20, 50, 100)
    policies: int = 500
    peers: int = 2000
    cycles: int = 15000


def runs(choice: Choice) -> Iterator[tuple[str, list[str]]]:
    """The name and the driver's arguments of each run."""
    if "pods" in choice.parts:
        sizes = ",".join(map(str, choice.sizes))
        yield from ((f"pods-{count}", ["pods", "--sizes", sizes, "--subnets", str(count)]) for count in choice.subnets)
    if "matrix" in choice.parts:
        yield from ((f"matrix-{side}", ["matrix", "--nodes", str(side), "--subnets", str(side)]) for side in choice.squares)
    if "policies" in choice.parts:
        yield "policies", ["policies", "--policies", str(choice.policies), "--peers", str(choice.peers)]
    if "soak" in choice.parts:
        yield "soak", ["soak", "--cycles", str(choice.cycles)]
    if "large" in choice.parts:
        yield "large", ["large", "--pods", str(max(choice.sizes)), "--nodes", str(max(*choice.sizes, 50) // 50), "--subnets", "20"]
    if "profile" in choice.parts:
        yield "profile", ["pods", "--sizes", str(min(choice.sizes)), "--subnets", "20"]


def scale(plan: Plan, board: Board, choice: Choice, *, install: bool) -> dict[str, Any]:
    """Runs what is chosen; prints a table and leaves ``scale.json`` in the cache. The answer is each run's JSON."""
    results: dict[str, Any] = {}
    folder = plan.cache.top / "bench"
    profile = folder / "profile-by-stage.json"
    with in_space(plan, board, install=install):
        for name, words in runs(choice):
            program = f"{PROFILED} {profile}" if name == "profile" else OURS
            results[name] = drive(plan, board, name, words, driver=DRIVER, program=program)
    if "profile" in results and profile.exists():
        results["profile"]["stages"] = json.loads(profile.read_text())
    (folder / "scale.json").write_text(json.dumps(results, indent=1))
    board.say(f"  {folder / 'scale.json'}")
    table = Table("run", "measure", "value")
    for row in rows(results):
        table.add_row(*row)
    board.console.print(table)
    return results


# figures


def writes(block: Mapping[str, Any]) -> int:
    """Writes to the API server, Leases apart."""
    calls = ((*call.split(), count) for call, count in block["api"].items())
    return int(sum(count for verb, kind, count in calls if verb in WRITES and kind != "leases"))


def per_pod(block: Mapping[str, Any]) -> float:
    """The controller's CPU, in ms per pod."""
    return float(1000 * block["cpu_s"]["controller"] / block["pods"])


def exponent(points: Iterable[tuple[float, float]]) -> float:
    """*b* of y = a·x^b by least squares on logarithms: 0 is flat, 1 grows as x does. 0 if there are not two points."""
    logs = [(math.log(x), math.log(y)) for x, y in points if x > 0 and y > 0]
    if len({x for x, _ in logs}) < 2:
        return 0.0
    middle_x, middle_y = (sum(values) / len(logs) for values in zip(*logs, strict=True))
    slope: float = sum((x - middle_x) * (y - middle_y) for x, y in logs) / sum((x - middle_x) ** 2 for x, _ in logs)
    return slope


def rows(results: Mapping[str, Any]) -> Iterator[tuple[str, str, str]]:
    """Run, measure and value of everything that is asked for."""
    for name, result in results.items():
        if error := result.get("error"):
            yield name, "error", error
        figures = {"pods": _pods, "matrix": _matrix, "policies": _policies, "soak": _soak, "large": _large}[result["scenario"]]
        yield from ((name, measure, value) for measure, value in figures(result))
        yield from ((name, f"CPU: {stage}", f"{share:.0%}") for stage, share in result.get("stages", {}).items())


def chunks(result: Mapping[str, Any]) -> dict[int, Mapping[str, Any]]:
    """The counted blocks of a run of pods, by how many there were at their end."""
    return {int(label.rpartition("_")[2]): block for label, block in result.items() if label.startswith("pods_")}


def _large(result: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    if "singles_ms" in (burst := result.get("burst", {})):
        yield "peak RSS, MB", f"{burst['memory']['peak_mb']:.0f}"
        yield "burst: longest wait of its Pods, ms", f"{burst['latency_ms']['P3_routed']['max']:.0f}"
        yield "burst: of another Namespace's, ms", f"{burst['singles_ms']['max']:.0f}"
        yield "burst: most places that a Pod lost", str(burst["overtaken_by"])
    if "idle_s" in (restart := result.get("restart", {})):
        yield "restart: seconds until idle", str(restart["idle_s"])
        yield "restart: writes and transactions", str(writes(restart) + restart["nb"]["transactions"])
        yield "restart: peak RSS, MB", f"{restart['memory']['peak_mb']:.0f}"
    if "failover_s" in result:
        yield "seconds until a standby is ready", str(result["standby_s"])
        yield "failover: seconds until a new Pod is served", str(result["failover_s"])


def _pods(result: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    if "idle_0" in result:
        yield "RSS empty, MB", f"{result['idle_0']['memory']['rss_mb']:.0f}"
    blocks = chunks(result)
    for size, block in blocks.items():
        if f"idle_{size}" not in result:
            continue
        yield f"RSS at {size}, MB", f"{result[f'idle_{size}']['memory']['rss_mb']:.0f}"
        yield f"CPU at {size}, ms a pod", f"{per_pod(block):.2f}"
        yield f"pods/s at {size}", f"{block['pods_per_s']:.0f}"
        yield f"API writes a pod at {size}", f"{writes(block) / block['pods']:.2f}"
        yield f"NB transactions a pod at {size}", f"{block['nb']['transactions'] / block['pods']:.3f}"
    if len(blocks) > 1:
        yield "CPU a pod grows as pods to the power of", f"{exponent((n, per_pod(b)) for n, b in blocks.items()):.2f}"
    if noop := result.get("restart_noop"):
        yield "restart, nothing changed: NB rows, API writes", f"{noop['nb']['rows']}, {writes(noop)}"
        yield "restart: CPU in 35 s, s", f"{noop['cpu_total_s']:.2f}"
    if probe := result.get("restart_probe"):
        yield "restart: probe pod routed, s", f"{probe['probe_routed_s']:.2f}"


def _matrix(result: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    yield from ((f"rows of {table}", str(count)) for table, count in result.get("rows", {}).items())
    for label in ("one_more_subnet", "one_more_node"):
        if block := result.get(label):
            yield f"{label.replace('_', ' ')}: NB transactions, rows", f"{block['nb']['transactions']}, {block['nb']['rows']}"
            yield f"{label.replace('_', ' ')}: settled after, s", f"{block['settled_s']:.2f}"


def _policies(result: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for label in ("alone", "among_policies", "beside_policies"):
        if block := result.get(label):
            yield f"CPU {label.replace('_', ' ')}, ms a pod", f"{per_pod(block):.2f}"
            yield f"NB rows {label.replace('_', ' ')}, a pod", f"{block['nb']['rows'] / block['pods']:.2f}"
    for label in ("background", "add_many_peers", "peer_joins", "policy_changes", "policy_goes"):
        if block := result.get(label):
            tables = ", ".join(f"{count} {table}" for table, count in block["nb"]["tables"].items())
            yield f"{label.replace('_', ' ')}: NB rows", tables or "none"
            yield f"{label.replace('_', ' ')}: settled after, s", f"{block['settled_s']:.2f}"


def _soak(result: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    if rounds := result.get("rounds"):
        half = rounds[len(rounds) // 2]
        yield "RSS after the first round, half, all, MB", f"{rounds[0]['rss_mb']}, {half['rss_mb']}, {rounds[-1]['rss_mb']}"
        yield "cycles", str(rounds[-1]["cycles"])
        if cycles := rounds[-1]["cycles"] - rounds[0]["cycles"]:  # the start is not the soak's
            yield "CPU a cycle, ms", f"{1000 * (rounds[-1]['cpu_s'] - rounds[0]['cpu_s']) / cycles:.2f}"
