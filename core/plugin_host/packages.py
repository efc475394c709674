"""Packages of plugins that are copied into a pod (docs/packages.md), each into a folder of its own.

``OVNLOOM_PACKAGES`` lists the folders. Python searches them after its own, so the image's version of a module wins.
"""

from __future__ import annotations

import asyncio
import importlib
import os
import sys
from collections.abc import Iterable, Iterator
from contextlib import suppress
from importlib.metadata import Distribution, EntryPoint, PackageNotFoundError, distribution
from pathlib import Path

VARIABLE = "OVNLOOM_PACKAGES"
ARRIVALS = ".arrivals"  # a named pipe beside the folders; it is opened and closed when a package was copied


def folders() -> list[Path]:
    """Where packages are, or will be once they are copied."""
    return [Path(folder) for folder in os.environ.get(VARIABLE, "").split(":") if folder]


def present() -> frozenset[Path]:
    """The folders that exist. A folder appears only when it is complete."""
    return frozenset(folder for folder in folders() if folder.is_dir())


def missing() -> list[str]:
    """A message for each package that is not there yet."""
    there = present()
    return [
        f"package {folder.name} has not been copied yet; the container package-{folder.name} of this pod says why"
        for folder in folders()
        if folder not in there
    ]


def brought(package: Distribution) -> bool:
    """Whether *package* is in one of the folders."""
    return Path(str(package.locate_file(""))) in folders()


def brought_class(class_: type) -> bool:
    """Whether the module of *class_* is in one of the folders."""
    file = getattr(sys.modules.get(class_.__module__), "__file__", None)
    return file is not None and not set(folders()).isdisjoint(Path(file).parents)


def first_of_each_name(entries: Iterable[EntryPoint]) -> dict[str, EntryPoint]:
    """The first entry point of each name. Those of the image come first, so no package can replace a plugin of ovnloom."""
    by_name: dict[str, EntryPoint] = {}
    for entry in entries:
        by_name.setdefault(entry.name, entry)
    return by_name


def unmet(package: Distribution, _asked: set[str] | None = None) -> Iterator[str]:
    """A message for each requirement of *package*, and of its dependencies, that is not installed in a suitable version."""
    asked = set() if _asked is None else _asked
    if package.name in asked or not brought(package):
        return  # the image's own packages are checked by pip
    from packaging.requirements import InvalidRequirement, Requirement  # late: most processes have no packages

    asked.add(package.name)
    who = f"package {package.name} {package.version}"
    for line in package.requires or ():
        try:
            wanted = Requirement(line)
        except InvalidRequirement:
            yield f"{who}: its requirement {line[:80]!r} cannot be read"
            continue
        if wanted.marker and not wanted.marker.evaluate({"extra": ""}):
            continue
        try:
            other = distribution(wanted.name)
        except PackageNotFoundError:
            yield f"{who} needs {wanted}, which is not installed: put it into the same image (pip wheel takes it along)"
            continue
        if not wanted.specifier.contains(other.version, prereleases=True):
            whose = "came with another package" if brought(other) else "is part of ovnloom"
            yield f"{who} needs {wanted}, but {other.name} {other.version} {whose}: take a version of {package.name} that works with it"
        yield from unmet(other, asked)


async def arrival(known: frozenset[Path]) -> None:
    """Returns when the packages that exist are others than *known*."""
    loop, pipe = asyncio.get_running_loop(), folders()[0].parent / ARRIVALS
    if not pipe.exists():  # outside of the chart's pods nobody brings any
        await asyncio.Event().wait()
    while True:
        reader = os.open(pipe, os.O_RDONLY | os.O_NONBLOCK)  # before ``present``, so that no package is missed
        try:
            if present() != known:
                return
            opened = asyncio.Event()
            loop.add_reader(reader, opened.set)
            await opened.wait()
        finally:
            loop.remove_reader(reader)
            os.close(reader)


async def complete(patience: float) -> None:
    """Returns when all packages are there, at the latest after *patience* seconds."""
    with suppress(TimeoutError):
        async with asyncio.timeout(patience):
            while len(there := present()) < len(folders()):
                await arrival(there)
    importlib.invalidate_caches()  # an earlier import may have cached that the folder does not exist
