"""The page ``annotations.md``, from ``annotations.yaml``."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

import yaml
from kind_reference import plugin_link

SOURCE = Path(__file__).with_name("annotations.yaml")
HEADER = "<!-- Written by docs/generate.py from docs/annotations.yaml: change it there. -->\n\n"
INTRODUCTION = """# Annotations and labels

This page lists every annotation and label that ovnloom defines or shares with Kube-OVN. Keys are annotations unless they are marked as
labels. Values are strings, so quote `"true"` and numbers. Lists are separated by commas. An unknown annotation that starts with
`ovn.kubernetes.io/` gets a [warning](webhook.md).

For a workload, put the annotations of its Pods into the Pod template. For a [secondary interface](attachments.md), most of them take its
provider in place of `ovn`: `storage.default.ovn.kubernetes.io/ip_address`.
"""
YOU, NOBODY = "you", "nobody"
WRITERS = (YOU, "controller", "agent", "ovn-central", "chart", "migrate", NOBODY)


class Entry(NamedTuple):
    """What a key means on the objects *on*. ``annotations.yaml`` explains the rest."""

    on: str
    key: str
    is_label: bool
    by: str
    plugin: str
    meaning: str


def entries() -> list[Entry]:
    """Reads ``annotations.yaml``. Raises ``ValueError`` for an entry that lacks a part."""
    found = []
    for objects, keys in yaml.safe_load(SOURCE.read_text()).items():
        for name, (by, plugin, meaning) in keys.items():
            if by not in WRITERS:
                raise ValueError(f"{SOURCE.name}: {name}: the writer {by!r} is unknown; choose from {', '.join(WRITERS)}")
            found.append(Entry(objects, name.removeprefix("label "), name.startswith("label "), by, plugin or "", meaning))
    return found


def _tables(chosen: Sequence[Entry], heading: str, *, with_writer: bool = False) -> Iterator[str]:
    """Yields a section for each kind of object. *heading* has ``{}`` in its place."""
    columns = ["key", "meaning", "written by", "plugin"] if with_writer else ["key", "meaning", "plugin"]
    for objects in dict.fromkeys(entry.on for entry in chosen):
        rows = [_row(entry, columns) for entry in chosen if entry.on == objects]
        yield f"### {heading.format(objects)}"
        yield "\n".join([f"| {' | '.join(columns)} |", "|---" * len(columns) + "|", *rows])


def _row(entry: Entry, columns: Sequence[str]) -> str:
    cells = {
        "key": f"`{entry.key}`" + (" (label)" if entry.is_label else ""),
        "on": entry.on,
        "meaning": entry.meaning,
        "written by": entry.by,
        "plugin": plugin_link(entry.plugin) if entry.plugin else "",
    }
    return f"| {' | '.join(cells[column] for column in columns)} |"


def page() -> str:
    every = entries()
    ignored = [_row(entry, ("key", "on", "meaning")) for entry in every if entry.by == NOBODY]
    parts = [
        "## What you set",
        *_tables([entry for entry in every if entry.by == YOU], "On {}"),
        "## What ovnloom writes",
        "You can read these, but do not change them or keep them in Git. `migrate` stands for the commands of a [takeover](takeover.md).",
        *_tables([entry for entry in every if entry.by not in (YOU, NOBODY)], "Written on {}", with_writer=True),
        "## Keys of Kube-OVN without effect",
        "\n".join(["| key | on | note |", "|---|---|---|", *ignored]),
    ]
    return HEADER + INTRODUCTION + "\n" + "\n\n".join(parts) + "\n"
