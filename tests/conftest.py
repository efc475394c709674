"""For all tests. Generated examples may take as long as they like: the machine may be busy with something else."""

from __future__ import annotations

import gc
import os
from collections.abc import Iterator
from pathlib import Path

import pytest
import structlog
import yaml
from hypothesis.configuration import set_hypothesis_home_dir

from ovnloom.sdk.internal.ovn import reserved
from tests import generated
from tests.thorough import FULL

if "OVNLOOM_CACHE" in os.environ:  # what Hypothesis finds out about Unicode and the product's constants takes each process seconds
    set_hypothesis_home_dir(Path(os.environ["OVNLOOM_CACHE"]).expanduser() / "hypothesis")
generated.load_profile()
PLAIN = structlog.dev.ConsoleRenderer(colors=False, exception_formatter=structlog.dev.plain_traceback)  # rich is slow with exceptions
structlog.configure(processors=[*structlog.get_config()["processors"][:-1], PLAIN])
# Folders whose tests run one after the other: they share an API server, whose start takes more than most of them.
TOGETHER = {"tests/chaos", *(f"tests/functional/{name}" for name in ("controller", "kube", "plan"))}
# Files that run after another one in its process, because they share its API server.
FOLLOWING = {f"tests/packaging/test_{name}.py": "tests/packaging/test_certificates.py" for name in ("cleanup", "leader")}
# Or because they take the same network card of the nodes.
FOLLOWING |= {
    f"tests/e2e/test_{name}.py": "tests/e2e/test_vlans.py" for name in ("egress_gateway", "nat_gateway", "outside", "vpc_services")
}
# Begun first where there are several processes: none is left with one of these at the end.
LONGEST = (
    *("tests/functional/page/test_large.py", "tests/chaos", "tests/functional/kube", "tests/functional/speaker/test_speaker.py"),
    *("tests/functional/nat/test_ways.py", "tests/functional/controller", "tests/functional/plan", "tests/packaging/test_install.py"),
    *("tests/agent/test_on_a_node.py", "tests/agent/test_uplinks.py", "tests/functional/explain/test_faults.py"),
    *(f"tests/packaging/test_{name}.py" for name in ("handover", "start_ovs", "start_db", "certificates", "chart_values", "chart")),
    *("tests/conventions/test_plugins.py", "tests/plugins/test_linear_cost.py", "tests/plugins/test_limits.py"),
    *(f"tests/e2e/test_{name}.py" for name in ("flows_and_page", "trace", "connectivity", "kubectl_ko", "pods", "pools")),
)
WITH_TOOLS = {Path(__file__).parent / name for name in ("packaging", "cni")}
IN_GUEST = os.environ.get("OVNLOOM_TEST_DATAPATH") == "system"  # of ./loom test kernel
GARBAGE_AFTER = 50_000  # new objects. With Python's own 700 it searches for garbage a tenth of the time
gc.set_threshold(GARBAGE_AFTER)
yaml.SafeLoader = yaml.CSafeLoader  # type: ignore[misc,assignment]  # `yaml.safe_load` reads the same, ten times as fast


class Folder(pytest.Package):
    """A package without ``__init__.py``. In a plain folder, a fixture with the scope ``package`` would last until pytest ends."""

    def setup(self) -> None:
        """There is nothing to import."""


def pytest_collect_directory(path: Path, parent: pytest.Collector) -> pytest.Collector | None:
    return None if (path / "__init__.py").exists() else Folder.from_parent(parent, path=path)


def pytest_configure(config: pytest.Config) -> None:
    config.addinivalue_line("markers", "on_demand: runs only with OVNLOOM_TESTS=full")
    config.addinivalue_line("markers", "changes_nodes: on a cluster; stops nothing, but gives the nodes a bridge or a daemon")


@pytest.hookimpl(tryfirst=True)  # before -m chooses
def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    """Which tests run, and which stay in one process where there are several: those of a file, and those of ``TOGETHER``."""
    marks = [mark for mark, wanted in (("on_demand", FULL), ("kernel", IN_GUEST)) if not wanted]
    if left_out := [item for item in items if any(map(item.get_closest_marker, marks))]:
        config.hook.pytest_deselected(items=left_out)
        items[:] = [item for item in items if item not in left_out]
    groups: dict[Path, str] = {}
    for item in items:
        if item.path not in groups:
            file = item.path.relative_to(item.config.rootpath)
            folder = str(file.parent)
            groups[item.path] = folder if folder in TOGETHER else FOLLOWING.get(str(file), str(file))
        if item.path.parent in WITH_TOOLS:
            item.add_marker(pytest.mark.tools)
        item.add_marker(pytest.mark.xdist_group(groups[item.path]))
    if "PYTEST_XDIST_WORKER" in os.environ:
        places = {group: place for place, group in enumerate(LONGEST)}
        items.sort(key=lambda item: places.get(groups[item.path], len(places)))


def pytest_collection_finish() -> None:
    """What is imported and collected stays until the end: nobody needs to search it for garbage again and again."""
    gc.freeze()


@pytest.fixture(autouse=True)
def own_priorities(monkeypatch: pytest.MonkeyPatch) -> None:
    """What the plugin of an example reserves is free for that of the next one."""
    monkeypatch.setattr(reserved, "_reserved", dict(reserved._reserved))


@pytest.fixture(autouse=True)
def own_logging() -> Iterator[None]:
    """A command that a test runs in this process says what is logged; the next test must not be deaf for it."""
    before = structlog.get_config()
    yield
    structlog.configure(**before)
