"""Two nodes with real packets. The API server, the controller, OVN, the switches and the agents are the real programs.

The test plays the kubelet, by calling the agents, and KubeVirt, by its contract: ``tests/plugins/subnet/kubevirt.py`` for its objects,
which the API server checks against ``crds.py``, and ``Cluster.bridge`` for what it does inside a pod.
"""

from __future__ import annotations

import asyncio
import socket
import subprocess
import sys
from collections.abc import AsyncIterator, Callable
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, suppress
from hashlib import sha256
from itertools import permutations
from pathlib import Path
from typing import Any, NamedTuple, TypeVar
from urllib.parse import urlsplit

import aiohttp

from ovnloom.agent.pods.veth import host_end
from ovnloom.agent.runtime import conflist
from ovnloom.sdk.internal.kernel import netns
from ovnloom.sdk.names import ANNOTATION, MACHINE_PODS
from tests.agent.node import Node, need_node, pod_namespace, sh
from tests.functional.apiserver import ApiServer
from tests.functional.controller.conftest import Cluster as ControlPlane
from tests.functional.controller.conftest import prepared_server, until
from tests.functional.kubevirt import crds
from tests.functional.kubevirt.diagnostics import describe_failure
from tests.functional.ovn_server import Ovn
from tests.functional.probes import wait_for_revalidation
from tests.functional.vpc.site import answers
from tests.plugins.subnet import kubevirt
from tests.plugins.subnet.kubevirt import Manifest

T = TypeVar("T")

NAMESPACE, MACHINE, PORT = "default", "db", "db.default"
NODES = {"n1": "192.0.2.11", "n2": "192.0.2.12"}
MERGE = "application/merge-patch+json"
BRIDGE = "k6t-eth0"
SUBNET = {"cidrBlock": "10.40.0.0/24", "namespaces": [NAMESPACE], "enableDHCP": True}


class RunningPod(NamedTuple):
    """*space* is the name of its network namespace."""

    manifest: Manifest
    space: str
    address: str
    mac: str

    @property
    def node(self) -> str:
        return str(self.manifest["spec"]["nodeName"])

    async def inside(self, job: Callable[[], T]) -> T:
        with netns.opened(f"/run/netns/{self.space}") as namespace:
            return await netns.inside(namespace, job)


