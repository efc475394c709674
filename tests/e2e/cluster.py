"""The verbs of these tests: kubectl, and commands in a pod, on a node, outside of the cluster."""

from __future__ import annotations

import argparse
import ipaddress
import json
import subprocess
import sys
import time
import warnings
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from dataclasses import dataclass
from functools import partial
from http import HTTPStatus
from pathlib import Path

from ovnloom.sandbox import cluster as sandbox
from ovnloom.sandbox import datacentre, install
from ovnloom.sandbox.command import CommandFailed, run
from ovnloom.sandbox.container import Machine
from ovnloom.sandbox.plan import Plan, management, management6, number_of
from ovnloom.sandbox.ready import TooLate, until
from ovnloom.sandbox.settings import RUNTIME
from tests.e2e import node_logs, settling
from tests.e2e.api import Api, Json, api_of

AGNHOST = "registry.k8s.io/e2e-test-images/agnhost:2.56"
PAUSE = "registry.k8s.io/pause:3.10.1"
TOOLS = "docker.io/ovnloom/ovnloom:dev"  # the product's image: it has Python and ping
SYSTEM = "kube-system"
PORT = 8080
PATIENCE = 180.0  # seconds: the machine may be busy
IN_A_ROW = 3  # requests that all have to succeed
DATAGRAM_TIMEOUT = 10  # seconds after which a ping or a DNS query counts as lost
SELECTORS = argparse.ArgumentParser(exit_on_error=False)
SELECTORS.add_argument("-l", "--selector", default="")
SELECTORS.add_argument("--field-selector", default="")


@dataclass(frozen=True, slots=True)
class Pod:
    """A pod that runs. *addresses* by family, "4" and "6"."""

    namespace: str
    name: str
    node: str
    addresses: Mapping[str, str]
    mac: str
    uid: str


RENAMED = "-renamed"  # ends the name of a Node whose machine the plan knows without it
Client = Pod | str  # or the name of a node, of a host in the data centre, or "out"


