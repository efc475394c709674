"""Reads and replaces the Kubernetes objects of an installation, Kube-OVN's or ours."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterable, Iterator, Sequence
from typing import Any, TypeAlias

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.kubectl_ko.errors import CommandError

Json: TypeAlias = dict[str, Any]

CRD = "CustomResourceDefinition"
SWITCH, AGENT, CENTRAL, CONTROLLER = "ovs-ovn", "kube-ovn-cni", "ovn-central", "kube-ovn-controller"
MAIN_PARTS = (SWITCH, AGENT, CENTRAL, CONTROLLER)
WORKLOADS = ("DaemonSet", "Deployment")
ROLES = ("ClusterRole", "Role")
RBAC = ("ServiceAccount", *ROLES, "ClusterRoleBinding", "RoleBinding")
WEBHOOK = "ValidatingWebhookConfiguration"
NAT_CONFIG, UNUSED_NAT_KEYS = "ovn-vpc-nat-config", ("image", "bgpSpeakerImage", "apiNadProvider")
_ACCOUNTS = ("ovn", "ovn-ovs", AGENT, CONTROLLER, "kube-ovn-app", "vpc-nat-gw")
_PARTS = (AGENT, CONTROLLER, "kube-ovn-monitor", "kube-ovn-pinger", "kube-ovn-webhook")
_CONTROLLER_SECRETS = "kube-ovn-controller-secrets"
# What Kube-OVN's charts and install.sh create, by kind, besides CRDs. Its ConfigMaps and the Secret kube-ovn-tls stay in use.
KUBE_OVN_NAMES = {
    "ServiceAccount": _ACCOUNTS,
    "ClusterRole": tuple(f"system:{name}" for name in _ACCOUNTS),
    "ClusterRoleBinding": _ACCOUNTS,
    "Role": ("secret-reader-ovn-ipsec", _CONTROLLER_SECRETS),
    "RoleBinding": (*_ACCOUNTS, "kube-ovn-cni-secret-reader", _CONTROLLER_SECRETS),
    "Service": (*_PARTS, "ovn-nb", "ovn-sb", "ovn-northd"),
    "DaemonSet": (SWITCH, *_PARTS, "kubectl-ko-node-agent"),
    "Deployment": (CENTRAL, *_PARTS),
    WEBHOOK: ("kube-ovn-webhook",),
    "ConfigMap": (NAT_CONFIG,),
}
KUBE_OVN_VOLUMES = {"host-run-ovn", "kube-ovn-log"}  # each of its four main Pods has one of them, and none of ours does
SERVER_ANNOTATIONS = ("deployment.kubernetes.io/revision", "deprecated.daemonset.template.generation")
APPLY = (
    "apply",
    "--server-side",
    "--force-conflicts",
    "--field-manager=helm",
    "--validate=false",
    "-f",
    "-",
)  # Helm manages them afterwards


def identity(obj: Json) -> tuple[str, str]:
    return obj["kind"], obj["metadata"]["name"]


def named(objects: Iterable[Json], kind: str, name: str) -> Json | None:
    return next((obj for obj in objects if identity(obj) == (kind, name)), None)


def of_kinds(objects: Iterable[Json], *kinds: str) -> list[Json]:
    return [obj for obj in objects if obj["kind"] in kinds]


def ready_pod(cluster: Cluster, app: str) -> Pod:
    """Returns the first ready Pod of *app*. Raises ``CommandError`` if there is none."""
    for pod in cluster.pods_of(app):
        if pod.ready:
            return pod
    raise CommandError(f"no Pod of {app} is ready")


def pod_spec(obj: Json) -> Json:
    """Of a Pod or a workload."""
    spec: Json = obj["spec"]["template"]["spec"] if "template" in obj["spec"] else obj["spec"]
    return spec


def is_kube_ovn(obj: Json) -> bool:
    """Whether a Pod or workload of one of the four main parts is Kube-OVN's."""
    return any(volume["name"] in KUBE_OVN_VOLUMES for volume in pod_spec(obj).get("volumes", ()))


def get(cluster: Cluster, kind: str, *names: str) -> list[Json]:
    """Those that exist, in the network's Namespace if the kind has one. Options may stand among the *names*."""
    answer = json.loads(
        cluster.kubectl("get", kind, *names, "-n", cluster.namespace, "--ignore-not-found", "-o", "json") or '{"items": []}'
    )
    return list(answer.get("items", [answer]))


