"""Pods with a PodConfig, from ADD to DEL: the whole agent, a real API server and a real switch.

The controller's engine computes the objects.
"""

from __future__ import annotations

import asyncio
import json
import socket
from collections.abc import AsyncIterator, Callable, Iterable, Mapping
from contextlib import asynccontextmanager, suppress
from pathlib import Path
from typing import Any

import aiohttp
import msgspec
import pytest

from ovnloom.agent.main import Agent, Options
from ovnloom.core.config import ClusterConfig, Config
from ovnloom.core.hooks import AgentHooks
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.wire import decode
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT, NoSettings, PluginSet
from ovnloom.sdk import IPS, POD_CONFIGS, PODS, SUBNETS, ExtraInterface, Kind, Plugin, PodConfig, hookimpl
from ovnloom.sdk.internal.kernel.netns import inside as in_namespace
from ovnloom.sdk.internal.kernel.netns import opened
from ovnloom.sdk.names import CONFIGURED_BY, NETWORKS
from ovnloom.sdk.node import Address, ForEntry, InterfaceAddresses, NextHop, NftElement, NftMap, PodNetworkState, PodRoute, Sysctl
from ovnloom.sdk.testing import node, pod
from tests.agent.conftest import NODE_NOTES, PATIENCE
from tests.agent.node import Node, pod_namespace, sh, wait
from tests.agent.test_whole_agent import MERGE, api, notes, shared_api  # noqa: F401 - fixtures
from tests.core.test_pod_config import cluster_of
from tests.functional.apiserver import ApiServer, crds

pytestmark = pytest.mark.node

PORT, MACVLAN = ExtraInterface("net1", "wire"), ExtraInterface("net2", "lan", "eth1")
LAN = '{"type": "macvlan", "ipam": {"type": "kube-ovn", "provider": "lan.kube-system"}}'


class RelayAgent(Plugin):
    name = "relay"

    @hookimpl
    def pod_network(self, entries: Mapping[str, str], interfaces: Mapping[str, InterfaceAddresses]) -> Iterable[PodNetworkState | ForEntry]:
        yield Sysctl("net/ipv4/ip_forward", "1")
        yield NftMap("targets", "ipv4_addr")
        yield from (PodRoute("0.0.0.0/0", (NextHop("net2", gateway),)) for gateway in interfaces["net2"].gateways)
        for name, text in entries.items():
            address = json.loads(text)["address"]
            yield from (Address("net2", address), ForEntry(name, NftElement("targets", (address,))))


