"""`ovnloom connectivity test`: pods are started for it, and each scenario says whether packets get where they should."""

from __future__ import annotations

import io
import json
import tarfile
import time
from collections.abc import Callable, Iterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import chdir, redirect_stdout
from dataclasses import asdict, dataclass, field
from pathlib import Path
from tempfile import TemporaryDirectory

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError
from ovnloom.cli.kubectl_ko.logs import log
from ovnloom.cli.kubectl_ko.packets import ECHO_PORT, ECHO_SERVER, is_target
from ovnloom.cli.kubectl_ko.temporary import Task, create, far_apart, temporary_pods
from ovnloom.core.base.errors import ConfigError
from ovnloom.core.kube.names import LOGICAL_ROUTER

NAME = "connectivity-test"
POLICY_TIMEOUT = 20.0  # seconds that a policy may take to have effect
NO_TARGET, ONE_NODE = "name one with --outside tcp-ADDRESS-PORT", "there is no other node"
TO_NODES = ("node", "node-port")  # scenarios for the default Vpc only
# Prints for each target why it does not answer, a line each: tcp-ADDRESS-PORT, udp-ADDRESS-PORT, name-NAME, or full-ADDRESS-PORT: a
# datagram that fills the packet, and may not be taken apart on the way.
CLIENT = """
import concurrent.futures, os, pathlib, socket, sys
os.environ["RES_OPTIONS"] = "timeout:2 attempts:1"
def ask(kind, rest):
    address, _, port = rest.rpartition("-")
    if kind == "name":
        socket.getaddrinfo(rest, 443)
    elif kind == "tcp":
        socket.create_connection((address, int(port)), 3).close()
    else:
        six = ":" in address
        with socket.socket(socket.AF_INET6 if six else socket.AF_INET, socket.SOCK_DGRAM) as udp:
            udp.settimeout(2)
            udp.connect((address, int(port)))
            said = b"?"
            if kind == "full":
                udp.setsockopt(41 if six else 0, 23 if six else 10, 2)
                said *= int(pathlib.Path("/sys/class/net/eth0/mtu").read_text()) - (48 if six else 28)
            udp.send(said)
            if len(udp.recv(65535)) != len(said):
                raise OSError("another answer")
def fault(target):
    for _ in range(2):
        try:
            ask(*target.split("-", 1))
            return ""
        except OSError as error:
            said = str(error) or "no answer"
    return said
with concurrent.futures.ThreadPoolExecutor(32) as asking:
    for said in asking.map(fault, sys.argv[1:]):
        print(said)
"""


@dataclass(slots=True)
class Result:
    """*faults* are messages; with none, the scenario works. *skipped* says why it was not tried."""

    scenario: str
    seconds: float = 0.0
    asked: int = 0
    faults: list[str] = field(default_factory=list)
    skipped: str = ""

    def __str__(self) -> str:
        if self.skipped:
            return f"skipped  {self.scenario:<15} {self.skipped}"
        head = f"{'FAILED' if self.faults else 'ok':<8} {self.scenario:<15} {self.asked} targets, {self.seconds:.1f} s"
        return "\n".join([head, *(f"{'':<25}{fault}" for fault in self.faults)])


