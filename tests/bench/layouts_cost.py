"""What the layouts of ADR 15 cost: OVN's databases, ovn-northd and the switch of node1, without a controller or packets.

    unshare -n python tests/bench/layouts_cost.py ~/.cache/ovnloom/roots/product routed

The cluster, its changes and its churn are those of whole.py. In a zone, all five processes run on each node.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import random
import statistics
import tempfile
from collections import Counter
from collections.abc import Awaitable, Callable, Iterable
from itertools import chain, count
from pathlib import Path

import layouts
from layouts import Op, Pod
from ovn_rig import DATABASES, OvnRig
from whole import LOCAL_SHARE, Nodes
from wire import Ovsdb, now, quantiles

SCRIPTS = Path(__file__).parents[2] / "deploy/image/scripts"
ALLOCATOR_SECONDS = 11  # jemalloc returns freed memory within 10


class Scenario:
    def __init__(self, rig: OvnRig, a: argparse.Namespace) -> None:
        self.rig, self.a = rig, a
        self.layout = layouts.LAYOUTS[a.layout](a.subnets, a.services, a.policies)
        self.nodes = Nodes(rig, {})
        self.databases: dict[str, Ovsdb] = {}
        self.latencies: list[float] = []
        self._numbers, self._node_numbers, self._in_subnet = count(), count(), Counter[int]()

    async def transact(self, name: str, operations: Iterable[Op]) -> None:
        results = await self.databases[name].call("transact", DATABASES[name], *operations)
        if errors := [result for result in results if result and "error" in result]:
            raise RuntimeError(errors)

    def new_pod(self, app: int, node: int) -> Pod:
        subnet = app % self.a.subnets
        self._in_subnet[subnet] += 1
        pod = Pod(f"pod{next(self._numbers)}", app, node, layouts.host(layouts.gateway(subnet), self._in_subnet[subnet]))
        self.nodes.node_of[pod.name] = node
        return pod

    async def add_nodes(self, how_many: int) -> None:
        numbers = [next(self._node_numbers) for _ in range(how_many)]
        others = [node for node in numbers if node]
        for node in others:
            self.nodes.node_of |= dict.fromkeys(self.layout.ports_to_claim(node), node)
        await self.transact("sb", chain.from_iterable(layouts.chassis(node, remote=self.a.layout == "zone") for node in others))
        await self.transact("nb", chain.from_iterable(map(self.layout.node, numbers)))

    async def start(self) -> None:
        a, layout, rig = self.a, self.layout, self.rig
        for name in DATABASES:
            rig.database(name)
            self.databases[name] = await Ovsdb().connect(f"{rig.home}/{name}.sock")
        await self.transact("nb", layout.cluster())
        await self.add_nodes(a.nodes)
        await self.transact("nb", chain.from_iterable(map(layout.app, range(a.services))))
        for first in range(0, a.pods, 1000):
            pods = [self.new_pod(i % a.services, (i // a.subnets + i) % a.nodes) for i in range(first, min(first + 1000, a.pods))]
            await self.transact("nb", chain.from_iterable(map(layout.add, pods)))
        await self.transact("nb", (layout.endpoints(app, pods) for app, pods in layout.pods.items()))
        rig.start_northd()
        await self.nodes.claim_ports()
        await rig.settled(3)
        rig.node_options += [*layout.node_options, *a.node_option]
        await self.nodes.start_switch()
        await rig.settled(ALLOCATOR_SECONDS)
        report("size", {"flows": rig.openflow_count(), "rss_mb": rig.memory()})

    async def pod(self, app: int, node: int) -> Pod:
        began, pod = now(), self.new_pod(app, node)
        await self.transact("nb", self.layout.add(pod))
        if node == 0:
            self.latencies.append(await self.nodes.plug(pod.name) - began)
        return pod

    async def measure(self, label: str, change: Callable[[int], Awaitable[object]]) -> None:
        rounds, self.latencies = [], []
        for number in range(self.a.rounds):
            before = self.rig.cpu()
            await change(number)
            await self.rig.settled()
            rounds.append({name: used - before[name] for name, used in self.rig.cpu().items()})
        medians = {name: round(1000 * statistics.median(used[name] for used in rounds)) for name in rounds[0]}
        report(label, {"cpu_ms": medians} | ({"installed_ms": quantiles(self.latencies)} if self.latencies else {}))

    async def single_changes(self) -> None:
        layout, last_app = self.layout, self.a.services - 1
        elsewhere = [app for app in range(self.a.policies) if all(pod.node for pod in layout.pods[app])]
        await self.measure("Pod on this node", lambda i: self.pod(last_app, 0))
        await self.measure("Pod on another node", lambda i: self.pod(last_app, 1))
        await self.measure("first Pod of a policy on this node", lambda i: self.pod(elsewhere[i], 0))
        await self.measure("endpoint", lambda i: self.transact("nb", [layout.endpoints(i, layout.pods[i][1:])]))
        await self.measure("node", lambda i: self.add_nodes(1))

    async def churn(self) -> None:
        """Rolling updates: each new Pod replaces the oldest one of its Service, which is then deleted."""
        a, layout, chance, self.latencies = self.a, self.layout, random.Random(0), []

        async def replace(app: int, node: int) -> None:
            await self.pod(app, node)
            removal = list(layout.remove(layout.pods[app][0]))
            await self.transact("nb", [layout.endpoints(app, layout.pods[app])])
            await self.transact("nb", removal)

        began, before = now(), self.rig.cpu()
        async with asyncio.TaskGroup() as group:
            for i in range(a.rate * a.churn):
                await asyncio.sleep(began + i / a.rate - now())
                group.create_task(replace(chance.randrange(a.services), chance.randrange(1, a.nodes) if i % LOCAL_SHARE else 0))
        load = {name: round(100 * (used - before[name]) / (now() - began)) for name, used in self.rig.cpu().items()}
        report("churn", {"installed_ms": quantiles(self.latencies), "cpu_percent": load})

    async def run(self) -> None:
        await self.start()
        await self.single_changes()
        if self.a.churn:
            await self.churn()
        report("peak", {"rss_mb": self.rig.memory("peak_mb")})


def report(label: str, figures: dict[str, object]) -> None:
    print(label, json.dumps(figures), flush=True)


def parser() -> argparse.ArgumentParser:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("root", type=Path, help="a root folder with OVN")
    p.add_argument("layout", choices=layouts.LAYOUTS)
    for name, default in {"pods": 20000, "nodes": 500, "subnets": 20, "services": 2000, "policies": 800, "rounds": 3}.items():
        p.add_argument(f"--{name}", type=int, default=default)
    p.add_argument("--rate", type=int, default=20, help="new Pods a second under churn")
    p.add_argument("--churn", type=int, default=30, help="its seconds")
    p.add_argument("--node-option", action="append", default=[], help="such as external_ids:ovn-enable-lflow-cache=false")
    return p


def main() -> None:
    a = parser().parse_args()
    with tempfile.TemporaryDirectory() as home:
        rig = OvnRig(SCRIPTS, Path(home), Path(), a.root.resolve(), [])
        try:
            asyncio.run(Scenario(rig, a).run())
        finally:
            for name in list(rig.processes):
                rig.end(name)


if __name__ == "__main__":
    main()