class Cluster:
    """What the runtime, ovn-controller and our controller do around one agent."""

    def __init__(self, a_node: Node, server: ApiServer, conf_dir: Path) -> None:
        self.node, self.api, self._conf_dir = a_node, server, conf_dir
        server.install(*crds("pod-configs"))
        server.request("PATCH", "/api/v1/nodes/node1", notes(NODE_NOTES), content_type=MERGE)
        sh("ip", "link", "set", "wire", "up")

    @asynccontextmanager
    async def agent(self) -> AsyncIterator[Agent]:
        files = {"cni_socket": str(self.node.home / "cni.sock"), "ovs_socket": self.node.endpoint, "conf_dir": str(self._conf_dir)}
        plugins = PluginSet([*load(AGENT, Config()).plugins, RelayAgent(NoSettings(), ClusterConfig())], AgentHooks)
        async with Client.load(str(self.api.kubeconfig)) as client:
            agent = Agent(plugins, client, Options("node1", timeout=PATIENCE, port=0, **files))  # type: ignore[arg-type]
            tasks = [asyncio.create_task(job) for job in (agent.run(), self._install_flows(agent))]
            try:
                await asyncio.wait_for(agent.host.changes.wait_until(lambda: not agent.unready()), PATIENCE)
                yield agent
            finally:
                for task in tasks:
                    task.cancel()
                    with suppress(asyncio.CancelledError):
                        await task

    @staticmethod
    async def _install_flows(agent: Agent) -> None:
        def waiting() -> str | None:
            ports = agent.switch.interfaces.values()
            return next((port.name for port in ports if "pod_name" in port.external_ids and "ovn-installed" not in port.external_ids), None)

        while True:
            port = await agent.switch.changes.wait_for(waiting)
            mutation = ["external_ids", "insert", ["map", [["ovn-installed", "true"]]]]
            await agent.switch.commit([{"op": "mutate", "table": "Interface", "where": [["name", "==", port]], "mutations": [mutation]}])
            await agent.switch.changes.wait_until(lambda port=port: waiting() != port)  # type: ignore[misc]

    def publish(self, name: str, *interfaces: ExtraInterface, annotated: bool = True, **annotations: str) -> Callable[[], object]:
        """Creates a pod with its addresses. Returns what creates its PodConfig."""
        annotations |= {CONFIGURED_BY: "relay"}
        spec = {"nodeName": "node1", "containers": [{"name": "c", "image": "none"}]}
        created = self.api.request("POST", PODS.path("kube-system"), {"metadata": {"name": name}, "spec": spec})
        uid = json.loads(created)["metadata"]["uid"]
        controller = cluster_of(interfaces=interfaces)
        definition = {"metadata": {"name": "lan", "namespace": "kube-system"}, "spec": {"config": LAN}}
        controller.apply({"apiVersion": "k8s.cni.cncf.io/v1", "kind": "NetworkAttachmentDefinition", **definition})
        controller.apply("{apiVersion: example.com/v1, kind: Target, metadata: {name: a}, spec: {address: 203.0.113.70}}")
        controller.apply(node("node1", "192.0.2.2"), pod(name, "kube-system", "node1", labels={"app": "relay"}, annotations=annotations))
        written = controller.get(PODS, name, "kube-system").metadata
        published = {key: value for key, value in written.annotations.items() if annotated or key != CONFIGURED_BY}
        self.patch(PODS.path("kube-system", name), {"metadata": {"annotations": published}})

        def create(kind: Kind[Any]) -> None:
            for write in controller.writes:
                if (write.verb, write.key.resource) == ("create", kind.resource) and write.key.name.startswith(f"{name}."):
                    text = msgspec.json.encode(write.body).decode().replace(f'"{written.uid}"', f'"{uid}"')
                    self.api.request("POST", kind.path(), json.loads(text))

        create(IPS)
        return lambda: create(POD_CONFIGS)

    def patch(self, path: str, body: Mapping[str, object]) -> None:
        self.api.request("PATCH", path, body, content_type=MERGE)

    def set_entries(self, name: str, **addresses: str | None) -> None:
        entries = {entry: address and json.dumps({"address": address}) for entry, address in addresses.items()}
        self.patch(POD_CONFIGS.path(name=f"{name}.kube-system"), {"spec": {"entries": entries}})

    def config(self, name: str) -> PodConfig:
        return decode(POD_CONFIGS, self.api.request("GET", POD_CONFIGS.path(name=f"{name}.kube-system")))

    def events(self) -> str:
        return self.api.request("GET", "/api/v1/namespaces/kube-system/events").decode()

    async def call(self, verb: str, name: str, netns: str, **config: object) -> tuple[int, str]:
        env = {"CNI_CONTAINERID": name * 4, "CNI_NETNS": netns, "CNI_IFNAME": "eth0"}
        env["CNI_ARGS"] = f"K8S_POD_NAMESPACE=kube-system;K8S_POD_NAME={name}"
        body = {"env": env, "config": {"cniVersion": "1.1.0", "name": "kube-ovn", **config}}
        session = aiohttp.ClientSession(connector=aiohttp.UnixConnector(str(self.node.home / "cni.sock")))
        async with session, session.post(f"http://agent/api/v1/{verb}", json=body) as answer:
            return answer.status, await answer.text()


@pytest.fixture
def cluster(a_node: Node, api: ApiServer, tmp_path: Path) -> Cluster:  # noqa: F811
    return Cluster(a_node, api, tmp_path)


def inside(netns: str, command: str = "ip -brief address; ip route; nft list ruleset") -> str:
    return sh("nsenter", f"--net={netns}", "sh", "-ec", command)


def links(netns: str) -> set[str]:
    return {link["ifname"] for link in json.loads(inside(netns, "ip -json link"))} & {"eth0", "net1", "net2"}


