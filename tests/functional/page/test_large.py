"""The page and the collector with 10,000 Pods: real programs without kubelets and switches, so the nodes' reports are made up.

It prints its figures (`-s`), and leaves screenshots in its temporary folder.
"""

from __future__ import annotations

import json
import os
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from pathlib import Path

import pytest

from ovnloom.plugins.flows.samples import Point, Sample
from ovnloom.sandbox.ready import until
from ovnloom.sdk.internal.rights import VALID_FOR
from ovnloom.sdk.testing import pod
from tests.bench.wire import process
from tests.browser import Tab, opened
from tests.functional.apiserver import NOBODY, ApiServer, running
from tests.functional.ovn_server import Ovn, ovn
from tests.functional.page.rig import AGGREGATION, KO, admit_tenant, prepare, send, served, started
from tests.functional.plan.rig import PATHS
from tests.plugins.acl.words import network_policy, node
from tests.plugins.service.words import endpoint, piece
from tests.plugins.underlay.objects import manifest

__all__ = ["ovn"]
pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]
TEAMS, APPS, REPLICAS, NODES = 100, 10, 10, 100
WHEN_DRAWN = """window.drawn = new Promise((resolve, reject) => {
  const painted = () => requestAnimationFrame(() => setTimeout(() => resolve(performance.now())));
  new MutationObserver(() => document.querySelector(".map svg") && painted()).observe(document, {childList: true, subtree: true});
  setTimeout(reject, 90000, "no map");
})"""


@pytest.fixture
def api() -> Iterator[ApiServer]:
    yield from running(*AGGREGATION)


def fill_team(api: ApiServer, team: int) -> None:
    name = api.namespace(f"team-{team}")
    for app in (f"app{number}" for number in range(APPS)):
        owner = {"apiVersion": "apps/v1", "kind": "ReplicaSet", "name": f"{app}-5d4f", "uid": f"{name}-{app}", "controller": True}
        for replica in range(REPLICAS):
            one = pod(f"{app}-5d4f-{replica}", name, f"n{(team + replica) % NODES}", labels={"app": app, "pod-template-hash": "5d4f"})
            one["metadata"]["ownerReferences"] = [owner]
            one["spec"]["containers"] = [{"name": "main", "image": "example.com/app", "ports": [{"containerPort": 8080}]}]
            api.request("POST", PATHS["Pod"].format(name), one)
            path, status = f"{PATHS['Pod'].format(name)}/{app}-5d4f-{replica}/status", {"status": {"phase": "Running"}}
            api.request("PATCH", path, status, content_type="application/merge-patch+json")
        api.request(
            "POST", PATHS["Service"].format(name), {"metadata": {"name": app}, "spec": {"selector": {"app": app}, "ports": [{"port": 80}]}}
        )
        api.request("POST", PATHS["EndpointSlice"].format(name), piece(endpoint("10.30.0.2"), of=app, namespace=name))
    api.request("POST", PATHS["NetworkPolicy"].format(name), network_policy("closed", name, podSelector={"matchLabels": {"app": "app9"}}))


def fill(api: ApiServer) -> None:
    for number in range(NODES):
        api.request("POST", PATHS["Node"], node(f"n{number}", f"192.0.2.{number + 1}"))
    for number in range(10):
        teams = [f"team-{team}" for team in range(number, TEAMS, 10)]
        api.request(
            "POST",
            PATHS["Subnet"],
            manifest("Subnet", f"net-{number}", cidrBlock=f"10.{30 + number}.0.0/{22 - number % 3}", namespaces=teams),
        )
    with ThreadPoolExecutor(4) as pool:
        list(pool.map(partial(fill_team, api), range(TEAMS)))
    until(
        lambda: len(json.loads(api.request("GET", "/apis/kubeovn.io/v1/ips"))["items"]) >= TEAMS * APPS * REPLICAS + NODES, "addresses", 600
    )
    admit_tenant(api, "team-7")


