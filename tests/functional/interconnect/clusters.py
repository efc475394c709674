"""Clusters that are joined: each has an API server, OVN, both controllers, the real ovn-ic, and nodes in network namespaces."""

from __future__ import annotations

import asyncio
import json
import shutil
import socket
from collections.abc import AsyncIterator, Iterator
from contextlib import AsyncExitStack, ExitStack, asynccontextmanager, contextmanager, suppress
from dataclasses import dataclass
from typing import Any

from ovnloom.core.kube.client import Client
from ovnloom.plugins.interconnect.controller import IcController
from ovnloom.plugins.interconnect.link import LocalOvn
from ovnloom.plugins.interconnect.plugin import InterconnectPlugin
from ovnloom.sdk import net
from ovnloom.sdk.names import ANNOTATION, CHASSIS, IC_GATEWAY_LABEL
from ovnloom.sdk.testing import run_command
from tests.agent.node import sh
from tests.functional.apiserver import crds, running
from tests.functional.controller.conftest import Cluster, until
from tests.functional.ovn_server import DATABASES, Ovn, programs
from tests.functional.vpc.site import Site
from tests.packaging.box import CENTRAL, SCRIPTS

CONFIG_MAPS = "/api/v1/namespaces/kube-system/configmaps"
SUBNETS = "/apis/kubeovn.io/v1/subnets"
KINDS = ("vpcs", "subnets", "ips")
MERGE = "application/merge-patch+json"


@dataclass
class Server:
    """start-ic-db.sh with TLS, on the loopback address."""

    ovn: Ovn
    ports: tuple[int, int]

    def start(self, switches: int = 1) -> None:
        home = self.ovn.home
        variables = {"POD_IP": "127.0.0.1", "ENABLE_SSL": "true", "TLS_DIR": home, "DB_DIR": home, "RUN_DIR": home, "TS_NUM": switches}
        variables |= {"IC_NB_PORT": self.ports[0], "IC_SB_PORT": self.ports[1]}
        self.ovn.spawn("server", "env", *(f"{name}={value}" for name, value in variables.items()), "bash", f"{home}/scripts/start-ic-db.sh")

    def sbctl(self, *words: str) -> str:
        return self.ovn.run("ovn-ic-sbctl", f"--db=unix:{self.ovn.home}/ovn_ic_sb_db.sock", *words)

    def advertised(self) -> set[str]:
        return {str(net.network(prefix)) for prefix in self.sbctl("--bare", "--columns=ip_prefix", "list", "Route").split()}

    def secret(self, zone: str) -> dict[str, Any]:
        return dict(json.loads(run_command(InterconnectPlugin, "certificate", zone, f"--authority={self.ovn.home}")))


@contextmanager
def shared_databases() -> Iterator[Server]:
    with programs() as ovn:
        home = ovn.home
        shutil.copytree(SCRIPTS, home / "scripts")
        shutil.copytree(CENTRAL, home / "scripts/ovnloom/central")  # Python looks in the working directory
        new = ("openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-noenc")
        sh(*new, "-subj", "/CN=authority", "-keyout", f"{home}/ca.key", "-out", f"{home}/ca.crt")
        signed = ("-CA", f"{home}/ca.crt", "-CAkey", f"{home}/ca.key")
        sh(*new, "-subj", "/CN=server", *signed, "-keyout", f"{home}/tls.key", "-out", f"{home}/tls.crt")
        with socket.create_server(("127.0.0.1", 0)) as first, socket.create_server(("127.0.0.1", 0)) as second:
            ports = first.getsockname()[1], second.getsockname()[1]
        yield Server(ovn, ports)


