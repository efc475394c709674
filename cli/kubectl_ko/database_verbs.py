"""`nb` and `sb`: the state of a database, its backups, and how it is restored."""

from __future__ import annotations

from collections.abc import Callable, Sequence
from pathlib import Path

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.database import NB, SB, Database, backup, central_pods, cluster_status, kick, storage_status
from ovnloom.cli.kubectl_ko.errors import CommandError, UsageError
from ovnloom.cli.kubectl_ko.restore import restore


def nb(cluster: Cluster, words: list[str]) -> None:
    run_action(cluster, NB, words)


def sb(cluster: Cluster, words: list[str]) -> None:
    run_action(cluster, SB, words)


def run_action(cluster: Cluster, database: Database, words: list[str]) -> None:
    action, *arguments = words or [""]
    check_action(database, action, arguments)
    if action == "status":
        print_each(
            members_for_status(cluster, database),
            lambda pod: f"{cluster_status(cluster, database, pod)}\n{storage_status(cluster, database, pod)}",
        )
    elif action == "kick":
        print(kick(cluster, database, arguments[0]), end="")
    elif action == "dbstatus":
        print_each(central_pods(cluster), lambda pod: f"{pod.name} on {pod.node}: {storage_status(cluster, database, pod)}")
    elif action == "backup":
        print(f"backup ovn-{database.short} db to {backup(cluster, database)}")
    elif database is SB:
        raise CommandError("the southbound database needs no backup: ovn-northd makes it from the northbound one, and nodes add their part")
    else:
        restore(cluster, Path(arguments[0]) if arguments else None)


def check_action(database: Database, action: str, arguments: Sequence[str]) -> None:
    """Raises ``UsageError`` if *action* is unknown or has the wrong number of *arguments*."""
    most_arguments = {"status": 0, "kick": 1, "backup": 0, "dbstatus": 0, "restore": 1 if database is NB else 0}
    if not action:
        raise UsageError("say what is to be done with it")
    if action not in most_arguments:
        raise UsageError(f"{action!r} is not one of {', '.join(most_arguments)}")
    if len(arguments) > most_arguments[action] or (action == "kick" and not arguments):
        expected_arguments = "one argument" if most_arguments[action] else "no arguments"
        raise UsageError(f"{action} takes {expected_arguments}, not {len(arguments)}")


def members_for_status(cluster: Cluster, database: Database) -> Sequence[Pod]:
    """Returns the pod of the Raft leader; without a leader, those of all members."""
    members = central_pods(cluster)
    leaders = [pod for pod in members if pod.ready and pod.labels.get(database.leader_label) == "true"]
    if not leaders:
        return members
    if len(members) == 1:
        return leaders
    responding = cluster.first_responding(leaders)
    return [responding] if responding else leaders


def print_each(pods: Sequence[Pod], said: Callable[[Pod], str]) -> None:
    """What each of *pods* says. Raises ``CommandError`` at the end if one did not answer."""
    silent = []
    for pod in pods:
        try:
            print(said(pod), flush=True)
        except CommandError as error:
            silent.append(f"{pod.name} on {pod.node} does not answer: {error}")
    if silent:
        raise CommandError("\n".join(silent))
