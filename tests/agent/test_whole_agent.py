"""The whole daemon: a real API server, a real switch, the real sockets."""

from __future__ import annotations

import asyncio
import json
import os
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager, suppress
from dataclasses import replace
from pathlib import Path
from socket import create_server

import aiohttp
import pytest

from ovnloom.agent.main import Agent, Options, run
from ovnloom.agent.runtime import conflist
from ovnloom.core.config import Config
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.names import OWNER_UID
from ovnloom.core.plugin_host import packages
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT
from ovnloom.plugins.nat.model import NODE_GATEWAY, NODE_GATEWAY_LABEL
from ovnloom.sdk.names import JOIN_ADDRESSES, POD_MTU, REMEMBERS_CLIENTS, TUNNEL_ADDRESSES, USERSPACE_DATAPATH
from tests.agent.conftest import NODE_NOTES, PATIENCE, POD_NOTES, P
from tests.agent.node import Node, need_node, sh, wait
from tests.functional.apiserver import ApiServer, crds
from tests.functional.apiserver import running as api_server
from tests.functional.relay import present_namespace, relaying

pytestmark = [pytest.mark.node, pytest.mark.kube]

PORT = 10665
MERGE = "application/merge-patch+json"


def notes(values: dict[str, str]) -> dict[str, dict[str, dict[str, str]]]:
    return {"metadata": {"annotations": {P + key: value for key, value in values.items()}}}


@pytest.fixture(scope="module")
def shared_api() -> Iterator[tuple[ApiServer, int]]:
    """Gives one API server for all tests, and the network namespace in which it listens."""
    need_node()
    with present_namespace() as namespace:
        for server in api_server():
            server.install(*crds("subnets", "ips", "provider-networks", "vlans"))
            yield server, namespace


@pytest.fixture
def api(shared_api: tuple[ApiServer, int], a_node: Node) -> Iterator[ApiServer]:
    """Gives the API server on the node, with a new Node that has no address on the join Subnet yet."""
    server, namespace = shared_api
    with create_server(server.address) as listener, relaying(listener, namespace):
        server.request("POST", "/api/v1/nodes", {"metadata": {"name": "node1"}})
        status = {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]}}
        server.request("PATCH", "/api/v1/nodes/node1/status", status, content_type=MERGE)
        yield server
        for path in ("nodes", "namespaces/default/pods"):
            server.request("DELETE", f"/api/v1/{path}", {"gracePeriodSeconds": 0})
        for plural in ("ips", "provider-networks", "vlans"):
            server.request("DELETE", f"/apis/kubeovn.io/v1/{plural}")


@asynccontextmanager
async def daemon(a_node: Node, api: ApiServer, conf_dir: Path, findings: str = "") -> AsyncIterator[Agent]:
    socket = str(a_node.home / "cni.sock")
    options = Options("node1", str(api.kubeconfig), cni_socket=socket, ovs_socket=a_node.endpoint, conf_dir=str(conf_dir), timeout=PATIENCE)
    async with Client.load(str(api.kubeconfig)) as client:
        agent = Agent(load(AGENT, Config()), client, replace(options, findings=findings))
        task = asyncio.create_task(agent.run())
        try:
            yield agent
        finally:
            task.cancel()
            with suppress(asyncio.CancelledError):
                await task


async def readyz() -> tuple[int, str]:
    async with aiohttp.ClientSession() as session, session.get(f"http://127.0.0.1:{PORT}/readyz") as answer:
        return answer.status, await answer.text()


async def served(agent: Agent) -> None:
    await asyncio.wait_for(agent.host.changes.wait_for(lambda: None if agent.unready() else True), PATIENCE)
    await asyncio.sleep(0.5)


