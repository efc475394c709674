"""A cluster without containers: real API server, controller, databases, northd, switch and ovn-controller.

What a kubelet and its runtime would do (write a Pod's status, plug its port) the test does.
"""

from __future__ import annotations

import asyncio
import json
import os
import subprocess
import sys
import time
import urllib.error
from collections.abc import Callable
from pathlib import Path
from typing import Any

from ovnloom.cli.explain.command import explain
from ovnloom.cli.explain.stages import Report
from ovnloom.cli.live import Live
from ovnloom.sandbox.ready import until
from tests.chaos.process import Zygote
from tests.functional.apiserver import ApiServer, crds
from tests.functional.ovn_server import Ovn

Json = dict[str, Any]
# of Multus; only the names matter
_NAMES = {"plural": "network-attachment-definitions", "kind": "NetworkAttachmentDefinition"}
_ANY_OBJECT = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
NETWORKS: Json = {
    "apiVersion": "apiextensions.k8s.io/v1",
    "kind": "CustomResourceDefinition",
    "metadata": {"name": "network-attachment-definitions.k8s.cni.cncf.io"},
    "spec": {
        "group": "k8s.cni.cncf.io",
        "scope": "Namespaced",
        "names": _NAMES,
        "versions": [{"name": "v1", "served": True, "storage": True, "schema": _ANY_OBJECT}],
    },
}
PATIENCE = 90.0  # seconds
SYSTEM = "kube-system"
MERGE = "application/merge-patch+json"
DAEMONS = {"kube-ovn-cni": "kube-ovn-cni-x", "ovs": "ovs-ovn-x", "ovn-central": "ovn-central-x", "kube-ovn-controller": "controller-x"}


