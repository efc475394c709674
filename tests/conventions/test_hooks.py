"""Every hook is documented, dated, tested, and changes on purpose only."""

from __future__ import annotations

import ast
import re
from functools import cache

import pytest

from ovnloom.core import hooks
from tests.conventions import repository, rules, signatures

MANUAL = repository.sections(repository.text("docs/hooks.md"))
HOOKS = [(side, name) for side in signatures.SIDES for name in signatures.names(side)]
every_hook = pytest.mark.parametrize(("side", "name"), HOOKS, ids=[name for _, name in HOOKS])


def version(text: str) -> tuple[int, ...]:
    return tuple(map(int, text.split(".")))


@every_hook
def test_documented(side: type, name: str) -> None:
    examples = repository.blocks(MANUAL[name], "python")
    assert any(f"def {name}(self" in example for example in examples), f"docs/hooks.md has no example of {name}"


@every_hook
def test_dated(side: type, name: str) -> None:
    added = re.search(r"\(since API (\d+\.\d+)\)", MANUAL[name])
    assert added, f"{name} does not say since when it is there"
    assert version(added[1]) <= version(hooks.API_VERSION)


@cache
def functions(part: str, decorator: str = "") -> frozenset[str]:
    """Names of the functions of *part*, or of those that have *decorator*."""
    return frozenset(
        node.name
        for path in repository.python(part)
        for node in rules.statements(repository.tree(path))
        if isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef)
        and (not decorator or any(isinstance(mark, ast.Name) and mark.id == decorator for mark in node.decorator_list))
    )


@every_hook
def test_tested(side: type, name: str) -> None:
    assert any(test.startswith(f"test_hook_{name}") for test in functions("tests")), f"no test is called test_hook_{name}…"


def test_no_section_without_a_hook() -> None:
    assert list(MANUAL) == list(dict.fromkeys(name for _, name in HOOKS))


@every_hook
def test_used(side: type, name: str) -> None:
    """A hook ships only with a plugin that needs it."""
    assert name in functions("plugins", decorator="hookimpl"), f"no plugin implements {name}"


def test_signatures_are_golden() -> None:
    golden = repository.text("tests/conventions/hooks.golden").splitlines()
    assert list(signatures.lines()) == golden, "for plugins this changes the API: see tests/conventions/signatures.py"
