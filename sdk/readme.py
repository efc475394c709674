"""A plugin's README by its parts: the conventions for plugins compare it with what the plugin does."""

from __future__ import annotations

import re
from collections.abc import Mapping
from typing import Any

import yaml


def sections(markdown: str) -> Mapping[str, str]:
    """Heading of the second level -> what stands below it."""
    parts = re.split(r"(?m)^## +(.+?)\s*$", re.sub(r"(?ms)^```.*?^```$", lambda m: m[0].replace("\n## ", "\n\0## "), markdown))
    return {title: body.replace("\0", "") for title, body in zip(parts[1::2], parts[2::2], strict=True)}


def blocks(markdown: str, language: str) -> list[str]:
    """The fenced code blocks of *language*."""
    return re.findall(rf"(?ms)^```{language}\n(.*?)^```$", markdown)


def table(markdown: str) -> list[list[str]]:
    """The cells of the first table, heading included, the line of dashes left out; ``\\|`` is no border."""
    lines = [line for line in markdown.splitlines() if line.startswith("|")]
    rows = [[cell.strip().replace("\\|", "|") for cell in re.split(r"(?<!\\)\|", line)[1:-1]] for line in lines]
    return [row for row in rows if not all(re.fullmatch(r":?-+:?", cell) for cell in row)]


def code(cell: str) -> str:
    """What stands between the first pair of backticks of *cell*."""
    found = re.search(r"`([^`]*)`", cell)
    return found[1] if found else ""


def documents(markdown: str) -> list[dict[str, Any]]:
    """The objects of Kubernetes in every YAML block."""
    found = [document for block in blocks(markdown, "yaml") for document in yaml.safe_load_all(block) if document]
    return [document for document in found if "kind" in document and "apiVersion" in document]


__all__ = ["blocks", "code", "documents", "sections", "table"]