@dataclass(frozen=True, slots=True)
class Cluster:
    """The bed *plan*."""

    plan: Plan

    @property
    def families(self) -> tuple[str, ...]:
        return self.plan.versions

    def node_address(self, node: str, family: str) -> str:
        return (management if family == "4" else management6)(number_of(node))

    # kubectl

    def kubectl(self, *arguments: str, stdin: str = "", timeout: float = 2 * PATIENCE) -> str:
        """Raises ``CommandFailed`` with kubectl's words."""
        return sandbox.kubectl(self.plan, *arguments, stdin=stdin, timeout=timeout * self.plan.slowness)

    # what kubectl would do, without starting it

    @property
    def api(self) -> Api:
        return api_of(self.plan)

    def create(self, *objects: Json) -> None:
        """The kind of a CRD can be used when this returns."""
        for obj in objects:
            self.api.create(obj)
            if obj["kind"] == "CustomResourceDefinition":
                name = obj["metadata"]["name"]
                self.wait("condition=Established", f"crd/{name}")
                self.eventually(partial(self.api.serves, name), f"the kind of CRD {name}")

    def get(self, kind: str, name: str, namespace: str = "") -> Json:
        return self.api.request("GET", self.api.resource(kind).path(namespace, name))

    def all(self, kinds: str, namespace: str = "", *selectors: str) -> list[Json]:
        """*kinds* have commas between them. *selectors* are kubectl's options ``-l`` and ``--field-selector``."""
        options = SELECTORS.parse_args(selectors)
        objects: list[Json] = []
        for resource in map(self.api.resource, kinds.split(",")):
            listed = self.api.request("GET", resource.path(namespace), labelSelector=options.selector, fieldSelector=options.field_selector)
            objects += [{"apiVersion": resource.api_version, "kind": resource.kind, **obj} for obj in listed["items"]]
        return objects

    def delete(self, kinds: str, *names: str, namespace: str = "", wait: bool = True) -> None:
        """Those that are there; the name ``--all`` stands for all."""
        if names == ("--all",):
            names = tuple(obj["metadata"]["name"] for obj in self.all(kinds, namespace))
        self.delete_paths([self.api.resource(kind).path(namespace, name) for kind in kinds.split(",") for name in names], wait=wait)

    def delete_paths(self, paths: Iterable[str], *, wait: bool = True) -> None:
        uids = {path: obj["metadata"]["uid"] for path in paths if (obj := self.api.find(path))}
        for path in uids:
            try:
                self.api.request("DELETE", path, {"propagationPolicy": "Background"})
            except CommandFailed as failed:
                if failed.code != HTTPStatus.NOT_FOUND:
                    raise
        for path, uid in uids.items() if wait else ():
            self.eventually(partial(self._is_gone, path, uid), f"the end of {path}", 2 * PATIENCE)

    def delete_leftovers(self, paths: Sequence[str]) -> None:
        """The webhook refuses to delete what is in use, so all are tried until none is left."""

        def none_left() -> bool:
            for path in reversed(paths):
                with suppress(CommandFailed):
                    self.delete_paths([path], wait=False)
            return not any(map(self.api.find, paths))

        self.eventually(none_left, "the end of what a failed test created")

    def _is_gone(self, path: str, uid: str) -> bool:
        obj = self.api.find(path)
        return obj is None or obj["metadata"]["uid"] != uid

    def wait(self, what: str, *names: str, namespace: str = "", seconds: float = PATIENCE) -> None:
        """``kubectl wait --for=WHAT NAMES``. Raises ``CommandFailed`` or ``TooLate`` when it does not come."""
        if not what.startswith("condition="):
            timeout = install.timeout(self.plan, round(seconds))
            self.kubectl("wait", f"--for={what}", *names, *_in(namespace), timeout, timeout=seconds + 10)
            return
        condition, _, status = what.removeprefix("condition=").partition("=")
        for name in names:
            self.eventually(partial(self._has_condition, name, namespace, condition, status or "True"), f"{what} of {name}", seconds)

    def _has_condition(self, name: str, namespace: str, condition: str, status: str) -> bool:
        """*name* as in ``pod/web``. A condition about an earlier generation does not count."""
        obj = self.get(*name.split("/"), namespace)
        generation = obj["metadata"].get("generation", 0)
        return any(
            (each["type"], each["status"]) == (condition, status) and each.get("observedGeneration", generation) >= generation
            for each in obj.get("status", {}).get("conditions") or ()
        )

    def pod(self, namespace: str, name: str) -> Pod:
        """The pod, as soon as it is Ready."""
        self.wait("condition=Ready", f"pod/{name}", namespace=namespace)
        return pod_of(self.get("pod", name, namespace))

    def run_pods(self, namespace: str, *pods: Json) -> list[Pod]:
        """Creates *pods* and waits until all are Ready."""
        self.create(*pods)
        names = [pod["metadata"]["name"] for pod in pods]
        self.wait("condition=Ready", *(f"pod/{name}" for name in names), namespace=namespace)
        listed = {pod["metadata"]["name"]: pod for pod in self.all("pod", namespace)}
        return [pod_of(listed[name]) for name in names]

    def warning(self, namespace: str, name: str, reason: str) -> str:
        """The message of the Warning Event *reason* of the object *name*, as soon as there is one."""
        selector = f"--field-selector=type=Warning,reason={reason},involvedObject.name={name}"
        found: list[str] = []

        def seen() -> bool:
            found[:] = [event["message"] for event in self.all("events", namespace or "default", selector)]
            return bool(found)

        self.eventually(seen, f"Event {reason} of {name}")
        return found[0]

    def alone(self) -> None:
        """Returns when the namespaces of other tests, whose end nobody waited for, have gone."""
        going = "--field-selector=status.phase=Terminating"
        self.eventually(lambda: not self.all("namespace", "", going), "end of the namespaces of other tests", 120)

    def settle(self, *namespaces: str) -> None:
        """Waits until all changes so far have reached the nodes, also those of the Services in *namespaces*."""
        settling.settle(self, *namespaces)

    def steady(self) -> None:
        """Returns when every pod of the product is Ready and every node is."""
        timeout = install.timeout(self.plan)
        everywhere = f"jsonpath={{.status.numberReady}}={len(self.plan.nodes)}"
        not_everywhere = "--selector=app!=kube-ovn-speaker"  # only where routers are to hear of pods
        with install.explained(self.plan):
            self.kubectl("-n", SYSTEM, "rollout", "status", "deployment", timeout)
            self.kubectl("-n", SYSTEM, "rollout", "status", "daemonset/kube-ovn-cni", timeout)
            self.kubectl("-n", SYSTEM, "wait", f"--for={everywhere}", "daemonset", not_everywhere, timeout)
            self.kubectl("wait", "--for=condition=Ready", "node", "--all", timeout)

    @contextmanager
    def cpu_priority_for_pods(self) -> Iterator[None]:
        """Puts Pods before the kubelet on emulated machines. There it takes so much CPU from the switch that upcalls and BFD time out."""
        weight = "/sys/fs/cgroup/kubepods.slice/cpu.weight"
        with ExitStack() as undo:
            for node in self.plan.machines:
                undo.callback(self.on, node, "tee", weight, stdin=self.on(node, "cat", weight))
                self.on(node, "tee", weight, stdin="1000")  # ten times the system's; the maximum would starve the kubelet
            yield

    @contextmanager
    def not_on_machines(self, *daemon_sets: str) -> Iterator[None]:
        """Keeps *daemon_sets* off the machines of a mixed cluster. Under emulation even an idle Pod's probes are expensive."""
        if not self.plan.mixed:
            yield
            return
        term = {"matchFields": [{"key": "metadata.name", "operator": "NotIn", "values": [node]} for node in self.plan.machines]}
        affinity = {"nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": [term]}}}
        with ExitStack() as undo:
            for name in daemon_sets:
                former = self.get("daemonset", name, SYSTEM)["spec"]["template"]["spec"].get("affinity")
                undo.callback(self._set_affinity, name, former)
                self._set_affinity(name, affinity)
            yield

    def _set_affinity(self, daemon_set: str, affinity: Json | None) -> None:
        patch = {"spec": {"template": {"spec": {"affinity": affinity}}}}
        self.api.request("PATCH", self.api.resource("daemonset").path(SYSTEM, daemon_set), patch)

    @contextmanager
    def hanging_runtime(self, node: str) -> Iterator[None]:
        """Freezes containerd on *node*, and enters the block when its kubelet reports that it is not ready."""
        [containerd] = self.on(node, "pidof", "containerd").split()
        self.on(node, "kill", "-STOP", containerd)
        try:
            self.wait("condition=Ready=False", f"node/{node}")
            yield
        finally:
            self.on(node, "kill", "-CONT", containerd)
            self.wait("condition=Ready", f"node/{node}")

    # commands

    def inside(self, pod: Pod, *argv: str, timeout: float = 120.0) -> str:
        """Runs *argv* in *pod*; what it printed. Raises ``CommandFailed``."""
        return self.in_container(self.get("pod", pod.name, pod.namespace), *argv, timeout=timeout)

    def inside_argv(self, pod: Pod, *argv: str) -> list[str]:
        return self.exec_argv(self.get("pod", pod.name, pod.namespace), argv)

    def in_container(self, pod: Json, *argv: str, timeout: float = 120.0) -> str:
        return run(self.exec_argv(pod, argv), timeout=timeout)

    def exec_argv(self, pod: Json, argv: Sequence[str]) -> list[str]:
        """In the first container of *pod*, by the runtime that ``kubectl exec`` would reach after three other programs."""
        name = pod["spec"]["containers"][0]["name"]
        ids = [status.get("containerID", "") for status in pod["status"].get("containerStatuses", ()) if status["name"] == name]
        node = pod["spec"]["nodeName"].removesuffix(RENAMED)
        program = "runc" if node in self.plan.machines else RUNTIME
        runtime = (program, "--root=/run/containerd/runc/k8s.io", "exec", "".join(ids).removeprefix("containerd://") or "not-started")
        return self.on_argv(node, *runtime, *argv)

    def on(self, node: str, *argv: str, stdin: str = "") -> str:
        """Runs *argv* on *node*."""
        return run(self.on_argv(node, *argv), stdin=stdin, timeout=120)

    def on_argv(self, node: str, *argv: str) -> list[str]:
        return Machine(self.plan, node).argv(*argv)

    def outside_argv(self, *argv: str) -> list[str]:
        return ["ip", "netns", "exec", self.plan.space("out"), *argv]

    def outside(self, *argv: str) -> str:
        """Runs *argv* on a host that is not in the cluster."""
        return run(self.outside_argv(*argv), timeout=120)

    # Verdicts on packets. Call ``settle`` first: nothing here waits for a change, and one failure is final.

    def answers(self, client: Client, request: Sequence[str], times: int = IN_A_ROW) -> list[str]:
        """Runs *request* so many *times* in a row, and returns what it printed each time. Fails the test unless all succeed."""
        script = f'for attempt in $(seq {times}); do "$@" || {{ echo "in attempt $attempt" >&2; exit 1; }}; printf "\\0"; done'
        try:
            return self._run_at(client, "sh", "-c", script, "sh", *request).split("\0")[:-1]
        except CommandFailed as failed:
            raise AssertionError(f"{client}: {' '.join(request)}\n{failed.output}") from None

    def answer(self, client: Client, request: Sequence[str]) -> str:
        """Returns the answer to *request*, which has to be the same each time."""
        answers = self.answers(client, request)
        assert len(set(answers)) == 1, answers
        return answers[0]

    def hostname(self, client: Client, address: str, port: int = PORT) -> str:
        """Returns the name of the agnhost that *client* reaches."""
        return self.answer(client, curl(address, port, "hostname"))

    def source(self, client: Client, address: str, port: int = PORT) -> str:
        """Returns the address with which an agnhost sees *client*."""
        sources = {answer.rpartition(":")[0].strip("[]") for answer in self.answers(client, curl(address, port, "clientip"))}
        assert len(sources) == 1, sources
        return sources.pop()

    def pings(self, client: Client, address: str, *options: str) -> str:
        """Fails the test if one ping is lost. Returns what ping printed."""
        return "".join(self._datagrams(client, ping(address, *options)))

    def pings_all(self, client: Client, addresses: Sequence[str]) -> None:
        script = f'for address; do ping -n -c 1 -W {DATAGRAM_TIMEOUT} "$address" || exit; done'
        self._datagrams(client, ("sh", "-c", script, "sh", *addresses))

    def dig(self, client: Pod, *question: str) -> list[str]:
        """Returns the records of a DNS answer. Fails the test if one query is lost."""
        answers = set(self._datagrams(client, ("dig", "+short", "+tries=1", f"+time={DATAGRAM_TIMEOUT}", *question)))
        assert len(answers) == 1, answers
        return answers.pop().splitlines()

    def _datagrams(self, client: Client, request: Sequence[str]) -> list[str]:
        """Returns the answers. If the nodes' logs show a known failure at that very moment, it is reported, and the series begins anew."""
        try:
            return self.answers(client, request)
        except AssertionError:
            limitation = node_logs.limitation_at(self, sent=time.time() - DATAGRAM_TIMEOUT)
            if not limitation:
                raise
        warnings.warn(f"known failure {limitation}: {' '.join(request)}", stacklevel=3)
        return self.answers(client, request)

    def is_blocked(self, client: Client, request: Sequence[str]) -> bool:
        """Runs *request*, which should give up soon, several times at once. Returns whether all fail."""
        script = f'command -v "$1" >/dev/null || exit; for _ in $(seq {IN_A_ROW}); do "$@" >/dev/null 2>&1 && echo passed & done; wait'
        return not self._run_at(client, "sh", "-c", script, "sh", *request)

    def first_answer(self, client: Client, request: Sequence[str]) -> str:
        """Waits until *request* succeeds, where no signal exists: in a failover, or for another project. Demand the next ones then."""
        answers: list[str] = []

        def is_answered() -> bool:
            answers.append(self._run_at(client, *request))
            return True

        self.eventually(is_answered, f"a first answer to {client}: {' '.join(request)}")
        return answers[0]

    def _run_at(self, client: Client, *argv: str) -> str:
        if isinstance(client, Pod):
            return self.inside(client, *argv)
        if client in self.plan.nodes:
            return self.on(client, *argv)
        if client == "out":
            return self.outside(*argv)
        return run(datacentre.on_host(self.plan, client, *argv), timeout=120)

    def web_outside(self, port: int) -> AbstractContextManager[None]:
        """There a web server answers with the address that it sees. Tests that run side by side need different ports."""
        return self.server_outside(Path(__file__).with_name("outside.py"), str(port))

    @contextmanager
    def server_outside(self, script: Path, *arguments: str) -> Iterator[None]:
        """Runs the Python *script* outside the cluster, and enters the block when it prints ``ready``."""
        argv = self.outside_argv(sys.executable, str(script), *arguments)
        with subprocess.Popen(argv, stdout=subprocess.PIPE, text=True) as server:
            try:
                assert server.stdout and server.stdout.readline() == "ready\n"
                yield
            finally:
                server.kill()

    def kubectl_argv(self, *arguments: str) -> list[str]:
        return sandbox.kubectl_argv(self.plan, *arguments)

    def northbound(self, *arguments: str) -> str:
        """``ovn-nbctl`` where the database is."""
        return self._in_central("ovn-nbctl", *arguments)

    def southbound(self, *arguments: str) -> str:
        return self._in_central("ovn-sbctl", *arguments)

    def _in_central(self, program: str, *arguments: str) -> str:
        members = self.all("pod", SYSTEM, "--selector=app=ovn-central", "--field-selector=status.phase=Running")
        if not members:
            raise CommandFailed([program, *arguments], -1, "no pod of ovn-central runs")
        return self.in_container(members[0], program, "--no-leader-only", "--bare", *arguments)

    def ports(self, namespace: str) -> set[str]:
        """Names of the ports of the pods of *namespace*."""
        listed = self.northbound("--columns=name", "list", "Logical_Switch_Port").split()
        return {name for name in listed if name.endswith(f".{namespace}")}

    def eventually(self, probe: Callable[[], bool], what: str, seconds: float = PATIENCE) -> None:
        """For what no watch tells. A command of *probe* that fails is a no. Raises ``TooLate``."""
        failures: list[CommandFailed] = []

        def true() -> bool:
            try:
                return probe()
            except CommandFailed as failed:
                failures[:] = [failed]
                return False

        try:
            until(true, what, seconds * self.plan.slowness)
        except TooLate as late:
            raise late from next(iter(failures), None)


