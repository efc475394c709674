"""The StatefulSet of a gateway with one replica, or the Deployment of one with several.

The chart's ``workloads-policy.yaml`` admits only such workloads.
"""

from __future__ import annotations

import json
from collections.abc import Mapping, Sequence
from dataclasses import replace
from hashlib import sha256
from itertools import product
from typing import Any

import msgspec

from ovnloom.plugins.natgateway import bgp
from ovnloom.plugins.natgateway.gateways import Gateway
from ovnloom.plugins.natgateway.model import EXTERNAL, GATEWAY_OF_POD, GATEWAYS, addresses_in
from ovnloom.plugins.natgateway.settings import NatGatewayConfig
from ovnloom.sdk import STATEFULSETS, Kind, ManagedObject, StatefulSet, View
from ovnloom.sdk.attachments import definition_of
from ovnloom.sdk.names import (
    ANNOTATION,
    CONFIGURED_BY,
    DEFAULT_NETWORK,
    DEFAULT_PROVIDER,
    IP_ADDRESS,
    LOGICAL_SWITCH,
    NETWORKS,
    OWNER_UID,
    annotation_for,
)
from ovnloom.sdk.uplinks import member_labels
from ovnloom.sdk.workloads import (
    DEPLOYMENTS,
    TEMPLATE_HASH,
    Toleration,
    Workload,
    container_security,
    nodes_roll_out,
    owned,
    owner_reference,
    rolling_update,
    same_node,
    unprivileged_pod,
)

# On Pods that see these annotations as files.
MOUNTED_CONFIG, MOUNTED_PASSWORD = "ovnloom.io/mounted-config", "ovnloom.io/mounted-password"
PLUGIN = "natgateway"
LABEL = ANNOTATION + "vpc-nat-gw"
USER = 65532
NODE_FAILURES = ("node.kubernetes.io/unreachable",)  # a node that reports that it is not ready usually still forwards
FORMER_NODE_FAILURES = ("node.kubernetes.io/not-ready", *NODE_FAILURES)  # in the Pods of 0.3.0
EVICTED_AFTER = 10  # seconds on a failed node, where Kubernetes would wait 300
STATEFUL_SETS: Kind[Workload | StatefulSet] = replace(STATEFULSETS, struct=Workload)  # type: ignore[arg-type]  # another struct


def kind_for(gateway: Gateway) -> Kind[Any]:
    return DEPLOYMENTS if gateway.spec.replicated else STATEFUL_SETS


def foreign_kind(gateway: Gateway, view: View) -> Kind[Any] | None:
    """The kind of a workload with the gateway's name that ovnloom has not made. Kube-OVN's has fields that the controller may not write.

    It does not count if the gateway has its own workload already.
    """
    foreign = None
    for kind in (DEPLOYMENTS, STATEFUL_SETS):
        if existing := view.get(kind, gateway.applied.workload_name, gateway.spec.namespace):
            if OWNER_UID not in existing.metadata.annotations:
                foreign = kind
            elif kind is kind_for(gateway):
                return None
    return foreign


def workload(gateway: Gateway, settings: NatGatewayConfig, view: View, system_namespace: str) -> ManagedObject:
    """An upgrade alone waits until the nodes are upgraded: a failover needs a standby, and agents and switches that run."""
    wanted, wanted_hash = _workload(gateway, settings, NODE_FAILURES, view)
    existing = view.get(kind_for(gateway), gateway.applied.workload_name, gateway.spec.namespace)
    if existing is None or existing.spec.replicas != gateway.spec.replicas:
        return wanted
    existing_hash = existing.spec.template.metadata.annotations.template_hash
    if existing_hash == wanted_hash or not nodes_roll_out(view, system_namespace):
        return wanted
    for container, taints in product(existing.spec.template.spec.containers, (NODE_FAILURES, FORMER_NODE_FAILURES)):
        unchanged, template_hash = _workload(gateway, settings.model_copy(update={"image": container.image}), taints, view)
        if template_hash == existing_hash:
            return unchanged
    return wanted


def _workload(gateway: Gateway, settings: NatGatewayConfig, taints: Sequence[str], view: View) -> tuple[ManagedObject, str]:
    """With the hash of its template. Its Pods soon leave a node that has one of *taints*."""
    kind, name, namespace = kind_for(gateway), gateway.applied.workload_name, gateway.spec.namespace
    labels = {"app": name, LABEL: "true"}
    node_labels = member_labels(gateway.lan, view) | member_labels(gateway.external, view)
    annotations, pod = _annotations(gateway), _pod(gateway, settings, labels, node_labels, taints)
    interface = gateway.spec.external_subnet, gateway.applied.external_link, gateway.spec.no_default_eip  # only a new Pod gets another
    content = json.dumps([annotations, pod, interface], sort_keys=True)
    annotations[TEMPLATE_HASH] = sha256(content.encode()).hexdigest()[:12]
    template = {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod}
    spec = {"replicas": gateway.spec.replicas, "selector": {"matchLabels": labels}, "template": template}
    if gateway.spec.replicated:
        spec |= {"strategy": rolling_update(surge=False), "minReadySeconds": 3}
    else:  # else a Pod that cannot start would keep the corrected one from replacing it
        spec |= {"podManagementPolicy": "Parallel", "serviceName": name}
    return owned(kind, namespace, name, owner_reference(GATEWAYS, gateway.obj), spec, labels), annotations[TEMPLATE_HASH]


