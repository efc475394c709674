"""`ls plugins/` is the feature list: folders, entry points and the linter's layers agree, and each folder holds the same few files."""

from __future__ import annotations

import configparser
import tomllib
from collections.abc import Mapping
from functools import cache
from importlib import import_module
from typing import Any

import pytest

from ovnloom.core.plugin_host.plugins import AGENT, CONTROLLER, NoSettings, Plugin
from ovnloom.sdk import conventions
from ovnloom.sdk.testing import FakeCluster
from tests.conventions import repository
from tests.copies import built_once
from tests.thorough import FULL

STANDARD = {
    "__init__.py", "plugin.py", "model.py", "rows.py", "validate.py", "settings.py", "agent.py", "commands.py", "metrics.py", "fields.py",
    "driver.py", "rbac.yaml", "admission.yaml", "manifests.yaml", "README.md", "INTERNALS.md", "crds",
}  # fmt: skip
PLUGINS = repository.plugins()
LONGEST_INTRODUCTION = 90  # words
every_plugin = pytest.mark.parametrize("name", PLUGINS)


class Installed(conventions.Installed):
    """Renders the cluster without objects once for all rules."""

    def cluster(self, *objects: Mapping[str, Any]) -> FakeCluster:
        made = empty_cluster(self.name)
        made.apply(*objects)
        return made


@cache
def installed(name: str) -> Installed:
    return Installed(name, conventions.installed(name).entries)


@built_once
def empty_cluster(name: str) -> FakeCluster:
    return conventions.Installed.cluster(installed(name))


@cache
def entry_points(group: str) -> dict[str, str]:
    project = tomllib.loads(repository.text("pyproject.toml"))["project"]
    found: dict[str, str] = project["entry-points"].get(group, {})
    return found


def plugin_class(group: str, name: str) -> type[Plugin]:
    module, _, attribute = entry_points(group)[name].partition(":")
    found: type[Plugin] = getattr(import_module(module), attribute)
    assert issubclass(found, Plugin)
    return found


def pages(name: str) -> str:
    """Returns the plugin's README and INTERNALS.md."""
    return "\n".join(page.read_text() for page in sorted((repository.PLUGINS / name).glob("*.md")))


def test_folders_are_entry_points_are_layers() -> None:
    linter = configparser.ConfigParser()
    linter.read_string(repository.text(".importlinter"))
    independent = [line for line in linter["importlinter:contract:plugins"]["modules"].splitlines() if line]
    assert PLUGINS
    assert sorted(entry_points(CONTROLLER)) == PLUGINS
    assert sorted(independent) == [f"ovnloom.plugins.{name}" for name in PLUGINS]
    with_node_side = [name for name in PLUGINS if (repository.PLUGINS / name / "agent.py").exists()]
    assert sorted(entry_points(AGENT)) == with_node_side


@every_plugin
def test_files(name: str) -> None:
    folder = repository.PLUGINS / name
    held = {path.name for path in folder.iterdir() if path.name != "__pycache__"}
    assert {"__init__.py", "plugin.py", "README.md"} <= held
    for further in held - STANDARD:  # parts of rows.py or model.py that fill a file; the reader is told what is in them
        assert f"`{further}`" in pages(name), f"{further} is not a standard name, and INTERNALS.md does not say what it is for"
    has_settings = plugin_class(CONTROLLER, name).config_class is not NoSettings
    assert ("settings.py" in held) == has_settings


@every_plugin
def test_the_readme_is_a_page_for_users(name: str) -> None:
    """The rules for all plugins ask less: they accept the form of 0.3, and rows in the README."""
    text = repository.text(f"plugins/{name}/README.md")
    title, _, introduction = text.partition("\n## ")[0].partition("\n")
    sections = repository.sections(text)
    assert title != f"# {name}", "the title has the words that people search for"
    assert next(iter(sections)) == "Example"
    assert len(introduction.split()) <= LONGEST_INTRODUCTION, "two or three sentences come before the example"
    assert "by default" in " ".join(introduction.split()), "the introduction says whether the plugin is on"
    assert not sections.keys() & {"What it does", "How it works", "Rows", "Test objects"}, "internals belong in INTERNALS.md"
    assert "None." not in map(str.strip, sections.values()), "leave out a section that has nothing to say"


@every_plugin
def test_entry_points_name_their_folder(name: str) -> None:
    for group, module in ((CONTROLLER, "plugin"), (AGENT, "agent")):
        if name in entry_points(group):
            assert entry_points(group)[name].startswith(f"ovnloom.plugins.{name}.{module}:")
            assert plugin_class(group, name).name == name


@every_plugin
@pytest.mark.parametrize("rule", conventions.RULES, ids=lambda rule: rule.__name__)
def test_rule(name: str, rule: conventions.Rule, monkeypatch: pytest.MonkeyPatch) -> None:
    """What holds for plugins of others, too."""
    if not FULL:  # one more call for each pod breaks the rule at any size
        monkeypatch.setattr(conventions, "MANY", conventions.FEW + 15)
    monkeypatch.setattr(conventions, "STEPS", 150 if FULL else 6)
    assert not conventions.faults(rule, installed(name))
