"""The reference for authors of plugins is current, complete, and its examples run."""

from __future__ import annotations

import importlib.util
import re
from types import ModuleType
from typing import Any

import pytest

from ovnloom.sdk import controller
from tests.conventions import repository


def generator() -> ModuleType:
    spec = importlib.util.spec_from_file_location("docs_generate", repository.ROOT / "docs/generate.py")
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


PAGES = generator().PAGES
EXAMPLES = [
    (page, number, block) for page in PAGES for number, block in enumerate(repository.blocks(repository.text(f"docs/{page}"), "python"))
]


@pytest.mark.parametrize("page", PAGES)
def test_current(page: str) -> None:
    assert repository.text(f"docs/{page}") == PAGES[page](), "run docs/generate.py"


@pytest.mark.parametrize(("page", "number", "code"), EXAMPLES, ids=[f"{page}-{number}" for page, number, _ in EXAMPLES])
def test_examples_run(page: str, number: int, code: str) -> None:
    names: dict[str, Any] = {"__name__": "example"}
    exec(compile(code, f"{page}, example {number}", "exec", dont_inherit=True), names)  # noqa: S102  # the docstrings are ours


def test_everything_is_named() -> None:
    page = repository.text("docs/sdk.md") + repository.text("docs/sdk-advanced.md")
    today = [name for name in controller.__all__ if not (getattr(controller, name).__doc__ or "").startswith("The older name")]
    assert not [name for name in today if not re.search(rf"\b{name}\b", page)]
    assert "\n### " in page and not re.search(r"(?m)^### .*\n\n(`.*`\n\n)?#", page), "a name without a word about it"


def test_the_glossary_is_short() -> None:
    words = repository.table(repository.text("docs/sdk.md").partition("\n## ")[0])
    assert words[0] == ["word", "meaning"]
    assert 10 < len(words[1:]) <= 30
