"""docs/recovery.md, done: its commands run as they stand there, while pods ping each other across nodes.

What is lost is measured and written down (``figures.json`` in the bed's folder), not judged.
"""

from __future__ import annotations

import os
import shlex
import subprocess
from collections.abc import Callable, Iterator
from contextlib import suppress

import pytest

from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.ready import TooLate
from tests.conventions.repository import blocks
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, Pod, namespace_spec, pod_spec
from tests.e2e.test_restart import PING, Stream, pings
from tests.functional.plan.rig import Rows, contents, parsed
from tests.thorough import on_demand

NAMESPACE = "e2e-recovery"
SECTIONS = {part.partition("\n")[0]: blocks(part, "sh") for part in (CHECKOUT / "docs/recovery.md").read_text().split("\n## ")[1:]}
LOST = ["The northbound database is lost", "The southbound database is lost", "Both are lost"]
BACKUP = "A backup is restored"
MASTER = "A dead master"  # tests/packaging/test_chart_manual.py runs it


@pytest.fixture(scope="module")
def pods(cluster: Cluster) -> Iterator[tuple[Pod, Pod]]:
    """Two pods on two nodes, and no others that come or go."""
    cluster.alone()
    cluster.create(namespace_spec(NAMESPACE))
    specs = [pod_spec(NAMESPACE, f"p{n}", node=f"node{n}", image=TOOLS, command=("sleep", "infinity")) for n in (1, 2)]
    client, server = cluster.run_pods(NAMESPACE, *specs)
    yield client, server
    cluster.delete("namespace", NAMESPACE, wait=False)


@pytest.fixture(scope="module")
def shell(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Callable[[str], str]:
    """Runs a block of the page as a user would, in a folder of its own; what it printed."""
    folder = tmp_path_factory.mktemp("recovery")
    (folder / "bin").mkdir()
    kubectl = folder / "bin" / "kubectl"
    kubectl.write_text(f'#!/bin/sh\nexec {shlex.join(cluster.kubectl_argv())} "$@"\n')
    kubectl.chmod(0o755)
    path = f"{kubectl.parent}:{os.environ['PATH']}"

    def run(block: str) -> str:
        words = ["bash", "-euo", "pipefail", "-c", block]
        done = subprocess.run(words, cwd=folder, env={**os.environ, "PATH": path}, capture_output=True, text=True, timeout=300, check=False)
        assert done.returncode == 0, f"{block}\n{done.stdout}{done.stderr}"
        return done.stdout

    return run


def northbound(cluster: Cluster) -> Rows:
    dump = ("ovsdb-client", "-f", "json", "dump", "unix:/run/ovn/ovnnb_db.sock", "OVN_Northbound")
    return parsed(cluster.kubectl("-n", SYSTEM, "exec", "deploy/ovn-central", "--", *dump))


def through(cluster: Cluster, pods: tuple[Pod, Pod], work: Callable[[], str]) -> tuple[str, dict[str, object]]:
    """Does *work* while the first pod pings the second, and waits until all of that comes back; its output, and what was lost."""
    client, server = pods
    entry = cluster.inside_argv(client)
    streams = {f"ping{family}": Stream([*entry, "sh", "-c", PING.format(address)]) for family, address in server.addresses.items()}
    try:
        said = work()
        cluster.settle()
        for address in server.addresses.values():
            cluster.pings(client, address)
    finally:
        printed = {name: stream.end() for name, stream in streams.items()}
    return said, {name: pings(text) for name, text in printed.items()}


def remove(cluster: Cluster, name: str) -> None:
    """Returns when also the database has nothing of that pod any more."""
    cluster.delete("pod", name, namespace=NAMESPACE)
    cluster.eventually(lambda: f"{name}.{NAMESPACE}" not in cluster.ports(NAMESPACE), f"the end of the port of {name}")


def becomes(cluster: Cluster, before: set[str]) -> None:
    """Returns when the database has what it had *before*. Services of what was restarted have their endpoints again a moment later."""
    now: set[str] = set()

    def same() -> bool:
        now.clear()
        now.update(contents(northbound(cluster)))
        return now == before

    with suppress(TooLate):
        cluster.eventually(same, "the same rows as before")
    assert now == before


def whole(cluster: Cluster, pods: tuple[Pod, Pod]) -> None:
    """The pods are what they were, and another one comes and is reached."""
    for pod in pods:
        assert cluster.pod(NAMESPACE, pod.name) == pod
        assert cluster.inside(pod, "cat", "/sys/class/net/eth0/address").strip() == pod.mac
    [late] = cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "late", node="node2"))
    cluster.settle()
    for address in late.addresses.values():
        cluster.pings(pods[0], address)
    remove(cluster, "late")


def test_every_section_is_executed() -> None:
    assert [name for name, found in SECTIONS.items() if found] == [MASTER, *LOST, BACKUP]


@on_demand
@pytest.mark.parametrize("what", LOST)
def test_lost(
    cluster: Cluster,
    pods: tuple[Pod, Pod],
    shell: Callable[[str], str],
    record: Callable[[str, object], None],
    capsys: pytest.CaptureFixture[str],
    what: str,
) -> None:
    before = contents(northbound(cluster))
    said, figures = through(cluster, pods, lambda: "".join(map(shell, SECTIONS[what])))
    record(f"recovery: {what}", figures)
    with capsys.disabled():
        print(f"\n{what}: {figures}\n{said}")
    assert "nothing is left to do" in said
    becomes(cluster, before)
    cluster.steady()
    whole(cluster, pods)


@on_demand
def test_a_backup_of_yesterday(
    cluster: Cluster, pods: tuple[Pod, Pod], shell: Callable[[str], str], record: Callable[[str, object], None]
) -> None:
    take, restore = SECTIONS[BACKUP]
    cluster.northbound("--may-exist", "ls-add", "foreign")
    cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "old", node="node2"))
    shell(take)
    remove(cluster, "old")
    cluster.run_pods(NAMESPACE, pod_spec(NAMESPACE, "new", node="node2"))
    before = contents(northbound(cluster))
    said, figures = through(cluster, pods, lambda: shell(restore))
    record("recovery: an old backup", figures)
    assert "nothing is left to do" in said
    becomes(cluster, before)
    assert "foreign" in cluster.northbound("--columns=name", "list", "Logical_Switch").split()
    cluster.northbound("ls-del", "foreign")
    whole(cluster, pods)
    remove(cluster, "new")
