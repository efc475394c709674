"""Kubernetes' own end-to-end suite against the cluster, and what came of it as a table."""

from __future__ import annotations

import json
import subprocess
from collections import Counter
from collections.abc import Iterable
from concurrent.futures import ThreadPoolExecutor
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

from rich.table import Table

from ovnloom.sandbox import build, golang, images, store, teardown
from ovnloom.sandbox.cluster import in_lan, kubectl, kubernetes_environment
from ovnloom.sandbox.command import MORTAL, CommandFailed, merged_environment
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.paths import key_of
from ovnloom.sandbox.plan import Plan
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.specs import KNOWN_FAILURES, Choice

EXTERNAL_IPS = "203.0.113.250,2001:db8::cb00:71fa"  # those of the suite's Services; the owner of a cluster has to allow them
BAD = frozenset({"failed", "panicked", "timedout", "aborted", "interrupted"})


@dataclass(frozen=True, slots=True)
class Spec:
    """One spec that was chosen to run. *seconds* is its run time, *reason* is why it failed or was skipped."""

    group: str
    name: str
    state: str
    seconds: float
    reason: str = ""

    @property
    def bad(self) -> bool:
        return self.state in BAD

    @property
    def as_expected(self) -> bool:
        """Says whether it has not failed or, if it is a known failure, has failed as stated."""
        for name, message in KNOWN_FAILURES.items():
            if name in self.name:
                return self.bad and message in self.reason
        return not self.bad


def parse_report(text: str) -> list[Spec]:
    """The specs of ginkgo's JSON report that ran, or decided themselves not to. Raises ``ValueError`` for another text."""
    specs: list[Spec] = []
    for suite in json.loads(text):
        specs += [spec_of(report) for report in suite.get("SpecReports") or [] if counts(report)]
    return specs


def counts(report: dict[str, Any]) -> bool:
    """The focus leaves most specs out; ginkgo calls them skipped too, but gives no reason."""
    if report["LeafNodeType"] != "It":
        return bool(report["State"] in BAD)
    return report["State"] not in ("skipped", "pending") or bool((report.get("Failure") or {}).get("Message"))


def spec_of(report: dict[str, Any]) -> Spec:
    texts = report.get("ContainerHierarchyTexts") or []
    name = " ".join([*texts[1:], report["LeafNodeText"]]).strip() or report["LeafNodeType"]
    failure = report.get("Failure") or {}
    place = failure.get("Location") or {}
    reason = failure.get("Message", "").strip()
    if reason and place.get("FileName"):
        reason += f" ({Path(place['FileName']).name}:{place.get('LineNumber', 0)})"
    return Spec(texts[0] if texts else "suite", name, report["State"], report.get("RunTime", 0) / 1e9, reason)


def table(specs: Iterable[Spec]) -> Table:
    """Passed, failed and skipped specs per group."""
    rows: dict[str, Counter[str]] = {}
    for spec in specs:
        rows.setdefault(spec.group, Counter())["failed" if spec.bad else spec.state] += 1
    view = Table("group", "passed", "failed", "skipped", show_footer=False)
    total: Counter[str] = Counter()
    for group, states in sorted(rows.items()):
        total += states
        view.add_row(group.replace("[", r"\["), *(str(states[state]) for state in ("passed", "failed", "skipped")))
    view.add_section()
    view.add_row("in all", *(str(total[state]) for state in ("passed", "failed", "skipped")))
    return view


def run(plan: Plan, board: Board, choice: Choice, procs: int) -> bool:
    """Runs the specs of *choice*, *procs* at once; prints the table; returns whether all ended as expected.

    Results stay among the cache's logs, where they outlast the cluster.
    Raises ``CommandFailed`` when the suite did not get as far as a report.
    """
    focus, skip = choice
    folder, programs = plan.cache.logs / f"specs-{plan.name}-{key_of(focus, skip)}", golang.suite().path(plan.cache)
    folder.mkdir(parents=True, exist_ok=True)
    report, log = folder / "report.json", folder / "log"
    report.unlink(missing_ok=True)
    chosen = [f"-focus={focus}", *([f"-skip={skip}"] if skip else [])]
    options = [
        f"-procs={procs}",
        "-silence-skips",
        "-no-color",
        "-timeout=60m",
        f"-output-dir={folder}",
        "-json-report=report.json",
    ]
    suite = [
        f"-kubeconfig={plan.kubeconfig}",
        "-provider=local",
        f"-num-nodes={len(plan.nodes)}",
        "-disable-log-dump",
        f"-kubectl-path={plan.bin}/kubectl",
    ]
    bring_suite(plan, board)
    kubectl(plan, "annotate", "--overwrite", "namespace", "kube-system", f"ovnloom.io/allow-external-ips={EXTERNAL_IPS}")
    argv = in_lan(plan, str(programs / "ginkgo"), *options, *chosen, str(programs / "e2e.test"), "--", *suite)
    with board.live(), board.step(f"specs that match {focus}", log), log.open("w") as sink:
        environment = merged_environment(kubernetes_environment(plan))
        code = subprocess.run([*MORTAL, *argv], stdin=subprocess.DEVNULL, stdout=sink, stderr=sink, cwd=folder, env=environment).returncode
    try:
        specs = parse_report(report.read_text())
    except (OSError, ValueError) as error:
        raise CommandFailed(argv, code, log.read_text()) from error
    show(board, specs)
    (folder / "results.json").write_text(json.dumps({"focus": focus, "specs": [asdict(spec) for spec in specs]}, indent=1) + "\n")
    board.say(f"results: {folder}/results.json, log: {log}")
    if not specs:
        board.say("no spec matches")
    is_complete = not any(suite.get("SpecialSuiteFailureReasons") for suite in json.loads(report.read_text()))
    code_is_explained = code == 0 or any(spec.bad for spec in specs)
    return bool(specs) and is_complete and code_is_explained and all(spec.as_expected for spec in specs)


def bring_suite(plan: Plan, board: Board) -> None:
    """Builds the suite and gives its images to the nodes that lack them."""
    build.build_suite(plan.cache, board)
    archives = [images.suite_archive(plan.cache, image) for image in images.suite_images()]

    def give(machine: Machine) -> None:
        memo = machine.folder / "suite"
        if not memo.exists() or memo.read_text() != str(archives[0].parent):
            for archive in archives:
                store.import_archive(machine, archive)
            memo.write_text(str(archives[0].parent))

    with ThreadPoolExecutor(4) as pool:
        list(pool.map(give, teardown.running_nodes(plan)))


def show(board: Board, specs: list[Spec]) -> None:
    board.console.print(table(specs))
    for spec in specs:
        if spec.bad and spec.as_expected:
            board.say(f"known failure (docs/limitations.md): {spec.group} {spec.name}")
        elif spec.state == "passed" and not spec.as_expected:
            board.say(f"passed, although sandbox/specs.py lists it as a known failure: {spec.group} {spec.name}")
        elif spec.bad or spec.state == "skipped":
            board.say(f"{spec.state}: {spec.group} {spec.name}\n    {spec.reason}")