class Scenarios:
    """*pods* are `near`, `beside` it, and `far` on another node, if there is one. *outside*: targets that the user names."""

    def __init__(self, cluster: Cluster, pods: Mapping[str, Pod], service: Mapping[str, object], outside: list[str]) -> None:
        self._cluster, self._pods, self._service, self._outside = cluster, pods, service, outside

    def all(self) -> dict[str, Callable[[], Mapping[str, str]]]:
        """By name: what is asked from the pod `near`, with a word for each target."""
        return {
            "pod-same-node": lambda: self._echo("beside"),
            "pod-other-node": lambda: self._echo("far"),
            "full-size": lambda: self._echo("far", "full"),
            "node": self._nodes,
            "service": self._service_addresses,
            "node-port": self._node_ports,
            "api-server": self._api,
            "dns": lambda: {"name-kubernetes.default.svc": "the name kubernetes.default.svc"},
            "outside": lambda: {target: target for target in self._outside},
        }

    def run(self, scenario: str) -> Result:
        if scenario in TO_NODES and (vpc := self._custom_vpc()):
            return Result(scenario, skipped=f"the pods are in Vpc {vpc}, which is isolated from the nodes")
        targets = self.all()[scenario]()
        if not targets:
            return Result(scenario, skipped=NO_TARGET if scenario == "outside" else ONE_NODE)
        began = time.monotonic()
        faults = ask(self._cluster, self._pods["near"], targets)
        return Result(scenario, time.monotonic() - began, len(targets), faults)

    def policy(self) -> Result:
        """A policy keeps one pod out, and lets another one in."""
        began, near, others = time.monotonic(), self._pods["near"], [self._pods[name] for name in ("beside", "far") if name in self._pods]
        guarded, stranger = others[-1], others[0]
        if guarded is stranger:
            return Result("policy", skipped=ONE_NODE)
        labels = near.object["metadata"]["labels"]
        job = near.object["metadata"]["ownerReferences"][0]
        owner = {key: job[key] for key in ("apiVersion", "kind", "name", "uid")}
        here = {"run": labels["run"]}
        spec = {
            "podSelector": {"matchLabels": {**here, "part": "far"}},
            "policyTypes": ["Ingress"],
            "ingress": [{"from": [{"podSelector": {"matchLabels": {**here, "part": "near"}}}]}],
        }
        meta = {"name": labels["run"], "labels": here, "ownerReferences": [owner]}
        create(
            self._cluster,
            near.namespace,
            {"apiVersion": "networking.k8s.io/v1", "kind": "NetworkPolicy", "metadata": meta, "spec": spec},
        )
        target = {f"tcp-{guarded.address}-{ECHO_PORT}": "the guarded pod"}
        while not ask(self._cluster, stranger, target):
            if time.monotonic() - began > POLICY_TIMEOUT:
                return Result(
                    "policy", time.monotonic() - began, 2, [f"a pod that the policy keeps out is still let in after {POLICY_TIMEOUT:.0f} s"]
                )
        faults = [f"{fault}, although the policy lets it in" for fault in ask(self._cluster, near, target)]
        return Result("policy", time.monotonic() - began, 2, faults)

    def _custom_vpc(self) -> str:
        """The Vpc of the pods; empty if it is the default one, which the nodes are in."""
        vpc = self._pods["near"].object["metadata"].get("annotations", {}).get(LOGICAL_ROUTER, "")
        if not vpc or self._cluster.objects(f"vpcs.kubeovn.io/{vpc}")[0].get("status", {}).get("default"):
            return ""
        return str(vpc)

    # the targets

    def _echo(self, part: str, kind: str = "") -> dict[str, str]:
        pod = self._pods.get(part)
        addresses = [entry["ip"] for entry in pod.object["status"]["podIPs"]] if pod else []
        kinds = (kind,) if kind else ("tcp", "udp")
        return {f"{kind}-{address}-{ECHO_PORT}": f"the pod {address} by {kind}" for address in addresses for kind in kinds}

    def _node_addresses(self) -> Iterator[tuple[str, str]]:
        names = {pod.node for pod in self._pods.values()}
        for node in self._cluster.objects("nodes"):
            for address in node["status"]["addresses"]:
                if address["type"] == "InternalIP" and node["metadata"]["name"] in names:
                    yield node["metadata"]["name"], address["address"]

    def _nodes(self) -> dict[str, str]:
        return {f"tcp-{address}-10250": f"the kubelet of {name} at {address}" for name, address in self._node_addresses()}

    def _service_addresses(self) -> dict[str, str]:
        spec = self._spec()
        return {f"tcp-{address}-{ECHO_PORT}": f"the Service at {address}" for address in spec["clusterIPs"]}

    def _node_ports(self) -> dict[str, str]:
        port = self._spec()["ports"][0]["nodePort"]
        versions = {":" in address for address in self._spec()["clusterIPs"]}
        nodes = ((name, address) for name, address in self._node_addresses() if (":" in address) in versions)
        return {f"tcp-{address}-{port}": f"the port {port} of {name} at {address}" for name, address in nodes}

    def _api(self) -> dict[str, str]:
        [api] = self._cluster.objects("service/kubernetes", "-n", "default")
        return {f"tcp-{address}-443": f"the API server at {address}" for address in api["spec"]["clusterIPs"]}

    def _spec(self) -> dict[str, list[dict[str, int]]]:
        return self._service["spec"]  # type: ignore[return-value]  # as kubectl prints it


def ask(cluster: Cluster, pod: Pod, targets: Mapping[str, str]) -> list[str]:
    """A message for each of *targets* that does not answer *pod*. Raises ``CommandError``."""
    faults = cluster.exec(pod, "python3", "-c", CLIENT, *targets).splitlines()
    return [f"{what} does not answer a pod on {pod.node}: {fault}" for what, fault in zip(targets.values(), faults, strict=True) if fault]


def test(cluster: Cluster, namespace: str, outside: list[str], bundle: Path | None, output: str) -> bool:
    """Prints each result as soon as it is there. Whether everything works. Raises ``ConfigError``."""
    if wrong := [target for target in outside if not is_target(target)]:
        raise ConfigError([f"--outside {wrong[0][:80]!r}: is no target; write it as tcp-192.0.2.1-443"])
    results: list[Result] = []

    def note(result: Result) -> None:
        results.append(result)
        if output == "text":
            print(result, flush=True)

    try:
        (near, far), command = far_apart(cluster), ("python3", "-c", ECHO_SERVER, str(ECHO_PORT))
        tasks = {"near": Task(near, command), "beside": Task(near, command)}
        if far != near:
            tasks["far"] = Task(far, command)
        ports = [{"name": "echo", "protocol": "TCP", "port": ECHO_PORT}]
        service = {"type": "NodePort", "ipFamilyPolicy": "PreferDualStack", "ports": ports}
        with temporary_pods(cluster, NAME, namespace or cluster.namespace, tasks, service) as (pods, made):
            scenarios = Scenarios(cluster, pods, made, outside)
            with ThreadPoolExecutor() as pool:  # where much is broken, each of them waits for answers that never come
                for result in pool.map(scenarios.run, scenarios.all()):
                    note(result)
            note(scenarios.policy())
            works = not any(result.faults for result in results)
            if bundle and not works:
                collect(cluster, results, bundle)
    except CommandError as error:
        raise ConfigError([str(error)]) from error
    if output == "json":
        print(json.dumps({"works": works, "scenarios": [asdict(result) for result in results]}, indent=1))
    return works


def collect(cluster: Cluster, results: list[Result], bundle: Path) -> None:
    """The results, and logs and state of all nodes without secrets, as *bundle*. Raises ``ConfigError``."""
    bundle = bundle.absolute()
    with TemporaryDirectory() as folder:
        with chdir(folder), redirect_stdout(io.StringIO()):
            try:
                log(cluster, ["all"])
            except CommandError as error:  # some of it is there
                Path("missing").write_text(f"{error}\n")
        Path(folder, "results.json").write_text(json.dumps([asdict(result) for result in results], indent=1))
        try:
            with tarfile.open(bundle, "w:gz") as archive:
                archive.add(folder, arcname=bundle.name.partition(".")[0])
        except OSError as error:
            raise ConfigError([f"--bundle {bundle}: {error.strerror}"]) from error
