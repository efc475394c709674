"""A cluster in memory that has what manifests say: two nodes, and pods of each workload as its controller would make them."""

from __future__ import annotations

from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Sequence
from typing import Any

from ovnloom.cli.plan.defaults import indexes, pod_labels, pod_names
from ovnloom.cli.plan.manifests import BadManifest, Manifest
from ovnloom.cli.plan.plan import apply
from ovnloom.cli.trace.network import LogicalNetwork
from ovnloom.cli.verify import newer_rules
from ovnloom.cli.verify.fields import corrected_policy, pod_faults, service_faults
from ovnloom.cli.verify.kinds import WORKLOADS, kind_fault
from ovnloom.core.config import Config
from ovnloom.core.kube.kinds import PODS, Pod
from ovnloom.core.kube.names import ANNOTATION
from ovnloom.core.kube.resource import Key, Kind
from ovnloom.core.plugin_host.loading import load
from ovnloom.core.plugin_host.plugins import CONTROLLER
from ovnloom.sdk.simulation.dry_run import DryRun

NODES = {"node-1": ("192.0.2.1", "2001:db8::1"), "node-2": ("192.0.2.2", "2001:db8::2")}  # addresses for documentation
SOMEBODY = "somebody"  # a pod without labels; one is in each Namespace
ELSEWHERE = "somewhere-else"  # a Namespace that no manifest knows
_ASSIGNED = [
    ANNOTATION + name for name in ["allocated", "cidr", "gateway", "ip_address", "logical_router", "logical_switch", "mac_address"]
]
COPIES = 2  # pods of a workload: it may have rules about itself
MOST_OF_A_SET = 10  # pods of a StatefulSet, each of which policies may name
_TEMPLATES = {
    **dict.fromkeys(WORKLOADS, ("spec", "template")),
    "CronJob": ("spec", "jobTemplate", "spec", "template"),
}