def ports(agent: Agent) -> list[str]:
    return sorted(port.external_ids["iface-id"] for port in agent.switch.interfaces.values() if "pod_name" in port.external_ids)


async def until(condition: Callable[[], object], what: str) -> None:
    await asyncio.to_thread(wait, condition, what)


async def test_pods_with_a_config(cluster: Cluster, netns: str) -> None:
    """One test, because an API server takes long to start."""
    await _from_add_to_del_over_a_restart(cluster, netns)
    await _failures_multus_and_a_pod_that_ran_before(cluster, netns)


async def _from_add_to_del_over_a_restart(cluster: Cluster, netns: str) -> None:
    create_config = cluster.publish("relay", PORT, MACVLAN)
    async with cluster.agent() as agent:
        assert all(reads.resource != POD_CONFIGS.resource for reads in agent.client.reflected), "no pod has asked for one yet"
        adding = asyncio.create_task(cluster.call("add", "relay", netns))
        await until(lambda: any("PodConfig" in progress.waiting_for for progress in list(agent.attaching._adding)), "waiting ADD")
        assert not links(netns)
        create_config()
        status, text = await adding
        assert status == 200, text
        state = inside(netns)
        for expected in ("198.51.100.2/24 2001:db8::2/64", "203.0.113.2/24 203.0.113.70/32", "default via 203.0.113.1", "{ 203.0.113.70 }"):
            assert expected in state
        assert ports(agent) == ["relay.kube-system", "relay.kube-system.net1.ovnloom.ovn"]
        with pod_namespace(f"{cluster.node.home.name}-wire") as outside:
            sh("ip", "link", "add", "link", "wire", "name", "lan", "netns", outside, "type", "macvlan")
            inside(outside, "ip address add 203.0.113.1/24 dev lan; ip link set lan up")
            with opened(outside) as namespace, pytest.raises(ConnectionRefusedError):  # the pod has answered
                await in_namespace(namespace, lambda: socket.create_connection(("203.0.113.70", 80), PATIENCE))
        await until(lambda: cluster.config("relay").all_applied, "report")

        for change, repaired in (
            ("nft flush ruleset", "nft list ruleset | grep -c 203.0.113.70"),
            ("ip route del default", "ip route | grep -c default"),
            ("echo 0 > /proc/sys/net/ipv4/ip_forward", "cat /proc/sys/net/ipv4/ip_forward"),
        ):
            inside(netns, change)
            await until(lambda repaired=repaired: inside(netns, f"{repaired} || true") == "1\n", f"repair of {change}")  # type: ignore[misc]

        for state, dead in (("down", ("net2",)), ("up", ())):  # of the far end of the macvlan's NIC
            sh("ip", "link", "set", "wire", state)
            await until(lambda dead=dead: cluster.config("relay").status.no_carrier == dead, "report of the carrier")  # type: ignore[misc]

        cluster.set_entries("relay", b="no address")
        await until(lambda: "no address" in cluster.config("relay").error and "NetworkNotApplied" in cluster.events(), "error")
        config = cluster.config("relay")
        assert config.is_applied("a") and not config.is_applied("b") and "203.0.113.70" in inside(netns)
        cluster.set_entries("relay", b="203.0.113.71", c="2001:db8::71")  # the set has IPv4 addresses
        await until(lambda: cluster.config("relay").is_applied("b") and "c is not applied: nftables" in cluster.events(), "report")
        config = cluster.config("relay")
        assert "2001:db8::71" in config.why_refused("c") and not config.is_applied("c") and not config.error
        cluster.set_entries("relay", c=None)
        await until(lambda: cluster.config("relay").all_applied and not cluster.config("relay").status.refused, "report")
        assert "203.0.113.71/32" in inside(netns)
        gc: dict[str, object] = {"provider": "net1.ovnloom.ovn", "cni.dev/valid-attachments": []}
        assert (await cluster.call("gc", "relay", netns, **gc))[0] == 200 and len(ports(agent)) == 2

    version = cluster.config("relay").metadata.resource_version
    async with cluster.agent() as agent:
        await until(lambda: any(kept.applied for kept in list(agent.pod_networks._managed.values())), "first pass")
        assert agent.pod_networks.writes == 0
    assert cluster.config("relay").metadata.resource_version == version

    cluster.set_entries("relay", a=None)
    async with cluster.agent() as agent:
        await until(lambda: cluster.config("relay").all_applied, "report")
        assert "203.0.113.70" not in inside(netns)
        assert (await cluster.call("del", "relay", netns))[0] == 200
        assert not links(netns) and not ports(agent) and not list((cluster.node.home / "pod-networks").iterdir())
        await until(lambda: not cluster.config("relay").is_applied("b"), "report")
        assert not cluster.config("relay").error


