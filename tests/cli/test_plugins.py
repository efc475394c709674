"""``ovnloom plugins new`` writes a package that installs, passes its tests and keeps the rules; ``check`` says what is wrong."""

from __future__ import annotations

import json
import re
import shutil
import tomllib
from importlib import invalidate_caches
from importlib.metadata import entry_points, version
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from ovnloom.cli import plugins
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER, PluginSet
from ovnloom.sdk import PODS, Kind, Object, Plugin, Status, conventions, hookimpl
from tests.conventions.repository import ROOT
from tests.thorough import on_demand
from tests.workshop import Workshop


@pytest.fixture
def workshop(tmp_path: Path) -> Workshop:
    if int(version("setuptools").partition(".")[0]) < 77 or not entry_points(group="pytest11", name="ovnloom"):
        pytest.fail("this environment is older than pyproject.toml: run ./loom test, or pip install -e '.[dev]'")
    return Workshop(tmp_path)


PACKAGES = [project.parent for project in sorted(ROOT.glob("examples/*/pyproject.toml"))]
EXAMPLES = {path.name: path for path in PACKAGES} | {"beacon": ROOT / "tests" / "e2e" / "package"}


@on_demand
@pytest.mark.parametrize("name", EXAMPLES)
def test_examples_keep_the_rules(name: str, workshop: Workshop) -> None:
    shutil.copytree(EXAMPLES[name], workshop.home / name, ignore=shutil.ignore_patterns("__pycache__", "*.egg-info", "build"))
    printed = workshop.script(f"pip install -e . && pytest --ovnloom-plugin {name} && ovnloom plugins check -f values.yaml", name)
    assert re.search(rf"(?m)^ca {name} +{name} 1\.0\.0$", printed), printed


