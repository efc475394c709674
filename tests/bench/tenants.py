"""What many Vpcs on one external Subnet cost OVN, a worker and a gateway node. `./loom bench whole --vpcs N` runs it.

Each Vpc has two Subnets with a Pod each, SNAT, an OvnFip and a Service. node1 is the worker: it has a Pod of ten Vpcs, one of them with a
distributed OvnFip. node2 is one of the gateway nodes. Its tunnels lead nowhere, so the driver writes the state of their BFD sessions.
"""

from __future__ import annotations

import argparse
import asyncio
from functools import partial
from typing import Any

import whole
from bench import Bench, gather
from ovn_rig import CHASSIS, DATABASES, PATIENCE, PHYSICAL_NETWORK
from whole import Scenario, new_rows, port_of
from wire import Ovsdb, now

ON_WORKER = 10  # Vpcs
GATEWAY, EXTERNAL_GATEWAY = "gateway-", "10.5.0.1"  # the first begins the names of node2's processes
GATEWAY_LABELS = {"ovn.kubernetes.io/external-gw": "true"}
PLURALS = {"ProviderNetwork": "provider-networks", "OvnEip": "ovn-eips", "OvnFip": "ovn-fips", "OvnSnatRule": "ovn-snat-rules"}
SOUTHBOUND_TABLES = ("Logical_Flow", "Port_Binding", "MAC_Binding", "HA_Chassis", "Address_Set")


def elements(value: Any) -> list[Any]:
    """Returns the members of an OVSDB set, which one alone does not wrap."""
    return value[1] if value[0] == "set" else [value]


def chassis_name(number: int) -> str:
    return f"{CHASSIS[:-12]}{number:012d}"


