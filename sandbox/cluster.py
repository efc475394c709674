"""Bare Kubernetes: control plane and nodes, no network for pods. The nodes are NotReady until a product is installed."""

from __future__ import annotations

import json
import os
import shutil
import socket
import subprocess
import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from string import Template
from urllib.parse import urlsplit

from ovnloom.sandbox import container, datacentre, machines, network, pki, settings, store
from ovnloom.sandbox.command import MORTAL, CommandFailed, run, start, succeeds
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.paths import CHECKOUT, HERE
from ovnloom.sandbox.plan import Plan, host_slowness
from ovnloom.sandbox.progress import Board
from ovnloom.sandbox.ready import until

CONTROL_PLANE: dict[str, Callable[[Plan], list[str]]] = {
    "etcd": settings.etcd_command,
    "kube-apiserver": settings.apiserver_command,
}
CONTROLLERS: dict[str, Callable[[Plan], list[str]]] = {
    "kube-controller-manager": settings.controller_manager_command,
    "kube-scheduler": settings.scheduler_command,
}


def kubectl_command(plan: Plan, *arguments: str) -> list[str]:
    return [str(plan.bin / "kubectl"), f"--kubeconfig={plan.kubeconfig}", *arguments]


def ko_command(plan: Plan, *arguments: str) -> list[str]:
    """``kubectl ko`` as a user installs it."""
    environment = [f"KUBECONFIG={plan.kubeconfig}", f"PATH={plan.bin}:{os.environ['PATH']}"]
    return ["env", *environment, str(CHECKOUT / "deploy" / "kubectl-ko"), *arguments]


def kubectl_argv(plan: Plan, *arguments: str) -> list[str]:
    """kubectl from the cluster's `lan`, as a machine beside the cluster."""
    return in_lan(plan, *kubectl_command(plan, *arguments))


def ko_argv(plan: Plan, *arguments: str) -> list[str]:
    """``kubectl ko``, the same way."""
    return in_lan(plan, *ko_command(plan, *arguments))


def relayed_kubeconfig(plan: Plan) -> Path:
    """A kubeconfig that works in the host's own network, for as long as this process lives."""
    server = urlsplit(plan.server)
    with socket.create_server(("127.0.0.1", 0)) as listener:
        relay = (*MORTAL, sys.executable, str(HERE / "programs" / "relay.py"), str(server.hostname), str(server.port))
        subprocess.Popen(in_lan(plan, *relay), stdin=listener.fileno(), start_new_session=True)
        port = listener.getsockname()[1]
    (file := plan.pki / f"relay-{port}.kubeconfig").write_text(
        plan.kubeconfig.read_text().replace(plan.server, f"https://127.0.0.1:{port}")
    )
    return file


def in_lan(plan: Plan, *argv: str) -> list[str]:
    return ["ip", "netns", "exec", plan.space("lan"), *argv]


def kubectl(plan: Plan, *arguments: str, stdin: str = "", timeout: float | None = None) -> str:
    """Raises ``CommandFailed``."""
    return run(kubectl_argv(plan, *arguments), stdin=stdin, timeout=timeout)


def start_all(plan: Plan, programs: dict[str, Callable[[Plan], list[str]]]) -> None:
    """In the namespace of node1, if it has one: the API server must reach pod addresses (webhooks, `pods/proxy`, aggregated APIs)."""
    for name, command in programs.items():
        words = ["env", *settings.GO_DAEMON, *command(plan)]
        start(["ip", "netns", "exec", plan.space(plan.control_plane), *words], plan.logs / f"{name}.log")