def test_a_new_plugin_keeps_the_rules(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    plugins.new("fresh-port", tmp_path)
    package = tmp_path / "fresh-port"
    project = tomllib.loads((package / "pyproject.toml").read_text())["project"]
    entry = project["entry-points"][CONTROLLER]["fresh-port"]
    installed = package / "fresh_port.egg-info"
    installed.mkdir()
    (installed / "PKG-INFO").write_text("Metadata-Version: 2.1\nName: fresh-port\nVersion: 1\n")
    (installed / "entry_points.txt").write_text(f"[{CONTROLLER}]\nfresh-port = {entry}\n")
    monkeypatch.syspath_prepend(str(package))
    plugin = conventions.installed("fresh-port")
    for rule in conventions.RULES:
        assert not conventions.faults(rule, plugin), rule.__name__


@on_demand
def test_the_tutorial_leads_to_a_plugin_that_works(workshop: Workshop) -> None:
    """The part of docs/plugins.md that needs no cluster; tests/e2e/test_tutorial.py has the rest."""
    printed = workshop.run("Make the package", "Change it", "Ask what would be loaded")
    assert f"{2 + len(conventions.RULES)} passed" in printed and "1 passed" in printed
    assert re.search(r"(?m)^c  closed-port +closed-port 0\.1\.0$", printed), printed


@pytest.mark.parametrize(
    ("name", "words"),
    [
        ("vpc", "a plugin of this name is installed already"),
        ("explain", "ovnloom has a command of this name"),
        ("json", "Python has a module json already; choose another name, such as json-plugin"),
        ("class", "Python has a module class already"),
        ("../x", "'../x' cannot be a plugin's name"),
        ("Rate_Limit", "use lower-case letters, digits and single dashes"),
    ],
)
def test_names_that_cannot_be(name: str, words: str, tmp_path: Path) -> None:
    with pytest.raises(ConfigError, match=words):
        plugins.new(name, tmp_path)
    assert not list(tmp_path.iterdir())


def test_what_is_there_is_not_overwritten(tmp_path: Path) -> None:
    (tmp_path / "closed-port").mkdir()
    with pytest.raises(ConfigError, match="exists already"):
        plugins.new("closed-port", tmp_path)


def test_check_names_every_problem(tmp_path: Path) -> None:
    file = tmp_path / "ovnloom.yaml"
    file.write_text("plugins: [vpc, service, subnett, {acl: {loud: true}}]")
    with pytest.raises(ConfigError) as raised:
        plugins.check(config=file)
    problems = "\n".join(raised.value.problems)
    for words in (
        "subnett is not installed; did you mean subnet?",
        "service needs subnet; list subnet before it",
        "acl.loud: unknown key",
    ):
        assert words in problems


def test_values_are_laid_over_each_other_as_helm_does(tmp_path: Path) -> None:
    for name, text in (
        ("a", "config: {plugins: [vpc], cluster: {router: one}}"),
        ("b", "config: {cluster: {nodeSwitch: two}}\npackages: {}"),
    ):
        (tmp_path / name).write_text(text)
    found = plugins.config_from_values([tmp_path / "a", tmp_path / "b"])
    assert (found.plugins, found.cluster.router, found.cluster.node_switch) == (("vpc",), "one", "two")


def test_more_plugins_are_joined_as_the_chart_does(tmp_path: Path) -> None:
    for name, text in (
        ("a", "config: {plugins: [vpc, {subnet: {x: 1}}, acl], morePlugins: {subnet: {y: 2}, zebra: {}, bear: {a: 1}}}"),
        ("b", "config: {morePlugins: {acl: null, bear: {b: 2}}}"),
    ):
        (tmp_path / name).write_text(text)
    found = plugins.config_from_values([tmp_path / "a", tmp_path / "b"])
    assert found.sections() == {"vpc": {}, "subnet": {"x": 1, "y": 2}, "bear": {"a": 1, "b": 2}, "zebra": {}}
    (tmp_path / "b").write_text("config: {morePlugins: [bear]}")
    with pytest.raises(ConfigError, match="morePlugins must be a section"):
        plugins.config_from_values([tmp_path / "b"])


def test_a_plugin_that_breaks_the_rules_hears_of_each(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    package = tmp_path / "careless"
    package.mkdir()
    (package / "README.md").write_text(README)
    (package / "__init__.py").write_text(CARELESS)
    (tmp_path / "careless-1.dist-info").mkdir()
    (tmp_path / "careless-1.dist-info" / "METADATA").write_text("Metadata-Version: 2.1\nName: careless\nVersion: 1\n")
    (tmp_path / "careless-1.dist-info" / "entry_points.txt").write_text("[ovnloom.plugins]\ncareless = careless.plugin:Careless\n")
    (package / "plugin.py").write_text("from careless import Careless\n")
    monkeypatch.syspath_prepend(str(tmp_path))
    invalidate_caches()
    plugin = conventions.installed("careless")
    found = {rule.__name__: "\n".join(conventions.faults(rule, plugin)) for rule in conventions.RULES}
    for rule, words in BROKEN.items():
        assert words in found[rule], (rule, found[rule])
    assert found.keys() == {*BROKEN, *LAWS}


def test_an_entry_point_that_is_no_plugin_is_told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    (tmp_path / "nobody.egg-info").mkdir()
    (tmp_path / "nobody.egg-info" / "PKG-INFO").write_text("Metadata-Version: 2.1\nName: nobody\nVersion: 1\n\n# as it was installed\n")
    (tmp_path / "nobody.egg-info" / "entry_points.txt").write_text("[ovnloom.plugins]\nnobody = nobody.plugin:NOBODY\n")
    (tmp_path / "README.md").write_text("# nobody\n## Configuration\nNone.\n")
    (tmp_path / "nobody").mkdir()
    (tmp_path / "nobody" / "__init__.py").write_text("")
    (tmp_path / "nobody" / "plugin.py").write_text("NOBODY = 1\n")
    monkeypatch.syspath_prepend(str(tmp_path))
    invalidate_caches()
    plugin = conventions.installed("nobody")
    assert plugin.readme.startswith("# nobody"), "the file counts, not what was installed of it"
    [fault] = conventions.faults(conventions.configuration_is_complete, plugin)
    assert fault == "plugins: nobody: its entry point must name a subclass of ovnloom.sdk.Plugin"


def test_check_says_which_rights_a_plugin_needs() -> None:
    class Site(Object):
        status: Status = Status()

    class Zone(Object):
        pass

    class Sites(Plugin):
        name = "sites"

        @hookimpl
        def resource_kinds(self) -> list[Kind[Any]]:
            return [PODS, Kind("example.com", "v1", "sites", "Site", Site), Kind("example.com", "v1", "zones", "Zone", Zone)]

    vpc = load(CONTROLLER, Config(plugins=("vpc", "subnet"))).plugins
    [message] = plugins.needs(PluginSet([*vpc, Sites(None, ClusterConfig())]), plugins.entries())
    assert "reads sites.example.com, zones.example.com: " in message
    assert message.endswith("get, list and watch them, and to patch sites/status if it writes their status")


README = """# careful
## What it does
Everything wrong.
## Example
```yaml
{apiVersion: v1, kind: Pod, metadata: {name: web}}
```
## Rows
- `Port_Group` `other`: there is none
## Configuration
None.
## Errors
| Change | Message |
|---|---|
| `{metadata: {labels: {a: b}}}` | `never said` |
"""
CARELESS = """
import time
from ovnloom.sdk import PODS, Key, Kind, ManagedObject, Object, Plugin, Row, Settings, hookimpl

class Site(Object):
    pass

class Config(Settings):
    speed: int = 1

class Careless(Plugin):
    config_class = Config
    made = 0

    @hookimpl
    def resource_kinds(self):
        return [PODS, Kind("example.com", "v1", "sites", "Site", Site)]

    @hookimpl
    def desired_state(self, obj, view):
        Careless.made += 1
        note = {"n": f"{Careless.made} {time.time()}"}
        yield Row("Port_Group", {"name": f"g.{obj.metadata.name}".replace("-", "."), "external_ids": note})
        assert view.list(PODS)
        spec = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "left"}, "spec": {"cidrBlock": "10.99.0.0/24"}}
        yield ManagedObject(Key("subnets.kubeovn.io", "", "left"), spec, create_only=True)
"""
BROKEN = {
    "readme_has_its_sections": "its first line must be '# careless'",
    "example_gives_the_rows": "there is no Port_Group `other`",
    "errors_are_said": "the author is told",
    "configuration_is_complete": "there must be a table",
    "crds_have_the_fields": "nobody defines sites.example.com; give its Kind crd=Crd()",
    "hooks_only_return_data": "calls time.time",
    "restart_changes_nothing": "after a restart",
    "another_pod_costs_the_same": "one more pod takes",
    "others_rows_stay": "Logical_Switch `left` is still there",
}
# tests/conventions/test_laws.py breaks these.
LAWS = ("applying_again_changes_nothing", "restore_keeps_addresses", "history_does_not_matter", "bystanders_notice_nothing")


def test_check_knows_the_chart(tmp_path: Path) -> None:
    """A misspelt key is not taken for another one, and a cluster without its own plugins is no surprise."""
    values = tmp_path / "values.yaml"
    values.write_text("config: {moreplugins: {pinger: {}}}")
    with pytest.raises(ConfigError, match=r"config\.moreplugins: unknown key; did you mean morePlugins"):
        plugins.config_from_values([values])
    values.write_text("config: {plugins: [vpc]}")
    answer = CliRunner().invoke(plugins.app, ["check", "-f", str(values)])
    assert "left out, though enabled by default: subnet, " in answer.output


def test_check_knows_the_values_that_plugins_need(tmp_path: Path) -> None:
    values = tmp_path / "values.yaml"
    for text, message in (
        ("package: {}", "package: unknown key; did you mean packages"),
        ("manifest: {}", "manifest: unknown key; did you mean manifests"),
        ("manifests: [{kind: ClusterRole}]", "manifests must be a section with a list of objects for each package"),
    ):
        values.write_text(text)
        with pytest.raises(ConfigError, match=message):
            plugins.check(values=[values])
    known = json.loads((ROOT / "deploy/chart/values.schema.json").read_text())["properties"]
    assert set(plugins.PLUGIN_VALUES) <= known.keys() and not list(plugins.values_problems(dict.fromkeys(known)))


def test_check_sees_an_agent_without_its_entry_point(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for name, text in {
        "half/__init__.py": "",
        "half/plugin.py": "from ovnloom.sdk import Plugin\nclass Half(Plugin): pass",
        "half/agent.py": "",
        "half-1.0.dist-info/METADATA": "Metadata-Version: 2.1\nName: half\nVersion: 1.0\n",
        "half-1.0.dist-info/entry_points.txt": "[ovnloom.plugins]\nhalf = half.plugin:Half\n",
        "ovnloom.yaml": "plugins: [half]",
    }.items():
        (tmp_path / name).parent.mkdir(exist_ok=True)
        (tmp_path / name).write_text(text)
    monkeypatch.syspath_prepend(str(tmp_path))
    answer = CliRunner().invoke(plugins.app, ["check", "--config", str(tmp_path / "ovnloom.yaml")])
    assert "half: no node runs half.agent: name its class in pyproject.toml" in answer.output
