"""The repository as the convention tests see it: its files, its Python as syntax trees, its Markdown by sections."""

from __future__ import annotations

import ast
from collections.abc import Iterator
from functools import cache
from pathlib import Path

from ovnloom.sdk.readme import blocks, code, sections, table

__all__ = ["blocks", "code", "sections", "table"]  # and what is defined here

ROOT = Path(__file__).resolve().parents[2]
PARTS = ("core", "sdk", "cli", "plugins", "agent", "central", "cni", "sandbox", "deploy", "tests")
PLUGINS = ROOT / "plugins"
# Not ours to judge: made by programs, or the links that give the parts their import name.
SKIPPED = {"__pycache__", "build", "dist", "node_modules", "ovnloom"}
DOTTED = {".ci", ".github", ".importlinter", ".gitignore"}


@cache
def files() -> tuple[Path, ...]:
    """Every file that belongs to the repository, relative to its root."""
    return tuple(sorted(path.relative_to(ROOT) for path in _walk(ROOT)))


def _walk(folder: Path) -> Iterator[Path]:
    for path in folder.iterdir():
        hidden = path.name.startswith(".") and path.name not in DOTTED
        if hidden or path.name in SKIPPED or path.name.endswith(".egg-info") or path.is_symlink():
            continue
        if path.is_dir():
            yield from _walk(path)
        else:
            yield path


def python(*parts: str) -> list[Path]:
    """Python files of *parts* (all of them without), relative to the root."""
    return [path for path in files() if path.suffix == ".py" and path.parts[0] in (parts or PARTS)]


@cache
def tree(path: Path) -> ast.Module:
    return ast.parse((ROOT / path).read_text())


def text(path: str | Path) -> str:
    return (ROOT / path).read_text()


def plugins() -> list[str]:
    """The feature list."""
    return sorted(path.name for path in PLUGINS.iterdir() if path.is_dir() and (path / "__init__.py").exists())
