"""One bed for all of these tests: the one that runs under the name $OVNLOOM_BED (default: loom)."""

from __future__ import annotations

import json
import os
import re
from collections.abc import Callable, Generator, Iterator
from pathlib import Path
from uuid import uuid4

import pytest

from ovnloom.sandbox.paths import default_cache
from ovnloom.sandbox.plan import Plan, load_plan
from tests.e2e.cluster import Cluster, namespace_spec
from tests.e2e.multus import install_kind
from tests.e2e.paths.site import wait_for_removal
from tests.thorough import FULL

HERE = Path(__file__).parent
LONG = ["test_alerts.py", "test_many_vpcs.py", "test_on_the_wire.py", "test_outages.py"]  # each takes five to ten minutes
collect_ignore = [] if FULL else LONG
# Files whose tests stop nothing, change nothing of others, and do not mind if others come and go: they run side by side.
# A test of such a file that is different has the mark `alone`.
SIDE_BY_SIDE = {
    f"test_{name}.py"
    for name in (
        *("admin_policy", "bad_input", "cni", "connectivity", "connectivity_in_vpc", "domains", "image", "kubectl", "kubectl_ko"),
        *("listeners", "metallb_pools", "new_pods", "node_networks", "pods", "policy", "pools", "reach", "services", "subnets", "tenants"),
        *("flows_and_page", "topology", "trace", "vpcs"),
    )
}
# Files whose tests stop nothing either, but give the nodes a bridge or a daemon, which those above would notice. They come after them.
CHANGING_NODES = {f"test_{name}.py" for name in ("egress_gateway", "nat_gateway", "outside", "speaker", "vlans", "vpc_services")}


def running_bed() -> Plan | None:
    saved = load_plan(default_cache(), os.environ.get("OVNLOOM_BED") or "loom")
    return saved[0] if saved and "code" in saved[1] else None


def pytest_addoption(parser: pytest.Parser) -> None:
    parser.addoption("--pictures", type=Path, metavar="FOLDER", help="keep the pictures of the dashboards and of the page there")
    parser.addoption("--others-ran", action="store_true", help="the tests that run side by side have run on this cluster before")


def pytest_collection_modifyitems(items: list[pytest.Item]) -> None:
    for item in items:
        if HERE in item.path.parents:
            item.add_marker(pytest.mark.e2e)
            if item.path.name in CHANGING_NODES:
                item.add_marker(pytest.mark.changes_nodes)
            elif item.path.name not in SIDE_BY_SIDE:
                item.add_marker(pytest.mark.alone)
    items.sort(key=lambda item: (item.path.parent == HERE / "paths", item.path == HERE / "test_rights.py"))  # the latter looks back


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item: pytest.Item) -> Generator[None, pytest.TestReport, pytest.TestReport]:
    """Leaves out the arguments of functions that failed: there may be a token in a command, and its message has the rest."""
    report = yield
    for traceback, *_ in getattr(report.longrepr, "chain", ()):
        for entry in traceback.reprentries:
            entry.reprfuncargs = None
    return report


def pytest_generate_tests(metafunc: pytest.Metafunc) -> None:
    """``family``: each address family that the bed has."""
    if "family" in metafunc.fixturenames:
        bed = running_bed()
        metafunc.parametrize("family", bed.versions if bed else ["4"])


@pytest.fixture(scope="session")
def cluster() -> Cluster:
    bed = running_bed()
    if bed is None:
        (pytest.fail if os.environ.get("CI_NO_SKIP") == "1" else pytest.skip)("no bed is up: ./loom up (its name in $OVNLOOM_BED)")
    found = Cluster(bed)
    found.steady()
    wait_for_removal(found)
    install_kind(found)
    return found


@pytest.fixture(scope="module", autouse=True)
def no_leftovers(request: pytest.FixtureRequest) -> Iterator[None]:
    """After a failure, deletes what the file's tests and fixtures created: its names would be taken at the second attempt."""
    failures = request.session.testsfailed
    yield
    if bed := running_bed():
        cluster = Cluster(bed)
        paths, cluster.api.created = cluster.api.created, []
        if request.session.testsfailed > failures:
            cluster.delete_leftovers(paths)


@pytest.fixture
def namespace(cluster: Cluster, request: pytest.FixtureRequest) -> Iterator[str]:
    """A namespace of the test's own; nobody waits for its end."""
    short = re.sub("[^a-z0-9]+", "-", request.node.name.removeprefix("test_").lower())[:30].strip("-")
    name = f"e2e-{short}-{uuid4().hex[:5]}"
    cluster.create(namespace_spec(name))
    yield name
    cluster.delete("namespace", name, wait=False)


@pytest.fixture
def own_subnet(cluster: Cluster) -> Iterator[Callable[[], str]]:
    """Names for Subnets that go with the test, after the pods of *namespace* have gone."""
    names: list[str] = []

    def name() -> str:
        names.append(f"e2e-{uuid4().hex[:8]}")
        return names[-1]

    yield name
    for each in names:
        cluster.delete("subnet", each, wait=False)


@pytest.fixture(scope="session")
def record(cluster: Cluster) -> Callable[[str, object], None]:
    """Keeps figures that are measured and not judged, in ``figures.json`` of the bed's folder."""
    file = cluster.plan.folder / "figures.json"

    def keep(name: str, figure: object) -> None:
        figures = json.loads(file.read_text()) if file.exists() else {}
        file.write_text(json.dumps(figures | {name: figure}, indent=1, sort_keys=True) + "\n")

    return keep