async def test_from_a_bare_node_to_a_pod_and_a_restart_without_a_write(a_node: Node, api: ApiServer, netns: str, tmp_path: Path) -> None:
    async with daemon(a_node, api, tmp_path) as agent:
        await asyncio.wait_for(agent.host.changes.wait_for(lambda: any("address" in p for p in agent.host.problems) or None), PATIENCE)
        status, text = await readyz()
        assert status == 503 and "no address on the join Subnet" in text
        assert not (tmp_path / conflist.FILE).exists(), "a node without a network must not look as if it had one"
        await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
        await served(agent)
        assert await readyz() == (200, "ok\n")
        assert (tmp_path / conflist.FILE).exists()
        told = await asyncio.wait_for(agent.objects.until(lambda: told_of(agent)), PATIENCE)
        assert (told[f"{P}chassis"], told[TUNNEL_ADDRESSES], told[POD_MTU]) == ("chassis-1", "192.0.2.1", str(agent.host.mtu))
        assert (told[USERSPACE_DATAPATH], told[JOIN_ADDRESSES]) == ("true", NODE_NOTES["ip_address"])
        assert told[REMEMBERS_CLIENTS] == "true"
        written = agent.client.writes
        assert written <= 3, "the MTU and the addresses on join may be known later than the rest"
        await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1/status", unavailable("True"), content_type=MERGE)
        await asyncio.to_thread(a_node.vsctl, "--no-wait", "set", "Interface", "ovn0", "external_ids:ovn-installed=true")
        await asyncio.wait_for(agent.objects.until(lambda: True if condition(agent) == "False" else None), PATIENCE)
        assert agent.client.writes == written + 1
        await _a_pod(a_node, api, agent, netns)
        assert agent.client.writes == written + 1, "a pod costs the agent no write"
    written = (tmp_path / conflist.FILE).stat().st_mtime_ns
    async with daemon(a_node, api, tmp_path) as again:
        await served(again)
        assert (again.client.writes, again.switch.commits, again.host.kernel_writes, again.host.firewall_writes) == (0, 0, 0, 0)
    assert (tmp_path / conflist.FILE).stat().st_mtime_ns == written


async def test_a_node_says_how_it_is_in_physical_networks(a_node: Node, api: ApiServer, tmp_path: Path) -> None:
    path, mark = "/apis/kubeovn.io/v1/provider-networks", "provider-network.kubernetes.io"

    def said(agent: Agent) -> dict[str, str]:
        node = agent.nodes.get("", "node1")
        texts = {**node.metadata.labels, **node.metadata.annotations} if node else {}
        return {key.replace(f".{mark}/", " "): text for key, text in texts.items() if mark in key}

    await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
    for name, nic in (("office", "eth1"), ("far", "eth7")):
        network = {"apiVersion": "kubeovn.io/v1", "kind": "ProviderNetwork", "metadata": {"name": name}, "spec": {"defaultInterface": nic}}
        await asyncio.to_thread(api.request, "POST", path, network)
    missing = {"far err_mesg": "the node has no NIC eth7; NICs that are not in an Open vSwitch bridge: wire"}
    ready = {"office ready": "true", "office interface": "eth1", "office mtu": "1600"}
    async with daemon(a_node, api, tmp_path) as agent:
        await asyncio.wait_for(agent.objects.wait_until(lambda: said(agent) == missing | ready | {"office no_carrier": "true"}), PATIENCE)
        sh("ip", "link", "set", "wire", "up")
        await asyncio.wait_for(agent.objects.wait_until(lambda: said(agent) == missing | ready), PATIENCE)
        assert "192.0.2.1/24" in sh("ip", "address", "show", "dev", "br-office")
        await asyncio.to_thread(api.request, "DELETE", f"{path}/office")
        await asyncio.wait_for(agent.objects.wait_until(lambda: said(agent) == missing), PATIENCE)
        await asyncio.to_thread(wait, lambda: "192.0.2.1/24" in sh("ip", "address", "show", "dev", "eth1"), "address on the NIC")


async def test_a_node_runs_the_gateway_that_the_controller_describes(a_node: Node, api: ApiServer, tmp_path: Path) -> None:
    def ports(agent: Agent) -> list[str]:
        return [name for name, port in agent.switch.interfaces.items() if port.external_ids.get("iface-id") == "node1"]

    async def describe(gateway: str | None, agent: Agent, label: str) -> None:
        patch = {"metadata": {"annotations": {NODE_GATEWAY: gateway}}}
        await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", patch, content_type=MERGE)
        labelled = agent.objects.wait_until(lambda: any(n.metadata.labels.get(NODE_GATEWAY_LABEL) == label for n in agent.nodes.all()))
        await asyncio.wait_for(labelled, PATIENCE)

    api.install(*crds("ovn-fips", "ovn-dnat-rules"))
    await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
    gateway = {"port": "node1", "mac": "0a:00:00:00:00:01", "addresses": ["10.5.204.11/24"], "gateways": ["10.5.204.254"], "mtu": 1500}
    async with daemon(a_node, api, tmp_path) as agent:
        await describe(json.dumps(gateway), agent, "true")
        [first] = ports(agent)
        sh("ip", "link", "delete", first)
        await asyncio.wait_for(agent.switch.changes.wait_until(lambda: ports(agent) not in ([], [first])), PATIENCE)
        await describe(None, agent, "false")
        assert not ports(agent) and "ovnext" not in sh("ip", "link")