async def _failures_multus_and_a_pod_that_ran_before(cluster: Cluster, netns: str) -> None:
    async with cluster.agent() as agent:
        cluster.publish("nonic", PORT, ExtraInterface("net2", "lan", "eth7"))()
        cluster.publish("wrong", PORT, MACVLAN)()
        cluster.set_entries("wrong", b="no address")
        for name, message in (("nonic", "the node has no device eth7"), ("wrong", "plugin relay failed")):
            status, text = await cluster.call("add", name, netns)
            assert status != 200 and message in text
            assert not links(netns) and not ports(agent) and not agent.pod_networks._managed
            await until(lambda name=name, message=message: message in cluster.config(name).error and message in cluster.events(), "error")  # type: ignore[misc]

        cluster.publish("bare", ExtraInterface("net2", "lan", addressed=False))()
        cluster.set_entries("bare", refused="2001:db8::71")  # the pod starts without it
        assert "no NIC of the node has an address in Subnet lan" in (await cluster.call("add", "bare", netns))[1]
        subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "lan"}}
        cluster.api.request("POST", SUBNETS.path(), {**subnet, "spec": {"cidrBlock": "203.0.113.0/24", "provider": "lan.kube-system"}})
        sh("ip", "address", "add", "203.0.113.200/24", "dev", "eth1")
        await until(lambda: agent.subnets.get("", "lan"), "Subnet")
        assert (await cluster.call("add", "bare", netns))[0] == 200
        assert inside(netns, "ip -4 -brief address show net2").split()[2:] == ["203.0.113.70/32"]
        assert (await cluster.call("add", "bare", netns))[0] == 200, "the runtime may repeat it"
        assert (await cluster.call("gc", "bare", netns, **{"cni.dev/valid-attachments": []}))[0] == 200 and not links(netns)

        make_net2 = (
            "ip link add net2 type veth peer name far; ip link set far up; ip link set net2 up; ip address add 203.0.113.2/24 dev net2"
        )
        with pod_namespace(f"{cluster.node.home.name}-multus") as path:
            cluster.publish("multus", MACVLAN, **{NETWORKS: "lan@net2"})()  # type: ignore[arg-type]
            assert (await cluster.call("add", "multus", path))[0] == 200
            assert links(path) == {"eth0"} and "203.0.113.70" in inside(path, "nft list ruleset")
            assert not cluster.config("multus").is_applied("a")
            inside(path, make_net2)
            await until(lambda: cluster.config("multus").all_applied, "report")
            assert "default via 203.0.113.1" in inside(path)

        with pod_namespace(f"{cluster.node.home.name}-older") as path:
            cluster.publish("older", MACVLAN, annotated=False, **{NETWORKS: "lan@net2"})()
            assert (await cluster.call("add", "older", path))[0] == 200
            inside(path, make_net2)
            cluster.patch(PODS.path("kube-system", "older", "status"), {"status": {"phase": "Running"}})
            cluster.patch(PODS.path("kube-system", "older"), {"metadata": {"annotations": {CONFIGURED_BY: "relay"}}})
            await until(lambda: cluster.config("older").all_applied, "report")
            assert "203.0.113.70/32" in inside(path)

    async with cluster.agent():  # as after a reboot: the port is there, and the namespace is gone
        await until(lambda: not cluster.config("multus").is_applied("a") or cluster.config("multus").error, "report")
        assert not cluster.config("multus").error and "cannot be opened" not in cluster.events()
