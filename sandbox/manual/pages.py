"""Turns the pages, as they are written for a Git host, into Zensical's input, and checks their links.

Zensical's dialect of Markdown differs from GitHub's in lists, tables and anchors. So a CommonMark parser renders all but the headings,
which Zensical needs for the table of contents and the search.
"""

from __future__ import annotations

import posixpath
import re
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, field
from html import escape
from pathlib import Path
from typing import Any
from urllib.parse import unquote, urlsplit

from markdown_it import MarkdownIt
from markdown_it.token import Token
from pygments import highlight
from pygments.formatters import HtmlFormatter
from pygments.lexers import TextLexer, get_lexer_by_name
from pygments.util import ClassNotFound

from ovnloom.sandbox.manual.contents import resolved

MERMAID = "assets/mermaid/mermaid.min.js"  # the theme would load it from a CDN
COPIED = (".png", ".svg", ".json")  # pictures and dashboards


def _code_block(_renderer: Any, tokens: Sequence[Token], index: int, *_: Any) -> str:
    language, code = tokens[index].info.partition(" ")[0], tokens[index].content
    if language == "mermaid":
        return f'<pre class="mermaid" data-search-exclude><code>{escape(code)}</code></pre>\n'
    try:
        lexer = get_lexer_by_name(language)
    except ClassNotFound:
        lexer = TextLexer()
    return str(highlight(code, lexer, HtmlFormatter(wrapcode=True)))


PARSER = MarkdownIt("commonmark").enable(["table", "strikethrough"])
PARSER.add_render_rule("fence", _code_block)


@dataclass(frozen=True, slots=True)
class Page:
    """A parsed page. *anchors* has the anchor of each heading, by the position of its first token."""

    path: str
    tokens: list[Token]
    anchors: dict[int, str]


def _is_comment(token: Token) -> bool:
    """Says whether it is one of HTML. Above the title, the search would take it for a section of its own."""
    return token.type == "html_block" and token.content.startswith("<!--") and token.content.rstrip().endswith("-->")


def parse(path: str, markdown: str) -> Page:
    """Parses a page, and gives its headings the anchors that GitHub does."""
    tokens = [token for token in PARSER.parse(markdown) if not _is_comment(token)]
    anchors: dict[int, str] = {}
    for position, token in enumerate(tokens):
        if token.type != "heading_open":
            continue
        words = "".join(part.content for part in tokens[position + 1].children or () if part.type in ("text", "code_inline"))
        anchor = slug = re.sub(r"[^\w\- ]", "", words.lower()).replace(" ", "-")
        repeats = 0
        while anchor in anchors.values():
            repeats += 1
            anchor = f"{slug}-{repeats}"
        anchors[position] = anchor
    return Page(path, tokens, anchors)


@dataclass(frozen=True, slots=True)
class Links:
    """Points the links of *pages* to their places in the site, and collects the *files* that it needs and the *faults*.

    A link to another file of the checkout *root* leads below *source_url*. Without that it becomes plain text.
    """

    root: Path
    pages: Mapping[str, Page]
    source_url: str = ""
    files: set[str] = field(default_factory=set)
    faults: list[str] = field(default_factory=list)

    def rewrite(self, page: Page) -> None:
        for line, token in _inline_tokens(page):
            attribute = {"link_open": "href", "image": "src"}.get(token.type)
            if not attribute:
                continue
            target = str(token.attrs[attribute])
            try:
                destination = self._destination(page, target, is_picture=token.type == "image")
            except ValueError as error:
                self.faults.append(f"{page.path}:{line}: {unquote(target)}: {error}")
                continue
            if destination:
                token.attrs[attribute] = destination
            else:
                del token.attrs[attribute]  # HTML shows such a link as its text

    def _destination(self, page: Page, target: str, *, is_picture: bool) -> str:
        url = urlsplit(target)
        if url.scheme or url.netloc:
            if is_picture:
                raise ValueError("the site loads nothing from other hosts; add the picture to the repository")
            return target
        path = resolved(page.path, unquote(url.path)) if url.path else page.path
        anchor = f"#{url.fragment}" if url.fragment else ""
        if linked := self.pages.get(path) or self.pages.get(f"{path}/README.md"):
            if anchor and unquote(url.fragment) not in linked.anchors.values():
                raise ValueError(f"{linked.path} has no such heading")
            return _relative(linked.path, page.path) + anchor
        if path.startswith(("/", "../")) or not (self.root / path).exists():
            raise ValueError("the repository has no such file")
        if is_picture or path.endswith(COPIED):
            self.files.add(path)
            return target
        return f"{self.source_url}/{path}{anchor}" if self.source_url else ""


def _relative(path: str, page: str) -> str:
    return posixpath.relpath(f"/{path}", posixpath.dirname(f"/{page}"))


def _inline_tokens(page: Page) -> Iterator[tuple[int, Token]]:
    """Yields them with the line at which their paragraph or row starts."""
    line = 1
    for block in page.tokens:
        line = block.map[0] + 1 if block.map else line
        for token in block.children or ():
            yield line, token


def for_zensical(page: Page) -> str:
    """Returns *page* as headings in Markdown, with HTML between them."""
    parts = []
    start = 0
    for position, anchor in page.anchors.items():
        opening, words, _ = page.tokens[position : position + 3]
        if opening.level:  # in a list or a quotation
            opening.attrs["id"] = anchor
            continue
        parts.append(_html(page.tokens[start:position]))
        parts.append(f"{'#' * int(opening.tag[1])} {_html([words])} {{ #{anchor} }}")
        start = position + 3
    parts.append(_html(page.tokens[start:]))
    if any(token.type == "fence" and token.info == "mermaid" for token in page.tokens):
        parts.append(f'<script src="{_relative(MERMAID, page.path)}"></script>')
    return "\n\n".join(parts).lstrip() + "\n"


def _html(tokens: Sequence[Token]) -> str:
    return str(PARSER.renderer.render(tokens, PARSER.options, {}))
