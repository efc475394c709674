"""Keeps the Pods of egress gateways serving through a rollback, until it is their turn.

Kube-OVN's controller would replace them as soon as it starts, and the new Pods would have no network until the databases are back too.
"""

from __future__ import annotations

import json

from ovnloom.cli.kubectl_ko.cluster import Cluster, Pod
from ovnloom.cli.migrate import objects
from ovnloom.cli.migrate.objects import Json
from ovnloom.cli.migrate.state import EGRESS_GATEWAY
from ovnloom.core.kube.kinds import IPS, SUBNETS
from ovnloom.sdk.names import CONFIGURED_BY, EXTERNAL_SUBNET, NETWORKS, OWNER_UID, SUBNET_LABEL

NETWORK_STATUS = "k8s.v1.cni.cncf.io/network-status"
NAME = "ovnloom-migration"
_HEAD = {"apiVersion": "admissionregistration.k8s.io/v1", "metadata": {"name": NAME}}
_NEW_PODS = {
    "resourceRules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
    "objectSelector": {"matchExpressions": [{"key": EGRESS_GATEWAY, "operator": "Exists"}]},
}
_DENY = {"expression": "false", "message": "a rollback to Kube-OVN is under way; complete it with kubectl ko migrate rollback"}
NO_NEW_PODS: list[Json] = [
    {**_HEAD, "kind": "ValidatingAdmissionPolicy", "spec": {"matchConstraints": _NEW_PODS, "validations": [_DENY]}},
    {**_HEAD, "kind": "ValidatingAdmissionPolicyBinding", "spec": {"policyName": NAME, "validationActions": ["Deny"]}},
]


def hold(cluster: Cluster) -> None:
    """Orphans our Pods, and keeps Kube-OVN from starting its own. No controller may run."""
    if pods := _our_pods(cluster):
        objects.apply(cluster, NO_NEW_PODS)
    for pod in pods:
        _publish_external_address(cluster, pod)
    for kind in ("deployments", "replicasets"):
        found = cluster.objects(kind, "-A", "-l", EGRESS_GATEWAY)
        objects.delete(cluster, [obj for obj in found if OWNER_UID in obj["metadata"].get("annotations", ())], "--cascade=orphan")


def held(cluster: Cluster) -> list[Pod]:
    return [pod for pod in _our_pods(cluster) if not pod.object["metadata"].get("ownerReferences")]


def release(cluster: Cluster, pods: list[Pod]) -> None:
    """Replaces the ``held`` *pods*."""
    objects.delete(cluster, NO_NEW_PODS)
    objects.delete(cluster, [pod.object for pod in pods], "--grace-period=1")
    if cluster.objects("replicasets", "-A", "-l", EGRESS_GATEWAY):  # any change ends their back-off
        for value in ("=", "-"):
            cluster.kubectl("annotate", "replicasets", "-A", "-l", EGRESS_GATEWAY, "--overwrite", f"ovnloom.io/retry{value}")


def _our_pods(cluster: Cluster) -> list[Pod]:
    found = cluster.objects("pods", "-A", "-l", EGRESS_GATEWAY)
    return [Pod.read(pod) for pod in found if CONFIGURED_BY in pod["metadata"].get("annotations", ())]


def _publish_external_address(cluster: Cluster, pod: Pod) -> None:
    """Our agent may have made the interface. Kube-OVN routes to the Pod, and frees that address later, only if Multus seems to have."""
    annotations = pod.object["metadata"]["annotations"]
    statuses = json.loads(annotations.get(NETWORK_STATUS) or "[]")
    for subnet in objects.get(cluster, SUBNETS.resource, annotations[EXTERNAL_SUBNET]):
        name, _, namespace = subnet["spec"].get("provider", "").removesuffix(".ovn").partition(".")
        if namespace and all(status["name"] != f"{namespace}/{name}" for status in statuses):
            specs = (ip["spec"] for ip in cluster.objects(IPS.resource, "-l", f"{SUBNET_LABEL}={annotations[EXTERNAL_SUBNET]}"))
            own = (spec["ipAddress"] for spec in specs if (spec.get("namespace"), spec["podName"]) == (pod.namespace, pod.name))
            statuses.append({"name": f"{namespace}/{name}", "ips": [address for both in own for address in both.split(",")]})
            as_multus = f"{NETWORKS}={namespace}/{name}", f"{NETWORK_STATUS}={json.dumps(statuses)}"
            cluster.kubectl("annotate", "pod", pod.name, "-n", pod.namespace, "--overwrite", *as_multus)
