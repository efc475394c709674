"""The page and the collector with 10,000 Pods: real programs without kubelets and switches, so the nodes' reports are made up.

It prints its figures (`-s`), and leaves screenshots in its temporary folder.
"""

from __future__ import annotations

import asyncio
import json
import os
import shlex
import subprocess
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from pathlib import Path

import msgspec
import pytest

from ovnloom.plugins.flows.samples import Point, Report, Sample
from ovnloom.sandbox.paths import CHECKOUT
from ovnloom.sandbox.ready import until
from ovnloom.sdk.internal.rights import VALID_FOR
from ovnloom.sdk.kubernetes import Client
from ovnloom.sdk.testing import pod
from tests.bench.wire import process
from tests.browser import Tab, opened
from tests.functional.apiserver import NOBODY, ApiServer, binary, crds, running
from tests.functional.ovn_server import Ovn, ovn
from tests.functional.plan.rig import PATHS
from tests.functional.ports import free_port
from tests.plugins.acl.words import network_policy, node
from tests.plugins.service.words import endpoint, piece
from tests.plugins.underlay.objects import manifest

__all__ = ["ovn"]
pytestmark = [pytest.mark.kube, pytest.mark.ovn, pytest.mark.on_demand]
TEAMS, APPS, REPLICAS, NODES = 100, 10, 10, 100
AGGREGATION = (
    *(f"--{option}-file={{home}}/apiserver.crt" for option in ("requestheader-client-ca", "proxy-client-cert")),
    "--proxy-client-key-file={home}/apiserver.key",
    "--requestheader-username-headers=X-Remote-User",
    "--requestheader-group-headers=X-Remote-Group",
)
RBAC = "/apis/rbac.authorization.k8s.io/v1"
KO = (sys.executable, str(CHECKOUT / "deploy/kubectl-ko"))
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
    for scope, name, groups, resource in (
        ("cluster", "apis", ["page.ovnloom.io", "flows.ovnloom.io"], "*"),
        ("namespaces/team-7/", "pods", [""], "pods"),
    ):
        rules = [{"apiGroups": groups, "resources": [resource], "verbs": ["get", "list", "watch"]}]
        api.request("POST", f"{RBAC}/clusterroles", {"metadata": {"name": name}, "rules": rules})
        binding = {"roleRef": {"kind": "ClusterRole", "name": name}, "subjects": [{"kind": "User", "name": "nobody"}]}
        api.request("POST", f"{RBAC}/{scope}rolebindings", {"metadata": {"name": name}, **binding})