def boot_bare(plan: Plan, board: Board) -> None:
    """Boots the whole bed; the folder of *plan* must not exist. Ends when every node is registered."""
    plan.logs.mkdir(parents=True)
    store.stand_on(plan)
    with board.step("certificates, networks"):
        pki.make_pki(plan)
        network.make_lan(plan)
        network.make_nics(plan, plan.control_plane)
    with board.step("control plane and container runtimes"), ThreadPoolExecutor(4 + len(plan.machines)) as pool:
        (plan.folder / "etcd").mkdir(mode=0o700)
        (plan.folder / "audit.json").write_text(settings.audit_policy())
        start_all(plan, CONTROL_PLANE)
        surroundings = pool.submit(datacentre.make, plan)
        boots = [pool.submit(boot_machine, plan, node) for node in plan.nodes]
        ready = kubectl_argv(plan, "get", "--raw", "/readyz")
        until(lambda: succeeds(ready, timeout=5 * plan.slowness), "the API server", 90 * plan.slowness)
        start_all(plan, CONTROLLERS)
        for boot in boots:
            boot.result()
        surroundings.result()
        container.weigh(plan)
    with board.step(f"{len(plan.nodes)} nodes registered"):
        if plan.mixed:
            policy = Template((HERE / "manifests" / "containers.yaml").read_text())
            kubectl(plan, "apply", "-f", "-", stdin=policy.substitute(nodes=json.dumps(plan.containers)))
        for node in plan.nodes:
            start_kubernetes(plan, node)
        wait_registered(plan, plan.nodes)


def boot_machine(plan: Plan, node: str, runtime: str = settings.RUNTIME) -> Machine:
    """The machine with its container runtime: what a fresh server has before Kubernetes."""
    if node in plan.machines:
        return machines.boot(plan, node)
    machine = Machine(plan, node)
    if not Path(f"/run/netns/{plan.space(node)}").exists():
        network.make_nics(plan, node)
    container.lay_out(machine, runtime)
    shared = store.of_bed(plan)
    store.share(shared, machine)
    container.boot(machine, machine.folder / "containerd", shared)
    start_containerd(machine)
    store.load_newer(machine)
    return machine


def start_containerd(machine: Machine) -> None:
    container.launch(machine, ["containerd"], "containerd")
    version, slowness = ["runc", "exec", machine.container, "ctr", "version"], host_slowness()
    until(lambda: succeeds(version, timeout=5 * slowness), f"{machine.name}: containerd", 60 * slowness)


def start_kubernetes(plan: Plan, node: str) -> None:
    if node in plan.machines:
        machines.join(plan, node)
        return
    machine = Machine(plan, node)
    for name in ("ca.crt", f"{node}.crt", f"{node}.key", f"{node}.kubeconfig", "proxy.kubeconfig"):
        shutil.copyfile(plan.pki / name, machine.root / "pki" / name)
    (machine.root / "etc/kubelet.json").write_text(settings.kubelet(plan, node))
    (machine.root / "etc/kube-proxy.json").write_text(settings.kube_proxy(plan, node))
    container.launch(machine, ["env", "TZ=UTC", "ip", "-tshort", "monitor", "link", "route"], "routes")
    container.launch(machine, settings.kubelet_command(plan, node), "kubelet")
    container.launch(machine, ["kube-proxy", "--config=/etc/kube-proxy.json", "-v=2"], "kube-proxy")


def wait_registered(plan: Plan, nodes: list[str]) -> None:
    def registered() -> bool:
        try:
            names = run(kubectl_argv(plan, "get", "nodes", "-o", "name"), timeout=30).split()
        except CommandFailed:  # the API server is not there yet, or busy
            return False
        return {f"node/{node}" for node in nodes} <= set(names)

    until(registered, "registration of the nodes", 180 * plan.slowness)


def boot_node(plan: Plan, node: str) -> None:
    """Boots a node again after ``teardown.down_node``, with an empty disk and the same certificates."""
    boot_machine(plan, node)
    start_kubernetes(plan, node)
    wait_registered(plan, [node])


def kubernetes_environment(plan: Plan) -> dict[str, str]:
    """For programs that speak to the cluster from inside `lan`."""
    return {"KUBECONFIG": str(plan.kubeconfig), "PATH": f"{plan.bin}:{os.environ['PATH']}"}
