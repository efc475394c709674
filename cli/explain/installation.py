"""The whole installation in one view: versions, parts, leaders, nodes, and every problem with what to do about it. Pure."""

from __future__ import annotations

import collections
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass
from datetime import timedelta

import msgspec

from ovnloom.central.late_requests import REQUESTS
from ovnloom.cli.explain import node
from ovnloom.cli.explain.cluster_state import (
    CONTROLLER,
    DATABASES,
    LONGEST_TEXT,
    NORTHD_LABEL,
    ClusterState,
    LiveObject,
    full_name,
    why_not_ready,
)
from ovnloom.cli.explain.pod import why_no_leader
from ovnloom.core.kube.cache import Cache
from ovnloom.core.kube.cluster import CLUSTER_KEY
from ovnloom.core.kube.events import clean
from ovnloom.core.kube.resource import Key, Object, key_of
from ovnloom.core.kube.status import status_json

REQUESTS_DUE = timedelta(minutes=2)  # after a pod has become ready
LEADER_LABELS = {"northbound database": "ovn-nb-leader", "southbound database": "ovn-sb-leader", "ovn-northd": NORTHD_LABEL}


@dataclass(frozen=True, slots=True)
class Component:
    """The pods of a Deployment or DaemonSet. *images*: how many pods have which; several while an update is under way."""

    name: str
    ready: int
    pods: int
    images: Mapping[str, int]


@dataclass(frozen=True, slots=True)
class Installation:
    """*leaders*: the pod that leads, by what it leads. *problems* are messages, the most fundamental first.

    *tenants*: ``strict`` if users of the cluster distrust each other, else ``trusting``. *excluded* are the nodes that are not meant
    to have this network; *nodes* does not count them.
    """

    versions: Mapping[str, str]
    components: Sequence[Component]
    leaders: Mapping[str, str]
    nodes: int
    healthy_nodes: int
    plugins: Sequence[str]
    problems: Sequence[str]
    tenants: str
    excluded: Sequence[str] = ()

    @property
    def healthy(self) -> bool:
        return not self.problems


def installation(
    cluster: ClusterState, versions: Mapping[str, str], plugins: Sequence[str], errors: Mapping[Key, Sequence[str]], tenants: str
) -> Installation:
    """*errors*: what is wrong with objects, or with a plugin that reads them. *tenants*: as ``core.tenants.answer`` says it."""
    excluded = {name for name in cluster.nodes if node.excluded(name, cluster)}
    of_nodes = {name: list(node.problems(name, cluster)) for name in sorted(cluster.nodes.keys() - excluded)}
    problems = [
        *_databases(cluster),
        *_leaders(cluster),
        *_without_pods(cluster),
        *_pods(cluster),
        *_apis(cluster),
        *_without_requests(cluster),
        *(message for messages in of_nodes.values() for message in messages),
        *(message for key in sorted(errors) for message in _with_name(key, errors[key])),
    ]
    return Installation(
        versions,
        _components(cluster),
        {what: _leader(cluster, label) for what, label in LEADER_LABELS.items()} | {CONTROLLER: _holder(cluster)},
        len(of_nodes),
        sum(not messages for messages in of_nodes.values()),
        plugins,
        list(dict.fromkeys(problems)),  # a database that does not answer is a problem of every node
        tenants,
        sorted(excluded),
    )


def with_unready_objects(errors: Mapping[Key, Sequence[str]], caches: Iterable[Cache[Object]]) -> dict[Key, list[str]]:
    """*errors*, and a message for each condition ``Ready`` of a plugin's own kind that is false for another reason."""
    problems = {key: list(messages) for key, messages in errors.items()}
    for cache in (cache for cache in caches if cache.kind.crd):
        for obj in cache.all():
            key = key_of(cache.kind, obj)
            for condition in msgspec.json.decode(status_json(obj) or b"{}").get("conditions") or ():
                if condition.get("type") != "Ready" or condition.get("status") != "False":
                    continue
                why = condition.get("message") or condition.get("reason") or "no reason is given"
                if not any(message in why for message in errors.get(key, ())):
                    name = "/".join(filter(None, (key.namespace, key.name)))
                    where = f" on node {condition['node']}" if condition.get("node") else ""
                    problems.setdefault(key, []).append(clean(f"{cache.kind.kind} {name} is not Ready{where}: {why}", LONGEST_TEXT))
    return problems


def _ours(cluster: ClusterState) -> Iterator[LiveObject]:
    return (pod for pod in cluster.ours if pod.metadata.labels.get("component") == "network")


