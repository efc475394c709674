"""A World whose transactions are done once more in a real database, with the same UUIDs."""

from __future__ import annotations

from typing import Any

from ovnloom.core.kube.kinds import PODS
from ovnloom.core.kube.resource import Key, Kind
from ovnloom.core.ovn.committer import CommitStatus
from ovnloom.core.ovn.ops import Delete, Unit
from ovnloom.core.ovn.session import Session
from ovnloom.core.plugin_host.plugins import Plugin
from ovnloom.plugins.node.plugin import NodePlugin
from ovnloom.plugins.service.plugin import ServicePlugin
from ovnloom.plugins.subnet.plugin import SubnetPlugin
from ovnloom.plugins.vpc.plugin import VpcPlugin
from ovnloom.sdk.testing import FakeCluster
from tests.functional.ovn_server import Ovn
from tests.plugins.conftest import NODE

ROOT_TABLES = ("Logical_Router", "Logical_Switch", "Load_Balancer_Group", "Load_Balancer", "Port_Group", "Address_Set")


class _World(FakeCluster):
    def __init__(self, *plugins: Any, **options: Any) -> None:
        self.batches: list[list[Unit]] = []
        super().__init__(*plugins, **options)

    def commit(self, units: Any) -> Any:
        self.batches.append(list(units))
        return super().commit(units)


class Bridge:
    def __init__(self, ovn: Ovn, session: Session, *more: type[Plugin] | Plugin) -> None:
        """*more* plugins than those that Services need, or one of those with settings."""
        self.ovn, self._session = ovn, session
        plugins: tuple[type[Plugin] | Plugin, ...] = (VpcPlugin, SubnetPlugin, NodePlugin, ServicePlugin, *more)
        by_name = {plugin.name or plugin: plugin for plugin in plugins}
        self.world = _World(*by_name.values())
        self._manifests: list[Any] = [NODE]

    async def apply(self, *manifests: Any) -> None:
        """Returns when ovn-northd has compiled what came of it."""
        self.world.apply(*self._manifests, *manifests)
        self._manifests = []
        await self._commit()

    async def delete(self, kind: Kind[Any], name: str, namespace: str = "") -> None:
        self.world.delete(kind, name, namespace)
        await self._commit()

    async def restart(self, *, rebuild: bool = False) -> None:
        """A new controller finds the objects and the rows. With *rebuild* the rows are lost, and it writes them all again."""
        old = self.world
        if rebuild:
            lost = [Delete(table, uuid) for table in ROOT_TABLES for uuid in old.database.replica.table(table)]
            old.commit([Unit(Key("things", "", "all"), tuple(lost))])
            await self._commit()
            assert not self.ovn.nbctl("show").strip()
        self.world = _World(*old.plugins.plugins, database=old.database)
        self.world._versions = old._versions
        for resource, cache in old.caches.items():
            for obj in cache.all():
                self.world.caches[resource].upsert(obj)
        self.world.engine.mark_all()
        self.world.settle()
        await self._commit()

    async def _commit(self) -> None:
        batches, self.world.batches = self.world.batches, []
        for units in filter(None, batches):
            results = await self._session.commit(units)
            assert all(r.status is CommitStatus.COMMITTED for r in results), [r.reason for r in results]
        self.ovn.nbctl("--wait=sb", "sync")

    def address(self, pod: str, namespace: str = "default") -> str:
        found: str = self.world.get(PODS, pod, namespace).metadata.annotations["ovn.kubernetes.io/ip_address"]
        return found

    def packet(self, pod: str, to: str, port: int, protocol: str = "tcp", *options: str) -> str:
        """What becomes of a packet of *pod* in the default namespace, sent to the router as to any address of another network."""
        notes = self.world.get(PODS, pod, "default").metadata.annotations
        switch = notes["ovn.kubernetes.io/logical_switch"]
        router = self.ovn.nbctl("--bare", "--columns=mac", "find", "Logical_Router_Port", f"name=ovn-cluster-{switch}").strip()
        version = 6 if ":" in to else 4
        source = next(a for a in notes["ovn.kubernetes.io/ip_address"].split(",") if (":" in a) == (version == 6))
        fields = [
            f'inport == "{pod}.default"',
            f"eth.src == {notes['ovn.kubernetes.io/mac_address']}",
            f"eth.dst == {router}",
            f"ip{version}.src == {source}",
            f"ip{version}.dst == {to}",
            "ip.ttl == 64",
            f"{protocol}.dst == {port}",
            f"{protocol}.src == 40000",
        ]
        return self.ovn.trace("--ct=new", *options, switch, " && ".join(fields))
