"""A package, a configuration file, chart values and command lines that were written for main f68783b, as they were."""

from __future__ import annotations

import asyncio
import importlib
import os
import subprocess
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
import typer
import yaml

from ovnloom.core import plugins
from ovnloom.core.config import load
from ovnloom.core.desired.host import merge
from ovnloom.core.kube.kinds import NODES, PODS
from ovnloom.core.kube.objects import Kind
from ovnloom.core.testing import World, pod
from ovnloom.core.view import View
from tests.packaging.chart import render

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")  # these tests use older names
HERE = Path(__file__).parent
CONFIG = HERE / "ovnloom.yaml"
NODE = {
    "apiVersion": "v1",
    "kind": "Node",
    "metadata": {"name": "n1"},
    "status": {"addresses": [{"type": "InternalIP", "address": "10.0.0.1"}]},
}


@pytest.fixture(autouse=True)
def installed(monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    """The package is found as one that pip installed."""
    monkeypatch.syspath_prepend(str(HERE / "package"))
    importlib.invalidate_caches()
    yield
    for name in [name for name in sys.modules if name.startswith("example_limits")]:
        del sys.modules[name]


def asking(mbit: str) -> dict[str, object]:
    return pod("web", annotations={"example.com/mbit": mbit})


def test_the_package_does_what_it_did() -> None:
    enabled = plugins.load(plugins.CONTROLLER, load(CONFIG))
    world = World(*enabled.plugins)
    world.apply(NODE, asking("10"))
    [row] = world.rows("QoS").values()
    assert row["bandwidth"] == {"rate": 10_000} and row["match"] == 'inport == "web.default"'
    assert world.rows("Address_Set")["example.limited"]["addresses"] == {"10.16.0.10"}
    assert len(world.rows("Port_Group")["example.group"]["ports"]) == 1
    assert world.rows("Logical_Switch")["ovn-default"]["external_ids"]["example"] == "yes"
    for mbit, sentence in (
        ("fast", "annotation example.com/mbit: not a number"),
        ("200", "annotation example.com/mbit: 200 is more than 100"),
    ):
        world.apply(asking(mbit))
        assert world.failures[-1].sentence.startswith(sentence)
        assert list(world.rows("QoS").values()) == [row]
    world.delete(PODS, "web", "default")
    assert not world.rows("QoS")


def test_a_package_for_55e9cad0_passes_its_own_tests() -> None:
    package = HERE / "55e9cad0/package"
    argv = [sys.executable, "-m", "pytest", "--noconftest", "-p", "no:cacheprovider", package / "tests/checks.py"]
    done = subprocess.run(argv, env={**os.environ, "PYTHONPATH": f"{package}:{HERE.parents[1]}"}, capture_output=True, text=True)
    assert done.returncode == 0, done.stdout


def test_its_worker_has_what_it_needs() -> None:
    enabled = plugins.load(plugins.CONTROLLER, load(CONFIG))
    [worker] = next(outcome.result for outcome in enabled.fan_out("workers") if outcome.plugin.name == "rate-limit")

    class Pods:
        def all(self) -> list[str]:
            return ["web"]

    class Desk:
        async def until(self, kind: Kind[Any], wish: Any) -> Any:
            assert kind is PODS
            return wish(Pods())

    asyncio.run(worker(Desk()))


def test_its_node_side_is_asked() -> None:
    enabled = plugins.load(plugins.AGENT, load(CONFIG))
    world = World(*plugins.load(plugins.CONTROLLER, load(CONFIG)).plugins)
    world.apply(NODE, asking("10"))
    view = View(world.caches)
    said = {o.plugin.name: list(o.result or ()) for o in enabled.fan_out("node_state", node=world.get(NODES, "n1"), view=view)}
    states, conflicts = merge(said.items())
    assert not conflicts and {"route 192.0.2.0/24 ovn0", "sysctl net/ipv4/conf/all/rp_filter"} <= states.keys()
    routes = [
        route
        for o in enabled.fan_out("attach", pod=world.get(PODS, "web", "default"), interface="eth0", view=view)
        for route in o.result or ()
    ]
    assert [route.destination for route in routes] == ["198.51.100.0/24"]


@pytest.mark.tools
def test_the_chart_takes_the_values_and_makes_what_it_made() -> None:
    manifests = render(**{**yaml.safe_load((HERE / "values.yaml").read_text()), "MASTER_NODES": "10.0.0.1"})
    made = set()
    for manifest in manifests:
        name, spec = f"{manifest['kind']} {manifest['metadata']['name']}", manifest.get("spec") or {}
        made.add(name)
        if manifest["kind"] == "Service":
            made |= {f"{name} port {port['port']}" for port in spec["ports"]}
        if manifest["kind"] in ("Deployment", "DaemonSet"):
            made |= {f"{name} container {one['name']}" for one in spec["template"]["spec"]["containers"]}
    assert not set((HERE / "objects.golden").read_text().splitlines()) - made


def commands(command: Any, path: str = "") -> Iterator[tuple[str, set[str]]]:
    """Each command with its arguments and options."""
    for name, inner in getattr(command, "commands", {}).items():
        yield from commands(inner, f"{path} {name}".strip())
    if not hasattr(command, "commands"):
        yield path, {word for one in command.params for word in (one.opts if one.param_type_name == "option" else [one.name.upper()])}


def test_the_commands_know_their_options() -> None:
    from ovnloom.cli.main import app

    known = dict(commands(typer.main.get_command(app)))
    for line in (HERE / "commands.golden").read_text().splitlines():
        words = line.split()
        name = " ".join(word for word in words if word.islower() and not word.startswith("-"))
        assert {word for word in words if not word.islower() or word.startswith("-")} <= known[name], line
