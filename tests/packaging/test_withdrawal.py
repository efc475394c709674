"""Namespaces are deleted while the page is down: the real API server and its controllers, the page's program, and the chart's rights."""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
from collections.abc import AsyncIterator, Callable, Iterator
from contextlib import asynccontextmanager, contextmanager
from pathlib import Path
from urllib.request import urlopen

import pytest

from ovnloom.cli.explain.collect import Sources
from ovnloom.core.config import Config
from ovnloom.plugins.page.agent import PageAgent
from ovnloom.sdk.kubernetes import Client
from tests.functional.apiserver import ApiServer, crds, running
from tests.functional.page.test_large import AGGREGATION
from tests.functional.ports import free_port
from tests.packaging.box import wait_for
from tests.packaging.chart import Manifest, container, find, render
from tests.packaging.control_plane import FOR_SCHEDULER, MERGE, add_node, component, create, get, kubeconfig_of, path_of, pods_of, token_of

pytestmark = [pytest.mark.kube, pytest.mark.on_demand]

API_SERVICE = "/apis/apiregistration.k8s.io/v1/apiservices/v1.page.ovnloom.io"
DEPLOYMENT = "/apis/apps/v1/namespaces/kube-system/deployments/kube-ovn-page"
RIGHTS = ("ServiceAccount", "Role", "RoleBinding", "ClusterRole", "ClusterRoleBinding")
POLICIES = ("ValidatingAdmissionPolicy", "ValidatingAdmissionPolicyBinding")


def chart() -> list[Manifest]:
    return render(config={"morePlugins": {"page": {}}})


@pytest.fixture
def api() -> Iterator[ApiServer]:
    yield from running(*AGGREGATION, FOR_SCHEDULER)


class Page:
    """The chart's objects, but the Service leads to a port of this machine."""

    def __init__(self, api: ApiServer) -> None:
        self.api = api
        self.port = free_port()
        self.probe_port = free_port()
        variables = container(chart(), "Deployment", "kube-ovn-page")["env"]
        self.variables = {one["name"]: one["value"] for one in variables if one["name"].startswith("OVNLOOM_API_")}
        self.registration = json.loads(self.variables["OVNLOOM_API_SERVICE"])
        assert self.registration == find(chart(), "APIService", "v1.page.ovnloom.io")
        self.registration["spec"]["service"]["port"] = self.port
        service = find(chart(), "Service", "kube-ovn-page-api") | {"spec": {"type": "ExternalName", "externalName": "localhost"}}
        api.install(*crds())
        create(api, [one for one in chart() if one["kind"] in RIGHTS + POLICIES])
        create(api, [service, find(chart(), "Deployment", "kube-ovn-page"), self.registration])

    @contextmanager
    def running(self, port: int) -> Iterator[None]:
        program = Path(sys.executable).with_name("ovnloom")
        words = [str(program), "page", f"--api-port={port}", f"--probe-port={self.probe_port}", "--bind-local-ip"]
        words.append(f"--kubeconfig={kubeconfig_of(self.api, 'kube-ovn-page')}")
        variables = self.variables | {"OVNLOOM_API_SERVICE": json.dumps(self.registration), "POD_IPS": "127.0.0.1"}
        with subprocess.Popen(words, env=os.environ | variables) as server:
            try:
                yield
            finally:
                server.kill()

    def wait_until_served(self) -> None:
        self.api.wait_until_served("/apis/page.ovnloom.io/v1/ui/")
        with urlopen(f"http://127.0.0.1:{self.probe_port}/healthz") as answer:
            assert answer.status == 200


@asynccontextmanager
async def agent(api: ApiServer, monkeypatch: pytest.MonkeyPatch) -> AsyncIterator[None]:
    monkeypatch.setenv("KUBECONFIG", str(kubeconfig_of(api, "kube-ovn-cni")))
    worker = asyncio.create_task(PageAgent.withdraw_api(None, None))  # type: ignore[arg-type]
    try:
        yield
    finally:
        worker.cancel()
        await asyncio.gather(worker, return_exceptions=True)


