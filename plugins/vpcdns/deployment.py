"""The Deployment of CoreDNS, and the SwitchLBRule in front of it. The chart's ``workloads-policy.yaml`` admits only such Deployments."""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Any, NamedTuple

from ovnloom.plugins.vpcdns.corefile import KEY, METRICS_PORT, READY_PORT, Corefile
from ovnloom.plugins.vpcdns.model import DEFAULT_REPLICAS, SWITCH_LB_RULES, VPC_DNSES, VpcDns
from ovnloom.sdk import Kind, ManagedObject, workloads
from ovnloom.sdk.names import ANNOTATION, COREFILE, COREFILE_DIGEST, LOGICAL_ROUTER, OWNER_UID
from ovnloom.sdk.workloads import Deployment, container_security, owned, owner_reference, rolling_update, same_node, unprivileged_pod

LABEL = ANNOTATION + "vpc-dns"
HEALTH_CHECK = ANNOTATION + "service_health_check"
SERVICE_ACCOUNT = "vpc-dns"  # the ServiceAccount of Kube-OVN's manual, for a Corefile that asks the API server
USER = 65532  # "nonroot" in the image of CoreDNS
PORTS = (("dns", 53, "UDP"), ("dns-tcp", 53, "TCP"), ("metrics", METRICS_PORT, "TCP"))


def _vpc_of(deployment: Deployment) -> list[str]:
    """The Vpc whose DNS server it is, if ovnloom has made it."""
    annotations = deployment.metadata.annotations
    return [annotations[LOGICAL_ROUTER]] if OWNER_UID in annotations and LOGICAL_ROUTER in annotations else []


DEPLOYMENTS = replace(workloads.DEPLOYMENTS, indexes={"dns of vpc": _vpc_of})


def belongs_to(deployment: Deployment, dns: VpcDns) -> bool:
    return deployment.metadata.annotations.get(OWNER_UID) == dns.metadata.uid


class Server(NamedTuple):
    """Everything that the Deployment and the SwitchLBRule are built from. *nameservers* are those of the Pods; empty: the kubelet's.

    *attachment* has the annotations that put the Pods into the Subnet.
    """

    dns: VpcDns
    namespace: str
    image: str
    corefile: Corefile
    vips: Sequence[str]
    nameservers: Sequence[str]
    attachment: Mapping[str, str]


def deployment(server: Server) -> ManagedObject:
    dns, corefile, name = server.dns, server.corefile, server.dns.deployment_name
    selector = {"matchLabels": {"k8s-app": name}}
    anti_affinity = {"weight": 100, "podAffinityTerm": same_node(selector["matchLabels"])}
    # The digest restarts the Pods when the Corefile changes.
    annotations = {
        **server.attachment,
        COREFILE: "" if corefile.config_map else corefile.text,
        COREFILE_DIGEST: corefile.digest,
    }
    pod = {
        **unprivileged_pod(USER, sysctls=[{"name": "net.ipv4.ip_unprivileged_port_start", "value": "53"}]),
        **({"serviceAccountName": SERVICE_ACCOUNT, "automountServiceAccountToken": True} if corefile.needs_token else {}),
        "dnsPolicy": "None" if server.nameservers else "ClusterFirst",
        "dnsConfig": {"nameservers": list(server.nameservers)},
        "affinity": {"podAntiAffinity": {"preferredDuringSchedulingIgnoredDuringExecution": [anti_affinity]}},
        "containers": [_container(server)],
        "volumes": [_volume(corefile)],
    }
    spec = {
        "replicas": dns.spec.replicas or DEFAULT_REPLICAS,
        "selector": selector,
        "strategy": rolling_update(surge=True),
        "template": {"metadata": {"labels": {"app": "vpc-dns", "k8s-app": name}, "annotations": annotations}, "spec": pod},
    }
    return _owned(DEPLOYMENTS, server.namespace, dns, spec)


def switch_lb_rule(server: Server) -> ManagedObject:
    """The SwitchLBRule. It has no health checks of OVN, because the Pods have a readiness probe."""
    spec = {
        "vip": ",".join(server.vips),
        "namespace": server.namespace,
        "selector": [f"k8s-app:{server.dns.deployment_name}"],
        "ports": [{"name": name, "protocol": protocol, "port": port, "targetPort": port} for name, port, protocol in PORTS],
    }
    return _owned(SWITCH_LB_RULES, "", server.dns, spec, {HEALTH_CHECK: "false"})


def _container(server: Server) -> Mapping[str, object]:
    probe = {"httpGet": {"path": "/ready", "port": READY_PORT}} if server.corefile.has_ready_endpoint else {"tcpSocket": {"port": 53}}
    return {
        "name": "coredns",
        "image": server.image,
        "imagePullPolicy": "IfNotPresent",
        "args": ["-conf", f"/etc/coredns/{KEY}"],
        "ports": [{"name": name, "containerPort": port, "protocol": protocol} for name, port, protocol in PORTS],
        "readinessProbe": {**probe, "periodSeconds": 2},
        "resources": {"requests": {"cpu": "20m", "memory": "70Mi"}, "limits": {"memory": "170Mi"}},
        # the binary in the official image has NET_BIND_SERVICE as a file capability, and does not start without it
        "securityContext": container_security(["NET_BIND_SERVICE"]),
        "volumeMounts": [{"name": "config", "mountPath": "/etc/coredns", "readOnly": True}],
    }


def _volume(corefile: Corefile) -> Mapping[str, object]:
    """The built-in Corefile is mounted from an annotation, so the controller needs no right to write ConfigMaps."""
    if corefile.config_map:
        return {"name": "config", "configMap": {"name": corefile.config_map}}
    return {"name": "config", "downwardAPI": {"items": [{"path": KEY, "fieldRef": {"fieldPath": f"metadata.annotations['{COREFILE}']"}}]}}


def _owned(
    kind: Kind[Any], namespace: str, dns: VpcDns, spec: Mapping[str, object], annotations: Mapping[str, str] | None = None
) -> ManagedObject:
    annotations = {LOGICAL_ROUTER: dns.spec.vpc, **(annotations or {})}
    return owned(kind, namespace, dns.deployment_name, owner_reference(VPC_DNSES, dns), spec, {LABEL: "true"}, annotations)
