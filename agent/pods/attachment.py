"""What the controller publishes about an attachment of a pod: annotations, and an IP object, which the pod's author cannot change."""

from __future__ import annotations

import re
from collections.abc import Iterable
from dataclasses import dataclass, replace
from typing import Any

from msgspec.structs import replace as copied

from ovnloom.agent.pods.request import CONFIGURATION, FAILED, INTERFACE, TRY_AGAIN, CniError, WantedRoute
from ovnloom.core.base.errors import shown
from ovnloom.core.base.net import address, is_address, network, split, with_prefix
from ovnloom.core.desired.host import Route
from ovnloom.core.kube.attachments import interfaces_of, selected_networks
from ovnloom.core.kube.kinds import Ip, Pod
from ovnloom.core.kube.names import (
    ALLOCATED,
    CIDR,
    DEFAULT_PROVIDER,
    GATEWAY,
    IP_ADDRESS,
    LOGICAL_SWITCH,
    MAC_ADDRESS,
    OWNER_UID,
    annotation_for,
    machine_of,
    pod_or_vm_uid,
    port_of,
)
from ovnloom.core.plugin_host.plugins import about_attachment
from ovnloom.sdk.names import DEFAULT_GATEWAY, DEFAULT_ROUTE, MACHINE_PODS, PORT_NETWORK

# In ``external_ids`` of the switch's interface, if the pod is attached to a secondary network by it. Older ones need no marks: each was its
# pod's only one.
NETWORK, CONTAINER, POD_INTERFACE = PORT_NETWORK, "ovnloom-container", "ovnloom-interface"
MADE_WITH = "ovnloom-made-with"  # also there, if the runtime knows nothing of the port: the one in whose ADD the agent made it
MACVLANS = "ovnloom-macvlans"  # also there: the macvlans that the agent made in this port's ADD, with commas between
ADDRESSES = "ip"  # also there: those that the controller had given the pod when it started, with commas between

_MAC = re.compile(r"[0-9a-f]{2}(:[0-9a-f]{2}){5}", re.ASCII)


