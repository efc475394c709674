"""The prototype of ADR 15: what a node pays if it is an OVN zone of its own, with both databases and ovn-northd.

    unshare -n python tests/bench/zones.py ROOT blocks|stretched --nodes 500

ROOT is a root folder with OVN. The cluster is that of whole.py, but no controller runs: the rows are written here. No packet is sent.

blocks      each node has one block of addresses, and routes to the others over a transit switch
stretched   each Subnet is a transit switch with a remote port for every Pod, so an address can be on any node
"""

from __future__ import annotations

import argparse
import asyncio
import json
import tempfile
from collections.abc import Iterable, Iterator
from ipaddress import ip_address
from pathlib import Path
from typing import Any

from ovn_rig import DATABASES, OvnRig
from wire import Ovsdb

SCRIPTS = Path(__file__).parents[2] / "deploy/image/scripts"
PODS_PER_NODE, SUBNETS, ENDPOINTS = 40, 20, 10
Op = dict[str, Any]


def insert(table: str, handle: str, **columns: Any) -> Op:
    row = {name: ["map", list(value.items())] if isinstance(value, dict) else value for name, value in columns.items()}
    return {"op": "insert", "table": table, "uuid-name": handle, "row": row}


def new(*handles: str) -> list[Any]:
    return ["set", [["named-uuid", handle] for handle in handles]]


def add(table: str, name: str, column: str, value: Any) -> Op:
    return {"op": "mutate", "table": table, "where": [["name", "==", name]], "mutations": [[column, "insert", value]]}


def host(network: str, number: int) -> str:
    return str(ip_address(network) + number)


def mac(address: str) -> str:
    return "0a:00:" + ip_address(address).packed.hex(":")


def chassis(node: int) -> Iterator[Op]:
    yield insert("Encap", f"e{node}", type="geneve", ip=host("172.31.0.2", node), chassis_name=f"n{node}")
    yield insert("Chassis", f"c{node}", name=f"n{node}", encaps=new(f"e{node}"), other_config={"is-remote": "true"})


def port(switch: str, name: str, address: str, node: int) -> Iterator[Op]:
    remote: Op = {"type": "remote", "options": {"requested-chassis": f"n{node}"}} if node else {}
    yield insert("Logical_Switch_Port", name, name=name, addresses=f"{mac(address)} {address}", **remote)
    yield add("Logical_Switch", switch, "ports", new(name))


def routed_switch(name: str, gateway: str, length: int, **columns: Any) -> Iterator[Op]:
    yield insert("Logical_Router_Port", f"r_{name}", name=f"r_{name}", mac=mac(gateway), networks=f"{gateway}/{length}")
    options = {"router-port": f"r_{name}"}
    yield insert("Logical_Switch_Port", f"{name}_r", name=f"{name}_r", type="router", addresses="router", options=options)
    yield insert("Logical_Switch", name, name=name, ports=new(f"{name}_r"), **columns)
    yield add("Logical_Router", "router", "ports", new(f"r_{name}"))