async def until(condition: Callable[[], object]) -> None:
    await asyncio.to_thread(wait_for, condition)


def delete_a_namespace(api: ApiServer, name: str) -> str:
    path = f"/api/v1/namespaces/{api.namespace(name)}"
    api.request("DELETE", path)
    return path


async def test_namespaces_are_deleted_while_the_page_is_down(api: ApiServer, monkeypatch: pytest.MonkeyPatch) -> None:
    page = Page(api)
    with component(api, "kube-controller-manager", "--controllers=namespace,garbagecollector"):
        namespace = delete_a_namespace(api, "first")
        wait_for(lambda: "DiscoveryFailed" in json.dumps(get(api, namespace)))
        async with agent(api, monkeypatch):
            await until(lambda: not get(api, namespace))
            async with Client.load(str(kubeconfig_of(api, "ovn"))) as client:
                [server] = await Sources(client, "", "", None, Config()).servers()
            assert (server.api_name, server.api) == ("v1.page.ovnloom.io", None)

            with page.running(page.port):
                await asyncio.to_thread(page.wait_until_served)
                said = api.attempt(token_of(api, "kube-ovn-cni"), "DELETE", API_SERVICE)
                assert "may delete an APIService only while it is unavailable" in said
            await until(lambda: not get(api, API_SERVICE))  # it was killed, as by the death of its node

        with page.running(page.port):  # an uninstallation, in which the server has the last word
            page.wait_until_served()
        role = find(chart(), "ClusterRole", "system:kube-ovn-page")
        api.request("DELETE", f"{path_of(role)}/system:kube-ovn-page")
        wait_for(lambda: not get(api, API_SERVICE))


async def test_a_page_that_runs_and_is_not_reached_lets_namespaces_go(api: ApiServer, monkeypatch: pytest.MonkeyPatch) -> None:
    """As behind a firewall."""
    page = Page(api)
    api.request("DELETE", API_SERVICE)
    with component(api, "kube-controller-manager", "--controllers=namespace"), page.running(free_port()):
        async with agent(api, monkeypatch):
            await until(lambda: get(api, API_SERVICE))
            namespace = delete_a_namespace(api, "first")
            await until(lambda: not get(api, namespace))


def test_a_rollout_passes_a_dead_master_by(api: ApiServer) -> None:
    """The Pod on the dead node never ends. The living master has a taint of its owner's."""
    add_node(api, "dead")
    create(api, [find(chart(), "Deployment", "kube-ovn-page")])

    def nodes() -> list[str]:
        return sorted(pod["spec"].get("nodeName", "") for pod in pods_of(api, "kube-ovn-page"))

    with component(api, "kube-controller-manager", "--controllers=deployment,replicaset"), component(api, "kube-scheduler"):
        wait_for(lambda: nodes() == ["dead"])
        [first] = pods_of(api, "kube-ovn-page")
        taints = [{"key": "node.kubernetes.io/unreachable", "effect": effect} for effect in ("NoSchedule", "NoExecute")]
        api.request("PATCH", "/api/v1/nodes/dead", {"spec": {"taints": taints}}, content_type=MERGE)
        restart = {"spec": {"template": {"metadata": {"annotations": {"restarted": "now"}}}}}
        api.request("PATCH", DEPLOYMENT, restart, content_type=MERGE)
        wait_for(lambda: nodes() == ["", "dead"], 60)

        api.request("DELETE", f"{path_of(first | {'apiVersion': 'v1', 'kind': 'Pod'})}/{first['metadata']['name']}?gracePeriodSeconds=0")
        wait_for(lambda: "untolerated taint" in json.dumps(pods_of(api, "kube-ovn-page")), 60)
        add_node(api, "living", {"key": "dedicated", "value": "ovn", "effect": "NoSchedule"})
        wait_for(lambda: nodes() == ["living"])
