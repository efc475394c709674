"""Commands that plugins add to ``ovnloom``."""

from __future__ import annotations

import importlib
import sys
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest
from typer.testing import CliRunner

from ovnloom.cli import plugin_commands
from ovnloom.cli.main import app, main
from ovnloom.core.base.errors import ConfigError

GOOD = '''
from pydantic import Field
from ovnloom.sdk import Plugin, Settings, hookimpl
from ovnloom.sdk.kubernetes import ApiError


class Limits(Settings):
    most: int = 5


class Good(Plugin):
    """Limits of many kinds."""

    config_class = Limits

    @hookimpl
    def commands(self):
        return [self.show, self.change]

    def show(self, namespace: str = "default"):
        """Prints the limits of a Namespace."""
        print(f"{namespace}: {self.config.most}")

    def change(self, most: int):
        """Changes them."""
        print(most + 1)


class Single(Plugin):
    @hookimpl
    def commands(self):
        return [self.whatever]

    def whatever(self, word: str):
        """Says it again."""
        print(word)


class Forbidden(Plugin):
    @hookimpl
    def commands(self):
        return [self.ask]

    def ask(self, in_task: bool = False):
        """Lacks a right."""
        error = ApiError(403, "Forbidden", "may not list pods")
        raise ExceptionGroup("tasks", [error]) if in_task else error


class Odd(Plugin):
    @hookimpl
    def commands(self):
        return ["no function"]


class Silent(Plugin):
    """Has no commands."""


class Crds(Single):
    """Is called as a command of ovnloom itself."""
'''
NAMES = {"good": "Good", "single": "Single", "odd": "Odd", "silent": "Silent", "crds": "Crds", "forbidden": "Forbidden"}


@pytest.fixture(autouse=True)
def installed(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[None]:
    (tmp_path / "example_commands.py").write_text(GOOD)
    (tmp_path / "example_broken.py").write_text("import a_module_that_nobody_has")
    about = tmp_path / "example_commands-1.0.dist-info"
    about.mkdir()
    (about / "METADATA").write_text("Metadata-Version: 2.1\nName: example-commands\nVersion: 1.0\n")
    lines = [f"{name} = example_commands:{plugin}" for name, plugin in NAMES.items()]
    (about / "entry_points.txt").write_text("\n".join(["[ovnloom.plugins]", *lines, "broken = example_broken:Broken"]))
    monkeypatch.syspath_prepend(str(tmp_path))
    monkeypatch.delenv("OVNLOOM_CONFIG", raising=False)
    importlib.invalidate_caches()
    yield
    for cached in (plugin_commands.of_plugin, plugin_commands._installed):
        cached.cache_clear()
    for name in [name for name in sys.modules if name.startswith("example_")]:
        del sys.modules[name]


def run(*words: str) -> Any:
    return CliRunner(env={"TERM": "dumb", "COLUMNS": "200"}).invoke(app, words)


def test_hook_commands_are_run_behind_the_name_of_their_plugin(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    assert run("good", "show", "--namespace=shop").output == "shop: 5\n"
    assert run("good", "change", "4").output == "5\n"
    assert run("single", "hello").output == "hello\n"
    assert "example_broken" not in sys.modules
    plugin_commands.of_plugin.cache_clear()
    (tmp_path / "config.yaml").write_text("plugins: [{good: {most: 9}}]")
    monkeypatch.setenv("OVNLOOM_CONFIG", str(tmp_path / "config.yaml"))
    assert run("good", "show").output == "default: 9\n"


def test_a_broken_plugin_harms_no_other_command() -> None:
    listed = run("--help")
    assert listed.exit_code == 0
    for words in ("Limits of many kinds.", "Says it again.", "Cannot be used", "Prints the CRDs"):
        assert words in listed.output
    assert "silent" not in listed.output and run("silent").exit_code == 2
    broken = run("broken", "--any", "thing").exception
    assert isinstance(broken, ConfigError) and "a_module_that_nobody_has" in str(broken)
    odd = run("odd").exception
    assert isinstance(odd, ConfigError) and "plugins: odd: its commands cannot be used" in str(odd)
    assert "CustomResourceDefinition" in run("crds").output


@pytest.mark.parametrize("words", [[], ["--in-task"]])
def test_a_refusal_of_the_api_server_is_one_line(words: list[str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(sys, "argv", ["ovnloom", "forbidden", *words])
    monkeypatch.setattr("ovnloom.cli.main.read_late", lambda: None)  # it would stay for other tests
    with pytest.raises(SystemExit, match=r"^ovnloom: the API server refuses: may not list pods \(Forbidden\)$"):
        main()
