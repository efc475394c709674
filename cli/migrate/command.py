"""The commands of ``ovnloom migrate``."""

from __future__ import annotations

import json
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from dataclasses import asdict
from functools import partial
from pathlib import Path
from typing import Annotated, Optional

import typer

from ovnloom.cli.kubectl_ko.cluster import Cluster
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.live import Output
from ovnloom.cli.migrate import check as checking
from ovnloom.cli.migrate import objects, start, state
from ovnloom.cli.migrate.chart import Chart
from ovnloom.cli.migrate.objects import CENTRAL, Json
from ovnloom.cli.migrate.rollback import roll_back
from ovnloom.cli.migrate.state import Progress, Saved
from ovnloom.cli.migrate.steps import Steps
from ovnloom.cli.migrate.values import settings_of
from ovnloom.core.base.documents import BadDocument, documents, read
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.process import log

app = typer.Typer(no_args_is_help=True, pretty_exceptions_enable=False, add_completion=False)
say = partial(print, flush=True)

ChartPath = Annotated[str, typer.Option("--chart", help="The chart of ovnloom: its folder or archive.")]
ValueFiles = Annotated[Optional[list[Path]], typer.Option("--values", "-f", help="Your own values, such as the image. Repeatable.")]  # noqa: UP045
Timeout = Annotated[int, typer.Option(help="Seconds that each node or part may take to become ready.")]


@app.callback()
def options(
    context: typer.Context,
    namespace: Annotated[str, typer.Option("--namespace", "-n", help="The Namespace of Kube-OVN.")] = "kube-system",
    kubeconfig: Annotated[str, typer.Option(help="As for kubectl.")] = "",
    kube_context: Annotated[str, typer.Option("--context", help="As for kubectl.")] = "",
) -> None:
    """Replaces a running Kube-OVN by ovnloom, or goes back."""
    log.configure("critical")
    given = {"--kubeconfig": kubeconfig, "--context": kube_context}
    context.obj = Cluster([f"{name}={value}" for name, value in given.items() if value], namespace)


@app.command()
def check(context: typer.Context, chart: ChartPath, values: ValueFiles = None, output: Output = "text") -> None:
    """Says what a takeover would keep and change. Changes nothing. Exits with 1 if something has to be fixed first."""
    with _errors():
        report = checking.check(context.obj, Chart(context.obj, chart), _read_values(values or ()))
    say(json.dumps(checking.as_json(report), indent=2) if output == "json" else "\n".join(checking.as_text(report)))
    raise typer.Exit(bool(report.blockers))


@app.command("start")
def start_command(
    context: typer.Context,
    chart: ChartPath,
    values: ValueFiles = None,
    stop_after: Annotated[str, typer.Option(help=f"The name of a node, or {', '.join(start.STOPS)}.")] = "",
    backup: Annotated[Path, typer.Option(help="The folder for the backup.")] = Path("kube-ovn-backup"),
    timeout: Timeout = 600,
) -> None:
    """Takes the cluster over. The first run stops after one node. Run it again to go on, also after an interruption."""
    cluster: Cluster = context.obj
    with _errors():
        helm, own_values, saved = Chart(cluster, chart), _read_values(values or ()), Saved.read(cluster)
        if saved and state.releases(cluster, "status=deployed"):
            return say("The takeover is complete. Change values with helm upgrade.")
        nodes = state.nodes(cluster)
        if stop_after and stop_after not in (*nodes, *start.STOPS):
            raise CommandError(f"--stop-after {stop_after}: name a node, or one of {', '.join(start.STOPS)}")
        saved = (
            Saved(saved.installation, checking.overridden(saved.values, own_values)) if saved else _begin(cluster, helm, own_values, backup)
        )
        steps = Steps(cluster, helm.render(saved.values), False, timeout, say)
        saved.write(cluster)
        first = not stop_after and state.OURS not in nodes.values()
        for done in start.take_over(steps, saved, helm):
            if first or done == stop_after or (done == start.NODES and stop_after in nodes):
                return say(f"Stopped after {done}. Check your workloads, then run this again, or `kubectl ko migrate rollback`.")
    return say("The cluster runs ovnloom. `kubectl ko migrate rollback` goes back.")


def _begin(cluster: Cluster, chart: Chart, own_values: Json, backup: Path) -> Saved:
    say("checking the cluster")
    report = checking.check(cluster, chart, own_values)
    if report.blockers:
        say("\n".join(checking.as_text(report)))
        raise typer.Exit(1)
    saved = Saved(objects.kube_ovn_objects(cluster), report.values)
    say(f"backup in {backup}")
    start.back_up(cluster, saved, backup)
    return saved


@app.command()
def rollback(context: typer.Context, timeout: Timeout = 600) -> None:
    """Goes back to Kube-OVN, from the end of a takeover or from any step of it. Run it again after an interruption."""
    cluster: Cluster = context.obj
    with _errors():
        if (saved := Saved.read(cluster)) is None:
            raise CommandError(f"there is no Secret {state.SECRET}: no takeover was started in the Namespace {cluster.namespace}")
        central = [*objects.get(cluster, "deployment", CENTRAL), *filter(None, [objects.named(saved.installation, "Deployment", CENTRAL)])]
        for name, value in (("ENABLE_SSL", "networking.ENABLE_SSL"), ("NODE_IPS", "MASTER_NODES")):
            if len({frozenset(settings_of(each).get(name, "false").split(",")) for each in central}) > 1:
                raise CommandError(
                    f"{value} is not what Kube-OVN had: set it to {settings_of(central[-1]).get(name)} with helm upgrade first"
                )
        roll_back(Steps(cluster, saved.installation, True, timeout, say), saved)
    say("The cluster runs Kube-OVN.")


@app.command()
def status(context: typer.Context, output: Output = "text") -> None:
    """Says which parts are Kube-OVN's and which are ovnloom's."""
    with _errors():
        progress = Progress.read(context.obj)
    say(json.dumps(asdict(progress), indent=2) if output == "json" else "\n".join(progress.lines()))


def _read_values(files: Sequence[Path]) -> Json:
    values: Json = {}
    for file in files:
        try:
            found = [document for document in documents(read(file)) if document is not None]
        except BadDocument as error:
            raise CommandError(error.about(file)) from None
        for document in found:
            if not isinstance(document, dict):
                raise CommandError(f"{file}: the top level must be a mapping of values")
            values = checking.overridden(values, document)
    return values


@contextmanager
def _errors() -> Iterator[None]:
    try:
        yield
    except CommandError as error:
        raise ConfigError([str(error)]) from None
