"""Which pages the manual has, and their order. Both are read from the index, ``docs/README.md``.

A heading ``##`` of the index is a tab of the site, and ``###`` a group in it. The link that begins a row of a table is a page. A link to a
folder stands for the pages in it: those that match the link's title, or ``*.md``.
"""

from __future__ import annotations

import posixpath
import re
from collections import Counter
from collections.abc import Iterator
from dataclasses import dataclass, field
from pathlib import Path

HOME, INDEX = "README.md", "docs/README.md"
# Each of these must be in the index.
PAGES = ("*.md", "docs/**/*.md", "plugins/*/*.md", "examples/*/README.md", "sandbox/README.md", "tests/bench/README.md")
ROW = re.compile(r'\| \[(?P<title>[^\]]+)\]\((?P<target>[^)\s]+)(?: "(?P<pattern>[^"]+)")?\) *\| *(?P<summary>.*?) *\|')


@dataclass(frozen=True, slots=True)
class Section:
    """A tab or a group. *entries* are sections, and paths of pages from the root. *folder*: the one whose pages it lists, if any."""

    title: str
    entries: list[Section | str] = field(default_factory=list)
    folder: str = ""

    def walk(self) -> Iterator[Section | str]:
        """Yields what it contains at any depth."""
        for entry in self.entries:
            yield entry
            if isinstance(entry, Section):
                yield from entry.walk()

    def pages(self) -> list[str]:
        return [entry for entry in self.walk() if isinstance(entry, str)]

    def folders(self) -> list[Section]:
        return [entry for entry in self.walk() if isinstance(entry, Section) and entry.folder]


def resolved(page: str, target: str) -> str:
    """Returns the path from the root to which a link in *page* leads."""
    return posixpath.normpath(posixpath.join(posixpath.dirname(page), target))


def title_of(page: Path) -> str:
    """Returns the first heading of *page*, or its name."""
    heading = re.search(r"(?m)^# (.+)$", page.read_text())
    return heading[1].strip() if heading else page.name


def read(root: Path) -> Section:
    """Returns the contents of the manual in the checkout *root*."""
    tab = group = Section("Home", [HOME, INDEX])
    manual = Section("", [tab])
    for line in (root / INDEX).read_text().splitlines():
        if line.startswith("## "):
            tab = group = Section(line.removeprefix("## "))
            manual.entries.append(tab)
        elif line.startswith("### "):
            group = Section(line.removeprefix("### "))
            tab.entries.append(group)
        elif row := ROW.match(line):
            group.entries.append(_entry(root, row))
    return manual


def _entry(root: Path, row: re.Match[str]) -> Section | str:
    target = resolved(INDEX, row["target"])
    if not (root / target).is_dir():
        return target
    pages = _matching(root, f"{target}/{row['pattern'] or '*.md'}")
    return Section(row["title"], [*pages], folder=target)


def _matching(root: Path, pattern: str) -> list[str]:
    return sorted(path.relative_to(root).as_posix() for path in root.glob(pattern))


def summaries(root: Path) -> dict[str, str]:
    """Returns what the index says about each page, as plain text."""
    found = {}
    for row in ROW.finditer((root / INDEX).read_text()):
        without_links = re.sub(r"\[(.*?)\]\(.*?\)", r"\1", row["summary"])
        found[resolved(INDEX, row["target"])] = without_links.replace("`", "")
    return found


def faults(root: Path, manual: Section) -> Iterator[str]:
    """Yields a message for each page that the index lacks, lists twice, or lists in vain."""
    listed = Counter(manual.pages())
    for pattern in PAGES:
        for page in _matching(root, pattern):
            if page not in listed:
                yield f"{page}: is not in the index; add a row to {INDEX}"
    for page, times in listed.items():
        if not page.endswith(".md") or not (root / page).is_file():
            yield f"{INDEX}: {page} is not a page"
        elif times > 1:
            yield f"{INDEX}: {page} has {times} rows; keep one"