class Cluster:
    """*labelled* are pods to have besides, *namespaces* those of which no manifest need know.

    *problems*: what is wrong with the manifests; if there is any, send no packet.
    """

    def __init__(
        self,
        manifests: Sequence[Manifest],
        config: Config,
        namespace: str = "default",
        labelled: Iterable[tuple[str, Mapping[str, str]]] = (),
        namespaces: Iterable[str] = (),
    ) -> None:
        self._namespace, self.config = namespace, config
        self.problems: list[str] = []
        self.notes: list[str] = []
        # Both by Namespace and name; without pods, or None: the manifest has a fault.
        self.workloads: dict[tuple[str, str], list[str]] = defaultdict(list)  # names of pods
        self.with_single_pods: set[tuple[str, str]] = set()  # StatefulSets: a policy may choose one of their pods alone
        self.services: dict[tuple[str, str], Mapping[str, Any] | None] = {}
        self.labelled: dict[tuple[str, tuple[tuple[str, str], ...]], str] = {}
        self._origins: dict[tuple[str, str, str], str] = {}  # file, object and field that an object comes from, by kind, Namespace and name
        enabled = load(CONTROLLER, config)
        self.dry_run = DryRun(enabled, enabled.kinds)
        self.dry_run.engine.mark_all()
        pods, others = self._sorted(manifests, enabled.kinds)
        for manifest in others:
            for place in (self._place(manifest)[0], ""):  # an object of the whole cluster has no Namespace
                self._origins[manifest.body["kind"], place, manifest.body["metadata"]["name"]] = f"{manifest.where}: {manifest}: "
        labelled = list(labelled)
        named = [self._place(manifest)[0] for manifest in (*manifests, *pods)]
        all_namespaces = dict.fromkeys([*named, *(place for place, _ in labelled), *namespaces, ELSEWHERE])
        pods += self._stand_ins(all_namespaces, labelled)
        for manifest in [*map(_node, NODES), *map(_namespace, all_namespaces), *others, *pods]:
            self._apply(manifest)
        self.dry_run.settle()
        self._check_rendering()
        self.problems = list(dict.fromkeys(self.problems))  # the pods of a workload have the same
        macs = {str(row["name"]): str(row["mac"]) for row in self.rows("Logical_Router_Port")}
        self.network = LogicalNetwork(self.dry_run.engine.store, macs)

    def _sorted(self, manifests: Iterable[Manifest], kinds: Iterable[Kind[Any]]) -> tuple[list[Manifest], list[Manifest]]:
        """The pods that *manifests* stand for, and all other objects but Services. Notes what is wrong with them."""
        versions = {kind.kind: kind.api_version for kind in kinds} | WORKLOADS | {"Service": "v1", "Pod": "v1", "Namespace": "v1"}
        pods: list[Manifest] = []
        others: list[Manifest] = []
        for manifest in manifests:
            kind, version = manifest.body["kind"], manifest.body["apiVersion"]
            self.notes += [f"{manifest.where}: {manifest}: {note}" for note in newer_rules.notes(manifest.body)]
            if fault := kind_fault(version, kind, versions):
                self.problems.append(f"{manifest.where}: {manifest}: {fault}")
                self.workloads.setdefault(self._place(manifest), [])
                self.services.setdefault(self._place(manifest), None)
            elif versions.get(kind) != version:
                others.append(manifest)
            elif kind == "Service":
                self._add_service(manifest)
            elif kind == "Pod" or kind in _TEMPLATES:
                pods += self._pods(manifest)
            else:
                others.append(self._corrected(manifest))
        return pods, others

    def _stand_ins(self, namespaces: Iterable[str], labelled: Iterable[tuple[str, Mapping[str, str]]]) -> Iterator[Manifest]:
        """Pods that no manifest has, but that expectations are about: one without labels in each Namespace, and those of *labelled*."""
        for namespace in namespaces:
            yield _pod("", namespace, SOMEBODY, {}, {})
        for number, (namespace, labels) in enumerate(labelled, 1):
            name = self.labelled[namespace, tuple(labels.items())] = f"with-labels-{number}"
            yield _pod("", namespace, name, {"labels": dict(labels)}, {})

    def rows(self, table: str) -> Iterable[Mapping[str, Any]]:
        return self.dry_run.database.replica.table(table).values()

    def pods(self, namespace: str = "") -> Iterator[Pod]:
        """Those with a network, of all Namespaces or one; those that stand for others with labels are left out."""
        stand_ins = {(place, name) for (place, _), name in self.labelled.items()}
        for pod in self.dry_run.caches[PODS.resource].all():
            meta = pod.metadata
            here = namespace in ("", meta.namespace) and (meta.namespace, meta.name) not in stand_ins
            if here and isinstance(pod, Pod) and not pod.spec.host_network:
                yield pod

    def pod(self, namespace: str, name: str) -> Pod | None:
        pod = self.dry_run.caches[PODS.resource].by_key(Key(PODS.resource, namespace, name))
        return pod if isinstance(pod, Pod) else None

    def describe(self, namespace: str, pod: str) -> str:
        if pod == SOMEBODY:
            return f"a pod without labels in {'a Namespace that no manifest knows' if namespace == ELSEWHERE else namespace}"
        for (place, labels), name in self.labelled.items():
            if (place, name) == (namespace, pod):
                return f"a pod with {','.join(f'{key}={value}' for key, value in labels)} in {namespace}"
        return f"{namespace}/{pod}"

    def _apply(self, manifest: Manifest) -> None:
        try:
            self.notes += apply(self.dry_run, [manifest], self._namespace).notes
        except BadManifest as bad:
            message = str(bad).removeprefix(f"{manifest.where}: {manifest}: ")
            self.problems.append(self._about(manifest.body["kind"], *self._place(manifest), message))

    def _add_service(self, manifest: Manifest) -> None:
        faults = [f"{manifest.where}: {manifest}: {fault}" for fault in service_faults(manifest.body.get("spec"))]
        self.services[self._place(manifest)] = None if faults else manifest.body
        self.problems += faults

    def _corrected(self, manifest: Manifest) -> Manifest:
        if manifest.body["kind"] != "NetworkPolicy" or "spec" not in manifest.body:
            return manifest
        faults: list[str] = []
        spec = corrected_policy(manifest.body["spec"], faults)
        self.problems += [f"{manifest.where}: {manifest}: {fault}" for fault in faults]
        return Manifest(manifest.where, {**manifest.body, "spec": spec})

    def _check_rendering(self) -> None:
        """A policy that does not mean what its author wrote makes every verdict doubtful. A pod may ask for what only the cluster has."""
        rendering = self.dry_run.engine.rendering
        for key, messages in (*rendering.errors.items(), *rendering.warnings.items()):
            located = [self._about(self.dry_run.kinds[key.resource].kind, key.namespace, key.name, message) for message in messages]
            if key in rendering.errors or key.resource != PODS.resource:
                self.problems += located
            else:
                self.notes += located

    def _about(self, kind: str, namespace: str, name: str, message: str) -> str:
        """*message* with the file and the object that its author knows."""
        return self._origins.get((kind, namespace, name), "manifests: ") + message

    def _place(self, manifest: Manifest) -> tuple[str, str]:
        meta = manifest.body["metadata"]
        if manifest.body["kind"] == "Namespace":
            return meta["name"], ""
        return meta.get("namespace") or self._namespace, meta["name"]

    def _pods(self, manifest: Manifest) -> Iterator[Manifest]:
        """What a workload's controller and the scheduler would make of *manifest*."""
        kind, (namespace, name) = manifest.body["kind"], self._place(manifest)
        template: Any = manifest.body
        for field in _TEMPLATES.get(kind, ()):
            template = template.get(field) if isinstance(template, Mapping) else None
        path = ".".join((*_TEMPLATES.get(kind, ()), "spec"))
        if not isinstance(template, Mapping) or not isinstance(template.get("spec"), Mapping):
            self.problems.append(f"{manifest.where}: {manifest}: {path}: is missing, or no mapping; it describes the pods")
            self.workloads[namespace, name] = []
            return
        self.problems += [f"{manifest.where}: {manifest}: {fault}" for fault in pod_faults(template["spec"], path)]
        metadata = _unassigned(template.get("metadata") or {})
        names = [name] if kind == "Pod" else pod_names(kind, manifest.body, _copies(kind, manifest.body))
        for number, pod in enumerate(names):  # on different nodes: a node reaches its own pods, whatever a policy says
            self.workloads[namespace, name].append(pod)
            self._origins["Pod", namespace, pod] = f"{manifest.where}: {manifest}: {path.removesuffix('spec')}"
            labels = {**pod_labels(kind, manifest.body, pod), **(metadata.get("labels") or {})}
            yield _pod(manifest.where, namespace, pod, {**metadata, "labels": labels}, template["spec"], list(NODES)[number % len(NODES)])
        if kind == "StatefulSet" or indexes(kind, manifest.body):
            self.with_single_pods.add((namespace, name))
            for pod in names:
                self.workloads.setdefault((namespace, pod), [pod])


