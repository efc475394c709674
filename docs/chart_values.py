"""The page ``values.md``: every value of the chart, as ``values.yaml`` describes it, and what becomes of Kube-OVN's keys."""

from __future__ import annotations

import json
import re
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any, NamedTuple

import yaml

CHART = Path(__file__).resolve().parent.parent / "deploy" / "chart"
HEADER = "<!-- Written by docs/generate.py from values.yaml, values.schema.json and keys.yaml in deploy/chart: change them there. -->\n\n"
INTRODUCTION = """# Helm chart values

Set values with `--set networking.NET_STACK=dual_stack`, or in a file with `-f`. Wrong values and unknown keys are refused with a message.
[install.md](install.md) explains the most important ones.
"""
THEIRS = """## Keys of Kube-OVN's charts

Keys of `charts/kube-ovn` that are listed above mean the same here. These are the others, and those of `charts/kube-ovn-v2`. A key may
stay in your file if it is empty, has the value in the last column, or has the same value as the key to use instead.

| key | here | may stay |
|---|---|---|
"""


class Value(NamedTuple):
    path: str
    default: str
    meaning: str


def page() -> str:
    text = (CHART / "values.yaml").read_text()
    schema = json.loads((CHART / "values.schema.json").read_text())
    parts = [HEADER + INTRODUCTION]
    for title, values in topics(text):
        parts.append(f"## {title}\n\n| value | default | may be | meaning |\n|---|---|---|---|")
        parts.extend(f"| `{one.path}` | {code(one.default)} | {allowed(schema, one.path)} | {one.meaning} |" for one in values)
        parts.append("")
    return "\n".join(parts) + "\n" + THEIRS + "".join(f"| {keys} | {answer} |\n" for keys, answer in theirs())


def topics(text: str) -> Iterator[tuple[str, list[Value]]]:
    """The values below each ``## Title``. One without a comment means what the first of its name means."""
    lines = text.splitlines()
    titles = {number: line[3:] for number, line in enumerate(lines) if line.startswith("## ")}
    found: dict[str, list[Value]] = {title: [] for title in titles.values()}
    known: dict[str, str] = {}
    for line, value in _values(text, lines, yaml.compose(text), ""):
        meaning = value.meaning or known.get(value.path.rpartition(".")[2], "")
        known.setdefault(value.path.rpartition(".")[2], meaning)
        found[titles[max(number for number in titles if number < line)]].append(value._replace(meaning=meaning))
    yield from found.items()


def _values(text: str, lines: list[str], node: Any, path: str) -> Iterator[tuple[int, Value]]:
    """Each value with its line. A section is one too if it has a comment."""
    for key, value in node.value:
        line, name = key.start_mark.line, f"{path}{key.value}"
        meaning = _comment(lines, line)
        if isinstance(value, yaml.MappingNode) and not value.flow_style:
            if meaning:
                yield line, Value(name, "", meaning)
            yield from _values(text, lines, value, f"{name}.")
        else:
            yield line, Value(name, text[value.start_mark.index : value.end_mark.index].strip(), meaning)


def _comment(lines: list[str], line: int) -> str:
    """What stands behind the key, or else in the lines before it; examples there are indented."""
    if found := re.search(r"\s# (.*)$", lines[line]):
        return markdown(found[1])
    above: list[str] = []
    while line and re.match(r" *# ", lines[line - 1]):
        line -= 1
        above.insert(0, lines[line].strip()[2:])
    return " ".join(re.sub(r"^  +(.*?)(?:  # (.*))?$", r"<br>`\1` \2", markdown(one)).strip() for one in above)


def markdown(comment: str) -> str:
    """*comment* with links to the pages that it names."""
    comment = re.sub(r"\bdocs/([\w-]+\.md)(#[\w-]+)?", r"[\1](\1\2)", comment)
    return re.sub(r"\bSECURITY\.md", "[SECURITY.md](../SECURITY.md)", comment).replace("|", "\\|")


def code(text: str) -> str:
    return f"`{text}`" if text not in ("", '""') else ""


def allowed(schema: Mapping[str, Any], path: str) -> str:
    """What the schema lets the value be."""
    for word in path.split("."):
        schema = schema.get("properties", {}).get(word, {})
    if words := [json.dumps(one).strip('"') for one in schema.get("enum", ()) if one not in ("", None)]:
        return ", ".join(f"`{word}`" for word in words)
    types = schema.get("type", [])
    names = {"boolean": "`true`, `false`", "integer": "number", "string": "text", "array": "list", "object": "section"}
    return ", ".join(names[one] for one in ([types] if isinstance(types, str) else types) if one != "null")


def theirs() -> list[tuple[str, str]]:
    """Keys of a section that have the same answer, and the answer."""
    found: dict[tuple[str, str], list[str]] = {}
    for section, key, answer in _answers(yaml.safe_load((CHART / "keys.yaml").read_text()), ""):
        found.setdefault((section, answer), []).append(f"`{section}{key}`")
    return [(", ".join(keys), answer) for (_, answer), keys in found.items()]


def _answers(keys: Mapping[str, Any], section: str) -> Iterator[tuple[str, str, str]]:
    for key, answer in keys.items():
        if answer == "idle":
            yield section, key, "no effect | any value"
        elif isinstance(answer, dict) and "idle" in answer:
            yield section, key, f"no effect: {answer['idle']} | any value"
        elif isinstance(answer, dict) and ("use" in answer or "only" in answer):
            yield section, key, _answer(answer)
        elif isinstance(answer, dict):
            yield from _answers(answer, f"{section}{key}.")


def _answer(answer: Mapping[str, Any]) -> str:
    stays = answer.get("only") or ("" if answer.get("only") is not False else False)
    default = "its default" if isinstance(stays, dict) else code(json.dumps(stays).strip('"'))
    here = f"use `{answer['use']}`" if "use" in answer else answer.get("else", "not served yet").replace("|", "\\|")
    return f"{here} | {default}"
