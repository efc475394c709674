"""The Deployment of a gateway's replicas. The chart's ``workloads-policy.yaml`` admits only such Deployments."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from hashlib import sha256
from typing import TYPE_CHECKING, Any

import msgspec

from ovnloom.plugins.egressgateway.entries import EXTERNAL
from ovnloom.plugins.egressgateway.model import GATEWAYS, PLUGIN, GatewaySpec, VpcEgressGateway
from ovnloom.sdk import ManagedObject, View, interface_provider
from ovnloom.sdk.attachments import definition_of
from ovnloom.sdk.names import (
    CONFIGURED_BY,
    CONTROLLER,
    DEFAULT_NETWORK,
    DEFAULT_PROVIDER,
    EXTERNAL_SUBNET,
    FRR_CONFIG,
    IP_POOL,
    LOGICAL_SWITCH,
    NETWORKS,
    OWNER_UID,
    VNI,
    annotation_for,
)
from ovnloom.sdk.workloads import (
    DEPLOYMENTS,
    TEMPLATE_HASH,
    Deployment,
    container_security,
    owned,
    owner_reference,
    rolling_update,
    same_node,
    unprivileged_pod,
)

if TYPE_CHECKING:
    from ovnloom.plugins.egressgateway.decision import Setup

CONTAINER, USER = "gateway", 65534
DRAIN_SECONDS = 3  # ``sleep`` as the first process ignores SIGTERM, so a replica forwards this long after its traffic has moved
FRR_FOLDER, START_FRR = "/etc/gateway", "/kube-ovn/start-frr.sh"
EVPN_CAPABILITIES = ("NET_ADMIN", "NET_BIND_SERVICE", "NET_RAW", "SETGID", "SYS_ADMIN")  # zebra and mgmtd insist on these


def belongs_to(existing: Deployment, gateway: VpcEgressGateway) -> bool:
    return any((owner.kind, owner.name) == (GATEWAYS.kind, gateway.metadata.name) for owner in existing.metadata.owner_references)


def deployment_of(gateway: VpcEgressGateway, view: View) -> Deployment | None:
    """The Deployment with the gateway's name, whoever made it."""
    return view.get(DEPLOYMENTS, gateway.deployment_name, gateway.metadata.namespace)


def is_made_by_kube_ovn(gateway: VpcEgressGateway, view: View) -> bool:
    """Whether Kube-OVN made the gateway's Deployment. Its Pods are privileged, so the controller may not change it."""
    existing = deployment_of(gateway, view)
    return existing is not None and belongs_to(existing, gateway) and OWNER_UID not in existing.metadata.annotations


def default_image(gateway: VpcEgressGateway, view: View, controller_namespace: str) -> str:
    """The controller's image. Replicas keep theirs until the controller runs with a new one: it may be impossible to pull."""
    controller, existing = view.get(DEPLOYMENTS, CONTROLLER, controller_namespace), deployment_of(gateway, view)
    current = existing.image_of(CONTAINER) if existing else ""
    if controller is None or (current and controller.is_rolling_out):
        return current or "ovnloom"
    return controller.image_of(CONTROLLER) or "ovnloom"


def deployment(setup: Setup, image: str) -> ManagedObject:
    gateway, labels = setup.gateway, setup.gateway.labels
    template = _template(setup, image, {**dict(_annotations(setup)), TEMPLATE_HASH: template_hash(setup, image)})
    spec = {"replicas": setup.spec.replicas, "selector": {"matchLabels": labels}, "strategy": _strategy(setup.spec), "template": template}
    return owned(DEPLOYMENTS, gateway.metadata.namespace, gateway.deployment_name, owner_reference(GATEWAYS, gateway), spec, labels)


def template_hash(setup: Setup, image: str) -> str:
    """A replica with another hash is outdated. Sources and rates are not in the template, so changing them restarts nothing."""
    return sha256(msgspec.json.encode(_template(setup, image, dict(_annotations(setup))), order="sorted")).hexdigest()[:12]


def _annotations(setup: Setup) -> Iterator[tuple[str, str]]:
    spec, link = setup.spec, setup.link
    provider = setup.internal.spec.provider or DEFAULT_PROVIDER
    yield CONFIGURED_BY, PLUGIN
    yield annotation_for(provider, LOGICAL_SWITCH), setup.internal.metadata.name
    if definition := definition_of(provider):  # Multus puts eth0 there, also beside another CNI plugin
        yield DEFAULT_NETWORK, definition
    yield EXTERNAL_SUBNET, setup.external.metadata.name
    yield FRR_CONFIG, setup.frr.config
    yield VNI, setup.frr.vni
    if link.definition:
        yield NETWORKS, f"{link.definition}@{EXTERNAL}" if definition else link.definition
    if pool := ";".join(spec.internal_ips) or spec.internal_ip_pool:
        yield annotation_for(provider, IP_POOL), pool
    if pool := ";".join(spec.external_ips) or spec.external_ip_pool:
        yield annotation_for(interface_provider(EXTERNAL, setup.external), IP_POOL), pool


