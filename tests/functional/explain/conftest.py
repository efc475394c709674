from __future__ import annotations

import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.chaos.process import zygote
from tests.functional.apiserver import running
from tests.functional.explain.cluster import Cluster
from tests.functional.ovn_server import DATABASES, programs

HERE = Path(__file__).parent
BROKEN = """
from ovnloom.core.hooks import hookimpl
from ovnloom.core.plugin_host.plugins import Plugin


class Broken(Plugin):
    name = "broken"

    @hookimpl
    def desired_state(self, obj):
        if obj.metadata.labels.get("break"):
            raise TypeError("no such thing")
        return ()
"""


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if item.path.parent == HERE:
            item.add_marker(pytest.mark.kube)
            item.add_marker(pytest.mark.ovn)


@pytest.fixture(scope="module")
def configuration(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Path]:
    """The default one, and a third party's plugin that fails on what is labelled ``break``. It is installed while the fixture lives."""
    folder = tmp_path_factory.mktemp("third-party")
    info = folder / "broken-1.dist-info"
    info.mkdir()
    (folder / "broken_plugin.py").write_text(BROKEN)
    (info / "METADATA").write_text("Metadata-Version: 2.1\nName: broken\nVersion: 1\n")
    (info / "entry_points.txt").write_text("[ovnloom.plugins]\nbroken = broken_plugin:Broken\n")
    config = folder / "ovnloom.yaml"
    config.write_text("plugins: [vpc, subnet, node, service, acl, broken]\n")
    with pytest.MonkeyPatch.context() as patch:
        patch.syspath_prepend(str(folder))
        patch.setenv("PYTHONPATH", str(folder), prepend=":")
        yield config
    sys.modules.pop("broken_plugin", None)


@pytest.fixture(scope="module")
def cluster(configuration: Path) -> Iterator[Cluster]:
    """One for the tests of a module: each mends what it broke."""
    for api in running():
        with programs() as ovn, zygote(ovn.home) as commands:
            for name in DATABASES:
                ovn.create(name, name)
                ovn.serve(name)
            cluster = Cluster(api, ovn, commands, configuration)
            try:
                cluster.up()
                yield cluster
            finally:
                cluster.down()
