"""The agent ends at its k-th step of ADD and of DEL: the next one makes good whatever is left."""

from __future__ import annotations

import json
import signal
import subprocess
import threading
import time
from collections.abc import Iterator
from contextlib import ExitStack
from pathlib import Path
from typing import Any
from urllib.error import HTTPError

import pytest

from ovnloom.core.kube.names import OWNER_UID
from tests.agent.conftest import NODE_NOTES, POD_NOTES, P
from tests.agent.node import Node, need_node, node, pod_namespace, sh
from tests.chaos import northbound
from tests.chaos.between import Loop, Relay
from tests.chaos.cluster import until
from tests.chaos.gate import Gate, When
from tests.chaos.process import Process, Zygote, zygote
from tests.functional.apiserver import ApiServer, crds, running

pytestmark = [pytest.mark.node, pytest.mark.on_demand]

CONTAINER, NEXT = "abcdef0123456789", "fedcba9876543210"
PATIENCE = 90.0  # seconds


class Rig:
    """A node with an agent that can be ended at a step, and somebody who does ovn-controller's part."""

    def __init__(self, a_node: Node, api: ApiServer, made: Zygote, loop: Loop, stack: ExitStack) -> None:
        self.node, self._api, self._zygote = a_node, api, made
        self.gate = Gate()
        self._steps, self._cni = a_node.home / "steps", a_node.home / "cni.sock"
        self._relay = a_node.home / "relay.sock"
        (a_node.home / "net.d").mkdir()
        relay = Relay(a_node.home / "db.sock", self.gate)
        serving = relay.serving(self._relay)
        loop.call(serving.__aenter__())
        stack.callback(lambda: loop.call(serving.__aexit__(None, None, None)))
        self._agent: Process | None = None
        self._stopping = threading.Event()
        thread = threading.Thread(target=self._install)
        thread.start()
        stack.callback(thread.join)
        stack.callback(self._stopping.set)

    def _ovs(self, *operations: dict[str, Any]) -> Any:
        return northbound.call(self.node.home / "db.sock", "transact", "Open_vSwitch", *operations)

    def _install(self) -> None:
        while not self._stopping.wait(0.02):
            [found] = self._ovs({"op": "select", "table": "Interface", "where": [], "columns": ["name", "external_ids"]})
            for row in found["rows"]:
                ids = dict(row["external_ids"][1])
                if "iface-id" in ids and "ovn-installed" not in ids:
                    mutation = ["external_ids", "insert", ["map", [["ovn-installed", "true"]]]]
                    self._ovs({"op": "mutate", "table": "Interface", "where": [["name", "==", row["name"]]], "mutations": [mutation]})

    @property
    def agent(self) -> Process:
        assert self._agent is not None
        return self._agent

    def start(self) -> None:
        self._steps.write_text("0")
        words = ["agent", "--node=node1", f"--kubeconfig={self._api.kubeconfig}", f"--cni-socket={self._cni}", f"--ovs=unix:{self._relay}"]
        self._agent = self._zygote.start("agent", *words, "--port=0", f"--conf-dir={self.node.home}/net.d", steps=str(self._steps))
        until(lambda: self.call("status") == "", PATIENCE, self.agent.tail)

    def call(self, verb: str, netns: str = "", container: str = CONTAINER, attachments: list[Any] | None = None) -> str | None:
        """The answer; ``None`` if there was none. *attachments* are those that the runtime knows, for GC."""
        arguments = "IgnoreUnknown=1;K8S_POD_NAMESPACE=default;K8S_POD_NAME=p"
        env = {"CNI_CONTAINERID": container, "CNI_NETNS": netns, "CNI_IFNAME": "eth0", "CNI_ARGS": arguments}
        known = {} if attachments is None else {"cni.dev/valid-attachments": attachments}
        body = {"env": env, "config": {"cniVersion": "1.1.0", "name": "kube-ovn"} | known}
        words = ["curl", "-s", "--max-time", "90", "--unix-socket", str(self._cni), "-d", json.dumps(body), f"http://agent/api/v1/{verb}"]
        done = subprocess.run([*words, "-H", "Content-Type: application/json"], capture_output=True, text=True, check=False)
        return done.stdout if done.returncode == 0 else None

    def end_at_kernel(self, step: int) -> None:
        self._steps.write_text(str(step))
        self.agent.signal(signal.SIGUSR1)
        time.sleep(0.05)

    def end_at_database(self, step: int, when: When) -> None:
        self.gate.arm(step, when, self.agent.kill)

    def left(self) -> list[str]:
        """Ports and devices of pods."""
        ports = self.node.vsctl("list-ports", "br-int").split()
        return sorted({name for name in [*ports, *(link["ifname"] for link in json.loads(sh("ip", "-j", "link")))] if name.endswith("_h")})

    def attached(self, netns: str, container: str) -> None:
        """The pod has its interface, and is on one port."""
        link = json.loads(sh("ip", "-n", Path(netns).name, "-j", "address", "show", "eth0"))[0]
        addresses = {f"{a['local']}/{a['prefixlen']}" for a in link["addr_info"] if a["scope"] == "global"}
        assert addresses == {"10.16.0.5/16", "fd00:10:16::5/112"} and link["operstate"] == "UP"
        assert "default via 10.16.0.1" in sh("ip", "-n", Path(netns).name, "route")
        assert self.left() == [f"{container[:12]}_h"]