def _strategy(spec: GatewaySpec) -> Mapping[str, object]:
    """A new replica starts before an old one ends, unless there may be no address for it."""
    no_spare_address = spec.internal_ip_pool or spec.external_ip_pool or spec.replicas in (len(spec.internal_ips), len(spec.external_ips))
    return rolling_update(surge=not no_spare_address)


def _template(setup: Setup, image: str, annotations: Mapping[str, str]) -> dict[str, Any]:
    """Any change here, even of an empty field, changes the hash and replaces all replicas."""
    spec, labels = setup.spec, setup.gateway.labels
    # replicas of different versions may share a node, or a rollout would need a spare one
    apart = {**same_node(labels), "matchLabelKeys": ["pod-template-hash"]}
    must_be_apart, terms = spec.pod_anti_affinity == "Required", _node_terms(spec, setup.node_labels)
    config = {"path": "frr.conf", "fieldRef": {"fieldPath": f"metadata.annotations['{FRR_CONFIG}']"}}
    frr_volumes = [{"name": "config", "downwardAPI": {"items": [config]}}, {"name": "state", "emptyDir": {"sizeLimit": "16Mi"}}]
    pod = {
        **unprivileged_pod(0 if setup.frr.vni else USER),
        "dnsPolicy": "ClusterFirst",
        "terminationGracePeriodSeconds": DRAIN_SECONDS,
        "tolerations": list(spec.tolerations),
        "affinity": {
            "nodeAffinity": {"requiredDuringSchedulingIgnoredDuringExecution": {"nodeSelectorTerms": terms} if terms else None},
            "podAntiAffinity": {
                "requiredDuringSchedulingIgnoredDuringExecution": [apart] if must_be_apart else [],
                "preferredDuringSchedulingIgnoredDuringExecution": [] if must_be_apart else [{"weight": 100, "podAffinityTerm": apart}],
            },
        },
        "containers": [_container(setup, spec.image or image)],
        "volumes": frr_volumes if setup.frr.config else [],
    }
    return {"metadata": {"labels": labels, "annotations": annotations}, "spec": pod}


def _node_terms(spec: GatewaySpec, required_labels: Mapping[str, str]) -> list[dict[str, list[object]]]:
    terms = []
    for selector in spec.node_selector:
        expressions, fields = (list(msgspec.to_builtins(listed)) for listed in (selector.match_expressions, selector.match_fields))
        terms.append({"matchExpressions": _expressions(selector.match_labels) + expressions, "matchFields": fields})
    required = _expressions(required_labels)
    if terms and all(any(term.values()) for term in terms):  # an empty selector matches every node, an empty term none
        return [{**term, "matchExpressions": term["matchExpressions"] + required} for term in terms]
    return [{"matchExpressions": required}] if required else []


def _expressions(labels: Mapping[str, str]) -> list[object]:
    return [{"key": key, "operator": "In", "values": [value]} for key, value in sorted(labels.items())]


def _container(setup: Setup, image: str) -> Mapping[str, object]:
    speaks_bgp, is_in_evpn = bool(setup.frr.config), bool(setup.frr.vni)
    container: dict[str, object] = {
        "name": CONTAINER,
        "image": image,
        "imagePullPolicy": "IfNotPresent",
        "command": ["sleep", "infinity"],
        "resources": setup.spec.resources or {"requests": {"cpu": "10m", "memory": "64Mi" if speaks_bgp else "10Mi"}},
        "securityContext": container_security(EVPN_CAPABILITIES if is_in_evpn else ()),
    }
    if speaks_bgp:
        container["command"] = [START_FRR, *([setup.frr.vni] if is_in_evpn else [])]
        container["readinessProbe"] = {"exec": {"command": [START_FRR, "ready"]}, "periodSeconds": 5, "timeoutSeconds": 5}
        container["volumeMounts"] = [
            {"name": "config", "mountPath": FRR_FOLDER, "readOnly": True},
            {"name": "state", "mountPath": "/var/run/frr"},
        ]
    return container
