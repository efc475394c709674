"""Names, parameters and members that plugins written for a release use: all there, and what came since may be left out."""

from __future__ import annotations

import re
import subprocess
import sys
from importlib import import_module
from pathlib import Path

import pytest

from ovnloom.core.testing import cluster_with, pod
from ovnloom.core.view import View
from ovnloom.sdk.selectors import selector_set, wanted
from tests.compat import snapshot
from tests.compat.surface import as_of_today

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")  # these tests use older names
HERE = Path(__file__).parent
RELEASES = sorted(file.parent for file in HERE.glob("*/sdk.golden"))


def split(line: str) -> tuple[str, list[str], set[str]]:
    """The name, the parameters that may be given by place, and those that may not."""
    found = re.fullmatch(r"([^(]+)(?:\((.*)\))?", line)
    assert found, line
    before, _, after = (found[2] or "").partition("*")
    return found[1], [word for word in before.split(", ") if word], {word for word in after.split(", ") if word}


def broken(old: str, new: str | None) -> str:
    """Why a caller who knows *old* does not get on with *new*; empty: they do."""
    if new is None:
        return "is gone"
    (_, places, names), (_, now, by_name) = split(old), split(new)
    known = {word.rstrip("?") for word in (*places, *names)}
    if [word.rstrip("?") for word in now[: len(places)]] != [word.rstrip("?") for word in places]:
        return "has other parameters, or in another order"
    if lost := {word.rstrip("?") for word in names} - {word.rstrip("?") for word in (*now, *by_name)}:
        return f"does not know {', '.join(sorted(lost))} any more"
    optional = {word.rstrip("?") for word in (*now, *by_name) if word.endswith("?")}
    if lost := {word.rstrip("?") for word in (*places, *names) if word.endswith("?")} - optional:
        return f"needs {', '.join(sorted(lost))} now"
    if more := {word for word in (*now, *by_name) if not word.endswith("?")} - known:
        return f"needs {', '.join(sorted(more))}, which nobody gave before"
    return ""


@pytest.mark.parametrize("part", ["commands", "values", "crds"])
@pytest.mark.parametrize("release", RELEASES)
def test_what_users_write_is_still_taken(release: Path, part: str) -> None:
    assert not set((release / f"{part}.golden").read_text().splitlines()) - set(getattr(snapshot, part)())


def test_modules_can_still_be_imported() -> None:
    assert all(import_module(f"ovnloom.{name}") for release in RELEASES for name in (release / "modules.golden").read_text().split())


@pytest.mark.parametrize(
    ("package", "golden"), [("ovnloom.core", HERE / "surface.golden"), *(("ovnloom", release / "sdk.golden") for release in RELEASES)]
)
def test_what_plugins_use_is_there_and_is_used_in_the_same_way(package: str, golden: Path) -> None:
    old = golden.read_text().splitlines()
    now = {split(line)[0]: line for line in as_of_today(package, old)}
    assert len(old) > 400
    wrong = [f"{line}: {why}" for line in old if (why := broken(line, now.get(split(line)[0])))]
    assert not wrong, "\n".join(wrong)


@pytest.mark.parametrize(
    ("old", "new", "why"),
    [
        ("m f(a, b?)", "m f(a, b?, c?, *, d?)", ""),
        ("m f(a, b?)", None, "is gone"),
        ("m f(a, b?)", "m f(b?, a)", "another order"),
        ("m f(a, b?)", "m f(a, b)", "needs b now"),
        ("m f(a)", "m f(a, b)", "needs b, which nobody gave before"),
        ("m f(a, *, k?)", "m f(a)", "does not know k"),
        ("m f(a, *, k?)", "m f(a, k?)", ""),
    ],
)
def test_what_counts_as_broken(old: str, new: str | None, why: str) -> None:
    assert why in broken(old, new) and bool(why) == bool(broken(old, new))


def test_a_subnet_is_also_given_as_the_older_parameter_pool() -> None:
    cluster = cluster_with()
    cluster.apply(pod("web"))
    view = View(cluster.caches, cluster.engine.ipam)
    usage = view.usage(pool="ovn-default")
    assert usage and usage.v4_using == 1 and usage == view.usage("ovn-default") == view.usage(subnet="ovn-default")
    assert view.pool_in_use(pool="ovn-default") and not view.pool_in_use(pool="other")


def test_selector_sets_are_made_by_the_older_name_too() -> None:
    assert wanted("Address_Set", "shop", None, None) == selector_set("Address_Set", "shop", None, None)


def test_each_module_of_the_sdk_can_be_the_first_import() -> None:
    """Its lazy names hide an import cycle from the linter."""
    script = """import sys
for name in sys.argv[1:]:
    __import__(f"ovnloom.{name}")
    for loaded in [one for one in sys.modules if one.startswith("ovnloom.sdk")]:
        del sys.modules[loaded]
"""
    subprocess.run([sys.executable, "-c", script, *snapshot.modules()], check=True)
