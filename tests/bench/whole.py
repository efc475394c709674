"""What a change costs on its whole way: the controller, both databases, ovn-northd, and the switch of node1.

    ip netns exec NS python whole.py --controller 'COMMAND' --scripts FOLDER [as bench.py] --out FILE

The driver claims the ports of all other nodes in the southbound database, as their ovn-controllers would. `./loom bench whole` runs it.
"""

from __future__ import annotations

import argparse
import asyncio
import collections
import json
import os
import random
import statistics
import sys
from collections.abc import Awaitable, Callable
from functools import partial
from pathlib import Path
from typing import Any

import bench
from bench import Bench, gather
from ovn_rig import DATABASES, PATIENCE, OvnRig, RaftRig
from scale import POLICIES, network_policy
from wire import Ovsdb, now, quantiles

LOCAL_SHARE = 20  # under churn, one Pod of so many is on node1, where its flows can be seen
READERS = 100
NODE_EVERY = 60  # seconds


def port_of(key: str) -> str:
    return ".".join(reversed(key.split("/")))


class Workload:
    """Apps, each with its Pods in one Subnet, a Service, and perhaps a policy."""

    def __init__(self, b: Bench, a: argparse.Namespace) -> None:
        self.b, self.a = b, a
        self.pods: dict[int, list[str]] = collections.defaultdict(list)  # by app
        self.node_of: dict[str, int] = {}  # by port; node1 is 0

    def namespace(self, app: int) -> str:
        return f"b{app % self.a.subnets}"

    async def pod(self, name: str, app: int, node: int) -> str:
        key = f"{self.namespace(app)}/{name}"
        self.node_of[port_of(key)] = node
        await self.b.create(key, {"app": f"a{app}"}, node)
        return key

    async def fill(self) -> None:
        a = self.a
        jobs = (partial(self.pod, f"p{i}", i % a.services, (i // a.subnets + i) % a.nodes) for i in range(a.pods))
        keys = await gather(32, jobs)
        await self.b.routed(keys, PATIENCE)
        for i, key in enumerate(keys):
            self.pods[i % a.services].append(key)
        await gather(16, (partial(self.service, app) for app in range(a.services)))
        await gather(16, (partial(self.policy, app) for app in range(a.policies)))

    def _slice(self, number: int) -> dict[str, Any]:
        def endpoint(key: str) -> dict[str, Any]:
            namespace, name = key.split("/")
            target = {"kind": "Pod", "namespace": namespace, "name": name}
            return {"addresses": [self.b.address[key]], "conditions": {"ready": True, "serving": True}, "targetRef": target}

        return {
            "metadata": {"name": f"svc{number}", "labels": {"kubernetes.io/service-name": f"svc{number}"}},
            "addressType": "IPv4",
            "ports": [{"name": "http", "port": 8080, "protocol": "TCP"}],
            "endpoints": list(map(endpoint, self.pods[number % self.a.services])),
        }

    async def service(self, number: int) -> None:
        namespace, spec = self.namespace(number % self.a.services), {"ports": [{"name": "http", "port": 80, "targetPort": 8080}]}
        await self.b.kube.post(f"/api/v1/namespaces/{namespace}/services", {"metadata": {"name": f"svc{number}"}, "spec": spec})
        await self.b.kube.post(f"/apis/discovery.k8s.io/v1/namespaces/{namespace}/endpointslices", self._slice(number))

    async def replace_endpoint(self, app: int, *new: str) -> str:
        """The oldest Pod of *app* leaves its Service, and is returned."""
        old, *self.pods[app] = *self.pods[app], *new
        path = f"/apis/discovery.k8s.io/v1/namespaces/{self.namespace(app)}/endpointslices/svc{app}"
        await self.b.kube.call("PUT", path, self._slice(app))
        return old

    async def policy(self, app: int) -> None:
        peer = (app + self.a.subnets) % self.a.services
        policy = network_policy(f"np{app}", {"app": f"a{app % self.a.services}"}, {"app": f"a{peer}"}, 8080)
        await self.b.kube.post(POLICIES.format(self.namespace(app)), policy)


class Nodes:
    """Plugs the Pods of node1 into its switch, and claims all other ports."""

    def __init__(self, rig: OvnRig, node_of: dict[str, int]) -> None:
        self.rig, self.node_of = rig, node_of
        self.chassis: dict[str, str] = {}  # UUIDs by host name
        self._installed: dict[str, asyncio.Future[float]] = {}
        self._names: dict[str, str] = {}  # of interfaces, by UUID

    async def claim_ports(self) -> None:
        self.sb = await Ovsdb().connect(f"{self.rig.home}/sb.sock")
        self.sb.listener = self._claim
        tables = {"Chassis": [{"columns": ["hostname"]}], "Port_Binding": [{"columns": ["logical_port"]}]}
        self._claim(now(), await self.sb.call("monitor_cond", DATABASES["sb"], "ports", tables))

    def _claim(self, _: float, update: dict[str, Any]) -> None:
        self.chassis |= {row["hostname"]: uuid for uuid, row in new_rows(update, "Chassis").items()}
        claims = []
        for uuid, row in new_rows(update, "Port_Binding").items():
            port = row["logical_port"]
            node = port.removeprefix("node-") if port.startswith("node-") else f"node{self.node_of.get(port, 0) + 1}"
            if node != "node1":
                columns = {"chassis": ["uuid", self.chassis[node]], "up": True}
                claims.append({"op": "update", "table": "Port_Binding", "where": [["_uuid", "==", ["uuid", uuid]]], "row": columns})
        if claims:
            self.sb.send({"id": "claim", "method": "transact", "params": [DATABASES["sb"], *claims]})

    async def start_switch(self, *, physical: bool = False) -> None:
        self.rig.start_node(["node-node1", *(port for port, node in self.node_of.items() if node == 0)], physical=physical)
        self.conf = await Ovsdb().connect(f"{self.rig.home}/db.sock")
        self.conf.listener = self._note_installed
        await self.conf.call("monitor_cond", "Open_vSwitch", "installed", {"Interface": [{"columns": ["name", "external_ids"]}]})

    def _note_installed(self, when: float, update: dict[str, Any]) -> None:
        self._names |= {uuid: row["name"] for uuid, row in new_rows(update, "Interface").items()}
        for uuid, change in update.get("Interface", {}).items():
            ids = (change.get("modify") or change.get("insert") or {}).get("external_ids", ["map", []])[1]
            if ["ovn-installed", "true"] in ids and (waiting := self._installed.pop(self._names.get(uuid, ""), None)):
                waiting.set_result(when)

    async def plug(self, port: str) -> float:
        """Returns the moment at which its flows were installed."""
        installed = self._installed[port] = asyncio.get_running_loop().create_future()
        interface = {"name": port, "type": "dummy", "external_ids": ["map", [["iface-id", port]]]}
        await self.conf.call(
            "transact",
            "Open_vSwitch",
            {"op": "insert", "table": "Interface", "uuid-name": "i", "row": interface},
            {"op": "insert", "table": "Port", "uuid-name": "p", "row": {"name": port, "interfaces": ["named-uuid", "i"]}},
            {
                "op": "mutate",
                "table": "Bridge",
                "where": [["name", "==", "br-int"]],
                "mutations": [["ports", "insert", ["named-uuid", "p"]]],
            },
        )
        return await asyncio.wait_for(installed, PATIENCE)


def new_rows(update: dict[str, Any], table: str) -> dict[str, Any]:
    return {uuid: row for uuid, change in update.get(table, {}).items() if (row := change.get("initial") or change.get("insert"))}


class Scenario:
    def __init__(self, b: Bench, a: argparse.Namespace) -> None:
        self.b, self.a, self.rig = b, a, b.rig
        self.workload = Workload(b, a)
        self.nodes = Nodes(self.rig, self.workload.node_of)
        self.latencies: list[float] = []

    def report(self, label: str, figures: dict[str, Any]) -> None:
        self.b.result[label] = figures
        print(label, figures, file=sys.stderr, flush=True)

    async def start(self) -> None:
        await self.b.boot(self.a.nodes, self.a.subnets)
        await self.workload.fill()
        await self.rig.settled(3)
        self.rig.start_northd()
        await self.nodes.claim_ports()
        await self.rig.settled(3)
        await self.nodes.start_switch()
        await self.rig.settled(3)
        await self.pod("first", 0, 0)
        await self.rig.settled()
        self.report("start", {"cpu_ms": {name: round(1000 * used) for name, used in self.rig.cpu().items()}, "rss_mb": self.rig.memory()})
        self.report("flows", {"logical": await self.nodes.sb.count(DATABASES["sb"], "Logical_Flow"), "openflow": self.rig.openflow_count()})

    async def pod(self, name: str, app: int, node: int) -> str:
        began, key = now(), await self.workload.pod(name, app, node)
        async with asyncio.timeout(PATIENCE):
            while "routed" not in self.b.at[key]:
                self.b.signal.clear()
                await self.b.signal.wait()
        if node == 0:
            self.latencies.append(await self.nodes.plug(port_of(key)) - began)
        return key

    async def measure(self, label: str, change: Callable[[int], Awaitable[Any]]) -> None:
        """Makes *change* in each round, and lets OVN settle in between. The figures are medians, the recomputes a mean."""
        counted, rounds, self.latencies = self.rig.recomputes(), [], []
        for number in range(self.a.rounds):
            before = self.rig.cpu()
            await change(number)
            await self.rig.settled()
            rounds.append({name: used - before[name] for name, used in self.rig.cpu().items()})
        figures = {
            "cpu_ms": {name: round(1000 * statistics.median(used[name] for used in rounds)) for name in rounds[0]},
            "recomputes": {node: round(count / len(rounds), 1) for node, count in (self.rig.recomputes() - counted).items()},
        }
        self.report(label, figures | ({"installed_ms": quantiles(self.latencies)} if self.latencies else {}))

    async def single_changes(self) -> None:
        b, a, workload = self.b, self.a, self.workload
        neighbour = next(node for key in workload.pods[0] if (node := workload.node_of[port_of(key)]))
        await self.measure("Pod on this node", lambda i: self.pod(f"here{i}", 0, 0))
        await self.measure("Pod on another node", lambda i: self.pod(f"there{i}", 0, neighbour))
        await self.measure("Pod deleted", lambda i: b.remove(f"b0/there{i}"))
        await self.measure("endpoint", workload.replace_endpoint)
        await self.measure("Service", lambda i: workload.service(a.services + i))
        await self.measure("policy", lambda i: workload.policy(a.policies + i))
        await self.measure("node", lambda i: b.nodes(b.node_count + 1))
        await self.measure("first Pod of a Subnet on its node", lambda i: self.pod(f"alone{i}", 0, a.nodes + i))
        await self.measure("Subnet", lambda i: b.subnet(a.subnets + i))

    async def churn(self, label: str, *, nodes_join: bool) -> None:
        """Rolling updates: each new Pod replaces the oldest one of its Service, which is then deleted."""
        a, chance, self.latencies = self.a, random.Random(label), []

        async def replace(name: str, app: int, node: int) -> None:
            await self.b.remove(await self.workload.replace_endpoint(app, await self.pod(name, app, node)))

        counted, began, before = self.rig.recomputes(), now(), self.rig.cpu()
        async with asyncio.TaskGroup() as group:
            for i in range(a.rate * a.churn):
                await asyncio.sleep(began + i / a.rate - now())
                node = chance.randrange(1, a.nodes) if i % LOCAL_SHARE else 0
                group.create_task(replace(f"{label.replace(' ', '-')}-{i}", i % a.services, node))
                if nodes_join and i % (a.rate * NODE_EVERY) == a.rate * (min(a.churn, NODE_EVERY) // 2):
                    group.create_task(self.b.nodes(self.b.node_count + 1))
        load = {name: round(100 * (used - before[name]) / (now() - began)) for name, used in self.rig.cpu().items()}
        self.report(
            label, {"installed_ms": quantiles(self.latencies), "cpu_percent": load, "recomputes": dict(self.rig.recomputes() - counted)}
        )
        await self.rig.settled()


async def whole(b: Bench, a: argparse.Namespace) -> None:
    scenario = Scenario(b, a)
    await scenario.start()
    await scenario.single_changes()
    if a.churn:
        await scenario.churn("churn", nodes_join=False)
        await scenario.churn("churn while nodes join", nodes_join=True)
    if a.churn and a.raft:
        tables = (await scenario.nodes.sb.call("get_schema", DATABASES["sb"]))["tables"]
        async with asyncio.TaskGroup() as group:
            readers = [group.create_task(b.rig.read_relay(tables)) for _ in range(READERS)]
            await b.rig.settled()
            await scenario.churn(f"churn with {READERS} more nodes on the relay", nodes_join=False)
            for reader in readers:
                reader.cancel()
    scenario.report("peak", {"rss_mb": b.rig.memory("peak_mb")})


def parser(description: str | None) -> argparse.ArgumentParser:
    """Returns a parser with the arguments that all drivers with OVN have."""
    p = argparse.ArgumentParser(description=description, formatter_class=argparse.RawDescriptionHelpFormatter)
    for place in ("--controller", "--home", "--bin", "--root", "--out"):
        p.add_argument(place, required=True, help="as bench.py")
    p.add_argument("--crds", nargs="*", default=[])
    p.add_argument("--logs")
    p.add_argument("--scripts", type=Path, required=True, help="the image's scripts, from which OVN's options are read")
    p.add_argument("--rounds", type=int, default=3)
    p.add_argument("--raft", action="store_true", help="Raft, TLS and a relay")
    return p


def drive(p: argparse.ArgumentParser, scenario: Callable[[Bench, argparse.Namespace], Awaitable[None]]) -> None:
    args = p.parse_args(namespace=argparse.Namespace(scenario=scenario.__name__, rest=0, load=os.getloadavg()))
    bench.SCENARIOS[scenario.__name__] = scenario
    result = asyncio.run(bench.run(args, partial(RaftRig if args.raft else OvnRig, args.scripts)))
    Path(args.out).write_text(json.dumps(result, indent=1, default=str))


def main() -> None:
    p = parser(__doc__)
    for name, default in {"pods": 1000, "nodes": 100, "subnets": 10, "services": 100, "policies": 50}.items():
        p.add_argument(f"--{name}", type=int, default=default)
    p.add_argument("--rate", type=int, default=20, help="new Pods a second under churn")
    p.add_argument("--churn", type=int, default=60, help="its seconds")
    drive(p, whole)


if __name__ == "__main__":
    main()
