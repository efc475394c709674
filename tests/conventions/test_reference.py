"""The generated reference is current, complete, and its examples run."""

from __future__ import annotations

import ast
import importlib.util
import re
from collections.abc import Iterator
from types import ModuleType
from typing import Any

import pytest

from ovnloom.plugins.underlay.node_report import ANNOTATION_SUFFIXES, LABEL_SUFFIXES
from ovnloom.sdk import controller
from ovnloom.sdk.names import ANNOTATION, report_key
from tests.conventions import repository, rules


def generator() -> ModuleType:
    spec = importlib.util.spec_from_file_location("docs_generate", repository.ROOT / "docs/generate.py")
    assert spec and spec.loader
    module = importlib.util.module_from_spec(spec)
    spec.loader.exec_module(module)
    return module


GENERATOR = generator()
PAGES, KINDS, ANNOTATIONS = GENERATOR.PAGES, GENERATOR.kind_reference, GENERATOR.annotation_reference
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


def test_each_kind_and_field_has_a_description() -> None:
    missing = []
    for kind, _ in KINDS.kinds():
        if not KINDS.summary(kind):
            missing.append(f"{kind.kind}: give its class a docstring")
        for part in ("spec", "status"):
            paths = [row.path for row in KINDS.rows_of(kind, part) if not row.declared.description]
            missing += [f"{kind.kind}.{part}.{path}: describe it in its Field" for path in paths]
    assert not missing, "\n".join(missing)


def test_each_crd_of_the_chart_is_in_the_reference() -> None:
    in_chart = re.findall(r"(?m)^    kind: (\w+)$", repository.text("deploy/chart/templates/crds.yaml"))
    assert sorted(in_chart) == sorted(re.findall(r"(?m)^## (\w+)$", repository.text("docs/kinds.md")))


KEY = re.compile(r"(?<![\w.-])(?:ovn\.kubernetes\.io|ovnloom\.io)/[\w-]+")
NOT_ON_OBJECTS = {
    "ovnloom.io/v1",  # an API version
    "ovnloom.io/node",  # a signer of certificates
    "ovnloom.io/ovn",  # a class of load balancers
    "ovnloom.io/refilled",  # only in the controller's cache
    *("ovnloom.io/written-keys", "ovnloom.io/template-annotations"),  # only older packages write these
}


def keys_in(module: ast.Module) -> Iterator[str]:
    """Yields the keys that *module* spells out, or builds as ``ANNOTATION + "name"``."""
    for text in rules.spelled_keys(module):
        yield from KEY.findall(text)
    for node in rules.nodes(module):
        match node:
            case ast.BinOp(ast.Name("ANNOTATION"), ast.Add(), ast.Constant(str(name))):
                yield ANNOTATION + name


def used_keys() -> set[str]:
    """Returns the keys of ovnloom and Kube-OVN in the code, in the plugins' rules for unsupported fields, and in the chart."""
    keys = {report_key("NETWORK", suffix) for suffix in (*LABEL_SUFFIXES, *ANNOTATION_SUFFIXES)}
    for path in repository.python("core", "sdk", "plugins", "agent", "central", "cli"):
        keys.update(keys_in(repository.tree(path)))
    for plugin in KINDS.plugin_classes().values():
        for names in plugin.if_unsupported.values():
            keys.update(KEY.findall(" ".join(names)))
    for path in repository.files():
        if path.parts[:2] == ("deploy", "chart") and path.suffix in (".yaml", ".tpl"):
            keys.update(KEY.findall(repository.text(path)))
    return keys - NOT_ON_OBJECTS


def test_the_reference_has_the_annotations_and_labels_that_the_code_uses() -> None:
    described = {entry.key.removesuffix("DIGEST") for entry in ANNOTATIONS.entries()}
    used = used_keys()
    missing = sorted(used - described)
    assert not missing, f"describe {', '.join(missing)} in docs/annotations.yaml, and run docs/generate.py"
    assert not {key for key in described - used if KEY.match(key)}, "remove them from docs/annotations.yaml"


def test_an_annotation_is_listed_with_the_object_and_the_plugin_that_supports_it() -> None:
    entries = ANNOTATIONS.entries()
    for name, plugin in KINDS.plugin_classes().items():
        for supported in plugin.supported_fields:
            kind, _, key = supported.partition(".")
            if not KEY.match(key.removeprefix("label ")):
                continue
            listed = [entry for entry in entries if entry.key == key.removeprefix("label ") and kind in f"{entry.on} {entry.meaning}"]
            of_plugin = [entry for entry in listed if entry.plugin == name or KINDS.plugin_link(name) in entry.meaning]
            assert key.startswith("label ") in {entry.is_label for entry in of_plugin}, f"docs/annotations.yaml lacks {supported} of {name}"
