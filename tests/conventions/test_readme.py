"""The README tells the truth: its plugin runs, its commands exist."""

from __future__ import annotations

import re
from typing import Any

import pytest

from ovnloom.cli.main import app as ovnloom
from ovnloom.cli.plugin_commands import of_plugin
from ovnloom.sandbox.cli import app as loom
from ovnloom.sdk.internal.ovn import reserved
from tests.conventions import repository

README = repository.text("README.md")
TELLING = ["README.md", "CONTRIBUTING.md", "docs/configuration.md", "docs/following-a-pod.md", "docs/ipam.md", "changelog.d/README.md"]
PLUGIN_PAGES = [str(path) for path in repository.files() if path.match("plugins/*/*.md")]


def test_the_plugin_of_the_readme_runs(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(reserved, "_reserved", {})  # another package may have the example's priority
    names: dict[str, Any] = {"__name__": "readme"}
    for block in repository.blocks(README, "python"):
        exec(compile(block, "README.md", "exec"), names)  # noqa: S102  # the README is ours
    assert "RateLimit" in names


def commands(app: Any) -> set[str]:
    named = {command.name or command.callback.__name__.replace("_", "-") for command in app.registered_commands}
    return named | {group.name for group in app.registered_groups}


def spans(markdown: str) -> str:
    """What is written as code: in backticks or in blocks of a shell."""
    text = re.sub(r"(?ms)^```.*?^```$", "", markdown)
    return "\n".join([*re.findall(r"`([^`\n]+)`", text), *repository.blocks(markdown, "sh")])


@pytest.mark.parametrize("page", [*TELLING, *PLUGIN_PAGES])
def test_commands_exist(page: str) -> None:
    text = spans(repository.text(page))
    assert set(re.findall(r"\./loom ([a-z]+)", text)) <= commands(loom)
    named = set(re.findall(r"(?m)^ovnloom ([a-z]+)", text))
    assert all(of_plugin(name) for name in named - commands(ovnloom))


def test_the_readme_names_the_two_commands() -> None:
    assert {"up", "test"} <= set(re.findall(r"\./loom ([a-z]+)", README))