def _copies(kind: str, workload: Mapping[str, Any]) -> int:
    if completions := indexes(kind, workload):
        return min(completions, MOST_OF_A_SET)
    replicas = (workload.get("spec") or {}).get("replicas")
    return max(COPIES, min(replicas, MOST_OF_A_SET)) if kind == "StatefulSet" and isinstance(replicas, int) else COPIES


def _unassigned(metadata: Mapping[str, Any]) -> Mapping[str, Any]:
    """Of a pod as ``kubectl get -o yaml`` prints it: without the address that a cluster gave it, which need not fit the Subnets here."""
    annotations = metadata.get("annotations")
    if not isinstance(annotations, Mapping) or annotations.get(f"{ANNOTATION}allocated") != "true":
        return metadata
    return {**metadata, "annotations": {name: value for name, value in annotations.items() if name not in _ASSIGNED}}


def _pod(
    where: str, namespace: str, name: str, metadata: Mapping[str, Any], spec: Mapping[str, Any], node: str = next(iter(NODES))
) -> Manifest:
    meta = {"name": name, "namespace": namespace, "labels": metadata.get("labels") or {}, "annotations": metadata.get("annotations") or {}}
    body = {"apiVersion": "v1", "kind": "Pod", "metadata": meta, "spec": {"containers": [{}], **spec, "nodeName": node}}
    return Manifest(where, body)


def _node(name: str) -> Manifest:
    status = {"addresses": [{"type": "InternalIP", "address": address} for address in NODES[name]]}
    return Manifest("", {"apiVersion": "v1", "kind": "Node", "metadata": {"name": name}, "status": status})


def _namespace(name: str) -> Manifest:
    return Manifest("", {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}})
