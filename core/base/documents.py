"""Reads files in UTF-8, or another encoding with a byte order mark, and the YAML or JSON documents in them as ``kubectl`` does.

An error is one message without the file's name.
"""

from __future__ import annotations

import codecs
import json
import re
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import yaml

_MARKS = (  # byte order marks, the longer first, because one begins with another
    (codecs.BOM_UTF32_LE, "utf-32"),
    (codecs.BOM_UTF32_BE, "utf-32"),
    (codecs.BOM_UTF8, "utf-8-sig"),
    (codecs.BOM_UTF16_LE, "utf-16"),
    (codecs.BOM_UTF16_BE, "utf-16"),
)
_SPACES = " \t\r\n\ufeff"


class BadDocument(ValueError):
    """A message for the author of the file."""

    def about(self, file: object) -> str:
        """With the file's name before it: ``web.yaml, line 3: …``."""
        return f"{file}{', ' if str(self).startswith('line ') else ': '}{self}"


def read(path: Path) -> str:
    """The text of a file. Raises ``BadDocument``, also if there is no such file."""
    try:
        return text(path.read_bytes())
    except OSError as error:
        raise BadDocument(error.strerror or str(error)) from error


def text(data: bytes) -> str:
    """UTF-8, or what the mark at the beginning says. The locale does not count. Raises ``BadDocument``."""
    encoding = next((name for mark, name in _MARKS if data.startswith(mark)), "utf-8")
    try:
        decoded = data.decode(encoding)
    except UnicodeDecodeError as error:
        if encoding == "utf-8" and b"\0" not in data[:4096]:
            line, byte = data.count(b"\n", 0, error.start) + 1, data[error.start]
            raise BadDocument(f"line {line}: byte 0x{byte:02x} is not UTF-8; save the file as UTF-8") from error
        decoded = "\0"
    if "\0" in decoded:
        if len(data) % 2 == 0 and 0 in data[:2] and data[:4].count(0) == 2:
            raise BadDocument("looks like UTF-16 without the mark that says so; save the file as UTF-8")
        raise BadDocument("is no text; give YAML or JSON")
    return decoded


def documents(content: str) -> Iterator[Any]:
    """Each document of YAML, or of JSON one after the other; an empty one is ``None``. Raises ``BadDocument`` at the first fault."""
    try:
        if content.lstrip(_SPACES).startswith("{") and (parsed := _json(content)) is not None:
            yield from parsed
        else:
            budget = iter(range(1, 100_000 + 2 * len(content)))  # of values
            for document in yaml.load_all(content, Loader=_Loader):  # a safe one
                yield _keys_as_text(document, budget)
    except yaml.YAMLError as error:
        raise BadDocument(_why(content, error)) from error
    except (ValueError, RecursionError) as error:  # a value that is none of the type its tag names; a thousand brackets
        raise BadDocument(f"not YAML: {'nested too deeply' if isinstance(error, RecursionError) else error}") from error


def _json(content: str) -> list[Any] | None:
    """The documents, unless it is YAML that begins with a brace."""
    decoder, parsed, at = json.JSONDecoder(), [], 0
    while at < len(content):
        if content[at] in _SPACES:
            at += 4 if content.startswith("\n---\n", at) else 1  # `kubectl ko` joins files so
            continue
        try:
            document, at = decoder.raw_decode(content, at)
        except json.JSONDecodeError:
            return None
        parsed.append(document)
    return parsed


def _why(content: str, error: yaml.YAMLError) -> str:
    mark, problem = getattr(error, "problem_mark", None), getattr(error, "problem", None) or getattr(error, "reason", None) or error
    if mark is None:
        return f"not YAML: {problem}"
    lines = content.splitlines()
    number = max(1, min(mark.line + 1, len(lines)))  # what is missing at the end is missing behind the last line
    if re.match(r" *\t", lines[number - 1]):
        problem = "it is indented with a tab; write spaces"
    elif spaced := [at for at in (number - 1, number) if at and re.search("[:-]\u00a0", lines[at - 1])]:
        number, problem = spaced[0], "a no-break space is behind its ':' or '-'; write a plain one"
    return f"line {number}: not YAML: {problem}"


def _keys_as_text(value: Any, budget: Iterator[int]) -> Any:
    """JSON has no other keys, so ``kubectl`` makes text of ``8080:`` and ``on:``."""
    if not next(budget, 0):
        raise ValueError("its aliases repeat too much")
    if isinstance(value, dict):
        return {_key(name): _keys_as_text(inner, budget) for name, inner in value.items()}
    return [_keys_as_text(inner, budget) for inner in value] if isinstance(value, list) else value


def _key(name: Any) -> str:
    return name if isinstance(name, str) else json.dumps(name, default=str)


class _Loader(getattr(yaml, "CSafeLoader", yaml.SafeLoader)):  # type: ignore[misc]  # the parser that kubectl's came from: it takes tabs between words
    """Dates and numbers with colons stay text, as for ``kubectl``: ``10:16:20:30:40:50`` is a MAC."""


_TIMESTAMP, _INT = "tag:yaml.org,2002:timestamp", "tag:yaml.org,2002:int"
_WHOLE = re.compile(r"[-+]?(0b[01_]+|0x[0-9a-fA-F_]+|0[0-7_]+|0|[1-9][0-9_]*)$")
_Loader.yaml_implicit_resolvers = {
    first: [(tag, _WHOLE if tag == _INT else pattern) for tag, pattern in resolvers if tag != _TIMESTAMP]
    for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
}