def _annotations(gateway: Gateway) -> dict[str, str]:
    spec, speaker, provider = gateway.spec, gateway.spec.bgp_speaker, gateway.lan.spec.provider or DEFAULT_PROVIDER
    annotations = {**spec.annotations, CONFIGURED_BY: PLUGIN, GATEWAY_OF_POD: gateway.name}
    annotations[annotation_for(provider, LOGICAL_SWITCH)] = spec.subnet
    if lan := definition_of(provider):  # Multus puts eth0 there, also beside another CNI plugin: the Pod needs nothing of the cluster
        annotations[DEFAULT_NETWORK] = lan
    if spec.lan_ip and not spec.replicated:
        annotations[annotation_for(provider, IP_ADDRESS)] = ",".join(addresses_in(spec.lan_ip))
    if definition := gateway.applied.external_link.definition:
        annotations[NETWORKS] = ",".join(filter(None, (f"{definition}@{EXTERNAL}", spec.annotations.get(NETWORKS))))
    if speaker.enabled:
        annotations |= {MOUNTED_CONFIG: bgp.configuration(speaker), MOUNTED_PASSWORD: speaker.password}
    return annotations


def _pod(
    gateway: Gateway, settings: NatGatewayConfig, labels: Mapping[str, str], node_labels: Mapping[str, str], taints: Sequence[str]
) -> dict[str, object]:
    spec, affinity = gateway.spec, dict(gateway.spec.affinity)
    # Also for one replica: if it has to wait for former ones to end, the scheduler tries again at once only with a term of its own.
    apart, required = dict(affinity.get("podAntiAffinity") or {}), "requiredDuringSchedulingIgnoredDuringExecution"
    affinity["podAntiAffinity"] = {**apart, required: [*(apart.get(required) or ()), same_node(labels)]}
    eviction = [Toleration(taint, "Exists", "", "NoExecute", EVICTED_AFTER) for taint in taints if not _tolerates(gateway, taint)]
    containers = [_container("vpc-nat-gw", ["sleep", "infinity"], settings, "4Mi", "32Mi")]
    volumes: list[object] = []
    if spec.bgp_speaker.enabled:
        containers.append(_speaker(gateway, settings))
        files = {"ovnloom.yaml": MOUNTED_CONFIG, bgp.PASSWORD_FILE: MOUNTED_PASSWORD}
        items = [{"path": path, "fieldRef": {"fieldPath": f"metadata.annotations['{key}']"}} for path, key in files.items()]
        volumes = [{"name": "speaker", "downwardAPI": {"items": items}}, {"name": "run", "emptyDir": {"medium": "Memory"}}]
    return {
        **unprivileged_pod(USER),
        "dnsPolicy": "Default",
        # With 0 the API server deletes the Pod without waiting for its kubelet, so a StatefulSet replaces it if its node is dead.
        "terminationGracePeriodSeconds": 2 if spec.replicated else 0,
        "nodeSelector": {"kubernetes.io/os": "linux", **node_labels, **gateway.applied.node_selector},
        "tolerations": msgspec.to_builtins([*spec.tolerations, *eviction]),
        "affinity": affinity,
        "imagePullSecrets": [{"name": name} for name in settings.image_pull_secrets],
        "containers": containers,
        "volumes": volumes,
    }


def _tolerates(gateway: Gateway, taint: str) -> bool:
    return any(given.key in ("", taint) and given.effect in ("", "NoExecute") for given in gateway.spec.tolerations)


def _container(name: str, command: list[str], settings: NatGatewayConfig, memory: str, memory_limit: str) -> dict[str, object]:
    return {
        "name": name,
        "image": settings.image,
        "imagePullPolicy": settings.image_pull_policy,
        "command": command,
        "resources": {"requests": {"cpu": "5m", "memory": memory}, "limits": {"memory": memory_limit}},
        "securityContext": container_security(),
    }


def _speaker(gateway: Gateway, settings: NatGatewayConfig) -> dict[str, object]:
    folder = "/etc/ovnloom-speaker"
    command = ["ovnloom", "speaker", f"--config={folder}/ovnloom.yaml", f"--interface={bgp.INTERFACE}", "--port=0"]
    command += ["--log-level=debug"] if bgp.is_verbose(gateway.spec.bgp_speaker) else []
    return {
        **_container("vpc-nat-gw-speaker", command, settings, "60Mi", "300Mi"),
        "env": [{"name": "NODE_NAME", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}],  # the router ID follows from it
        "volumeMounts": [{"name": "speaker", "mountPath": folder, "readOnly": True}, {"name": "run", "mountPath": "/run/bird"}],
    }
