"""Larger than one burst: how cost and memory grow with pods, Subnets and nodes, what a restart and what policies cost then, and a soak.

    ip netns exec NS python scale.py SCENARIO --controller 'COMMAND' [as bench.py] --out FILE

Built on bench.py, which knows only the public contract. One scenario = one fresh rig. `./loom bench scale` runs them all.
"""

from __future__ import annotations

import argparse
import asyncio
import functools
import json
import os
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import Any

import bench
from bench import Bench, gather
from wire import now, process

CHUNK = 1000  # pods that are made at once: the CPU per pod is that of the last chunk before a size is reached
BURST = 5000
POLICIES = "/apis/networking.k8s.io/v1/namespaces/{}/networkpolicies"
ROWS = ("Logical_Router_Policy", "Logical_Router_Static_Route", "Port_Group", "Address_Set", "ACL", "Logical_Switch_Port")


def network_policy(name: str, selects: dict[str, str], peers: dict[str, str], port: int = 80) -> dict[str, Any]:
    source = {"podSelector": {"matchLabels": peers}}
    rule = {"from": [source], "ports": [{"protocol": "TCP", "port": port}]}
    return {"metadata": {"name": name}, "spec": {"podSelector": {"matchLabels": selects}, "policyTypes": ["Ingress"], "ingress": [rule]}}


async def step(b: Bench, label: str, job: Callable[[], Awaitable[Any]], quiet: float = 2) -> dict[str, Any]:
    """Counts what *job* costs until the database is quiet."""
    async with b.counted(label) as entry:
        began = now()
        await job()
        await asyncio.sleep(0.5)
        entry["settled_s"] = round(await b.quiet(quiet, 60) - began, 3)
    return entry


async def fill(b: Bench, label: str, have: int, size: int, subnets: int) -> None:
    """Makes the pods from *have* to *size*; the last chunk is counted under *label*."""
    while have < size:
        more = min(size, have + CHUNK)
        await b.burst(label if more == size else f"{label}_before_{more}", [f"b{i % subnets}/p{i}" for i in range(have, more)])
        have = more


async def pods(b: Bench, a: argparse.Namespace) -> None:
    """CPU per pod and memory at --sizes in --subnets; then a restart with nothing changed, and one with a new pod waiting."""
    await b.boot(10, a.subnets)
    have = 0
    for size in a.sizes:
        await fill(b, f"pods_{size}", have, size, a.subnets)
        have = size
        await b.idle(f"idle_{size}", b.rest)
    await b.restart("restart_noop", probe=False, watch=35)
    await b.restart("restart_probe", watch=5)


async def matrix(b: Bench, a: argparse.Namespace) -> None:
    """--nodes x --subnets: router policies and other rows; then one more Subnet, and one more node."""
    await b.boot(a.nodes, a.subnets)
    b.result["rows"] = {table: await b.nb.count("OVN_Northbound", table) for table in ROWS}

    async def one_more() -> None:
        await b.subnet(a.subnets)
        await b.create(f"b{a.subnets}/probe")
        await b.routed([f"b{a.subnets}/probe"])

    await step(b, "one_more_subnet", one_more)
    await step(b, "one_more_node", functools.partial(b.nodes, a.nodes + 1))
    b.result["rows_after"] = {table: await b.nb.count("OVN_Northbound", table) for table in ROWS}


async def policies(b: Bench, a: argparse.Namespace) -> None:
    """Pods in a cluster of --policies policies and as many Services that do not mean them; then what a policy's own changes cost."""
    await b.boot(10, 2)
    await fill(b, "warm", 0, a.pods, 2)
    await b.burst("alone", [f"b0/a{i}" for i in range(a.pods)])

    async def background(i: int) -> None:
        await b.kube.post(POLICIES.format("b1"), network_policy(f"np{i}", {"none": str(i)}, {"peer": str(i)}))
        port = {"name": "http", "port": 80, "protocol": "TCP"}
        await b.kube.post("/api/v1/namespaces/b1/services", {"metadata": {"name": f"svc{i}"}, "spec": {"ports": [port]}})

    jobs = [functools.partial(background, i) for i in range(a.policies)]
    await step(b, "background", lambda: gather(32, jobs))
    # of another namespace, and of the namespace of the policies
    await b.burst("among_policies", [f"b0/c{i}" for i in range(a.pods)])
    await b.burst("beside_policies", [f"b1/c{i}" for i in range(a.pods)])
    peers = [f"b0/q{i}" for i in range(a.peers)]
    await gather(32, (functools.partial(b.create, key, {"bench": "1", "kind": "peer"}, i) for i, key in enumerate(peers)))
    await b.routed(peers)
    await b.quiet(2, 30)
    path, policy = POLICIES.format("b0"), network_policy("many", {"bench": "1"}, {"kind": "peer"})
    await step(b, "add_many_peers", functools.partial(b.kube.post, path, policy))

    async def joins() -> None:
        await b.create("b0/joins", {"kind": "peer"})
        await b.routed(["b0/joins"])

    await step(b, "peer_joins", joins)
    changed = network_policy("many", {"bench": "1"}, {"kind": "peer"}, 81)
    await step(b, "policy_changes", functools.partial(b.kube.call, "PUT", f"{path}/many", changed))
    await step(b, "policy_goes", functools.partial(b.kube.delete, f"{path}/many"))