class Cluster(ControlPlane):
    def __init__(self, api: ApiServer, ovn: Ovn, stack: AsyncExitStack) -> None:
        super().__init__(api, ovn)
        self.stack, self.nodes, self._controller = stack, dict[str, Node](), AsyncExitStack()
        stack.push_async_callback(self.stop_controller)

    async def start_controller(self, *enabled: str | dict[str, Any]) -> None:
        await self._controller.enter_async_context(self.controller(*enabled))

    async def stop_controller(self) -> None:
        await self._controller.aclose()

    # objects

    def create(self, manifest: Manifest) -> Manifest:
        """Returns it with its uid."""
        if manifest["kind"] in kubevirt.PLURALS:
            return crds.create(self.api, manifest)
        made: Manifest = self.make(_path(manifest).rpartition("/")[0], manifest)
        if "status" in manifest:
            self.report(made, manifest["status"])
        return made

    def report(self, manifest: Manifest, status: Manifest) -> None:
        if manifest["kind"] in kubevirt.PLURALS:
            crds.report(self.api, manifest, status)
        else:
            self.api.request("PATCH", f"{_path(manifest)}/status", {"status": status}, content_type=MERGE)

    def delete(self, manifest: Manifest) -> None:
        self.api.request("DELETE", _path(manifest))

    def install_kubevirt(self) -> None:
        crds.install(self.api)

    def remove_kubevirt(self) -> None:
        crds.remove(self.api)

    # pods

    async def run(self, manifest: Manifest) -> RunningPod:
        made = self.create(manifest)
        space = self.sandbox(made)
        status, answer = await self.cni("add", made, space)
        assert status == 200, answer
        self.report(made, {"phase": "Running"})
        told = self.get(_path(made))["metadata"]["annotations"]
        return RunningPod(made, space, told[f"{ANNOTATION}ip_address"], told[f"{ANNOTATION}mac_address"])

    def sandbox(self, manifest: Manifest) -> str:
        return self.namespace(manifest["metadata"]["name"])

    def namespace(self, name: str) -> str:
        return Path(self.stack.enter_context(pod_namespace(f"{self.ovn.home.name}-{name}"))).name

    async def cni(self, verb: str, manifest: Manifest, space: str, **config: Any) -> tuple[int, str]:
        meta = manifest["metadata"]
        arguments = f"K8S_POD_NAMESPACE={NAMESPACE};K8S_POD_NAME={meta['name']};K8S_POD_UID={meta['uid']}"
        env = {"CNI_CONTAINERID": _container(manifest), "CNI_NETNS": f"/run/netns/{space}", "CNI_IFNAME": "eth0", "CNI_ARGS": arguments}
        body = {"env": env, "config": {"cniVersion": "1.0.0", "name": "kube-ovn", **config}}
        connector = aiohttp.UnixConnector(str(self.nodes[manifest["spec"]["nodeName"]].home / "cni.sock"))
        async with (
            aiohttp.ClientSession(connector=connector, timeout=aiohttp.ClientTimeout(90)) as session,
            session.post(f"http://agent/api/v1/{verb}", json=body) as answer,
        ):
            return answer.status, await answer.text()

    @staticmethod
    def bridge(pod: RunningPod) -> None:
        """As the bindings ``bridge`` and ``managedTap`` do: the pod's interface gives up its addresses and becomes a port of a bridge."""
        commands = (
            "link set eth0 down", "address flush dev eth0", "link set eth0 name eth0-nic address 02:00:00:00:00:fe",
            f"link add {BRIDGE} type bridge", f"link set eth0-nic master {BRIDGE} up", f"link set {BRIDGE} up",
            "link set eth0-nic type bridge_slave learning off",
        )  # fmt: skip
        subprocess.run(["ip", "-n", pod.space, "-batch", "-"], input="\n".join(commands), text=True, check=True)

    def is_plugged(self, manifest: Manifest) -> bool:
        return host_end(_container(manifest), "eth0") in self.nodes[manifest["spec"]["nodeName"]].vsctl("list-ports", "br-int").split()

    async def bound_to(self, *pods: RunningPod) -> None:
        """Returns when the machine's port is that of *pods* only, and both switches have the flows for that."""
        uids = ",".join(pod.manifest["metadata"]["uid"] for pod in pods)
        await until(lambda: self.annotation(f"/apis/kubeovn.io/v1/ips/{PORT}", MACHINE_PODS) == uids, what="the port stays where it was")
        wanted = [self.ovn.sbctl("get", "Chassis", f"c{pod.node[1:]}", "_uuid").strip() for pod in pods]
        columns = ("--bare", "--columns=chassis,additional_chassis", "list", "Port_Binding", PORT)
        await until(lambda: self.ovn.sbctl(*columns).split() == wanted, what="other nodes have claimed the port")
        await self.settle()

    async def settle(self) -> None:
        """Returns when the flows of both switches follow the databases."""
        await asyncio.to_thread(self.ovn.nbctl, "--timeout=60", "--wait=hv", "sync")
        for node in self.nodes.values():
            await asyncio.to_thread(wait_for_revalidation, node.appctl)

    # nodes

    async def start_node(self, name: str, wire: str) -> None:
        """*wire* is the namespace with the bridge between the nodes."""
        space, home, address = self.namespace(name), self.ovn.home / name, NODES[name]
        (home / "net.d").mkdir(parents=True)
        entry = ["nsenter", f"--net=/run/netns/{space}"]
        node = self.nodes[name] = Node(home, [*entry, *self.ovn.words("env", f"OVN_RUNDIR={home}")])
        self.stack.callback(node.close)
        sh("ip", "link", "add", name, "netns", wire, "type", "veth", "peer", "name", "eth0", "netns", space)
        sh("ip", "-n", wire, "link", "set", name, "master", "wire", "up")
        node.start_database()
        node.start_switch()
        ids = {"system-id": f"c{name[1:]}", "hostname": name, "ovn-remote": self.ovn.remote("sb"), "ovn-encap-ip": address}
        node.vsctl("set", "Open_vSwitch", ".", *(f'external_ids:{key}="{value}"' for key, value in ids.items()))
        node.vsctl("add-br", "br-phy", "--", "set", "Bridge", "br-phy", "datapath_type=netdev", "--", "add-port", "br-phy", "eth0")
        sh("ip", "-n", space, "address", "add", f"{address}/24", "dev", "br-phy")
        for link in ("lo", "eth0", "br-phy"):
            sh("ip", "-n", space, "link", "set", link, "up")
        sh("ip", "-n", space, "link", "set", "eth0", "arp", "off")  # br-phy answers
        node.spawn("ovn-controller", "ovn-controller", f"--unixctl={home}/controller.ctl", node.endpoint)
        await self._relay_api(space)
        options = {"node": name, "kubeconfig": self.api.kubeconfig, "cni-socket": home / "cni.sock", "ovs": node.endpoint, "port": 0}
        words = [f"--{key}={value}" for key, value in {**options, "conf-dir": home / "net.d"}.items()]
        with (home / "agent.log").open("ab") as log:
            argv = [*entry, sys.executable, "-P", "-c", "from ovnloom.cli.main import main; main()", "agent", *words]
            node.processes["agent"] = subprocess.Popen(argv, stdin=subprocess.DEVNULL, stdout=log, stderr=log)  # noqa: ASYNC220

    def resolve_neighbor(self, name: str, address: str) -> None:
        """Puts *address* into the tunnel neighbor cache of the node *name*, as the traffic of Kubernetes does.

        The userspace datapath drops a tunnel packet whose next hop is not there. It learns from ARP replies only, so the node has to ask.
        """
        space = f"{self.ovn.home.name}-{name}"
        sh("ip", "-n", space, "neighbor", "flush", "dev", "br-phy")
        assert answers(space, address)
        assert address in self.nodes[name].appctl("tnl/neigh/show").split()

    async def _relay_api(self, space: str) -> None:
        """The API server listens on 127.0.0.1 only. This makes it that of the namespace *space*, too."""
        address = ("127.0.0.1", urlsplit(self.api.url).port or 0)

        async def relay(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
            answers, requests = await asyncio.open_connection(*address)
            await asyncio.gather(_copy(reader, requests), _copy(answers, writer))

        with netns.opened(f"/run/netns/{space}") as namespace:
            listener = await netns.inside(namespace, lambda: socket.create_server(address))
        self.stack.callback((await asyncio.start_server(relay, sock=listener)).close)


@asynccontextmanager
async def two_nodes(ovn: Ovn) -> AsyncIterator[Cluster]:
    """Without KubeVirt's kinds. Pods are in ``SUBNET``."""
    need_node()
    ovn.northd()
    servers = prepared_server()
    with ExitStack() as outer:
        api = next(servers)
        outer.callback(next, servers, None)
        async with AsyncExitStack() as stack:
            cluster = Cluster(api, ovn, stack)
            cluster.make("/api/v1/nodes", {"metadata": {"name": "n2"}})
            status = {"status": {"addresses": [{"type": "InternalIP", "address": NODES["n2"]}]}}
            api.request("PATCH", "/api/v1/nodes/n2/status", status, content_type=MERGE)
            subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": "machines"}, "spec": SUBNET}
            cluster.make("/apis/kubeovn.io/v1/subnets", subnet)
            wire = cluster.namespace("wire")
            sh("ip", "-n", wire, "link", "add", "wire", "up", "type", "bridge")
            for name in NODES:
                await cluster.start_node(name, wire)
            await cluster.start_controller()
            for node in cluster.nodes.values():
                await until((node.home / "net.d" / conflist.FILE).exists, what=f"the agent in {node.home} does not get ready")
            for name, other in permutations(NODES):
                await asyncio.to_thread(cluster.resolve_neighbor, name, NODES[other])
            try:
                yield cluster
            except Exception as error:
                error.add_note(await asyncio.to_thread(describe_failure, ovn, cluster.nodes))
                raise


def plain_pod(name: str, node: str) -> Manifest:
    spec = {"nodeName": node, "containers": [{"name": "c", "image": "none"}], "terminationGracePeriodSeconds": 0}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "namespace": NAMESPACE}, "spec": spec}


async def _copy(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    with suppress(OSError):
        while chunk := await reader.read(1 << 16):
            writer.write(chunk)
    writer.close()


def _container(manifest: Manifest) -> str:
    return sha256(manifest["metadata"]["uid"].encode()).hexdigest()


def _path(manifest: Manifest) -> str:
    group = "api/v1" if manifest["kind"] == "Pod" else f"apis/{kubevirt.API_VERSION}"
    return f"/{group}/namespaces/{NAMESPACE}/{manifest['kind'].lower()}s/{manifest['metadata']['name']}"
