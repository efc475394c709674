"""The rules for a plugin's README find its mistakes, in today's form and in that of 0.3."""

from __future__ import annotations

from dataclasses import dataclass

import pytest

from ovnloom.sdk import conventions, readme
from tests.conventions import repository

RULES = (
    conventions.readme_has_its_sections,
    conventions.example_gives_the_rows,
    conventions.errors_are_said,
    conventions.configuration_is_complete,
)
README = repository.text("plugins/qos/README.md")
INTERNALS = repository.text("plugins/qos/INTERNALS.md")
PARTS = {**readme.sections(README), **readme.sections(INTERNALS), "What it does": "\nLimits rates.\n", "Configuration": "\nNone.\n"}
FORMER = "# qos\n" + "".join(f"## {section}\n{PARTS[section]}" for section in conventions.SECTIONS)


@dataclass(frozen=True)
class Described(conventions.Installed):
    """A plugin with other pages than its own."""

    pages: dict[str, str]

    def _page(self, name: str) -> str:
        return self.pages[name]


def described(text: str, internals: str, name: str = "qos") -> Described:
    return Described(name, conventions.installed(name).entries, {"README.md": text, "INTERNALS.md": internals})


def faults(text: str, internals: str = INTERNALS, name: str = "qos") -> str:
    plugin = described(text, internals, name)
    return "\n".join(fault for rule in RULES for fault in conventions.faults(rule, plugin))


def test_rows_may_be_in_either_page() -> None:
    assert not faults(README)
    assert not faults(f"{README}\n## Rows\n{PARTS['Rows']}", internals="")


def test_test_objects_complete_the_example() -> None:
    more = (
        "## Test objects\n```yaml\n{apiVersion: v1, kind: Node, metadata: {name: n2}}\n---\n"
        "{apiVersion: v1, kind: Pod, metadata: {name: download, namespace: default}, spec: {nodeName: n2}}\n```\n"
    )
    pod, node = described(README, more).example
    assert pod["spec"].keys() == {"nodeName", "containers"} and pod["spec"]["nodeName"] == "n2"
    assert node["kind"] == "Node"


def test_the_former_form_passes() -> None:
    assert not faults(FORMER, internals="")


@pytest.mark.parametrize(
    ("text", "internals", "fault"),
    [
        (README.removeprefix("# "), INTERNALS, "its first line must be a title"),
        (README.replace("`qos`", "qos"), INTERNALS, "name it: `qos`"),
        (README.replace("## Example", "## Overview\nRates.\n## Example"), INTERNALS, "its first section must be ## Example"),
        (f"{README}\n## Notes\n", INTERNALS, "these sections are empty: ## Notes"),
        (README, "", "the section Rows is missing or says None., but the plugin makes rows of QoS"),
        (README, INTERNALS.replace("download.default", "upload.default"), "there is no QoS"),
        (README.replace("## Errors", "## Mistakes"), INTERNALS, "the section Errors is missing or says None., but the plugin has validate"),
        (f"{README}\n## Configuration\nMany keys.\n", INTERNALS, "the plugin has no settings"),
        (FORMER.replace("# qos", "# Rates"), "", "its first line must be '# qos'"),
        (FORMER.replace("## Configuration", "## Settings"), "", "missing or empty: ## Configuration"),
    ],
    ids=["title", "name", "order", "empty", "no rows", "other rows", "no errors", "no settings", "former title", "former sections"],
)
def test_a_mistake_is_found(text: str, internals: str, fault: str) -> None:
    assert fault in faults(text, internals)


def test_settings_need_their_section() -> None:
    text = repository.text("plugins/mirror/README.md").replace("## Configuration", "## Settings")
    assert "there must be a table: | Key | Default | Meaning |" in faults(text, internals="", name="mirror")
