"""Packages beside the image's: the image's own versions count, and what does not fit them is said."""

from __future__ import annotations

import asyncio
import importlib
import os
import shutil
import site
import sys
from collections.abc import Iterator
from importlib.metadata import distribution, version
from pathlib import Path

import pytest

from ovnloom.agent.desired.packages import load_usable
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.config import Config
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")  # these tests use older names
EXAMPLE = Path(__file__).parents[1] / "compat" / "package"
SEARCH_PATH = Path(__file__).parents[2] / "deploy" / "image" / "ovnloom-src.pth"
ENABLED = Config(plugins=("vpc", "subnet", "node", "rate-limit"))


@pytest.fixture
def folder(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[Path]:
    """Where the package `limits` will be, as in a pod: Python searches it after its own packages."""
    found = tmp_path / "limits"
    monkeypatch.setenv(packages.VARIABLE, str(found))
    monkeypatch.setattr(sys, "path", list(sys.path))
    site.addpackage(str(SEARCH_PATH.parent), SEARCH_PATH.name, set())
    assert sys.path[-1] == str(found)
    os.mkfifo(tmp_path / packages.ARRIVALS)
    yield found
    for name in [name for name in sys.modules if name.startswith("example_limits")]:
        del sys.modules[name]


def arrive(folder: Path, *requirements: str) -> None:
    shutil.copytree(EXAMPLE, folder)
    metadata = next(folder.glob("*.dist-info")) / "METADATA"
    metadata.write_text(metadata.read_text() + "".join(f"Requires-Dist: {line}\n" for line in requirements))
    importlib.invalidate_caches()


def bring(folder: Path, name: str, number: str) -> None:
    info = folder / f"{name}-{number}.dist-info"
    info.mkdir()
    (info / "METADATA").write_text(f"Metadata-Version: 2.1\nName: {name}\nVersion: {number}\nRequires-Dist: nowhere>1\n")
    importlib.invalidate_caches()


def test_a_package_that_fits_is_loaded(folder: Path) -> None:
    arrive(folder, "ovnloom", "pydantic>=2", 'nowhere; python_version < "3"', 'nowhere; extra == "dev"')
    assert "rate-limit" in load(CONTROLLER, ENABLED).enabled
    plugins, left_out = load_usable(ENABLED)
    assert "rate-limit" in plugins.enabled and not left_out


def test_what_does_not_fit_is_refused_by_the_controller_and_left_out_on_nodes(folder: Path) -> None:
    arrive(folder, "pydantic<2", "brought", "nowhere-else")
    bring(folder, "brought", "1.0")
    bring(folder, "pydantic", "1.0")  # takes the place of nothing
    assert version("pydantic") != "1.0"
    with pytest.raises(ConfigError) as caught:
        load(CONTROLLER, ENABLED)
    assert [problem.partition(":")[0] for problem in caught.value.problems] == [
        f"package example-limits 1.0 needs pydantic<2, but pydantic {version('pydantic')} is part of ovnloom",
        "package brought 1.0 needs nowhere>1, which is not installed",
        "package example-limits 1.0 needs nowhere-else, which is not installed",
    ]
    plugins, left_out = load_usable(ENABLED)
    assert plugins.enabled == {"subnet", "node"} and left_out == caught.value.problems


def test_a_node_does_without_a_package_that_is_not_there(folder: Path) -> None:
    plugins, left_out = load_usable(ENABLED)
    assert plugins.enabled == {"subnet", "node"}
    assert left_out[0] == "package limits has not been copied yet; the container package-limits of this pod says why"
    with pytest.raises(ConfigError):
        load_usable(Config(plugins=("subnet", {"node": {"nonsense": 1}}, "rate-limit")))


def test_no_package_takes_the_place_of_a_plugin_of_ovnloom(folder: Path) -> None:
    arrive(folder)
    entries = next(folder.glob("*.dist-info")) / "entry_points.txt"
    entries.write_text(entries.read_text().replace("rate-limit", "subnet"))
    with pytest.raises(
        ConfigError, match=r"subnet is the name of two plugins, ovnloom.plugins.subnet.plugin:SubnetPlugin and example_limits"
    ):
        load(CONTROLLER, Config(plugins=("vpc", "subnet", "node")))
    plugins, left_out = load_usable(Config(plugins=("vpc", "subnet", "node")))
    assert [type(plugin).__module__ for plugin in plugins.plugins] == ["ovnloom.plugins.subnet.agent", "ovnloom.plugins.node.agent"]
    assert not left_out


@pytest.mark.parametrize(
    ("code", "words"),
    [
        ("assert False, 'too old'", "plugins: rate-limit cannot be used: AssertionError: too old"),
        ("raise OSError('no folder')", "plugins: rate-limit (example_limits.agent:RateLimitAgent) cannot be imported: OSError: no folder"),
        ("RateLimitAgent.__init__ = lambda self, *_: 1 / 0", "plugins: rate-limit cannot start: ZeroDivisionError: division by zero"),
        ("RateLimitAgent.name = 'subnet'", "plugins: subnet is what two plugins call themselves: one needs another name"),
    ],
)
def test_a_node_does_without_a_plugin_that_breaks(folder: Path, code: str, words: str) -> None:
    arrive(folder)
    with (folder / "example_limits" / "agent.py").open("a") as module:
        module.write(f"\n{code}\n")
    plugins, left_out = load_usable(ENABLED)
    assert plugins.enabled == {"subnet", "node"} and left_out == [words]


def test_without_packages_a_wrong_name_is_an_error_as_ever() -> None:
    with pytest.raises(ConfigError):
        load_usable(ENABLED)


async def test_who_waits_hears_of_the_package(folder: Path) -> None:
    waiting = asyncio.create_task(packages.arrival(packages.present()))
    await asyncio.sleep(0)
    assert not waiting.done()
    arrive(folder)
    (folder.parent / packages.ARRIVALS).open("w").close()
    await asyncio.wait_for(waiting, 20)
    await asyncio.wait_for(packages.complete(60), 20)
    assert packages.present() == {folder} and not packages.missing()
    assert packages.brought(distribution("example-limits"))


async def test_a_package_that_comes_late_can_be_imported(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Python remembers that a folder was not there when it looked for something else."""
    folder = tmp_path / "late"
    monkeypatch.setenv(packages.VARIABLE, str(folder))
    monkeypatch.setattr(sys, "path", [*sys.path, str(folder)])
    with pytest.raises(ModuleNotFoundError):
        importlib.import_module("came_late")
    folder.mkdir()
    (folder / "came_late.py").write_text("")
    await packages.complete(5)
    assert importlib.import_module("came_late")
