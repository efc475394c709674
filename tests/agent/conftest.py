from __future__ import annotations

import asyncio
import json
from collections.abc import AsyncIterator, Callable, Iterator, Mapping
from contextlib import asynccontextmanager, suppress
from itertools import count
from typing import Any, NamedTuple

import aiohttp
import pytest

from ovnloom.agent.main import Agent, Options
from ovnloom.agent.node.condition import Conditions, NodeWithConditions
from ovnloom.agent.pods.veth import host_end
from ovnloom.agent.runtime.server import cni_application, serve_cni
from ovnloom.core.base.wait import Signal
from ovnloom.core.config import Config
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.kinds import Ip, IpSpec, NodeAddress, Pod, PodStatus, Subnet, SubnetSpec
from ovnloom.core.kube.names import OWNER_UID
from ovnloom.core.kube.resource import Metadata
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import AGENT
from ovnloom.sdk.internal.kernel.netns import unfinished
from tests.agent.node import Node as TestNode
from tests.agent.node import need_node, node, pod_namespace

PATIENCE = 60.0  # seconds: the machine may be busy with other tests
_versions = count(10)
P = "ovn.kubernetes.io/"
NODE_NOTES = {
    "allocated": "true",
    "ip_address": "100.64.0.2,fd00:100:64::2",
    "cidr": "100.64.0.0/16,fd00:100:64::/112",
    "gateway": "100.64.0.1,fd00:100:64::1",
    "mac_address": "0a:00:00:00:40:02",
}
POD_NOTES = {
    "allocated": "true",
    "routed": "true",
    "logical_switch": "ovn-default",
    "ip_address": "10.16.0.5,fd00:10:16::5",
    "cidr": "10.16.0.0/16,fd00:10:16::/112",
    "gateway": "10.16.0.1,fd00:10:16::1",
    "mac_address": "0a:00:00:00:00:05",
}


def meta(name: str, namespace: str = "", uid: str = "", **notes: str) -> Metadata:
    annotations = {P + key: value for key, value in notes.items()}
    return Metadata(name=name, namespace=namespace, uid=uid, annotations=annotations, resource_version=str(next(_versions)))


class Answer(NamedTuple):
    status: int
    text: str

    @property
    def json(self) -> Any:
        return json.loads(self.text)


class Pages:
    """The agent's ledger, with pages that the test writes."""

    def __init__(self) -> None:
        self._pages, self._written = dict[str, Ip](), Signal()

    def write(self, port: str, uid: str, v4: str, v6: str = "", *, mac: str, subnet: str, **notes: str) -> None:
        spec = IpSpec(v4_ip_address=v4, v6_ip_address=v6, mac_address=mac, subnet=subnet)
        self._pages[port] = Ip(metadata=Metadata(name=port, annotations={OWNER_UID: uid, **notes}), spec=spec)
        self._written.changed()

    async def wait_for(self, port: str, wish: Callable[[Ip], Any]) -> Any:
        return await self._written.wait_for(lambda: wish(ip) if (ip := self._pages.get(port)) else None)


