"""What the API server adds to an object where its author said nothing, of the fields that plugins read. Pure.

As in Kubernetes' `pkg/apis/*/v1/defaults.go`, and what its registry and controllers write on pods. Addresses that only a cluster can
choose are left out.
"""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from typing import Any, TypeAlias

from ovnloom.core.kube.selectors import NAMESPACE_NAME

Body: TypeAlias = Mapping[str, Any]

_JOB_NAMES, _JOB_UIDS = ("job-name", "batch.kubernetes.io/job-name"), ("controller-uid", "batch.kubernetes.io/controller-uid")


def with_defaults(body: Body) -> dict[str, Any]:
    """*body* as the API server would store it. What has another type than its field is left as it is: the reader names it."""
    complete = _KINDS.get((str(body.get("apiVersion")), str(body.get("kind"))))
    return complete(body) if complete else dict(body)


def _namespace(body: Body) -> dict[str, Any]:
    meta = body["metadata"]
    return {**body, "metadata": {**meta, "labels": {**(meta.get("labels") or {}), NAMESPACE_NAME: meta["name"]}}}


def _policy(body: Body) -> dict[str, Any]:
    spec = body.get("spec")
    if not isinstance(spec, Mapping):
        return dict(body)
    types = spec.get("policyTypes") or ["Ingress", *(["Egress"] if spec.get("egress") else [])]
    rules = {side: [_with_protocols(rule) for rule in spec[side]] for side in ("ingress", "egress") if isinstance(spec.get(side), list)}
    stored = {name: value for name, value in {**spec, **rules}.items() if value != []}
    return {**body, "spec": {**stored, "policyTypes": types}}


def _service(body: Body) -> dict[str, Any]:
    spec = body.get("spec")
    if not isinstance(spec, Mapping):
        return dict(body)
    kind = spec.get("type") or "ClusterIP"
    defaults: dict[str, Any] = {"type": kind, "sessionAffinity": "None"}
    if kind != "ExternalName":
        defaults["internalTrafficPolicy"] = "Cluster"
        if kind != "ClusterIP" or spec.get("externalIPs"):
            defaults["externalTrafficPolicy"] = "Cluster"
    if spec.get("sessionAffinity") == "ClientIP":
        defaults["sessionAffinityConfig"] = {"clientIP": {"timeoutSeconds": 10800}}
    said = {name: value for name, value in spec.items() if value not in (None, "")}
    complete = {**defaults, **said}
    if isinstance(ports := spec.get("ports"), list):
        complete["ports"] = [_service_port(port) for port in ports]
    return {**body, "spec": complete}


def _service_port(port: Any) -> Any:
    if not isinstance(port, Mapping):
        return port
    target = {} if port.get("targetPort") or "port" not in port else {"targetPort": port["port"]}
    return {**port, "protocol": port.get("protocol") or "TCP", **target}


def _with_protocols(rule: Any) -> Any:
    if not isinstance(rule, Mapping) or not isinstance(ports := rule.get("ports"), list):
        return rule
    return {**rule, "ports": [{**port, "protocol": port.get("protocol") or "TCP"} if isinstance(port, Mapping) else port for port in ports]}


_KINDS: Mapping[tuple[str, str], Callable[[Body], dict[str, Any]]] = {
    ("v1", "Namespace"): _namespace,
    ("v1", "Service"): _service,
    ("networking.k8s.io/v1", "NetworkPolicy"): _policy,
}


def pod_names(kind: str, workload: Body, count: int) -> Sequence[str]:
    """Names for *count* pods of *workload*. Those of a StatefulSet are really called so; other controllers choose theirs by chance. A pod
    with a number has it at the end.
    """
    name = workload["metadata"]["name"]
    if indexes(kind, workload):
        return [f"{name}-{number}" for number in range(count)]
    if kind != "StatefulSet":
        return [f"{name}-{number}" for number in range(1, count + 1)]
    ordinals = (workload.get("spec") or {}).get("ordinals")
    start = ordinals.get("start") if isinstance(ordinals, Mapping) else 0
    first = start if isinstance(start, int) else 0
    return [f"{name}-{number}" for number in range(first, first + count)]


def indexes(kind: str, workload: Body) -> int:
    """How many pods with a number of their own a Job has, or each one of a CronJob; 0: they have none (``completionMode``)."""
    spec: Any = workload.get("spec") if kind in ("Job", "CronJob") else None
    for field in ("jobTemplate", "spec") if kind == "CronJob" else ():
        spec = spec.get(field) if isinstance(spec, Mapping) else None
    completions = spec.get("completions") if isinstance(spec, Mapping) and spec.get("completionMode") == "Indexed" else 0
    return completions if isinstance(completions, int) else 0


def pod_labels(kind: str, workload: Body, pod: str) -> dict[str, str]:
    """Labels that *pod* of *workload* gets beside those of its template. What only a cluster can choose is ``unknown``."""
    name = workload["metadata"]["name"]
    of_index = {"batch.kubernetes.io/job-completion-index": pod.rpartition("-")[2]} if indexes(kind, workload) else {}
    match kind:
        case "Job":
            return dict.fromkeys(_JOB_NAMES, name) | dict.fromkeys(_JOB_UIDS, "unknown") | of_index
        case "CronJob":  # each of its Jobs has the time in its name
            return dict.fromkeys((*_JOB_NAMES, *_JOB_UIDS), "unknown") | of_index
        case "StatefulSet":
            index = pod.rpartition("-")[2]
            return {
                "statefulset.kubernetes.io/pod-name": pod,
                "apps.kubernetes.io/pod-index": index,
                "controller-revision-hash": "unknown",
            }
        case "DaemonSet":
            return {"controller-revision-hash": "unknown", "pod-template-generation": "1"}
        case "Deployment":
            return {"pod-template-hash": "unknown"}
    return {}