def report(api: ApiServer, datapath: int) -> None:
    """Each Pod asks two apps of its team, and the first app asks another team."""
    ips = {ip["metadata"]["name"]: ip["spec"] for ip in json.loads(api.request("GET", "/apis/kubeovn.io/v1/ips"))["items"]}
    by_node: dict[str, list[tuple[Sample, int]]] = {}
    for team, app, replica in ((team, app, replica) for team in range(TEAMS) for app in range(APPS) for replica in range(REPLICAS)):
        for other, target in ((team, min(app + 3, 8)), (team // 4 if app == 0 else team, (app + 1) % APPS)):
            source, to = ips[f"app{app}-5d4f-{replica}.team-{team}"], ips[f"app{target}-5d4f-{replica}.team-{other}"]
            point = Point.INGRESS_ACL if target == 9 else Point.ARRIVAL
            sample = Sample(point, datapath, source["ipAddress"], to["ipAddress"], 6, 8080, mac=to["macAddress"])
            by_node.setdefault(to["nodeName"], []).append((sample, TEAMS - team))
    send(api, by_node)


@contextmanager
def timed(what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"{what}: {time.monotonic() - began:.2f} s")


@dataclass
class Cost:
    """Of the commands that answer a question. *memory_mb* is without shared libraries, which the page has loaded already."""

    cpu_s: float = 0
    memory_mb: float = 0


def descendants(pid: int) -> list[int]:
    found = []
    for thread in Path(f"/proc/{pid}/task").iterdir():
        for child in map(int, (thread / "children").read_text().split()):
            found += [child, *descendants(child)]
    return found


def memory_of_commands(page: int) -> float:
    """Counts each command line once: until a forked process starts its program, it has its parent's memory."""
    by_command = {}
    with suppress(OSError, KeyError):  # one has ended meanwhile
        for pid in descendants(page):
            command = Path(f"/proc/{pid}/cmdline").read_text()
            by_command[command] = process(pid)["anon_mb"]
    return sum(by_command.values())


def cpu_of_commands(page: int) -> float:
    """Returns that of those which have ended: cutime and cstime of proc_pid_stat(5)."""
    fields = Path(f"/proc/{page}/stat").read_text().rpartition(")")[2].split()
    return (int(fields[13]) + int(fields[14])) / os.sysconf("SC_CLK_TCK")


@contextmanager
def measured(what: str, page: int) -> Iterator[Cost]:
    cost, answered, before = Cost(), threading.Event(), cpu_of_commands(page)

    def sample() -> None:
        while not answered.wait(0.02):
            cost.memory_mb = max(cost.memory_mb, memory_of_commands(page))

    sampler = threading.Thread(target=sample)
    sampler.start()
    try:
        with timed(what):
            yield cost
    finally:
        answered.set()
        sampler.join()
    cost.cpu_s = cpu_of_commands(page) - before
    print(f"{what}: {cost.cpu_s:.1f} s of CPU time, {cost.memory_mb:.0f} MB")


def browse_without_flows() -> None:
    with opened(*KO) as tab:
        tab.open()
        tab.shows("10,000 Pods", "Turn on the plugin flows")
        tab.link("team-0").click()
        tab.shows("app9", "Turn on the plugin flows")


def time_first_view(tab: Tab, who: str, namespace: str, idle: float = 3) -> None:
    """By the browser's clock, from the navigation to the frame that has the map of flows."""
    tab.page.add_init_script(WHEN_DRAWN)
    time.sleep(idle)  # the browser finishes starting
    tab.open()
    print(f"the first view of {who}: {tab.page.evaluate('drawn') / 1000:.2f} s")
    tab.link(f"Namespace {namespace}").wait_for()


def browse(api: ApiServer, page: int, folder: Path) -> None:
    with opened(*KO, pictures=folder) as tab:
        time_first_view(tab, "the cluster's owner", "team-1", VALID_FOR)  # the page has forgotten the owner's rights
        tab.shows("10,000 Pods")
        tab.check("cluster")
        with timed("a search"):
            tab.page.get_by_role("combobox", name="Search").fill("team-42")
            tab.page.get_by_role("option", name="team-42 Namespace").click()
        tab.link("app8 to app9, dropped").click()
        tab.check("namespace")
        with measured("a trace", page) as trace:
            tab.link("Trace it").click()
            tab.shows("dropped by NetworkPolicy team-42/closed")
        tab.link("What if?").click()
        tab.page.get_by_label("Manifest").fill(json.dumps(network_policy("all", "team-42")))
        with measured("a plan", page) as plan:
            tab.page.get_by_role("button", name="Preview").click()
            tab.shows("cut team-42/app1 → team-42/app2")
        assert trace.memory_mb <= 100
        assert trace.cpu_s < plan.cpu_s / 2  # a plan renders the whole cluster
        for link, text in (("Topology", "net-9"), ("Flows", "Decided by"), ("Addresses", "1,000 of 1,021"), ("net-3", "1,000 found")):
            tab.link(link).click()
            tab.shows(text)
            tab.check(link.lower())
    with opened(*KO, f"--kubeconfig={api.kubeconfig_of(NOBODY)}") as tab:
        time_first_view(tab, "a tenant", "team-7")
        assert "team-1" not in tab.page.content()


def test_ten_thousand_pods(api: ApiServer, ovn: Ovn, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    prepare(api, ovn, tmp_path, monkeypatch)
    with ExitStack() as stack:
        stack.enter_context(started("controller"))
        fill(api)
        ovn.northd()
        ovn.nbctl("--wait=sb", "sync")
        pids = {"page": stack.enter_context(served(api, "page"))}
        browse_without_flows()
        pids["flows"] = stack.enter_context(served(api, "flows", "--port=0"))
        before = process(pids["flows"])["cpu_s"]
        report(api, int(ovn.sbctl("get", "Datapath_Binding", "net-0", "tunnel_key")))
        print(f"CPU time for 20,000 samples: {process(pids['flows'])['cpu_s'] - before:.1f} s")
        browse(api, pids["page"], tmp_path)
        idle = {name: process(pid)["cpu_s"] for name, pid in pids.items()}
        time.sleep(30)  # what is measured
        for name, use in ((name, process(pid)) for name, pid in pids.items()):
            print(f"{name}: {use['peak_mb']:.0f} MB at most, {(use['cpu_s'] - idle[name]) / 30:.1%} of a core while nobody looks")
        assert process(pids["page"])["peak_mb"] <= 100