@dataclass(frozen=True, slots=True)
class PublishedAttachment:
    """What the controller has published about the attachment of *pod* to the network of *provider*."""

    pod: Pod
    provider: str = DEFAULT_PROVIDER

    @property
    def name(self) -> str:
        """For messages."""
        pod = f"pod {self.pod.metadata.namespace}/{self.pod.metadata.name}"
        return pod if self.provider == DEFAULT_PROVIDER else f"{pod} in network {self.provider}"

    @property
    def port(self) -> str:
        """The name of its port in OVN, and of its IP object."""
        return port_of(self.pod.metadata, self.provider)

    def annotation(self, key: str) -> str:
        """The value of an annotation for this attachment. *key* is its name for the default network: ``ovn.kubernetes.io/…``."""
        return self.pod.metadata.annotations.get(annotation_for(self.provider, key), "")

    def with_addresses(self, text: str) -> PublishedAttachment:
        """With *text* as its annotation for addresses. Anybody who may change the pod may have written another one since it started."""
        if not text or self.annotation(IP_ADDRESS) == text:
            return self
        annotations = {**self.pod.metadata.annotations, annotation_for(self.provider, IP_ADDRESS): text}
        return replace(self, pod=copied(self.pod, metadata=copied(self.pod.metadata, annotations=annotations)))

    @property
    def for_hooks(self) -> dict[str, Any]:
        """Arguments for ``PluginSet.fan_out``."""
        return about_attachment(self.pod, self.provider)

    @property
    def has_address(self) -> bool:
        return self.annotation(ALLOCATED) == "true" and bool(self.annotation(IP_ADDRESS))

    @property
    def has_mac_alone(self) -> bool:
        """Whether its Subnet, one on a VLAN without ``cidrBlock``, gives no addresses: somebody outside does, such as a DHCP server."""
        said = (self.annotation(ALLOCATED), self.annotation(IP_ADDRESS), self.annotation(CIDR))
        return said == ("true", "", "") and bool(self.annotation(MAC_ADDRESS))

    @property
    def addresses(self) -> tuple[str, ...]:
        """With the prefix lengths of the Subnet. Raises ``CniError``, as the next two do."""
        if self.has_mac_alone:
            return ()
        try:
            return tuple(with_prefix(self.annotation(IP_ADDRESS), self.annotation(CIDR)).split(","))
        except ValueError as error:
            raise CniError(FAILED, f"annotations {self.key(IP_ADDRESS)} and {self.key(CIDR)} of {self.name}: {error}") from error

    @property
    def mac(self) -> str:
        mac = self.annotation(MAC_ADDRESS).lower()
        if not _MAC.fullmatch(mac):
            raise CniError(FAILED, f"annotation {self.key(MAC_ADDRESS)} of {self.name}: {shown(mac)} is not a MAC address")
        return mac

    @property
    def gateways(self) -> tuple[str, ...]:
        """The Subnet's, of the families that the pod has there."""
        return self._of_own_families(self.annotation(GATEWAY))

    @property
    def default_gateways(self) -> tuple[str, ...]:
        """Those of default routes that lead there: the Subnet's, or others that the controller names."""
        return self._of_own_families(self.annotation(DEFAULT_GATEWAY) or self.annotation(GATEWAY))

    def _of_own_families(self, gateways: str) -> tuple[str, ...]:
        versions = {6 if ":" in held else 4 for held in self.addresses}
        v4, v6 = split(gateways)
        return tuple(gateway for gateway, version in ((v4, 4), (v6, 6)) if gateway and version in versions)

    def has_default_route(self, interface: str) -> bool:
        """Whether the pod's default route leads there. *interface* is the device's name."""
        return {"true": True, "false": False}.get(self.annotation(DEFAULT_ROUTE), interface == INTERFACE)

    def confirmed_by(self, ip: Ip, *, only_addresses: bool = False) -> bool | None:
        """True if *ip* has the addresses of the annotations; ``None`` if it is still another pod's. Raises ``CniError`` if they differ."""
        owner = pod_or_vm_uid(self.pod.metadata)
        if ip.metadata.annotations.get(OWNER_UID, owner) != owner:
            return None
        if machine_of(self.pod.metadata) and not self._is_among(ip.metadata.annotations.get(MACHINE_PODS)):
            return None
        given = {IP_ADDRESS: ",".join(ip.addresses)}
        if not only_addresses:
            given |= {MAC_ADDRESS: ip.spec.mac_address, LOGICAL_SWITCH: ip.spec.subnet}
        for key, value in given.items():
            if (said := self.annotation(key)).lower() != value.lower():
                raise CniError(
                    TRY_AGAIN, f"annotation {self.key(key)} of {self.name} says {shown(said)}, but the controller gave it {value}"
                )
        return True

    def _is_among(self, uids: str | None) -> bool:
        """Any pod can name a virtual machine as its owner. An older controller does not say which *uids* count."""
        return uids is None or self.pod.metadata.uid in uids.split(",")

    def key(self, key: str) -> str:
        return annotation_for(self.provider, key)


def attachment_of(pod: Pod, provider: str, interface: str) -> PublishedAttachment:
    """The attachment whose device the runtime calls *interface*. Where a pod has several in one network, the name says which one it is."""
    named = PublishedAttachment(pod, f"{provider}.{interface}")
    if provider != DEFAULT_PROVIDER and (named.annotation(ALLOCATED) or _is_of_a_sibling(pod, provider, interface)):
        return named
    return PublishedAttachment(pod, provider)


def _is_of_a_sibling(pod: Pod, provider: str, interface: str) -> bool:
    """Whether the addresses under *provider* are those of another interface that the pod has in the network of *interface*."""
    selected = selected_networks(pod)
    holders = [name for name, held in interfaces_of(pod).items() if held == provider and name != interface]
    return interface in selected and any(str(selected.get(name)) == str(selected[interface]) for name in holders)


def routes_of(wanted: Iterable[WantedRoute], interface: str) -> tuple[Route, ...]:
    """The routes of a network configuration. Raises ``CniError`` if one cannot be read."""
    return tuple(Route(_destination(route), interface, route.gw) for route in wanted)


def _destination(route: WantedRoute) -> str:
    if route.gw and not is_address(route.gw):
        raise CniError(CONFIGURATION, f"routes: the gateway {shown(route.gw)} is not an address; write it like 10.16.0.1")
    if not route.dst and route.gw:
        return "::/0" if address(route.gw).version == 6 else "0.0.0.0/0"
    try:
        return str(network(route.dst))
    except ValueError:
        raise CniError(CONFIGURATION, f"routes: the destination {shown(route.dst)} is not a CIDR block; write it like 10.0.0.0/8") from None