class Zone:
    """The northbound rows of node 0. Pods are numbered node by node."""

    def __init__(self, nodes: int, services: int, *, blocks: bool) -> None:
        self.nodes, self.services, self.blocks = nodes, services, blocks

    def address(self, pod: int) -> str:
        (node, place), (number, subnet) = divmod(pod, PODS_PER_NODE), divmod(pod, SUBNETS)
        return host("10.64.0.2", (node << 8) + place if self.blocks else (subnet << 16) + number)

    def pod(self, number: int) -> Iterator[Op]:
        if (node := number // PODS_PER_NODE) == 0 or not self.blocks:
            yield from port(f"s{0 if self.blocks else number % SUBNETS}", f"p{number}", self.address(number), node)

    def node(self, number: int) -> Iterator[Op]:
        yield from port("transit", f"n{number}", hop := host("100.64.0.1", number), number)
        if self.blocks:
            yield insert("Logical_Router_Static_Route", f"to{number}", ip_prefix=host("10.64.0.0", number << 8) + "/24", nexthop=hop)
            yield add("Logical_Router", "router", "static_routes", new(f"to{number}"))

    def endpoints(self, service: int) -> list[str]:
        return [self.address(service + i * self.services) for i in range(ENDPOINTS)]

    def service(self, number: int) -> Iterator[Op]:
        vips = {host("10.96.0.2", number) + ":80": ",".join(f"{address}:8080" for address in self.endpoints(number))}
        options = {"reject": "true", "hairpin_snat_ip": "169.254.42.1"}
        yield insert("Load_Balancer", f"lb{number}", name=f"lb{number}", protocol="tcp", vips=vips, options=options)
        yield add("Load_Balancer_Group", "services", "load_balancer", new(f"lb{number}"))

    def policy(self, pod: int) -> Iterator[Op]:
        """A zone needs only those that select its own Pods."""
        yield insert("Address_Set", f"peers{pod}", name=f"peers{pod}", addresses=["set", self.endpoints(pod + SUBNETS)])
        match = f"outport == @g{pod} && ip4"
        allowed = f"{match} && ip4.src == $peers{pod} && tcp.dst == 8080"
        yield insert("ACL", f"drop{pod}", direction="to-lport", priority=2000, match=match, action="drop")
        yield insert("ACL", f"allow{pod}", direction="to-lport", priority=2001, match=allowed, action="allow-related")
        yield insert("Port_Group", f"g{pod}", name=f"g{pod}", ports=new(f"p{pod}"), acls=new(f"drop{pod}", f"allow{pod}"))

    def rows(self) -> Iterator[Op]:
        yield insert("Logical_Router", "router", name="router")
        yield insert("Load_Balancer_Group", "services", name="services")
        yield from routed_switch("transit", "100.64.0.1", 16, other_config={"interconn-ts": "transit"})
        for number in range(1 if self.blocks else SUBNETS):
            columns = {"load_balancer_group": new("services"), "other_config": {} if self.blocks else {"interconn-ts": f"s{number}"}}
            yield from routed_switch(f"s{number}", host("10.64.0.1", number << 16), 24 if self.blocks else 16, **columns)
        for make, numbers in (
            (self.node, range(1, self.nodes)),
            (self.pod, range(self.nodes * PODS_PER_NODE)),
            (self.service, range(self.services)),
            (self.policy, range(PODS_PER_NODE * 2 // 5)),
        ):
            yield from (op for number in numbers for op in make(number))


async def measure(rig: OvnRig, zone: Zone) -> dict[str, int]:
    async def cpu_ms(**changes: Iterable[Op]) -> int:
        before = sum(rig.cpu().values())
        for name, ops in changes.items():
            client = await Ovsdb().connect(f"{rig.home}/{name}.sock")
            if errors := [result for result in await client.call("transact", DATABASES[name], *ops) if result and "error" in result]:
                raise RuntimeError(errors)
            await client.close()
        await rig.settled()
        return round(1000 * (sum(rig.cpu().values()) - before))

    for name in DATABASES:
        rig.database(name)
    await cpu_ms(sb=(op for node in range(1, zone.nodes) for op in chassis(node)), nb=zone.rows())
    rig.start_northd()
    await rig.settled(3)
    rig.start_node(f"p{number}" for number in range(PODS_PER_NODE))
    await rig.settled(3)
    return {
        "CPU ms, a node": await cpu_ms(sb=chassis(zone.nodes), nb=zone.node(zone.nodes)),
        "CPU ms, a Pod on another node": await cpu_ms(nb=zone.pod(zone.nodes * PODS_PER_NODE)),
        "CPU ms, a Service": await cpu_ms(nb=zone.service(zone.services)),
        "OpenFlow flows": rig.openflow_count(),
        "RSS MB": sum(rig.memory().values()),
    }


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("root", type=Path)
    p.add_argument("layout", choices=("blocks", "stretched"))
    p.add_argument("--nodes", type=int, default=500)
    p.add_argument("--services", type=int, default=2000)
    a = p.parse_args()
    with tempfile.TemporaryDirectory() as home:
        rig = OvnRig(SCRIPTS, Path(home), Path(), a.root.resolve(), [])
        try:
            print(json.dumps(asyncio.run(measure(rig, Zone(a.nodes, a.services, blocks=a.layout == "blocks")))))
        finally:
            for name in list(rig.processes):
                rig.end(name)


if __name__ == "__main__":
    main()