def _in(namespace: str) -> tuple[str, ...]:
    return ("-n", namespace) if namespace else ()


def pod_of(obj: Json) -> Pod:
    meta, notes = obj["metadata"], obj["metadata"].get("annotations", {})
    addresses = {str(ipaddress.ip_address(entry["ip"]).version): entry["ip"] for entry in obj["status"].get("podIPs", ())}
    mac = notes.get("ovn.kubernetes.io/mac_address", "")
    return Pod(meta["namespace"], meta["name"], obj["spec"].get("nodeName", ""), addresses, mac, meta["uid"])


def pod_spec(
    namespace: str, name: str, *, node: str = "", image: str = PAUSE, command: Iterable[str] = (), notes: Mapping[str, str] | None = None
) -> Json:
    """A Pod that ends at once when it is deleted, labelled ``pod: NAME``."""
    container: Json = {"name": "c", "image": image, "imagePullPolicy": "IfNotPresent"}
    if words := list(command):
        container["command"] = words
    if image == AGNHOST and not words:
        container["args"] = ["netexec", f"--http-port={PORT}"]
        container["readinessProbe"] = {"httpGet": {"path": "/healthz", "port": PORT}, "periodSeconds": 1}
    spec: Json = {"terminationGracePeriodSeconds": 0, "containers": [container]}
    if node:
        spec["nodeName"] = node
    meta: Json = {"name": name, "namespace": namespace, "labels": {"pod": name}, "annotations": dict(notes or {})}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": spec}


