"""Python's dependencies: the lock fits pyproject.toml, and the lower bounds are true."""

from __future__ import annotations

import os
import re
import sys
import tomllib
from pathlib import Path

import pytest
from packaging.requirements import Requirement
from packaging.utils import canonicalize_name

from ovnloom.sandbox.command import run
from ovnloom.sandbox.paths import CHECKOUT

PROJECT = tomllib.loads((CHECKOUT / "pyproject.toml").read_text())["project"]
TEST_TOOLS = ("hypothesis", "py-rattler", "pytest", "pytest-asyncio", "pytest-xdist")


def locked(file: str) -> dict[str, str]:
    return dict(re.findall(r"^([\w.-]+)==(\S+).*\\\n +--hash=sha256:", (CHECKOUT / file).read_text(), re.MULTILINE))


LOCKED = locked("sandbox/locks/dev.txt")


def test_the_image_has_the_versions_that_are_tested() -> None:
    of_image = locked("deploy/image/python.txt")
    for subset in (of_image, locked("sandbox/locks/cluster.txt"), locked("sandbox/locks/guest.txt")):
        assert subset.items() <= LOCKED.items()
    assert {canonicalize_name(Requirement(text).name) for text in PROJECT["dependencies"]} <= of_image.keys()


def test_the_site_is_rendered_by_the_versions_that_are_tested() -> None:
    of_site = locked("sandbox/locks/manual.txt")
    assert "zensical" in of_site.keys() - LOCKED.keys()
    for name in ("markdown-it-py", "pygments"):  # the tests have them through rich
        assert of_site[name] == LOCKED[name], "run deploy/lock.sh"


def test_each_dependency_is_locked_within_its_bounds() -> None:
    extras = PROJECT["optional-dependencies"]
    for requirement in map(Requirement, (*PROJECT["dependencies"], *extras["sandbox"], *extras["dev"])):
        if requirement.name != "ovnloom":
            version = LOCKED.get(canonicalize_name(requirement.name))
            assert version and version in requirement.specifier, f"{requirement}: renew the lock (CONTRIBUTING.md)"


def lowest(requirement: Requirement) -> str:
    [bound] = (specifier.version for specifier in requirement.specifier if specifier.operator == ">=")
    return f"{requirement.name}=={bound}"


@pytest.mark.on_demand
@pytest.mark.ovn
def test_the_product_works_with_the_lowest_versions(tmp_path: Path) -> None:
    python = tmp_path / "bin/python"
    run([sys.executable, "-m", "venv", tmp_path])
    oldest = [lowest(Requirement(text)) for text in PROJECT["dependencies"]]
    tools = [f"{name}=={LOCKED[name]}" for name in TEST_TOOLS]
    run([python, "-m", "pip", "install", *oldest, *tools, "--editable", CHECKOUT])
    tests = ("tests/core", "tests/cli", "tests/plugins/subnet", "tests/functional/ovn", "tests/functional/controller")
    variables = {"OVNLOOM_TESTS": "", "PATH": f"{python.parent}:{os.environ['PATH']}"}
    run([python, "-m", "pytest", "--numprocesses=2", "--dist=loadgroup", *tests], cwd=CHECKOUT, env=variables)