class Zone(Cluster):
    """A cluster. Its Pods are in 10.*number*.0.0/16 and fd00:10:*number*::/112."""

    name: str
    number: int
    site: Site

    @property
    def plugins(self) -> list[Any]:
        pods = {"cidr": f"10.{self.number}.0.0/16,fd00:10:{self.number}::/112"}
        return ["vpc", {"subnet": pods}, {"node": {"cidr": "100.64.0.0/16,fd00:100:64::/112"}}, "gateway", "interconnect"]

    def patch(self, path: str, change: dict[str, Any]) -> None:
        self.api.request("PATCH", path, change, content_type=MERGE)

    def add_node(self, number: int) -> None:
        self.make("/api/v1/nodes", {"metadata": {"name": f"n{number}", "annotations": {CHASSIS: f"c{number}"}}})
        self.site.node(number)

    def configure(self, server: Server, **more: str) -> None:
        data = {"enable-ic": "true", "az-name": self.name, "ic-db-host": "127.0.0.1", "auto-route": "true"}
        data |= {"ic-nb-port": str(server.ports[0]), "ic-sb-port": str(server.ports[1])}
        self.make(CONFIG_MAPS, {"metadata": {"name": "ovn-ic-config"}, "data": data | {k.replace("_", "-"): v for k, v in more.items()}})

    def change(self, **data: str) -> None:
        self.patch(f"{CONFIG_MAPS}/ovn-ic-config", {"data": {key.replace("_", "-"): value for key, value in data.items()}})

    def status(self) -> dict[str, Any]:
        return dict(json.loads(self.get(f"{CONFIG_MAPS}/ovn-ic-status").get("data", {}).get("status", "{}")))

    def subnet(self, name: str, block: str, **spec: object) -> None:
        self.make(
            SUBNETS, {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": block, **spec}}
        )

    def labelled(self) -> set[str]:
        return {node["metadata"]["name"] for node in self.get(f"/api/v1/nodes?labelSelector={IC_GATEWAY_LABEL}=true")["items"]}

    async def follow_labels(self, *gateways: str) -> None:
        """Does what the agents do when exactly *gateways* have the label."""
        await until(lambda: self.labelled() == set(gateways), what="the labels of gateways")
        for node in (node for node, processes in self.site.processes.items() if processes):
            self.site.vsctl(node, "set", "Open_vSwitch", ".", f"external_ids:ovn-is-interconn={str(node in gateways).lower()}")

    async def start_pod(self, name: str, node: str, subnet: str = "ovn-default") -> tuple[str, list[str]]:
        """Its network namespace and addresses."""
        spec = {"nodeName": node, "containers": [{"name": "c", "image": "i"}]}
        metadata = {"name": name, "annotations": {ANNOTATION + "logical_switch": subnet}}
        self.make("/api/v1/namespaces/default/pods", {"metadata": metadata, "spec": spec})
        path = f"/api/v1/namespaces/default/pods/{name}"
        await until(lambda: self.routed(path))
        addresses, blocks, gateways = (self.annotation(path, ANNOTATION + key).split(",") for key in ("ip_address", "cidr", "gateway"))
        own = [f"{address}/{block.partition('/')[2]}" for address, block in zip(addresses, blocks, strict=True)]
        space = self.site.pod(node, f"{name}.default", self.annotation(path, ANNOTATION + "mac_address"), own[0], gateways[0])
        if len(own) > 1:
            sh("ip", "-n", space, "address", "add", own[1], "dev", "eth0", "nodad")
            sh("ip", "-n", space, "route", "add", "::/0", "via", gateways[1])
        return space, addresses

    def told(self, words: str) -> bool:
        return any(words in event["message"] for event in self.get("/api/v1/events")["items"])

    def northbound_size(self) -> int:
        """Each transaction that changes something is appended to this file."""
        return (self.ovn.home / "nb.db").stat().st_size

    @asynccontextmanager
    async def controllers(self) -> AsyncIterator[None]:
        """kube-ovn-controller and ovn-ic-controller."""
        program = self.ovn.words("env", f"OVN_RUNDIR={self.ovn.home}", "ovn-ic")
        local = LocalOvn(self.ovn.remote("nb"), self.ovn.remote("sb"), None, self.ovn.home, program)
        async with self.controller(*self.plugins), Client.load(str(self.api.kubeconfig)) as client:
            task = asyncio.create_task(IcController(client, "kube-system", local, use_tls=True, tunnel_type="geneve").run())
            try:
                yield
            finally:
                task.cancel()
                with suppress(asyncio.CancelledError):
                    await task


def start_zone(stack: AsyncExitStack, name: str, number: int, outside: str) -> Zone:
    """*outside*: the network namespace with the bridges between all nodes."""
    ovn = stack.enter_context(programs())
    for database in DATABASES:
        ovn.create(database, database)
        ovn.serve(database)
    ovn.northd()
    ovn.nbctl("set", "NB_Global", ".", "options:bfd-min-rx=400", "options:bfd-mult=4")  # as start-db.sh does
    servers = running()
    zone = Zone(next(servers), ovn)
    stack.callback(servers.close)
    zone.api.install(*crds(*KINDS))
    zone.name, zone.number, zone.site = name, number, Site(ovn, stack.enter_context(ExitStack()), outside, ovn.home.name)
    stack.callback(zone.site.end)
    zone.make(CONFIG_MAPS, {"metadata": {"name": "ovn-ic-status"}})  # as the chart does
    return zone
