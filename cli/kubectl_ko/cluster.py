"""The cluster as kubectl reaches it: its objects, and programs that are run in pods."""

from __future__ import annotations

import json
import os
import re
import subprocess
import sys
import time
from collections.abc import Sequence
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from typing import Any, NamedTuple, NoReturn

from ovnloom.cli.kubectl_ko.errors import SILENT_NODE, CommandError, UsageError, explain_kubectl

ANSWER = 5.0  # seconds that a pod may take to show that its node lives
WRONG_PLACE = "is it the right cluster? KUBE_OVN_NS names another namespace"
PROVIDER, ALLOCATED = "ovn", ".kubernetes.io/allocated"  # of the default network; what ends an annotation that each interface has
NOT_INSTALLED = {
    "ovn-ic-server": "the server for connecting clusters (ovn-ic) is not installed here; "
    "use the cluster whose chart has config.morePlugins.interconnect.server: true"
}


class Pod(NamedTuple):
    """A pod that is on a node, and its main container. *provider* names the network of the interface that is meant."""

    namespace: str
    name: str
    node: str
    container: str
    object: dict[str, Any]
    provider: str = PROVIDER

    @classmethod
    def read(cls, obj: dict[str, Any]) -> Pod:
        meta, spec = obj["metadata"], obj["spec"]
        return cls(meta["namespace"], meta["name"], spec.get("nodeName", ""), spec["containers"][0]["name"], obj)

    @property
    def address(self) -> str:
        return str(self.object["status"].get("podIP", ""))

    @property
    def port(self) -> str:
        """The logical port of its interface. A virtual machine keeps its ports from pod to pod."""
        owners = self.object["metadata"].get("ownerReferences", ())
        machine = next((o["name"] for o in owners if o.get("controller") and o["kind"] == "VirtualMachineInstance"), "")
        return f"{machine or self.name}.{self.namespace}" + ("" if self.provider == PROVIDER else f".{self.provider}")

    def annotation(self, name: str) -> str:
        """What the annotation *name* says of its interface."""
        return str(self.object["metadata"].get("annotations", {}).get(f"{self.provider}.kubernetes.io/{name}", ""))

    def with_interface(self, interface: str) -> Pod:
        """With its interface that is called so in the pod, or whose provider is. Raises ``CommandError``."""
        annotations = self.object["metadata"].get("annotations", {})
        interfaces = [self._replace(provider=key[: -len(ALLOCATED)]) for key in annotations if key.endswith(ALLOCATED)]
        try:  # Multus writes what the interfaces are called
            status = json.loads(annotations.get("k8s.v1.cni.cncf.io/network-status") or "[]")
            names = {each["mac"].lower(): each["interface"] for each in status if each.keys() >= {"mac", "interface"}}
        except (ValueError, AttributeError):
            names = {}
        first = {PROVIDER: "eth0"}
        named = {names.get(each.annotation("mac_address").lower()) or first.get(each.provider, each.provider): each for each in interfaces}
        for name, each in named.items():
            if interface in (name, each.provider):
                return each
        known = ", ".join(f"{name} ({each.provider})" for name, each in named.items()) or "none yet"
        raise CommandError(f"the pod {self.namespace}/{self.name} has no interface {interface!r}; it has {known}")

    @property
    def ready(self) -> bool:
        """A pod on a node that died is not, although it counts as running and keeps its labels."""
        return any(each["type"] == "Ready" and each["status"] == "True" for each in self.object["status"].get("conditions", ()))

    @property
    def labels(self) -> dict[str, str]:
        return dict(self.object["metadata"].get("labels", {}))

    @property
    def app(self) -> str:
        return self.labels.get("app", "")


