"""The networks of a pod: the default one, and those that its author adds with the annotation ``k8s.v1.cni.cncf.io/networks``.

In each network a pod has a port and an IP object (``names.port_of``), a lease (``view.leases``) and annotations (``names.annotation_for``).
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Mapping, Sequence
from functools import lru_cache
from typing import TypeVar

import msgspec
from msgspec.structs import replace

from ovnloom.core.base.errors import shown
from ovnloom.core.base.limits import register_limit
from ovnloom.core.base.net import with_prefix
from ovnloom.core.kube.kinds import Pod
from ovnloom.core.kube.names import (
    ALLOCATED,
    ANNOTATION,
    CIDR,
    DEFAULT_NETWORK,
    DEFAULT_PROVIDER,
    GATEWAY,
    IP_ADDRESS,
    NETWORKS,
    annotation_for,
    in_ovn,
)
from ovnloom.core.kube.pod_config import OWN_NETWORKS, InterfaceAddresses, PodConfig
from ovnloom.core.kube.resource import Metadata, Object

FIRST_INTERFACE = "eth0"  # as the container runtime calls it
MULTUS_NAMESPACE = "kube-system"  # where Multus looks for a default network that is named without a Namespace
NETWORKS_LIMIT = register_limit("Pod", f"annotation {NETWORKS}", "networks", 32)
_SHORT_FORM = re.compile(r"(?:(?P<namespace>[^/@]+)/)?(?P<name>[^/@]+)(?:@(?P<interface>[^/@]+))?")
_INTERFACE = re.compile(r"[A-Za-z0-9](?:[-A-Za-z0-9]{0,13}[A-Za-z0-9])?")  # it becomes part of names of annotations and ports
P = TypeVar("P", bound=Pod)


class Selection(msgspec.Struct, frozen=True):
    """The fields that we read of an entry of the "Network Selection Annotation" (Kubernetes Network Custom Resource Definition De-facto
    Standard, 4.1).
    """

    name: str
    namespace: str = ""
    interface: str = ""
    ips: tuple[str, ...] = ()
    mac: str = ""

    def __str__(self) -> str:
        return f"{self.namespace}/{self.name}"


def pod_in_network(pod: P, provider: str) -> P:
    """*pod* as it is in the network of *provider*: the annotations for this attachment have the names that those for the default network
    have. So ``ovn.kubernetes.io/ingress_rate`` is the rate there.
    """
    if provider == DEFAULT_PROVIDER:
        return pod
    prefix, annotations = annotation_for(provider, ANNOTATION), pod.metadata.annotations
    renamed = {key: value for key, value in annotations.items() if not key.startswith(ANNOTATION)}
    renamed |= {ANNOTATION + key.removeprefix(prefix): value for key, value in annotations.items() if key.startswith(prefix)}
    return replace(pod, metadata=replace(pod.metadata, annotations=renamed))


def message_in_network(message: str, provider: str) -> str:
    """*message* about what ``pod_in_network`` returned, with the names that the annotations really have."""
    return message.replace(f"annotation {ANNOTATION}", f"annotation {annotation_for(provider, ANNOTATION)}")


def recorded_providers(annotations: Mapping[str, str]) -> Iterable[str]:
    """The providers of the networks in which the pod with these *annotations* has addresses, as the controller has written there."""
    suffix = ALLOCATED.removeprefix(DEFAULT_PROVIDER)
    return [key.removesuffix(suffix) for key, value in annotations.items() if key.endswith(suffix) and value == "true"]


def selected_networks(pod: Object) -> dict[str, Selection]:
    """The networks that the annotations of *pod* select, by interface name. ``eth0`` is included if it is not in the default network.

    Like Multus, this calls unnamed interfaces ``net1``, ``net2``, …, by their position in the annotation.
    """
    meta = pod.metadata
    if NETWORKS not in meta.annotations and DEFAULT_NETWORK not in meta.annotations:
        return {}
    replacing_default, additional = (selections for selections, _ in selections_of(meta))
    by_interface = {selection.interface or f"net{number}": selection for number, selection in enumerate(additional, start=1)}
    return ({FIRST_INTERFACE: replacing_default[0]} if replacing_default else {}) | by_interface


def interfaces_of(pod: Pod, config: PodConfig | None = None) -> dict[str, str]:
    """The providers of those interfaces of *pod* that have addresses, by their names: ``{"eth0": "ovn", "net1": "blue.default.ovn"}``.

    *config* is its PodConfig. Without it, only those of its secondary interfaces are known whose provider has their name.
    """
    providers = dict.fromkeys(recorded_providers(pod.metadata.annotations))
    selected = selected_networks(pod)
    interfaces = {} if FIRST_INTERFACE in selected or DEFAULT_PROVIDER not in providers else {FIRST_INTERFACE: DEFAULT_PROVIDER}
    for interface, selection in selected.items():
        network = f"{selection.name}.{selection.namespace}"
        candidates = (f"{network}.{DEFAULT_PROVIDER}.{interface}", f"{network}.{DEFAULT_PROVIDER}", f"{network}.{interface}", network)
        if provider := next((provider for provider in candidates if provider in providers), ""):
            interfaces[interface] = provider
            del providers[provider]
    configured = {provider: provider.removesuffix(OWN_NETWORKS) for provider in providers if provider.endswith(OWN_NETWORKS)}
    configured |= {interface.provider: interface.name for interface in (config.spec.interfaces if config else ())}
    return {**interfaces, **{name: provider for provider, name in configured.items() if provider in providers and name not in interfaces}}


def interface_addresses(pod: Pod, config: PodConfig) -> dict[str, InterfaceAddresses]:
    """What the controller has given the interfaces of *pod*, by their names. Raises ``ValueError`` if an annotation cannot be read."""
    given = {}
    for name, provider in interfaces_of(pod, config).items():
        addresses, cidr, gateways = (pod.metadata.annotations.get(annotation_for(provider, key), "") for key in (IP_ADDRESS, CIDR, GATEWAY))
        families = {":" in address for address in addresses.split(",") if address}
        given[name] = InterfaceAddresses(
            tuple(with_prefix(addresses, cidr).split(",")) if addresses else (),
            tuple(gateway for gateway in gateways.split(",") if gateway and (":" in gateway) in families),
        )
    without_address = (interface for interface in config.spec.interfaces if not interface.addressed)
    return given | {interface.name: InterfaceAddresses((), ()) for interface in without_address if not is_selected(pod, interface.provider)}


def is_selected(pod: Pod, provider: str) -> bool:
    """Whether the annotations of *pod* ask Multus for an interface in the network of *provider*."""
    network = provider.removesuffix(f".{DEFAULT_PROVIDER}") if in_ovn(provider) else provider
    return any(f"{selection.name}.{selection.namespace}" == network for selection in selected_networks(pod).values())


def selections_of(meta: Metadata) -> list[tuple[Sequence[Selection], Sequence[str]]]:
    """What ``_read_selections`` finds in the annotation for ``eth0``, and in that for secondary interfaces."""
    default, additional = (meta.annotations.get(key, "").strip() for key in (DEFAULT_NETWORK, NETWORKS))
    readings = [_read_selections(default, namespace, DEFAULT_NETWORK) for namespace in (MULTUS_NAMESPACE, meta.namespace)]

    def is_allocated(selection: Selection) -> bool:
        return annotation_for(f"{selection.name}.{selection.namespace}.{DEFAULT_PROVIDER}", ALLOCATED) in meta.annotations

    # a pod that has its eth0 in a network of its own Namespace keeps it
    first = next((reading for reading in readings if any(map(is_allocated, reading[0]))), readings[0])
    return [first, _read_selections(additional, meta.namespace, NETWORKS)]


@lru_cache(1000)  # all pods of a Deployment have the same annotation
def _read_selections(text: str, namespace: str, annotation: str) -> tuple[Sequence[Selection], Sequence[str]]:
    """The networks that *text* names, and a message for each error. *namespace* is the default for entries without one."""
    where = f"annotation {annotation}:"
    if text.startswith("["):
        try:
            selections = msgspec.json.decode(text, type=list[Selection])
        except msgspec.DecodeError as error:
            example = '[{"name": "blue", "namespace": "default"}]'
            return (), (f"{where} {shown(text)} is not a list of networks: {error}; write it like {example}",)
    else:
        parts = [part.strip() for part in text.split(",") if part.strip()]
        matches = [_SHORT_FORM.fullmatch(part) for part in parts]
        if None in matches:
            return (), (f"{where} {shown(text)} is not a list of networks; write it like default/blue,default/green@net2",)
        selections = [Selection(match["name"], match["namespace"] or "", match["interface"] or "") for match in matches if match]
    problems = list(NETWORKS_LIMIT.exceeded_by(len(selections)))
    problems += [
        f"{where} {shown(selection.interface)} is not a valid interface name; write letters, digits and '-' only, at most 15"
        for selection in selections
        if selection.interface and not _INTERFACE.fullmatch(selection.interface)
    ]
    valid = [selection for selection in selections if not selection.interface or _INTERFACE.fullmatch(selection.interface)]
    return tuple(replace(selection, namespace=selection.namespace or namespace) for selection in valid[: NETWORKS_LIMIT.most]), tuple(
        problems
    )
