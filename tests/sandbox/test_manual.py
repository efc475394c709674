"""What `./loom docs` makes of a small manual before Zensical gets it."""

from __future__ import annotations

import json
from pathlib import Path

import pytest

from ovnloom.sandbox.manual import contents, generate, pages

INDEX = """# Documentation

Read [this](nat.md) first.

## Use

### Outside

| page | what you get |
|---|---|
| [NAT](nat.md) | addresses, as [decided](adr/) |

## Change

| page | what you get |
|---|---|
| [Decisions](adr/) | reasons |
| [Internals](../plugins/ "*/INTERNALS.md") | rows |
"""
FILES = {
    "README.md": "# ovnloom\n",
    "docs/README.md": INDEX,
    "docs/nat.md": "# NAT and `OvnFip`\n",
    "docs/adr/0001-one.md": "# 1. One\n",
    "plugins/nat/INTERNALS.md": "# Inside NAT\n\n## Rows\n",
    "plugins/nat/rows.py": "",
    "docs/map.png": "picture",
}


def write(root: Path, files: dict[str, str]) -> None:
    for name, text in files.items():
        (root / name).parent.mkdir(parents=True, exist_ok=True)
        (root / name).write_text(text)


@pytest.fixture
def root(tmp_path: Path) -> Path:
    write(tmp_path / "checkout", FILES)
    return tmp_path / "checkout"


def staged(root: Path, markdown: str, source_url: str = "") -> str:
    """Returns what becomes of *markdown* in docs/nat.md."""
    write(root, {"docs/nat.md": f"# NAT\n\n{markdown}\n"})
    generate.stage(root, contents.read(root), root.parent / "staged", source_url)
    return (root.parent / "staged/docs/nat.md").read_text()


def test_navigation_has_the_order_of_the_index_and_the_titles_of_the_pages(root: Path) -> None:
    decisions = [{"Overview": "docs/adr/README.md"}, {"1. One": "docs/adr/0001-one.md"}]
    internals = [{"Overview": "plugins/README.md"}, {"Inside NAT": "plugins/nat/INTERNALS.md"}]
    assert generate.navigation(root, contents.read(root)) == [
        {"Home": [{"ovnloom": "README.md"}, {"Documentation": "docs/README.md"}]},
        {"Use": [{"Outside": [{"NAT and OvnFip": "docs/nat.md"}]}]},
        {"Change": [{"Decisions": decisions}, {"Internals": internals}]},
    ]


@pytest.mark.parametrize(
    ("files", "fault"),
    [
        ({"docs/new.md": "# New\n"}, "docs/new.md: is not in the index"),
        ({"plugins/nat/README.md": "# NAT\n"}, "plugins/nat/README.md: is not in the index"),
        ({"docs/README.md": INDEX + "| [NAT](nat.md) | again |\n"}, "docs/nat.md has 2 rows"),
        ({"docs/README.md": INDEX + "| [Gone](gone.md) | nothing |\n"}, "docs/gone.md is not a page"),
        ({"README.md": "# ovnloom\n\n[NAT](docs/gone.md)\n"}, "README.md:3: docs/gone.md: the repository has no such file"),
        ({"README.md": "[NAT](../checkout/docs/map.png)\n"}, "the repository has no such file"),
        ({"README.md": "[NAT](docs/nat.md#gone)\n"}, "docs/nat.md has no such heading"),
        ({"README.md": "```sh\n# comment\n```\n[here](#comment)\n"}, "README.md has no such heading"),
        ({"README.md": "![badge](https://example.com/badge.svg)\n"}, "the site loads nothing from other hosts"),
    ],
)
def test_faults_fail_the_build(root: Path, files: dict[str, str], fault: str) -> None:
    write(root, files)
    with pytest.raises(generate.BrokenManual, match=fault):
        generate.stage(root, contents.read(root), root.parent / "staged")


def test_anchors_are_those_of_github() -> None:
    page = pages.parse("a.md", "# From 0.3.0 to 0.3.1\n## `ip_address` & [more](b.md)?\n## Example\n## Example\n## Example\n")
    assert list(page.anchors.values()) == ["from-030-to-031", "ip_address--more", "example", "example-1", "example-2"]
    assert "## Example { #example-1 }\n" in pages.for_zensical(page)


def test_lists_and_tables_are_those_of_github(root: Path) -> None:
    html = staged(root, "Steps:\n1. one\n   - inner\n\n| a |\n|---|\n| `x\\|y` |")
    assert "<li>one\n<ul>\n<li>inner</li>" in html
    assert "<code>x|y</code>" in html


def test_links_lead_to_pages_folders_and_copies(root: Path) -> None:
    html = staged(root, "[rows](../plugins/nat/INTERNALS.md#rows) [all](adr/) ![map](map.png)")
    assert '<a href="../plugins/nat/INTERNALS.md#rows">rows</a> <a href="adr/README.md">all</a> <img src="map.png"' in html
    assert (root.parent / "staged/docs/map.png").read_text() == "picture"
    assert '<a href="0001-one.md">1. One</a>' in (root.parent / "staged/docs/adr/README.md").read_text()


def test_a_link_to_a_source_file_leads_to_the_git_host_or_is_text(root: Path) -> None:
    link = "[rows](../plugins/nat/rows.py)"
    assert "<a>rows</a>" in staged(root, link)
    assert '<a href="https://example.com/v1/plugins/nat/rows.py">rows</a>' in staged(root, link, "https://example.com/v1/")


def test_a_comment_above_the_title_is_left_out() -> None:
    assert pages.for_zensical(pages.parse("a.md", "<!-- generated -->\n\n# Title\n")).startswith("# Title")


def test_search_finds_the_summary_of_a_page_and_prefers_pages_for_users(root: Path) -> None:
    index = root / "search.json"
    headings = {"plugins/nat/INTERNALS/#rows": "Rows", "docs/nat/": "NAT", "docs/nat/#example": "Example", "": "ovnloom"}
    index.write_text(json.dumps({"items": [{"location": location, "title": title} for location, title in headings.items()]}))
    generate.tune_search(index, contents.read(root), contents.summaries(root))
    titles = [item["title"] for item in json.loads(index.read_text())["items"]]
    assert titles == ["ovnloom", "NAT — addresses, as decided", "Example", "For contributors: Rows"]