def _components(cluster: ClusterState) -> list[Component]:
    by_app: dict[str, list[LiveObject]] = {server.deployment.app: [] for server in cluster.servers}
    for pod in _ours(cluster):
        by_app.setdefault(pod.metadata.labels.get("app", ""), []).append(pod)
    return [
        Component(
            node.DAEMONS.get(app, app),
            sum(not why_not_ready(pod) for pod in pods),
            len(pods),
            dict(collections.Counter(pod.spec.containers[0].image if pod.spec.containers else "" for pod in pods)),
        )
        for app, pods in sorted(by_app.items())
    ]


def _leader(cluster: ClusterState, label: str) -> str:
    leading = [pod for pod in cluster.our_pods(DATABASES) if pod.metadata.labels.get(label) == "true"]
    ready = [pod for pod in leading if not why_not_ready(pod)]  # who led on a node that died keeps the label
    return ", ".join(f"{pod.metadata.name} on {pod.spec.node_name}" for pod in ready or leading)


def _holder(cluster: ClusterState) -> str:
    if why_no_leader(cluster) or not cluster.lease:
        return ""
    name = cluster.lease.spec.holder_identity or ""
    on = [pod.spec.node_name for pod in cluster.our_pods(CONTROLLER) if pod.metadata.name == name]
    return f"{name} on {on[0]}" if on else name


def _databases(cluster: ClusterState) -> Iterator[str]:
    for which, remote, answer in (("northbound", cluster.nb, cluster.nb_cfg), ("southbound", cluster.sb, cluster.southbound)):
        if isinstance(answer, str):
            yield node.no_answer_from(which, remote, answer, cluster)


def _leaders(cluster: ClusterState) -> Iterator[str]:
    if reason := why_no_leader(cluster):
        yield reason
    for what, label in LEADER_LABELS.items():
        leaders = _leader(cluster, label)
        if not leaders:
            yield f"no {what} leads (no pod app={DATABASES} has the label {label}=true); see the logs of these pods in {cluster.namespace}"
        elif ", " in leaders:
            yield f"the {what} has several leaders, {leaders}: unless this ends in a moment, one of these nodes died; see kubectl get nodes"


def _without_pods(cluster: ClusterState) -> Iterator[str]:
    kubectl = f"kubectl -n {cluster.namespace}"
    for deployment, _, _ in cluster.servers:
        if cluster.our_pods(deployment.app):
            continue
        name = deployment.metadata.name
        what = f"Deployment {cluster.namespace}/{name}"
        if not deployment.spec.replicas:
            yield f"{what} is scaled to 0; start it with {kubectl} scale deployment {name} --replicas=N, or with helm upgrade"
            continue
        failures = [condition.message for condition in deployment.status.conditions if condition.type == "ReplicaFailure"]
        yield ": ".join([f"{what} has no pods", *failures]) + f"; see {kubectl} describe deployment {name}"


def _apis(cluster: ClusterState) -> Iterator[str]:
    for deployment, name, api in cluster.servers:
        server = deployment.metadata.name
        logs = f"see kubectl -n {cluster.namespace} logs deploy/{server}"
        if name and api is None:
            yield f"APIService {name} is withdrawn until the API server reaches {server} again; {logs}"
        elif api and not api.met("Available"):
            why = api.condition("Available").message or "the API server has not reached it yet"
            yield f"APIService {name} is unavailable, and no Namespace is deleted until it is back or withdrawn: {why}; {logs}"


def _without_requests(cluster: ClusterState) -> Iterator[str]:
    for pod in _ours(cluster):
        ready_since = pod.condition("Ready").last_transition_time
        if REQUESTS not in pod.metadata.annotations or why_not_ready(pod) or not ready_since:
            continue
        requests = pod.spec.containers[0].resources.requests
        if cluster.now - ready_since > REQUESTS_DUE and requests.get("cpu", "0") == requests.get("memory", "0") == "0":
            yield (
                f"pod {full_name(pod)} runs without its requests of CPU and memory; make room for them on node {pod.spec.node_name}, "
                f"or look for requests.not_set in kubectl -n {cluster.namespace} logs -l app={DATABASES} --tail=-1"
            )


def _pods(cluster: ClusterState) -> Iterator[str]:
    """Those of no node in particular."""
    for pod in _ours(cluster):
        if pod.metadata.labels.get("app") not in node.DAEMONS and (why := why_not_ready(pod)):
            yield f"pod {full_name(pod)} {why}; see kubectl -n {cluster.namespace} logs {pod.metadata.name}"


def _with_name(key: Key, messages: Sequence[str]) -> Iterator[str]:
    """Messages about the object *key*, each with its name."""
    name = "/".join(part for part in (key.namespace, key.name) if part)
    for message in messages:
        yield message if key == CLUSTER_KEY or name in message else f"{key.resource.partition('.')[0]}/{name}: {message}"
