"""From a scheduled Pod to its first packet, on the cluster of `./loom up`: `python -m tests.bench.first_packet`.

Pods start on the last node, first one by one and then all at once. Each sends a single datagram to a Pod on the first node. The figures
are milliseconds since the request that created the Pod; all nodes must be containers, which share this clock.
"""

from __future__ import annotations

import argparse
import asyncio
import collections
import json
import re
import time
from collections.abc import Sequence
from datetime import datetime
from typing import Any

from ovnloom.sandbox.cli import running
from ovnloom.sandbox.command import run
from tests.bench.wire import Ovsdb, quantiles
from tests.e2e.cluster import SYSTEM, TOOLS, Cluster, namespace_spec, pod_spec
from tests.e2e.stream import Stream

NAMESPACE, PORT = "first-packet", 7002
STAGES = ("watch event", "northbound", "annotated", "southbound", "ADD begins", "on the switch", "flows", "ADD ends", "first packet")
RECEIVE = f"""import select, socket, sys, time
link = socket.socket(type=socket.SOCK_DGRAM)
link.bind(("", {PORT}))
print("listening", flush=True)
while select.select([link, sys.stdin], [], [])[0] == [link]:
    print(link.recv(99).decode().strip(), time.time(), flush=True)"""
WATCHED = r'jsonpath={.metadata.name} {.metadata.annotations.ovn\.kubernetes\.io/routed}{"\n"}'


class Timeline:
    """When each Pod reached each stage."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.node = cluster, cluster.plan.nodes[-1]
        self.at: dict[str, dict[str, float]] = collections.defaultdict(dict)
        self._clients: list[Ovsdb] = []

    def note(self, port: str, stage: str) -> None:
        self.at[port.removesuffix(f".{NAMESPACE}")].setdefault(stage, time.time())

    async def monitor(self, stage: str, node: str, socket: str, database: str, table: str, column: str) -> None:
        ports: dict[str, str] = {}

        def changed(_: float, update: dict[str, Any]) -> None:
            for uuid, change in update[table].items():
                value = (change.get("insert") or change.get("modify") or {}).get(column, "")
                ids = {"iface-id": value} if isinstance(value, str) else dict(value[1])
                self.note(ports.setdefault(uuid, ids.get("iface-id", "")), "flows" if "ovn-installed" in ids else stage)

        pid = json.loads(run(["runc", "state", self.cluster.plan.space(node)]))["pid"]
        self._clients.append(client := await Ovsdb().connect(f"/proc/{pid}/root/run/{socket}"))
        client.listener = changed
        await client.call("monitor_cond", database, stage, {table: [{"columns": [column]}]})

    async def observe(self) -> None:
        master = self.cluster.plan.masters[0]
        await self.monitor("northbound", master, "ovn-central/ovnnb_db.sock", "OVN_Northbound", "Logical_Switch_Port", "name")
        await self.monitor("southbound", master, "ovn-central/ovnsb_db.sock", "OVN_Southbound", "Port_Binding", "logical_port")
        await self.monitor("on the switch", self.node, "openvswitch/db.sock", "Open_vSwitch", "Interface", "external_ids")
        argv = self.cluster.kubectl_argv("get", "pods", "-n", NAMESPACE, "--watch", "-o", WATCHED)
        watch = await asyncio.create_subprocess_exec(*argv, stdout=asyncio.subprocess.PIPE)
        assert watch.stdout
        try:
            async for line in watch.stdout:
                name, *routed = line.decode().split()
                self.note(name, "annotated" if routed else "watch event")
        finally:
            watch.terminate()
            await watch.wait()

    def start(self, names: Sequence[str], address: str, receiver: Stream) -> None:
        """Raises ``TooLate`` if a first packet is lost."""
        for name in names:
            self.note(name, "created")
            command = ("bash", "-c", f"echo {name} >/dev/udp/{address}/{PORT}; exec sleep infinity")
            self.cluster.create(pod_spec(NAMESPACE, name, node=self.node, image=TOOLS, command=command))
        for name, moment in (receiver.next_line().split() for _ in names):
            self.at[name]["first packet"] = float(moment)

    def report(self, names: Sequence[str]) -> None:
        [agent] = self.cluster.all("pod", SYSTEM, "-lapp=kube-ovn-cni", f"--field-selector=spec.nodeName={self.node}")
        for line in self.cluster.kubectl("logs", "-n", SYSTEM, "--timestamps", agent["metadata"]["name"]).splitlines():
            if "pod.attached" in line and (found := re.search(rf"{NAMESPACE}/([\w-]+).*seconds\W+([\d.]+)", line)):
                ended = datetime.fromisoformat(line.split()[0]).timestamp()
                self.at[found[1]] |= {"ADD begins": ended - float(found[2]), "ADD ends": ended}
        for label, first, last in (*((stage, "created", stage) for stage in STAGES), ("ADD alone", "ADD begins", "ADD ends")):
            print(f"  {label:14}", quantiles([self.at[name][last] - self.at[name][first] for name in names]))


def scenario(timeline: Timeline, singles: int, burst: int) -> None:
    cluster = timeline.cluster
    spec = pod_spec(NAMESPACE, "server", node=cluster.plan.nodes[0], image=TOOLS, command=("sleep", "infinity"))
    [server] = cluster.run_pods(NAMESPACE, spec)
    receiver = Stream(cluster.exec_argv(cluster.get("pod", "server", NAMESPACE), ("python3", "-c", RECEIVE)))
    try:
        receiver.next_line()
        for label, groups in (("one by one", [[f"one-{i}"] for i in range(singles)]), ("at once", [[f"all-{i}" for i in range(burst)]])):
            for names in groups:
                time.sleep(2)  # not measured: the node finishes with the last Pod
                timeline.start(names, server.addresses["4"], receiver)
            print(label)
            timeline.report([name for names in groups for name in names])
    finally:
        receiver.end()


async def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--name", default="loom", help="of the cluster")
    parser.add_argument("--singles", type=int, default=9)
    parser.add_argument("--burst", type=int, default=110)
    chosen = parser.parse_args()
    timeline = Timeline(Cluster(running(chosen.name)))
    await asyncio.to_thread(timeline.cluster.create, namespace_spec(NAMESPACE))
    try:
        async with asyncio.TaskGroup() as group:
            observing = group.create_task(timeline.observe())
            await asyncio.to_thread(scenario, timeline, chosen.singles, chosen.burst)
            observing.cancel()
    finally:
        await asyncio.to_thread(timeline.cluster.delete, "namespace", NAMESPACE)


if __name__ == "__main__":
    asyncio.run(main())