class Cluster:
    """*options* go before each verb of kubectl; *namespace* is where the network's own pods are. Everything raises ``CommandError``."""

    def __init__(self, options: Sequence[str], namespace: str) -> None:
        self.options, self.namespace = list(options), namespace

    def kubectl_argv(self, *words: str) -> list[str]:
        return ["kubectl", *self.options, *words]

    def exec_argv(self, pod: Pod, *argv: str, stdin: bool = False) -> list[str]:
        """Of *argv* in *pod*; *stdin*: standard input is passed on."""
        return self.kubectl_argv("-n", pod.namespace, "exec", *(["-i"] if stdin else []), pod.name, "-c", pod.container, "--", *argv)

    def kubectl(self, *words: str, stdin: str = "") -> str:
        """What kubectl prints."""
        return output(self.kubectl_argv(*words), stdin.encode()).decode(errors="replace")

    def objects(self, *words: str) -> list[dict[str, Any]]:
        """``kubectl get WORDS``, parsed."""
        answer = json.loads(self.kubectl("get", *words, "-o", "json"))
        return list(answer["items"]) if "items" in answer else [answer]

    def exec(self, pod: Pod, *argv: str) -> str:
        """What *argv* prints in *pod*."""
        return output(self.exec_argv(pod, *argv)).decode(errors="replace")

    def replace_process_by(self, pod: Pod, *argv: str) -> NoReturn:
        """*argv* in *pod* takes the place of this process.

        Standard input is passed on if an argument is `-`. Otherwise it stays whole for the shell loop that may be around us.
        """
        replace_process(self.exec_argv(pod, *argv, stdin="-" in argv))

    # finding pods

    def pods(self, selector: str, node: str = "", namespace: str = "") -> list[Pod]:
        """Those that run, by name; without *namespace* the network's own."""
        where = [f"--field-selector=spec.nodeName={node}"] if node else []
        pods = self.objects("pods", "-n", namespace or self.namespace, "-l", selector, *where)
        running = [pod for pod in pods if pod["status"].get("phase") == "Running" and "deletionTimestamp" not in pod["metadata"]]
        return sorted(map(Pod.read, running), key=lambda pod: pod.name)

    def pods_of(self, app: str) -> list[Pod]:
        """At least one."""
        if pods := self.pods(f"app={app}"):
            return pods
        raise CommandError(f"no pod of {app} runs in the namespace {self.namespace}: {NOT_INSTALLED.get(app, WRONG_PLACE)}")

    def leader(self, label: str, app: str = "ovn-central") -> Pod:
        """The pod whose *label* says that it leads. While another one takes over there is none for a moment, so it is looked for again."""
        with Probes(self) as probes:
            for attempt in range(10):
                if attempt:
                    time.sleep(1)
                members = self.pods_of(app)
                labelled = [pod for pod in members if pod.labels.get(label) == "true"]
                leading = [pod for pod in labelled if pod.ready] or labelled
                if leading and (leader := probes.first_responding(leading) if len(members) > 1 else leading[0]):
                    return leader
        if leading:
            return leading[0]  # what it is asked tells what is wrong
        raise CommandError(f"no pod of {app} has the label {label}=true: none leads; `kubectl ko nb status` and `sb status` tell more")

    def first_responding(self, pods: Sequence[Pod]) -> Pod | None:
        """The first of *pods* that runs a command. When a node dies, its pods count as ready for up to a minute, and keep their labels."""
        with Probes(self) as probes:
            return probes.first_responding(pods)

    def pod_on_node(self, app: str, node: str) -> Pod:
        """The pod of a DaemonSet on *node*. During an update ovs-ovn has two, which reach the same daemons; the older one goes soon."""
        if pods := self.pods(f"app={app}", node):
            return max(pods, key=lambda pod: (pod.ready, pod.object["metadata"].get("creationTimestamp", "")))
        nodes = [each["metadata"]["name"] for each in self.objects("nodes")]
        if node not in nodes:
            raise CommandError(f"there is no node {node!r}; there are {', '.join(nodes[:20])}{', …' if len(nodes) > 20 else ''}")
        raise CommandError(f"no pod with the label app={app} runs on {node}: {WRONG_PLACE}")

    def pod(self, text: str) -> Pod:
        """*text* is NAMESPACE/POD, or a POD of the namespace `default`. An interface may follow: `@net1`, `@blue.default.ovn`."""
        text, _, interface = text.partition("@")
        namespace, _, name = text.rpartition("/")
        namespace = namespace or "default"
        if not all(re.fullmatch(r"[a-z0-9][a-z0-9.-]*", part) for part in (namespace, name)):
            raise UsageError(f"{text!r} is no pod: write NAMESPACE/POD")
        pods = self.objects("pods", "-n", namespace, f"--field-selector=metadata.name={name}")
        if not pods:
            raise CommandError(f"there is no pod {namespace}/{name}")
        if not pods[0]["spec"].get("nodeName"):
            raise CommandError(f"the pod {namespace}/{name} is on no node yet; `kubectl ko explain pod/{namespace}/{name}` says why")
        pod = Pod.read(pods[0])
        return pod.with_interface(interface) if interface else pod


class Probes:
    """A command in pods, to see whether their nodes live. Each is asked once, however often one wants to know: a busy node answers late."""

    def __init__(self, cluster: Cluster) -> None:
        self._cluster, self._pool = cluster, ThreadPoolExecutor(50)
        self._processes: dict[str, subprocess.Popen[bytes]] = {}
        self._answers: dict[str, Future[bool]] = {}

    def __enter__(self) -> Probes:
        return self

    def __exit__(self, *_: object) -> None:
        for process in self._processes.values():
            process.kill()
        self._pool.shutdown()

    def first_responding(self, pods: Sequence[Pod]) -> Pod | None:
        """The first of *pods* that has answered; ``None`` if there is none after ``ANSWER`` seconds."""
        for pod in pods:
            if pod.name not in self._answers:
                devnull, argv = subprocess.DEVNULL, self._cluster.exec_argv(pod, "true")
                process = self._processes[pod.name] = subprocess.Popen(argv, stdin=devnull, stdout=devnull, stderr=subprocess.PIPE)
                self._answers[pod.name] = self._pool.submit(does_answer, process)
        waiting, until = {self._answers[pod.name]: pod for pod in pods}, time.monotonic() + ANSWER
        while waiting and (seconds := until - time.monotonic()) > 0:
            for answer in wait(waiting, timeout=seconds, return_when=FIRST_COMPLETED).done:
                pod = waiting.pop(answer)
                if answer.result():
                    return pod
                del self._answers[pod.name]  # its node may be back when it is asked again
        return None


def does_answer(process: subprocess.Popen[bytes]) -> bool:
    """Whether the node of the pod that this `kubectl exec` goes to lives. What else may be wrong is for the next command to tell."""
    return not SILENT_NODE.search(process.communicate()[1].decode(errors="replace"))


def replace_process(argv: list[str]) -> NoReturn:
    """*argv* takes the place of this process: output, signals and exit code are its own."""
    sys.stdout.flush()
    os.execvp(argv[0], argv)


def output(argv: Sequence[str], stdin: bytes = b"") -> bytes:
    """Of kubectl. Raises ``CommandError``."""
    try:
        done = subprocess.run(argv, input=stdin, capture_output=True, check=False)
    except FileNotFoundError as error:
        raise CommandError(f"there is no {argv[0]} here: run this where you use it, not in a pod") from error
    if done.returncode:
        raise CommandError(explain_kubectl(done.stderr.decode(errors="replace") or done.stdout.decode(errors="replace")))
    return done.stdout