class Bed:
    """An agent on a node. Its caches are filled by the test: the API server is not part of it."""

    def __init__(self, node: TestNode, timeout: float, config: Config | None = None) -> None:
        self.node = node
        self.socket = node.home / "cni.sock"
        config = config or Config()
        files = {"cni_socket": str(self.socket), "conf_dir": str(node.home / "net.d"), "ovn_dir": str(node.home)}
        options = Options("node1", ovs_socket=node.endpoint, timeout=timeout, non_primary=config.cluster.non_primary_cni, **files)
        self.agent = Agent(load(AGENT, config), Client(Access("http://127.0.0.1:1")), options)
        self.pages = self.agent.attaching._ip_objects = Pages()  # type: ignore[assignment]  # it asks the API server
        for name, address, notes in (("node1", "192.0.2.2", NODE_NOTES), ("node2", "192.0.2.3", {})):
            status = Conditions([NodeAddress("InternalIP", address)])
            self.agent.nodes.upsert(NodeWithConditions(metadata=meta(name, **notes), status=status))
        self.subnet("ovn-default", "10.16.0.0/16,fd00:10:16::/112", nat_outgoing=True)
        self.subnet("join", "100.64.0.0/16,fd00:100:64::/112")

    def subnet(self, name: str, cidr: str, **spec: Any) -> None:
        self.agent.subnets.upsert(Subnet(metadata=meta(name), spec=SubnetSpec(cidr_block=cidr, **spec)))

    def pod(
        self,
        name: str = "p",
        uid: str = "u1",
        *,
        ip: bool = True,
        phase: str = "",
        deleted: bool = False,
        static: str = "",
        further: Mapping[str, Mapping[str, str]] | None = None,
        **notes: str,
    ) -> None:
        """What the controller publishes: the annotations, and the page of the ledger with the same in it.

        *static*: the hash of the manifest, if it is a static pod's mirror. *further*: the same for secondary networks, by provider.
        """
        said = POD_NOTES | notes
        if ip:
            v4, _, v6 = said["ip_address"].partition(",")
            self.pages.write(f"{name}.d", uid, v4, v6, mac=said["mac_address"], subnet=said["logical_switch"])
        metadata = meta(name, "d", uid, **said)
        metadata.deletion_timestamp = "2026-01-01T00:00:00Z" if deleted else None
        metadata.annotations |= {"kubernetes.io/config.hash": static} if static else {}
        for provider, attachment in (further or {}).items():
            metadata.annotations |= {f"{provider}.kubernetes.io/{key}": value for key, value in attachment.items()}
            v4, _, v6 = attachment["ip_address"].partition(",")
            subnet = attachment.get("logical_switch", "outside")
            self.pages.write(f"{name}.d.{provider}", uid, v4, v6, mac=attachment.get("mac_address", ""), subnet=subnet)
        self.agent.pods.upsert(Pod(metadata=metadata, status=PodStatus(phase)))

    @property
    def writes(self) -> tuple[int, int, int]:
        return self.agent.switch.commits, self.agent.host.kernel_writes, self.agent.host.firewall_writes

    async def ready(self) -> None:
        host = self.agent.host
        await asyncio.wait_for(host.changes.wait_for(lambda: host.ready or None), PATIENCE)

    async def applied(self) -> None:
        """Returns when the agent has written all that follows from its caches."""
        await asyncio.wait_for(self.agent.applied(), PATIENCE)

    async def settled(self) -> None:
        """Whatever was to be noticed has been: nothing was written for a while."""
        async with asyncio.timeout(PATIENCE):
            before = None
            while before != self.writes:
                before = self.writes
                await asyncio.sleep(0.3)  # for notifications of the kernel and the switch
                await self.agent.host.applied()
                await self.agent.drivers.applied()

    async def waits(self, requests: int = 1) -> None:
        """Returns when so many ADDs have found their pod and wait for something."""
        adding = self.agent.attaching._adding
        async with asyncio.timeout(PATIENCE):
            while sum(progress.seen for progress in adding) < requests:  # noqa: ASYNC110  # a test asks the inside
                await asyncio.sleep(0.01)

    async def plugged(self, port: str) -> None:
        """Returns when the agent has put *port* on the switch."""
        switch = self.agent.switch
        await asyncio.wait_for(switch.changes.wait_for(lambda: port in switch.interfaces or None), PATIENCE)

    async def call(
        self,
        verb: str,
        netns: str = "",
        container: str = "abcdef0123456789",
        pod: str = "p",
        uid: str = "u1",
        interface: str = "eth0",
        netns_inode: int = 0,
        **config: Any,
    ) -> Answer:
        arguments = f"IgnoreUnknown=1;K8S_POD_NAMESPACE=d;K8S_POD_NAME={pod}" + (f";K8S_POD_UID={uid}" if uid else "")
        env = {"CNI_CONTAINERID": container, "CNI_NETNS": netns, "CNI_IFNAME": interface, "CNI_ARGS": arguments}
        body = {"env": env, "netns_inode": netns_inode, "config": {"cniVersion": "1.0.0", "name": "kube-ovn"} | config}
        session = aiohttp.ClientSession(connector=aiohttp.UnixConnector(str(self.socket)))
        async with session, session.post(f"http://agent/api/v1/{verb}", json=body) as answer:
            return Answer(answer.status, await answer.text())

    async def installed(self, port: str = "abcdef012345_h") -> None:
        """What ovn-controller does, when the port is there."""
        await self.plugged(port)
        await asyncio.to_thread(self.node.vsctl, "--no-wait", "set", "Interface", port, "external_ids:ovn-installed=true")

    async def add(self, netns: str, **arguments: Any) -> Answer:
        """ADD, with ovn-controller doing its part."""
        port = host_end(arguments.get("container", "abcdef0123456789"), arguments.get("interface", "eth0"))
        answer, _ = await asyncio.gather(self.call("add", netns, **arguments), self.installed(port))
        return answer


@asynccontextmanager
async def running(node: TestNode, patience: float = PATIENCE, config: Config | None = None) -> AsyncIterator[Bed]:
    bed = Bed(node, patience, config)
    agent = bed.agent
    agent._synced = agent._bound = True
    agent._plugin_kinds.unsynced.clear()
    agent.switch.start()
    workers = asyncio.gather(agent.host.run(), agent.drivers.run(), agent.port_backup.run())
    runner = await serve_cni(cni_application(agent.answer), bed.socket)
    try:
        yield bed
    finally:
        await runner.cleanup()
        workers.cancel()
        with suppress(asyncio.CancelledError):
            await workers
        await agent.switch.stop()
        await _jobs_ended()


async def _jobs_ended() -> None:
    """Waits for the threads of a cancelled agent, which need the event loop to tell their results."""
    if jobs := [job for job in unfinished if job.get_loop() is asyncio.get_running_loop()]:
        await asyncio.wait(jobs, timeout=PATIENCE)


@pytest.fixture
def a_node() -> Iterator[TestNode]:
    need_node()
    with node() as made:
        yield made


@pytest.fixture
async def bed(a_node: TestNode) -> AsyncIterator[Bed]:
    async with running(a_node) as bed:
        await bed.ready()
        yield bed


@pytest.fixture
def netns(a_node: TestNode) -> Iterator[str]:
    with pod_namespace(f"{a_node.home.name}-pod") as path:
        yield path
