"""Writes the site with Zensical. ``tools.build`` runs this module in the environment of ``sandbox/locks/manual.txt``."""

from __future__ import annotations

import argparse
import json
import posixpath
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Mapping
from html import escape
from itertools import chain
from pathlib import Path

from ovnloom.sandbox.manual import contents, pages
from ovnloom.sandbox.manual.contents import Section

HERE = Path(__file__).resolve().parent
# They name every topic, and would push the pages about it down the list of results.
NOT_SEARCHED = ("CHANGELOG.md", "docs/README.md", "docs/sdk-advanced.md")
SEARCH_EXCLUDED = "---\nsearch: {exclude: true}\n---\n\n"


class BrokenManual(Exception):
    """The message has a line for each fault."""


def folder_page(root: Path, section: Section) -> str:
    """Returns a page that lists those of a folder, as a Git host does."""
    lines = [f"# {section.title}\n"]
    for page in section.pages():
        lines.append(f"- [{contents.title_of(root / page)}]({posixpath.relpath(page, section.folder)})")
    return "\n".join(lines)


def navigation(root: Path, section: Section) -> list[Mapping[str, object]]:
    """Returns Zensical's ``nav``. A page has the title of its first heading."""
    items: list[Mapping[str, object]] = [{"Overview": f"{section.folder}/README.md"}] if section.folder else []
    for entry in section.entries:
        if isinstance(entry, Section):
            items.append({entry.title: navigation(root, entry)})
        else:
            items.append({contents.title_of(root / entry).replace("`", ""): entry})
    return items


def stage(root: Path, manual: Section, staged: Path, source_url: str = "") -> None:
    """Writes the pages of *manual* and their pictures into *staged*, under their paths in *root*. Raises ``BrokenManual``."""
    if faults := list(contents.faults(root, manual)):
        raise BrokenManual("\n".join(faults))
    written = {path: (root / path).read_text() for path in manual.pages()}
    listings = {f"{section.folder}/README.md": folder_page(root, section) for section in manual.folders()}
    parsed = {path: pages.parse(path, markdown) for path, markdown in (written | listings).items()}
    links = pages.Links(root, parsed, source_url.rstrip("/"))
    for path, page in parsed.items():
        links.rewrite(page)
        front_matter = SEARCH_EXCLUDED if path in NOT_SEARCHED or path in listings else ""
        _write(staged / path, (front_matter + pages.for_zensical(page)).encode())
    if links.faults:
        raise BrokenManual("\n".join(links.faults))
    for path in links.files:
        _write(staged / path, (root / path).read_bytes())


def _write(path: Path, content: bytes) -> None:
    path.parent.mkdir(parents=True, exist_ok=True)
    path.write_bytes(content)


def tune_search(index: Path, manual: Section, summaries: Mapping[str, str]) -> None:
    """Rewrites Zensical's search *index*, which has an item for each heading.

    A match in a heading beats any in the text, so the title of a page gets its summary. An early match in a heading beats a later one,
    so the headings of the last tab, which is for contributors, get a prefix. Equal matches keep the order of the items, so that becomes
    the navigation's.
    """
    paths = manual.pages()
    last_tab = manual.entries[-1]
    for_contributors = last_tab.pages() if isinstance(last_tab, Section) else []
    by_url = {path.removesuffix("README.md").removesuffix(".md").rstrip("/"): path for path in paths}
    items_of_page: dict[str, list[dict[str, str]]] = {path: [] for path in paths}
    content = json.loads(index.read_text())
    for item in content["items"]:
        url, _, anchor = item["location"].partition("#")
        path = by_url[url.rstrip("/")]
        if not anchor and path in summaries:
            item["title"] += f" — {escape(summaries[path], quote=False)}"
        if path in for_contributors:
            item["title"] = f"For contributors: {item['title']}"
        items_of_page[path].append(item)
    content["items"] = list(chain.from_iterable(items_of_page.values()))
    index.write_text(json.dumps(content, separators=(",", ":")))


def generate(root: Path, output: Path, mermaid: Path, url: str, source_url: str) -> None:
    """Replaces *output* with the site. Raises ``BrokenManual``."""
    manual = contents.read(root)
    with tempfile.TemporaryDirectory() as folder:
        project = Path(folder)
        staged = project / "pages"
        stage(root, manual, staged, source_url)
        shutil.copytree(mermaid, (staged / pages.MERMAID).parent)
        shutil.copy(HERE / "style.css", staged / "assets")
        settings = (HERE / "zensical.yaml").read_text() + f"nav: {json.dumps(navigation(root, manual))}\n"
        if url:
            settings += f"site_url: {json.dumps(url)}\n"
        (project / "mkdocs.yml").write_text(settings)
        done = subprocess.run([sys.executable, "-m", "zensical", "build", "--strict"], cwd=project, capture_output=True, text=True)
        if done.returncode:
            raise BrokenManual(done.stdout + done.stderr)
        tune_search(project / "site/search.json", manual, contents.summaries(root))
        shutil.rmtree(output, ignore_errors=True)
        shutil.copytree(project / "site", output)


def main() -> None:
    parser = argparse.ArgumentParser()
    for name in ("root", "output", "mermaid"):
        parser.add_argument(name, type=Path)
    for name in ("--url", "--source-url"):
        parser.add_argument(name, default="")
    try:
        generate(**vars(parser.parse_args()))
    except BrokenManual as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