class Tenants(Scenario):
    async def make(self, kind: str, name: str, **spec: object) -> None:
        manifest = {"apiVersion": "kubeovn.io/v1", "kind": kind, "metadata": {"name": name}, "spec": spec}
        await self.b.kube.post(f"/apis/kubeovn.io/v1/{PLURALS.get(kind, kind.lower() + 's')}", manifest)

    async def external_network(self) -> None:
        await self.make("ProviderNetwork", PHYSICAL_NETWORK, defaultInterface="eth1")
        await self.make("Vlan", "outside", id=204, provider=PHYSICAL_NETWORK)
        await self.make("Subnet", "external", vlan="outside", protocol="IPv4", cidrBlock="10.5.0.0/16", gateway=EXTERNAL_GATEWAY)
        for number in range(1, self.a.gateways + 2):
            labels = {f"{PHYSICAL_NETWORK}.provider-network.kubernetes.io/ready": "true", **(GATEWAY_LABELS if number > 1 else {})}
            await self.b.kube.patch(f"/api/v1/nodes/node{number}", {"metadata": {"labels": labels}})

    async def network(self, number: int) -> None:
        """Creates a Vpc with its Namespaces, Subnets and SNAT."""
        vpc = f"t{number}"
        route = {"cidr": "0.0.0.0/0", "nextHopIP": EXTERNAL_GATEWAY, "policy": "policyDst"}
        await self.make("Vpc", vpc, namespaces=[f"{vpc}a", f"{vpc}b"], enableExternal=True, staticRoutes=[route])
        for half, name in enumerate((f"{vpc}a", f"{vpc}b")):
            block = f"10.{128 + number // 128}.{number % 128 * 2 + half}.0/24"
            await self.b.kube.post("/api/v1/namespaces", {"metadata": {"name": name}})
            await self.make("Subnet", name, vpc=vpc, protocol="IPv4", cidrBlock=block, namespaces=[name])
        for eip in (f"{vpc}-snat", f"{vpc}-fip"):
            await self.make("OvnEip", eip, externalSubnet="external", type="nat")
        await self.make("OvnSnatRule", vpc, ovnEip=f"{vpc}-snat", vpcSubnet=f"{vpc}a")

    async def tenant_pod(self, number: int, half: str, *, on_worker: bool) -> str:
        others = self.a.nodes - self.a.gateways - 1
        key, node = f"t{number}{half}/web", 0 if on_worker else 1 + self.a.gateways + number % others
        self.workload.node_of[port_of(key)] = node
        await self.b.create(key, {"app": "web"}, node)
        return key

    async def publish(self, number: int) -> None:
        """Gives the first Pod of a Vpc its OvnFip and its Service."""
        vpc, namespace = f"t{number}", f"t{number}a"
        placement = "distributed" if number == 0 else "centralized"
        await self.make("OvnFip", vpc, ovnEip=f"{vpc}-fip", ipName=f"web.{namespace}", type=placement)
        port = {"name": "http", "port": 80, "protocol": "TCP"}
        metadata = {"name": "web", "annotations": {"ovn.kubernetes.io/logical_router": vpc}}
        await self.b.kube.post(f"/api/v1/namespaces/{namespace}/services", {"metadata": metadata, "spec": {"ports": [port]}})
        target = {"kind": "Pod", "namespace": namespace, "name": "web"}
        endpoint = {"addresses": [self.b.address[f"{namespace}/web"]], "conditions": {"ready": True}, "targetRef": target}
        metadata = {"name": "web", "labels": {"kubernetes.io/service-name": "web"}}
        endpoint_slice = {"metadata": metadata, "addressType": "IPv4", "ports": [port], "endpoints": [endpoint]}
        await self.b.kube.post(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices", endpoint_slice)

    async def fill(self) -> None:
        numbers = range(self.a.vpcs)
        await self.b.boot(self.a.nodes, 1)
        await self.external_network()
        await gather(8, (partial(self.network, number) for number in numbers))
        await self.rig.settled(2)
        jobs = []
        for number in numbers:
            jobs.append(partial(self.tenant_pod, number, "a", on_worker=number < ON_WORKER))
            jobs.append(partial(self.tenant_pod, number, "b", on_worker=False))
        await self.b.routed(await gather(16, jobs), PATIENCE)
        await gather(8, (partial(self.publish, number) for number in numbers))
        await self.rig.settled(3)

    async def select(self, table: str, *columns: str) -> list[dict[str, Any]]:
        query = {"op": "select", "table": table, "where": [], "columns": ["_uuid", *columns]}
        return (await self.nodes.sb.call("transact", DATABASES["sb"], query))[0]["rows"]

    async def preferred_gateways(self) -> dict[str, list[str]]:
        """Returns, for each gateway port, the UUIDs of its chassis in the order of their priority."""
        members = {row["_uuid"][1]: row for row in await self.select("HA_Chassis", "chassis", "priority")}
        groups = {}
        for group in await self.select("HA_Chassis_Group", "ha_chassis"):
            ranked = sorted((members[uuid] for _, uuid in elements(group["ha_chassis"])), key=lambda row: -row["priority"])
            groups[group["_uuid"][1]] = [row["chassis"][1] for row in ranked]
        ports = await self.select("Port_Binding", "ha_chassis_group", "type")
        return {row["_uuid"][1]: groups[row["ha_chassis_group"][1]] for row in ports if row["type"] == "chassisredirect"}

    async def claim_gateway_ports(self) -> None:
        """Claims those of all gateway nodes but node2, which has its own ovn-controller."""
        claims = []
        for port, (first, *_) in (await self.preferred_gateways()).items():
            if first != self.nodes.chassis["node2"]:
                row = {"chassis": ["uuid", first], "up": True}
                claims.append({"op": "update", "table": "Port_Binding", "where": [["_uuid", "==", ["uuid", port]]], "row": row})
        await self.nodes.sb.call("transact", DATABASES["sb"], *claims)

    async def start_gateway(self) -> None:
        folder = self.rig.start_node(["node-node2"], 2, prefix=GATEWAY, physical=True)
        self.gateway = await Ovsdb().connect(f"{folder}/db.sock")
        self.gateway.listener = self._answer_bfd
        self._tunnels: dict[str, str] = {}  # the chassis at the other end, by the UUID of the interface
        self._dead = ""
        monitored = {"Interface": [{"columns": ["name", "bfd_status"]}]}
        self._answer_bfd(now(), await self.gateway.call("monitor_cond", "Open_vSwitch", "bfd", monitored))

    def _answer_bfd(self, _: float, update: dict[str, Any]) -> None:
        """Declares each session up that the switch reports as down."""
        self._tunnels |= {uuid: row["name"] for uuid, row in new_rows(update, "Interface").items()}
        for uuid, change in update.get("Interface", {}).items():
            status = (change.get("modify") or change.get("insert") or change.get("initial") or {}).get("bfd_status", ["map", []])[1]
            if ["state", "down"] in status and uuid != self._dead:
                self._set_bfd(uuid, "up")

    def _set_bfd(self, interface: str, state: str) -> None:
        row = {"bfd_status": ["map", [["state", state]]]}
        change = {"op": "update", "table": "Interface", "where": [["_uuid", "==", ["uuid", interface]]], "row": row}
        self.gateway.send({"id": "bfd", "method": "transact", "params": ["Open_vSwitch", change]})

    async def until_settled(self) -> float:
        """Returns the seconds until OVN has come to rest."""
        began, quiet = now(), 3
        await self.rig.settled(quiet)
        return round(now() - began - quiet, 1)

    def size(self, prefix: str) -> dict[str, int]:
        memory = self.rig.memory()
        return {"flows": self.rig.openflow_count(prefix), "mb": memory[f"{prefix}vswitchd"] + memory[f"{prefix}ovn-controller"]}

    async def start(self) -> None:
        await self.fill()
        self.rig.start_northd()
        await self.nodes.claim_ports()
        await self.rig.settled(3)
        await self.claim_gateway_ports()
        await self.rig.settled(3)
        await self.nodes.start_switch(physical=True)
        seconds = await self.until_settled()
        self.report("worker", {"size": self.size("") | {"seconds": seconds}})
        await self.start_gateway()
        seconds = await self.until_settled()
        orders = (await self.preferred_gateways()).values()
        routers = sum(self.nodes.chassis["node2"] in order for order in orders)
        self.report("gateway node", {"size": self.size(GATEWAY) | {"seconds": seconds, "routers": routers}})
        rows = {table: await self.nodes.sb.count(DATABASES["sb"], table) for table in SOUTHBOUND_TABLES}
        self.report("southbound", {"size": rows})

    async def one_more_vpc(self, turn: int) -> None:
        """Creates the objects of a tenant at once. Its first Pod is on the worker."""
        began, number = now(), self.a.vpcs + turn
        await self.network(number)
        key = await self.tenant_pod(number, "a", on_worker=True)
        await self.b.routed([key], PATIENCE)
        self.latencies.append(await self.nodes.plug(port_of(key)) - began)
        await self.rig.settled()
        await self.claim_gateway_ports()

    async def failover(self) -> None:
        """Lets node3 die, and measures until node2 has claimed its share of the ports."""
        dying, heir = self.nodes.chassis["node3"], self.nodes.chassis["node2"]
        moving = {port for port, order in (await self.preferred_gateways()).items() if order[:2] == [dying, heir]}
        query = {"op": "select", "table": "Port", "where": [], "columns": ["interfaces", "external_ids"]}
        ports = (await self.gateway.call("transact", "Open_vSwitch", query))[0]["rows"]
        self._dead = next(port["interfaces"][1] for port in ports if chassis_name(3) in str(port["external_ids"]))
        began = now()
        self._set_bfd(self._dead, "down")
        while moving - {row["_uuid"][1] for row in await self.select("Port_Binding", "chassis") if row["chassis"][1] == heir}:  # noqa: ASYNC110
            await asyncio.sleep(0.1)
        self.report("failover", {"size": {"routers": len(moving), "seconds": round(now() - began, 1)}})
        await self.rig.settled()


async def tenants(b: Bench, a: argparse.Namespace) -> None:
    scenario = Tenants(b, a)
    b.rig.node_options = [f"external_ids:ovn-monitor-all={str(a.monitor_all).lower()}"]
    await scenario.start()
    await scenario.measure("Vpc", scenario.one_more_vpc)
    await scenario.measure("OvnFip and Service", lambda turn: scenario.publish(a.vpcs + turn))
    await scenario.failover()
    scenario.report("peak", {"rss_mb": b.rig.memory("peak_mb")})


def main() -> None:
    p = whole.parser(__doc__)
    for name, default in {"vpcs": 1000, "nodes": 50, "gateways": 10}.items():
        p.add_argument(f"--{name}", type=int, default=default)
    p.add_argument("--monitor-all", action="store_true", help="nodes read the whole southbound database")
    whole.drive(p, tenants)


if __name__ == "__main__":
    main()