async def report(api: ApiServer, datapath: int) -> None:
    """Each Pod asks two apps of its team, and the first app asks another team."""
    ips = {ip["metadata"]["name"]: ip["spec"] for ip in json.loads(api.request("GET", "/apis/kubeovn.io/v1/ips"))["items"]}
    by_node: dict[str, list[tuple[Sample, int]]] = {}
    for team, app, replica in ((team, app, replica) for team in range(TEAMS) for app in range(APPS) for replica in range(REPLICAS)):
        for other, target in ((team, min(app + 3, 8)), (team // 4 if app == 0 else team, (app + 1) % APPS)):
            source, to = ips[f"app{app}-5d4f-{replica}.team-{team}"], ips[f"app{target}-5d4f-{replica}.team-{other}"]
            point = Point.INGRESS_ACL if target == 9 else Point.ARRIVAL
            sample = Sample(point, datapath, source["ipAddress"], to["ipAddress"], 6, 8080, mac=to["macAddress"])
            by_node.setdefault(to["nodeName"], []).append((sample, TEAMS - team))
    async with Client.load(str(api.kubeconfig)) as client:
        for name, samples in by_node.items():
            async with await client.websocket(f"/apis/flows.ovnloom.io/v1/reports/{name}/attach") as socket:
                await socket.send_bytes(msgspec.msgpack.encode(Report(samples)))


@contextmanager
def started(*words: str) -> Iterator[int]:
    with subprocess.Popen(["ovnloom", *words, "--log-level=warning"]) as program:
        try:
            yield program.pid
        finally:
            program.terminate()


@contextmanager
def served(api: ApiServer, plugin: str, *words: str) -> Iterator[int]:
    port, group = free_port(), f"{plugin}.ovnloom.io"
    api.request(
        "POST",
        PATHS["Service"].format("default"),
        {"metadata": {"name": plugin}, "spec": {"type": "ExternalName", "externalName": "localhost"}},
    )
    spec = {"group": group, "version": "v1", "groupPriorityMinimum": 1, "versionPriority": 1}
    spec["service"] = {"namespace": "default", "name": plugin, "port": port}
    api.request("POST", "/apis/apiregistration.k8s.io/v1/apiservices", {"metadata": {"name": f"v1.{group}"}, "spec": spec})
    with started(plugin, f"--api-port={port}", "--bind-local-ip", *words) as pid:
        api.wait_until_served(f"/apis/{group}/v1")
        yield pid


@contextmanager
def timed(what: str) -> Iterator[None]:
    began = time.monotonic()
    yield
    print(f"{what}: {time.monotonic() - began:.2f} s")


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


def browse(api: ApiServer, folder: Path) -> None:
    with opened(*KO, pictures=folder) as tab:
        time_first_view(tab, "the cluster's owner", "team-1", VALID_FOR)  # the page has forgotten the owner's rights
        tab.shows("10,000 Pods")
        tab.check("cluster")
        with timed("a search"):
            tab.page.get_by_role("combobox", name="Search").fill("team-42")
            tab.page.get_by_role("option", name="team-42 Namespace").click()
        tab.link("app8 to app9, dropped").click()
        tab.check("namespace")
        with timed("a trace"):
            tab.link("Trace it").click()
            tab.shows("dropped by NetworkPolicy team-42/closed")
        tab.link("What if?").click()
        tab.page.get_by_label("Manifest").fill(json.dumps(network_policy("all", "team-42")))
        with timed("a plan"):
            tab.page.get_by_role("button", name="Preview").click()
            tab.shows("cut team-42/app1 → team-42/app2")
        for link, text in (("Topology", "net-9"), ("Flows", "Decided by"), ("Addresses", "1,000 of 1,021"), ("net-3", "1,000 found")):
            tab.link(link).click()
            tab.shows(text)
            tab.check(link.lower())
    with opened(*KO, f"--kubeconfig={api.kubeconfig_of(NOBODY)}") as tab:
        time_first_view(tab, "a tenant", "team-7")
        assert "team-1" not in tab.page.content()


def test_ten_thousand_pods(api: ApiServer, ovn: Ovn, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    for tool in (tmp_path / "ovn-trace", tmp_path / "ovn-sbctl"):  # those of the image
        tool.write_text(f'#!/bin/sh\nexec {shlex.join(ovn.words(f"/usr/bin/{tool.name}"))} "$@"\n')
        tool.chmod(0o755)
    path = f"{tmp_path}:{Path(sys.executable).parent}:{Path(str(binary('kubectl'))).parent}:{os.environ['PATH']}"
    told = {
        "OVNLOOM_NB": ovn.remote("nb"),
        "OVNLOOM_SB": ovn.remote("sb"),
        "KUBECONFIG": api.kubeconfig,
        "POD_IPS": "127.0.0.1",
        "PATH": path,
    }
    for name, value in told.items():
        monkeypatch.setenv(name, str(value))
    api.install(*crds())
    with ExitStack() as stack:
        stack.enter_context(started("controller"))
        fill(api)
        ovn.northd()
        ovn.nbctl("--wait=sb", "sync")
        pids = {"page": stack.enter_context(served(api, "page"))}
        browse_without_flows()
        pids["flows"] = stack.enter_context(served(api, "flows", "--port=0"))
        before = process(pids["flows"])["cpu_s"]
        asyncio.run(report(api, int(ovn.sbctl("get", "Datapath_Binding", "net-0", "tunnel_key"))))
        print(f"CPU time for 20,000 samples: {process(pids['flows'])['cpu_s'] - before:.1f} s")
        browse(api, tmp_path)
        idle = {name: process(pid)["cpu_s"] for name, pid in pids.items()}
        time.sleep(30)  # what is measured
        for name, use in ((name, process(pid)) for name, pid in pids.items()):
            print(f"{name}: {use['peak_mb']:.0f} MB at most, {(use['cpu_s'] - idle[name]) / 30:.1%} of a core while nobody looks")
        assert process(pids["page"])["peak_mb"] <= 100