def subnet_spec(name: str, cidr: str, *, namespace: str = "", **more: object) -> Json:
    spec: Json = {"cidrBlock": cidr, "protocol": "Dual" if "," in cidr else "IPv6" if ":" in cidr else "IPv4", **more}
    if namespace:
        spec["namespaces"] = [namespace]
    return {"apiVersion": "kubeovn.io/v1", "kind": "Subnet", "metadata": {"name": name}, "spec": spec}


def crd_spec(group: str, version: str, kind: str, plural: str, scope: str) -> Json:
    """A kind that a cluster has only if somebody installs it; here without its schema."""
    schema = {"openAPIV3Schema": {"type": "object", "x-kubernetes-preserve-unknown-fields": True}}
    served = {"name": version, "served": True, "storage": True, "subresources": {"status": {}}, "schema": schema}
    meta = {"name": f"{plural}.{group}", "annotations": {"api-approved.kubernetes.io": "unapproved, a test's own"}}
    spec = {"group": group, "scope": scope, "names": {"kind": kind, "plural": plural, "singular": kind.lower()}, "versions": [served]}
    return {"apiVersion": "apiextensions.k8s.io/v1", "kind": "CustomResourceDefinition", "metadata": meta, "spec": spec}


def yaml_stream(objects: Iterable[Json]) -> str:
    """Begins with a separator, because kubectl 1.30 would otherwise read it as one JSON document."""
    return "".join(f"---\n{json.dumps(obj)}\n" for obj in objects)


def namespace_spec(name: str) -> Json:
    return {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}


def url(address: str, port: int, path: str = "") -> str:
    return f"http://[{address}]:{port}/{path}" if ":" in address else f"http://{address}:{port}/{path}"


def curl(address: str, port: int, path: str = "", *, seconds: int = 20) -> tuple[str, ...]:
    """The words of a request that fails when nobody answers within so many *seconds*."""
    return ("curl", "-sS", "-g", "--fail", "-m", str(seconds), url(address, port, path))


def ping(address: str, *options: str, seconds: int = DATAGRAM_TIMEOUT) -> tuple[str, ...]:
    """The words of a single ping that fails without a reply within so many *seconds*."""
    return ("ping", "-n", "-c", "1", "-W", str(seconds), *options, address)
