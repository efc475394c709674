"""What a pod costs the agent of its node, against a real API server and a real switch: `python -m tests.bench.agent`.

Pods are added and deleted one after another, as the kubelet asks for them. The controller's and ovn-controller's part is played here.
Any release can be measured: `--agent` is its command line.
"""

from __future__ import annotations

import argparse
import asyncio
import json
import os
import shlex
import subprocess
import sys
import time
from contextlib import ExitStack
from pathlib import Path
from typing import Any, NamedTuple

import aiohttp

from ovnloom.core.kube.names import OWNER_UID
from tests.agent.node import Node, node, pod_namespace
from tests.functional.apiserver import ApiServer, crds, running

PREFIX = "ovn.kubernetes.io/"
MERGE = "application/merge-patch+json"
OURS = f"{sys.executable} -m ovnloom.cli.main agent"
TICK = os.sysconf("SC_CLK_TCK")
JOIN = {
    "allocated": "true",
    "ip_address": "100.64.0.2",
    "cidr": "100.64.0.0/16",
    "gateway": "100.64.0.1",
    "mac_address": "0a:00:00:00:40:02",
}


def notes(**values: str) -> dict[str, Any]:
    return {"annotations": {PREFIX + key: value for key, value in values.items()}}


def cpu(pid: int) -> float:
    """Milliseconds that the process has used."""
    fields = Path(f"/proc/{pid}/stat").read_text().rsplit(")", 1)[1].split()
    return (int(fields[11]) + int(fields[12])) * 1000 / TICK


def rss(pid: int) -> float:
    [line] = [line for line in Path(f"/proc/{pid}/status").read_text().splitlines() if line.startswith("VmRSS")]
    return int(line.split()[1]) / 1000


class Measured(NamedTuple):
    """One agent, and its node."""

    node: Node
    api: ApiServer
    pid: int

    @property
    def socket(self) -> str:
        return f"{self.node.home}/cni.sock"

    async def ask(self, verb: str, number: int, path: str) -> None:
        env = {"CNI_CONTAINERID": container(number), "CNI_NETNS": path, "CNI_IFNAME": "eth0"}
        env["CNI_ARGS"] = f"K8S_POD_NAMESPACE=default;K8S_POD_NAME=p{number}"
        body = {"env": env, "config": {"cniVersion": "1.0.0", "name": "kube-ovn"}}
        session = aiohttp.ClientSession(connector=aiohttp.UnixConnector(self.socket))
        async with session, session.post(f"http://agent/api/v1/{verb}", json=body) as answer:
            assert answer.status == 200, await answer.text()

    async def add(self, number: int, path: str) -> None:
        await asyncio.to_thread(self.publish, number)
        await asyncio.gather(self.ask("add", number, path), asyncio.to_thread(self.bind, f"{container(number)[:12]}_h"))

    async def delete(self, number: int, path: str) -> None:
        await self.ask("del", number, path)
        await asyncio.to_thread(self.api.request, "DELETE", f"/api/v1/namespaces/default/pods/p{number}?gracePeriodSeconds=0")

    def publish(self, number: int) -> None:
        """A pod, with what the controller writes for it."""
        address, mac = f"10.16.{number // 200}.{number % 200 + 5}", f"0a:00:00:00:{number // 200:02x}:{number % 200:02x}"
        network = {"logical_switch": "ovn-default", "cidr": "10.16.0.0/16", "gateway": "10.16.0.1"}
        said = notes(allocated="true", routed="true", ip_address=address, mac_address=mac, **network)
        spec = {"nodeName": "node1", "containers": [{"name": "c", "image": "none"}]}
        pod = {"metadata": {"name": f"p{number}", **said}, "spec": spec}
        uid = json.loads(self.api.request("POST", "/api/v1/namespaces/default/pods", pod))["metadata"]["uid"]
        metadata = {"name": f"p{number}.default", "annotations": {OWNER_UID: uid}}
        ip = {"v4IpAddress": address, "macAddress": mac, "subnet": "ovn-default"}
        self.api.request("POST", "/apis/kubeovn.io/v1/ips", {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": metadata, "spec": ip})

    def bind(self, port: str) -> None:
        """What ovn-controller does."""
        self.node.run("ovs-vsctl", f"--db={self.node.endpoint}", "--timeout=60", "wait-until", "Interface", port)
        self.node.vsctl("--no-wait", "set", "Interface", port, "external_ids:ovn-installed=true")


def container(number: int) -> str:
    return f"{number:012x}" + "0" * 52


def prepare(api: ApiServer) -> None:
    api.install(*crds("subnets", "ips", "provider-networks", "vlans"))
    api.request("POST", "/api/v1/nodes", {"metadata": {"name": "node1", **notes(**JOIN)}})
    status = {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]}}
    api.request("PATCH", "/api/v1/nodes/node1/status", status, content_type=MERGE)
    for name, cidr in (("ovn-default", "10.16.0.0/16"), ("join", "100.64.0.0/16")):
        spec = {"cidrBlock": cidr, "gateway": cidr.replace("0.0/16", "0.1"), "protocol": "IPv4"}
        subnet = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}
        for _ in range(100):  # the API server serves a new kind a moment later
            try:
                api.request("POST", "/apis/kubeovn.io/v1/subnets", subnet)
                break
            except OSError:
                time.sleep(0.1)


async def measure(measured: Measured, pods: int, rest: float) -> dict[str, float]:
    pid = measured.pid
    result = {"started_ms": cpu(pid)}
    with ExitStack() as stack:
        paths = [stack.enter_context(pod_namespace(f"{measured.node.home.name}-{number}")) for number in range(pods)]
        began = cpu(pid)
        for number, path in enumerate(paths):
            await measured.add(number, path)
        result["add_ms_a_pod"] = (cpu(pid) - began) / pods
        await asyncio.sleep(2)
        began = cpu(pid)
        await asyncio.sleep(rest)
        result |= {"idle_ms_a_second": (cpu(pid) - began) / rest, "rss_mb": rss(pid)}
        began = cpu(pid)
        for number, path in enumerate(paths):
            await measured.delete(number, path)
        result["delete_ms_a_pod"] = (cpu(pid) - began) / pods
    return result


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--pods", type=int, default=100)
    parser.add_argument("--rest", type=float, default=20, help="seconds in which nothing happens")
    parser.add_argument("--agent", default=OURS)
    chosen = parser.parse_args()
    with node() as made:
        for api in running():
            prepare(api)
            places = (
                f"--kubeconfig={api.kubeconfig} --node=node1 --cni-socket={made.home}/cni.sock --ovs={made.endpoint} --conf-dir={made.home}"
            )
            with (made.home / "agent.log").open("wb") as log:
                agent = subprocess.Popen([*shlex.split(chosen.agent), *places.split()], stdout=log, stderr=log)
            try:
                until = time.monotonic() + 60
                while not list(made.home.glob("*.conflist")):
                    assert agent.poll() is None and time.monotonic() < until, (made.home / "agent.log").read_text()[-3000:]
                    time.sleep(0.1)
                print(json.dumps(asyncio.run(measure(Measured(made, api, agent.pid), chosen.pods, chosen.rest))))
            finally:
                agent.terminate()
                agent.wait()


if __name__ == "__main__":
    main()