async def soak(b: Bench, a: argparse.Namespace) -> None:
    """--cycles pods are made and removed, --pods at a time: memory after each round, once the first has filled pools and free lists."""
    await b.boot(10, a.subnets)
    rounds: list[dict[str, float]] = []
    b.result["rounds"] = rounds
    for turn in range(a.cycles // a.pods):
        keys = [f"b{i % a.subnets}/r{turn}-{i}" for i in range(a.pods)]
        await b.burst(f"round_{turn}", keys)
        await b.erase(f"erase_{turn}", keys)
        used = b.usage()["controller"]
        rounds.append({"cycles": (turn + 1) * a.pods, "rss_mb": round(used["rss_mb"], 1), "cpu_s": round(used["cpu_s"], 2)})
        for key in keys:
            b.at.pop(key, None)


async def large(b: Bench, a: argparse.Namespace) -> None:
    """--pods on --nodes. The last come as a burst in one Namespace, beside single Pods of another. Then a cold restart, and a failover."""
    await b.boot(a.nodes, a.subnets)
    burst, singles = [f"b0/burst{i}" for i in range(min(BURST, a.pods))], list[str]()
    for first in range(0, a.pods - len(burst), BURST):
        keys = {i: f"b{i % a.subnets}/p{i}" for i in range(first, min(first + BURST, a.pods - len(burst)))}
        await gather(32, (functools.partial(b.create, key, None, i) for i, key in keys.items()))
        await b.routed([*keys.values()])
        print(f"{first + len(keys)} Pods", b.usage()["controller"], flush=True)
    running = asyncio.create_task(b.burst("burst", burst))
    while not (await asyncio.wait([running], timeout=1))[0]:
        singles.append(f"b1/single{len(singles)}")
        await b.create(singles[-1])
    await asyncio.gather(running, b.routed(singles))
    served = {key: place for place, key in enumerate(sorted(burst, key=lambda key: b.at[key]["routed"]))}
    overtaken = max(served[key] - place for place, key in enumerate(sorted(burst, key=lambda key: b.at[key]["posted"])))
    b.result["burst"] |= {"singles_ms": b.latency(singles)["P3_routed"], "overtaken_by": overtaken}
    await restart_and_fail_over(b, "b1/failover")


async def restart_and_fail_over(b: Bench, probe: str) -> None:
    await idle_since(b)  # the status of a Subnet follows its Pods
    async with b.counted("restart") as entry:
        b.end_controller()
        began = b.start_controller()
        entry["idle_s"] = round(await idle_since(b) - began, 1)
    b.rig.processes["leader"] = b.rig.processes.pop("controller")
    b.command = f"env POD_NAME=standby {b.command}"
    began = b.start_controller()
    b.result["standby_s"] = round(await idle_since(b) - began, 1)
    b.rig.processes["leader"].terminate()
    await b.create(probe)
    await b.routed([probe])
    b.result["failover_s"] = round(b.at[probe]["routed"] - b.at[probe]["post"], 1)


async def idle_since(b: Bench) -> float:
    """Waits until the controller has used less than a tenth of a core for 15 s, and returns when that began."""
    since, before = now(), 0.0
    while now() - since < 15:
        await asyncio.sleep(1)
        used = process(b.rig.pid("controller"))["cpu_s"]
        since, before = now() if used - before > 0.1 else since, used
    return since


SCENARIOS = {f.__name__: f for f in (pods, matrix, policies, soak, large)}


def numbers(text: str) -> list[int]:
    return [int(part) for part in text.split(",") if part]


def main() -> None:
    p = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    p.add_argument("scenario", choices=SCENARIOS)
    for place in ("--controller", "--home", "--bin", "--root", "--out"):
        p.add_argument(place, required=True, help="as bench.py")
    p.add_argument("--crds", nargs="*", default=[])
    p.add_argument("--logs")
    p.add_argument("--rest", type=float, default=15)
    p.add_argument("--pods", type=int, default=500, help="policies: of each burst; soak: of each round")
    p.add_argument("--subnets", type=int, default=1)
    p.add_argument("--nodes", type=int, default=20)
    p.add_argument("--sizes", type=numbers, default=[1000, 5000, 10000])
    p.add_argument("--policies", type=int, default=500)
    p.add_argument("--peers", type=int, default=2000)
    p.add_argument("--cycles", type=int, default=15000)
    args = p.parse_args()
    args.load = os.getloadavg()
    bench.SCENARIOS.clear()
    bench.SCENARIOS.update(SCENARIOS)
    result = asyncio.run(bench.run(args))
    Path(args.out).parent.mkdir(parents=True, exist_ok=True)
    Path(args.out).write_text(json.dumps(result, indent=1))


if __name__ == "__main__":
    main()