class Cluster:
    """One node, ``n1``, whose InternalIP is 127.0.0.1."""

    def __init__(self, api: ApiServer, ovn: Ovn, commands: Zygote, config: Path | None = None) -> None:
        self.api, self.ovn, self._commands, self._config = api, ovn, commands, config
        self._controller: subprocess.Popen[bytes] | None = None

    def up(self) -> None:
        self.api.install(*crds(), NETWORKS)
        self.apply("/api/v1/nodes", {"metadata": {"name": "n1"}})
        status = {"addresses": [{"type": "InternalIP", "address": "127.0.0.1"}], "conditions": [{"type": "Ready", "status": "True"}]}
        self.patch("/api/v1/nodes/n1/status", {"status": status})
        for app, name in DAEMONS.items():
            leads = dict.fromkeys(("ovn-nb-leader", "ovn-sb-leader", "ovn-northd-leader"), "true")
            labels = {"app": app, "component": "network", **leads}
            self.pod(name, SYSTEM, labels=labels, network=True)
            self.ready(name, SYSTEM)
        self.ovn.northd()
        self.switch()
        self.start_controller()
        self.until(lambda: "ovn-default" in self.ovn.nbctl("ls-list"), "the controller makes ovn-default")

    # the API server

    def apply(self, path: str, body: Json) -> None:
        deadline = time.monotonic() + PATIENCE
        while True:
            try:
                self.api.request("POST", path, body)
                return
            except urllib.error.HTTPError as error:
                if error.code != 404 or time.monotonic() > deadline:  # a definition is served a moment after it is made
                    raise
                time.sleep(0.05)

    def patch(self, path: str, body: Json) -> None:
        self.api.request("PATCH", path, body, content_type=MERGE)

    def get(self, path: str) -> Json:
        return dict(json.loads(self.api.request("GET", path)))

    def delete(self, path: str) -> None:
        self.api.request("DELETE", path, {"gracePeriodSeconds": 0})

    def subnet(self, name: str, cidr: str, **spec: Any) -> None:
        body = {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": {"cidrBlock": cidr, **spec}}
        self.apply("/apis/kubeovn.io/v1/subnets", body)

    def pod(
        self,
        name: str,
        namespace: str = "default",
        node: str = "n1",
        notes: Json | None = None,
        labels: Json | None = None,
        *,
        network: bool = False,
    ) -> None:
        spec: Json = {"containers": [{"name": "c", "image": "x"}], "hostNetwork": network, "tolerations": [{"operator": "Exists"}]}
        if node:
            spec["nodeName"] = node
        self.apply(
            f"/api/v1/namespaces/{namespace}/pods",
            {"metadata": {"name": name, "annotations": notes or {}, "labels": labels or {}}, "spec": spec},
        )

    def status(self, name: str, namespace: str = "default", **status: Any) -> None:
        self.patch(f"/api/v1/namespaces/{namespace}/pods/{name}/status", {"status": status})

    def ready(self, name: str, namespace: str = "default", *, ready: bool = True, why: Json | None = None) -> None:
        """As the kubelet says that all containers run, or that the first one waits because of *why*."""
        word = "True" if ready else "False"
        state: Json = {"running": {}} if ready else {"waiting": why or {"reason": "CrashLoopBackOff", "message": "back-off"}}
        container = {"name": "c", "image": "x", "imageID": "", "restartCount": 0, "ready": ready, "state": state}
        conditions = [{"type": kind, "status": word} for kind in ("Ready", "ContainersReady")]
        conditions.append({"type": "PodReadyToStartContainers", "status": "True"})
        self.status(name, namespace, phase="Running" if ready else "Pending", containerStatuses=[container], conditions=conditions)

    def published(self, name: str, namespace: str = "default") -> None:
        """Returns when the controller has told the Pod its address."""
        path = f"/api/v1/namespaces/{namespace}/pods/{name}"
        self.until(lambda: "ovn.kubernetes.io/routed" in self.get(path)["metadata"].get("annotations", {}), f"pod {name} is routed")

    def compiled(self, name: str) -> None:
        """``published``, and all that is in the northbound database has arrived on the node."""
        self.published(name)
        self.ovn.nbctl("--wait=hv", "sync")

    # processes

    def start_controller(self) -> None:
        """Returns when it leads."""
        words = [
            sys.executable,
            "-m",
            "ovnloom.cli.main",
            "controller",
            f"--nb={self.ovn.remote('nb')}",
            f"--kubeconfig={self.api.kubeconfig}",
        ]
        if self._config:
            words.append(f"--config={self._config}")
        with (self.ovn.home / "kube-ovn-controller.log").open("ab") as log:
            self._controller = subprocess.Popen(words, stdout=log, stderr=log, env={**os.environ, "POD_NAME": "controller-x"})
        lease = f"/apis/coordination.k8s.io/v1/namespaces/{SYSTEM}/leases?fieldSelector=metadata.name=kube-ovn-controller"
        self.until(lambda: any(item["spec"].get("holderIdentity") for item in self.get(lease)["items"]), "the controller leads")

    def stop_controller(self, *, kill: bool = False) -> None:
        if self._controller:
            (self._controller.kill if kill else self._controller.terminate)()
            self._controller.wait(PATIENCE)
            self._controller = None

    def switch(self) -> None:
        """ovs-vswitchd with its dummy datapath, and ovn-controller."""
        ovn = self.ovn
        ovn.run("ovsdb-tool", "create", f"{ovn.home}/sw.db", "/usr/share/openvswitch/vswitch.ovsschema")
        ovn.serve("sw")
        told = {
            "ovn-remote": ovn.remote("sb"),
            "ovn-encap-type": "geneve",
            "ovn-encap-ip": "127.0.0.1",
            "system-id": "c1",
            "hostname": "n1",
        }
        self.vsctl("--no-wait", "init", "--", "set", "Open_vSwitch", ".", *(f'external_ids:{key}="{value}"' for key, value in told.items()))
        ovn.spawn("vswitchd", "ovs-vswitchd", "-vconsole:off", "--enable-dummy=override", "--disable-system", ovn.remote("sw"))
        self.vsctl("add-br", "br-int", "--", "set", "Bridge", "br-int", "datapath_type=dummy", "fail-mode=secure")
        self.start_ovn_controller()

    def start_ovn_controller(self) -> None:
        ovn = self.ovn
        ovn.spawn("ovn-controller", "ovn-controller", "-vconsole:off", f"--unixctl={ovn.home}/oc.ctl", ovn.remote("sw"))
        self.until(lambda: "c1" in ovn.sbctl("--bare", "--columns=name", "list", "Chassis"), "the chassis is there")
        self.ovn.nbctl("--wait=hv", "sync")

    def vsctl(self, *arguments: str) -> None:
        self.ovn.run("ovs-vsctl", f"--db={self.ovn.remote('sw')}", *arguments)

    def plug(self, name: str, namespace: str = "default", provider: str = "") -> None:
        """As the agent does; returns when the flows are there. *provider* is that of a secondary interface."""
        port, interface = f"{name}.{namespace}{provider and f'.{provider}'}", f"{name}{provider and '-2'}"
        self.vsctl("--may-exist", "add-port", "br-int", interface, "--", "set", "Interface", interface, f"external_ids:iface-id={port}")
        self.until(
            lambda: "true" in self.ovn.sbctl("--bare", "--columns=up", "find", "Port_Binding", f"logical_port={port}"), f"{port} is up"
        )

    def unplug(self, name: str) -> None:
        self.vsctl("--if-exists", "del-port", "br-int", name)

    # the command

    def explain(self, what: str) -> Report:
        """What the command finds out, in this process."""
        live = Live(self.ovn.remote("nb"), self.ovn.remote("sb"), str(self.api.kubeconfig), config=self._config)
        return asyncio.run(explain(live, what))

    def blocked(self, what: str) -> tuple[str, str]:
        """The stage that blocks, and the message."""
        stage = self.explain(what).blocked
        assert stage, f"nothing blocks {what}"
        return stage.name, stage.message

    def remotes(self) -> tuple[str, ...]:
        return f"--nb={self.ovn.remote('nb')}", f"--sb={self.ovn.remote('sb')}", f"--kubeconfig={self.api.kubeconfig}"

    def command(self, *words: str, code: int) -> str:
        """What the executable prints; it must end with *code*."""
        if self._config:
            words = (*words, f"--config={self._config}")
        done = self._commands.run(*words)
        assert done.returncode == code, f"{done.returncode}: {done.stdout}{done.stderr}"
        return done.stdout or done.stderr

    def down(self) -> None:
        self.stop_controller()

    @staticmethod
    def until(condition: Callable[[], bool], what: str) -> None:
        until(condition, what, PATIENCE)
