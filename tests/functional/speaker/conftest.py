from __future__ import annotations

import asyncio
import tempfile
from collections.abc import AsyncIterator, Iterator
from contextlib import asynccontextmanager
from itertools import count
from pathlib import Path
from typing import Any

import pytest

from ovnloom.core.config import parse
from ovnloom.core.kube.access import Access
from ovnloom.core.kube.client import Client
from ovnloom.core.kube.kinds import Node
from ovnloom.core.kube.resource import Metadata
from ovnloom.plugins.speaker import commands
from ovnloom.plugins.speaker.commands import Options, Speaker, SpeakerLocation
from ovnloom.plugins.speaker.model import Condition, Ip, IpSpec, Pod, PodSpec, PodStatus, Subnet, SubnetSpec, SubnetStatus
from ovnloom.plugins.speaker.settings import SpeakerConfig
from ovnloom.sdk.names import BGP
from tests.functional.speaker.routers import Bird, Frr, need_routers, remove, root, spaces, within

P = BGP.removesuffix("bgp")
_versions = count(1)
_numbers = count(1)


class Lab:
    """A node and two routers on one wire: 192.0.2.1 (and 2001:db8::1) is the node, .2 runs BIRD, .3 FRR."""

    def __init__(self, home: Path, names: tuple[str, str, str]) -> None:
        self.home, self.names = home, names
        self.source = "192.0.2.1"  # of the node, when it speaks IPv4
        self.product, others = root("product"), root("routers")
        self.roots = (self.product, others)
        self.bird = Bird(names[1], home / "bird", others, "192.0.2.2")
        self.bird6 = Bird(names[1], home / "bird6", others, "2001:db8::2")
        self.frr = Frr(names[2], home / "frr", others, "192.0.2.3")

    @asynccontextmanager
    async def speaker(self, *subnets: Subnet, interface: str = "", **settings: Any) -> AsyncIterator[Speaker]:
        """Our speaker on the node: what it hears of the API server is put into its caches."""
        config = parse(SpeakerConfig, {"clusterAs": 65000, "neighborAs": 65001, **settings}, where="plugins.speaker")
        folder = self.home / "speaker"
        folder.mkdir(exist_ok=True)
        options = Options(
            SpeakerLocation("node1"),
            ("192.0.2.1", "2001:db8::1"),
            folder=folder,
            secret=self.home,
            port=0,
            within=tuple(within(self.names[0], self.product, folder)),
            source=lambda neighbor: "" if ":" in neighbor else self.source,
            interface=interface,
        )
        made = Speaker(commands.settings(config.to_json()), Client(Access("http://127.0.0.1:9")), options)
        for subnet in subnets:
            made.announcer.subnets.upsert(subnet)
        task = asyncio.create_task(made.speak())
        try:
            yield made
        finally:
            task.cancel()
            await asyncio.gather(task, return_exceptions=True)

    def close(self) -> None:
        for router in (self.bird, self.bird6, self.frr):
            router.stop()
        remove(self.home, *self.roots)


@pytest.fixture
def lab() -> Iterator[Lab]:
    need_routers()
    number = next(_numbers)
    names = (f"speak{number}-node", f"speak{number}-bird", f"speak{number}-frr")
    with spaces(*names):
        made = Lab(Path(tempfile.mkdtemp(prefix="speaker-", dir="/run")), names)
        made.home.chmod(0o755)
        try:
            yield made
        finally:
            made.close()


def meta(name: str, namespace: str = "", **notes: str) -> Metadata:
    annotations = {P + key: value for key, value in notes.items()}
    return Metadata(name=name, namespace=namespace, annotations=annotations, resource_version=str(next(_versions)))


def subnet(bgp: str = "cluster", name: str = "shop", cidr: str = "10.16.0.0/16,fd00:10:16::/112", vpc: str = "") -> Subnet:
    return Subnet(meta(name, bgp=bgp), SubnetSpec(cidr, vpc), SubnetStatus([Condition("Ready", "True")]))


def node(**labels: str) -> Node:
    return Node(Metadata(name="node1", labels=labels, resource_version=str(next(_versions))))


def run_pod(speaker: Speaker, name: str, address: str) -> Pod:
    """On this node, with *address* (``"v4,v6"``) of the Subnet ``shop``."""
    v4, _, v6 = address.partition(",")
    speaker.announcer.ips.upsert(Ip(meta(f"{name}.shop"), IpSpec(name, "shop", "shop", v4, v6)))
    speaker.announcer.pods.upsert(made := Pod(meta(name, "shop"), PodSpec("node1"), PodStatus("Running")))
    return made