@pytest.fixture(scope="module")
def rig() -> Iterator[Rig]:
    need_node()
    with node() as a_node, zygote(a_node.home) as made, ExitStack() as stack:
        loop = Loop()
        stack.callback(loop.close)
        for api in running():
            stack.callback(api.stop, "kube-apiserver", kill=True)
            api.install(*crds("subnets", "ips", "provider-networks", "vlans"))
            api.request("POST", "/api/v1/nodes", {"metadata": {"name": "node1", "annotations": _notes(NODE_NOTES)}})
            status = {"status": {"addresses": [{"type": "InternalIP", "address": "192.0.2.2"}]}}
            api.request("PATCH", "/api/v1/nodes/node1/status", status, content_type="application/merge-patch+json")
            spec = {"nodeName": "node1", "containers": [{"name": "c", "image": "none"}]}
            pod = {"metadata": {"name": "p", "namespace": "default", "annotations": _notes(POD_NOTES)}, "spec": spec}
            posted = json.loads(api.request("POST", "/api/v1/namespaces/default/pods", pod))
            _write_page(api, posted["metadata"]["uid"])
            rig = Rig(a_node, api, made, loop, stack)
            rig.start()
            yield rig
            rig.agent.kill()
            stack.close()


def _write_page(api: ApiServer, uid: str) -> None:
    """The pod's IP object, as soon as its kind is served."""
    v4, _, v6 = POD_NOTES["ip_address"].partition(",")
    spec = {"v4IpAddress": v4, "v6IpAddress": v6, "macAddress": POD_NOTES["mac_address"], "subnet": POD_NOTES["logical_switch"]}
    metadata = {"name": "p.default", "annotations": {OWNER_UID: uid}}
    ip = {"apiVersion": "kubeovn.io/v1", "kind": "IP", "metadata": metadata, "spec": spec}

    def written() -> bool:
        try:
            api.request("POST", "/apis/kubeovn.io/v1/ips", ip)
        except HTTPError as error:
            if error.code != 404:
                raise
            return False
        return True

    until(written, PATIENCE)


def _notes(values: dict[str, str]) -> dict[str, str]:
    return {P + key: value for key, value in values.items()}


Point = tuple[str, int, When]
POINTS: list[Point] = [
    *(("kernel", step, "before") for step in range(1, 30)),
    *(("database", step, when) for step in (1, 2) for when in ("before", "after")),
]


def arm(rig: Rig, point: Point) -> None:
    where, step, when = point
    if where == "kernel":
        rig.end_at_kernel(step)
    else:
        rig.end_at_database(step, when)


def test_every_step_of_add(rig: Rig) -> None:
    """Then the runtime asks again for the same container, or takes it away and makes another one, or only tells what is left (GC)."""
    crashes, ended = 0, False
    for number, point in enumerate(POINTS):
        if ended and point[0] == "kernel":
            continue
        with pod_namespace(f"{rig.node.home.name}-a{number}") as netns, pod_namespace(f"{rig.node.home.name}-b{number}") as other:
            arm(rig, point)
            answer = rig.call("add", netns)
            rig.gate.disarm()
            if answer is not None:
                rig.end_at_kernel(0)
                assert '"ips"' in answer, answer
                assert rig.call("del", netns) == "" and rig.left() == []
                ended = True  # the kernel has no more steps
                continue
            rig.agent.wait()
            rig.start()
            crashes += 1
            container, where = ((CONTAINER, netns), (NEXT, other), (NEXT, other))[number % 3]
            if number % 3 == 1:
                assert rig.call("del", netns) == "" and rig.left() == [], point
            if number % 3 == 2:
                assert rig.call("gc", attachments=[]) == "" and rig.left() == [], point
            again = rig.call("add", where, container)
            assert again is not None and '"ips"' in again, (point, again)
            rig.attached(where, container)
            assert rig.call("del", where, container) == "" and rig.left() == [], point
    print(f"\nthe agent ended at {crashes} steps of ADD")
    assert crashes > 8


def test_every_step_of_del(rig: Rig) -> None:
    crashes, ended = 0, False
    for number, point in enumerate(POINTS):
        if ended and point[0] == "kernel":
            continue
        with pod_namespace(f"{rig.node.home.name}-d{number}") as netns:
            made = rig.call("add", netns)
            assert made is not None and '"ips"' in made, made
            arm(rig, point)
            answer = rig.call("del", netns)
            rig.gate.disarm()
            if answer is None:
                crashes += 1
                rig.agent.wait()
                rig.start()
                if number % 2:
                    assert rig.call("gc", attachments=[]) == ""
                else:
                    assert rig.call("del", netns) == ""
            else:
                assert answer == ""
                rig.end_at_kernel(0)
            assert rig.left() == [], point
        ended = ended or answer is not None  # the kernel has no more steps
    print(f"\nthe agent ended at {crashes} steps of DEL")
    assert crashes >= 3