async def test_a_node_has_its_network_without_a_package_that_is_late(
    a_node: Node, api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """The agent serves, but is not Ready; when the package comes it ends, to be started with it."""
    late, conf_dir = tmp_path / "shared" / "late", tmp_path / "net.d"
    for folder in (late.parent, conf_dir):
        folder.mkdir()
    os.mkfifo(late.parent / packages.ARRIVALS)
    monkeypatch.setenv(packages.VARIABLE, str(late))
    monkeypatch.setattr("ovnloom.agent.main.START_TIMEOUT", 0.1)
    await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
    sockets = {"cni_socket": str(a_node.home / "cni.sock"), "ovs_socket": a_node.endpoint}
    config = Config(plugins=("vpc", "subnet", "node", "of-the-package"))
    agent = asyncio.create_task(run(config, node_name="node1", kubeconfig=str(api.kubeconfig), conf_dir=str(conf_dir), **sockets))
    try:
        async with asyncio.timeout(PATIENCE):
            while not (conf_dir / conflist.FILE).exists() and not agent.done():  # noqa: ASYNC110 - a folder tells nobody
                await asyncio.sleep(0.1)
        assert not agent.done()
        status, text = await readyz()
        assert status == 503 and "package late has not been copied yet" in text
        late.mkdir()
        (late.parent / packages.ARRIVALS).open("w").close()
        await asyncio.wait_for(agent, PATIENCE)
    finally:
        agent.cancel()
        with suppress(asyncio.CancelledError):
            await agent


async def test_a_node_without_a_network_says_so_and_takes_it_back(
    a_node: Node, api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ovnloom.agent.node.condition.GRACE_PERIOD", 0.5)
    await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
    await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1/status", unavailable("True"), content_type=MERGE)
    async with daemon(a_node, api, tmp_path) as agent:
        await served(agent)
        assert condition(agent) == "True"
        for installed, wanted in (("true", "False"), ("false", "True"), ("true", "False")):
            await asyncio.to_thread(a_node.vsctl, "--no-wait", "set", "Interface", "ovn0", f"external_ids:ovn-installed={installed}")
            await asyncio.wait_for(agent.objects.until(lambda wanted=wanted: True if condition(agent) == wanted else None), PATIENCE)  # type: ignore[misc]
        said = json.loads(await asyncio.to_thread(api.request, "GET", "/api/v1/nodes/node1"))["status"]["conditions"]
        assert [(c["type"], c["reason"]) for c in said] == [("NetworkUnavailable", "JoinSubnetGatewayReachable")]
        writes = agent.client.writes
        beat = {"status": {"conditions": [{**said[0], "lastHeartbeatTime": "2040-01-01T00:00:00Z"}]}}
        await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1/status", beat, content_type=MERGE)
        await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", {"metadata": {"labels": {"after": "it"}}}, content_type=MERGE)
        await asyncio.wait_for(agent.objects.until(lambda: labelled(agent, "after") or None), PATIENCE)
        assert agent.client.writes == writes, "a heartbeat, which it has seen by now, is no reason to write"


async def test_a_node_that_cannot_start_pods_gets_no_configuration_and_says_why(
    a_node: Node, api: ApiServer, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("ovnloom.agent.node.condition.GRACE_PERIOD", 0.2)
    findings, configuration = tmp_path / "findings.json", tmp_path / conflist.FILE

    def install_cni_finds(*errors: str) -> None:
        (tmp_path / "new").write_text(json.dumps({"errors": errors, "warnings": ["never mind"]}))
        (tmp_path / "new").replace(findings)

    async def says(status: str, words: str) -> None:
        def said() -> bool:
            conditions = json.loads(api.request("GET", "/api/v1/nodes/node1"))["status"].get("conditions", ())
            return any(one["status"] == status and words in one["message"] for one in conditions)

        await asyncio.to_thread(wait, said, words)

    await asyncio.to_thread(api.request, "PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
    async with daemon(a_node, api, tmp_path, str(findings)) as agent:
        await served(agent)
        assert not configuration.exists() and "has not checked the node yet" in (await readyz())[1]
        await asyncio.to_thread(a_node.vsctl, "--no-wait", "set", "Interface", "ovn0", "external_ids:ovn-installed=true")
        install_cni_finds("portmap is missing")
        await says("True", "portmap is missing")
        assert not configuration.exists() and await readyz() == (503, "portmap is missing\n")
        install_cni_finds()
        await says("False", "has its flows")
        assert configuration.exists() and (await readyz())[0] == 200
        install_cni_finds("another sorts first")
        await says("True", "another sorts first")
        assert configuration.exists(), "without it running pods would be evicted, and could not end"
        install_cni_finds()
        agent.check._report([], ["tunnels are dropped"])
        await says("False", "tunnels are dropped")
    async with daemon(a_node, api, tmp_path, str(findings)):
        await says("False", "has its flows")


def unavailable(status: str) -> dict[str, object]:
    """As a cloud controller begins."""
    return {"status": {"conditions": [{"type": "NetworkUnavailable", "status": status, "reason": "NoRouteCreated"}]}}


def labelled(agent: Agent, label: str) -> bool:
    node = agent.nodes.get("", "node1")
    return node is not None and label in node.metadata.labels


def told_of(agent: Agent) -> dict[str, str] | None:
    """The annotations of the Node, when all that the agent says is there."""
    node = agent.nodes.get("", "node1")
    expected = {f"{P}chassis", TUNNEL_ADDRESSES, POD_MTU, JOIN_ADDRESSES}
    return node.metadata.annotations if node and expected <= node.metadata.annotations.keys() else None


def condition(agent: Agent) -> str:
    node = agent.nodes.get("", "node1")
    return node.unavailable if node else ""


async def _a_pod(a_node: Node, api: ApiServer, agent: Agent, netns: str) -> None:
    spec = {"nodeName": "node1", "containers": [{"name": "c", "image": "none"}]}
    metadata = {"name": "p", "namespace": "default"} | notes(POD_NOTES)["metadata"]
    made = await asyncio.to_thread(api.request, "POST", "/api/v1/namespaces/default/pods", {"metadata": metadata, "spec": spec})
    env = {
        "CNI_CONTAINERID": "abcdef0123456789",
        "CNI_NETNS": netns,
        "CNI_IFNAME": "eth0",
        "CNI_ARGS": "K8S_POD_NAMESPACE=default;K8S_POD_NAME=p",
    }
    body = {"env": env, "config": {"cniVersion": "1.0.0", "name": "kube-ovn"}}
    session = aiohttp.ClientSession(connector=aiohttp.UnixConnector(str(a_node.home / "cni.sock")))
    async with session:
        adding = asyncio.create_task(session.post("http://agent/api/v1/add", json=body).__aenter__())
        await asyncio.sleep(0.3)
        assert not agent.switch.by_iface_id("p.default"), "nothing is plugged before the ledger says whose the address is"
        await asyncio.to_thread(_write_page, api, json.loads(made)["metadata"]["uid"])
        await asyncio.wait_for(agent.switch.changes.wait_for(lambda: "abcdef012345_h" in agent.switch.interfaces or None), PATIENCE)
        await asyncio.to_thread(a_node.vsctl, "--no-wait", "set", "Interface", "abcdef012345_h", "external_ids:ovn-installed=true")
        assert (await adding).status == 200


def _write_page(api: ApiServer, uid: str) -> None:
    v4, _, v6 = POD_NOTES["ip_address"].partition(",")
    spec = {"v4IpAddress": v4, "v6IpAddress": v6, "macAddress": POD_NOTES["mac_address"], "subnet": POD_NOTES["logical_switch"]}
    metadata = {"name": "p.default", "annotations": {OWNER_UID: uid}}
    ip = {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": metadata, "spec": spec}
    api.request("POST", "/apis/kubeovn.io/v1/ips", ip)