def kube_ovn_objects(cluster: Cluster) -> list[Json]:
    """The installation, as manifests that can be applied again."""
    found = get(cluster, *(f"{kind}/{name}" for kind, names in KUBE_OVN_NAMES.items() for name in names))
    crds = [name for name in cluster.kubectl("get", CRD, "-o", "name").split() if name.endswith(".kubeovn.io")]
    return [manifest_of(obj) for obj in (*found, *(get(cluster, *crds) if crds else ()))]


def manifest_of(obj: Json) -> Json:
    """*obj* without what the API server adds."""
    metadata = {key: obj["metadata"][key] for key in ("name", "namespace", "labels", "annotations") if key in obj["metadata"]}
    metadata["annotations"] = {key: value for key, value in metadata.get("annotations", {}).items() if key not in SERVER_ANNOTATIONS}
    manifest = {key: value for key, value in obj.items() if key != "status"} | {"metadata": metadata}
    if obj["kind"] == "Service" and not _is_headless(obj):
        manifest["spec"] = {key: value for key, value in obj["spec"].items() if key not in ("clusterIP", "clusterIPs")}
    return manifest


def _as_list(objects: Sequence[Json]) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})


def _is_headless(service: Json) -> bool:
    return bool(service["spec"].get("clusterIP") == "None")


def existing(cluster: Cluster, objects: Sequence[Json]) -> dict[tuple[str, str], Json]:
    """What the cluster has under the names of *objects*."""
    if not objects:
        return {}
    answer = json.loads(cluster.kubectl("get", "--ignore-not-found", "-o", "json", "-f", "-", stdin=_as_list(objects)) or '{"items": []}')
    return {identity(obj): obj for obj in answer.get("items", [answer])}


def delete(cluster: Cluster, objects: Sequence[Json], *options: str) -> None:
    if objects:
        cluster.kubectl("delete", "--ignore-not-found", *options, "-f", "-", stdin=_as_list(objects))


def apply(cluster: Cluster, objects: Sequence[Json]) -> None:
    """A Service is created again if it becomes headless or gets an address, which cannot be changed."""
    services = of_kinds(objects, "Service")
    before = existing(cluster, services)
    delete(cluster, [new for new in services if (old := before.get(identity(new))) and _is_headless(old) != _is_headless(new)])
    if objects:
        cluster.kubectl(*APPLY, stdin=_as_list(objects))


def with_rules_of(objects: Iterable[Json], others: Sequence[Json]) -> Iterator[Json]:
    """Roles that both installations have get the rules of both, so the Pods of both work."""
    for obj in objects:
        other = named(others, *identity(obj)) if obj["kind"] in ROLES else None
        yield obj | {"rules": [*obj["rules"], *other["rules"]]} if other else obj


def replace_workload(cluster: Cluster, workload: Json) -> None:
    """Creates *workload* in place of the one with its name, whose selector may differ. The Pods keep running, and *workload* adopts them.

    A Deployment then replaces them as in any rollout. A DaemonSet leaves each until it is deleted.
    """
    kind = workload["kind"]
    delete(cluster, [workload], "--cascade=orphan")
    labels = [f"{key}={value}" for key, value in workload["spec"]["selector"]["matchLabels"].items()]
    app = workload["spec"]["template"]["metadata"]["labels"]["app"]
    # Pods too: the scheduler retries a Pod when one ends that its own anti-affinity names, and otherwise only after minutes.
    cluster.kubectl("label", "pods,replicasets", "-n", cluster.namespace, "-l", f"app={app}", "--overwrite", *labels)
    apply(cluster, [workload | {"spec": workload["spec"] | {"updateStrategy": {"type": "OnDelete"}}} if kind == "DaemonSet" else workload])


def await_rollout(cluster: Cluster, workload: Json, timeout: int) -> None:
    kind, name = identity(workload)
    try:
        cluster.kubectl("rollout", "status", f"{kind}/{name}", "-n", workload["metadata"]["namespace"], f"--timeout={timeout}s")
    except CommandError as error:
        raise CommandError(f"{kind} {name} is not ready: {error}") from None


def await_true(condition: Callable[[], object], what: str, timeout: int) -> None:
    """Raises ``CommandError`` that says *what* it waited for."""
    deadline = time.monotonic() + timeout
    while not condition():
        if time.monotonic() > deadline:
            raise CommandError(f"waited {timeout} s for {what}")
        time.sleep(1)
