"""Vips, and what pods and Subnets have to do with them."""

from __future__ import annotations

from collections.abc import Iterable, Mapping
from typing import Annotated, Any

import msgspec

from ovnloom.sdk import CelRule, Crd, Field, Fields, Kind, Object, Pod, formats, net
from ovnloom.sdk.attachments import annotations_by_provider
from ovnloom.sdk.names import ANNOTATION, pod_port, port_without_pod

SHARED, LOAD_BALANCER, VIRTUAL_MACHINE = "", "switch_lb_vip", "kube_host_vm_vip"
INVALID = "ValidateVipFailed"
SAME_TYPE = CelRule(
    "has(self.type) == has(oldSelf.type) && (!has(self.type) || self.type == oldSelf.type)", "type cannot change; make another Vip"
)
SAME_NAMESPACE = CelRule(
    f"!has(self.type) || self.type != '{VIRTUAL_MACHINE}' || !has(self.__namespace__) || !has(oldSelf.__namespace__) "
    "|| self.__namespace__ == oldSelf.__namespace__",
    "the namespace of a machine's Vip cannot change; make another Vip",
)
VIP, AAPS, PORT_VIPS = ANNOTATION + "vip", ANNOTATION + "aaps", ANNOTATION + "port_vips"


def _label(entry: str) -> None:
    key, colon, value = entry.partition(":")
    if not (key.strip() and colon and value.strip()):
        raise ValueError(entry)


class VipSpec(Fields):
    namespace: Annotated[str, Field("Its pods may share the address.", max_length=63)] = ""
    subnet: Annotated[
        str, Field("The Subnet that the address is of.", required="name the Subnet that the address is of", stored_anyway=True)
    ] = ""
    type: Annotated[str, Field("Empty, switch_lb_vip or kube_host_vm_vip.", allowed=(SHARED, LOAD_BALANCER, VIRTUAL_MACHINE))] = ""
    v4ip: Annotated[str, Field("Its IPv4 address; a free one when empty.", format=formats.IPV4)] = ""
    v6ip: Annotated[str, Field("Its IPv6 address; a free one when empty.", format=formats.IPV6)] = ""
    mac_address: Annotated[str, Field("Its MAC address; generated when empty.")] = ""
    selector: Annotated[
        tuple[str, ...],
        Field(
            "Labels of the pods that may share the address, as key:value.",
            max_entries=100,
            format=formats.Format("key:value", "app:web", _label),
        ),
    ] = ()
    attach_subnets: Annotated[tuple[str, ...], Field("For switch_lb_vip: more Subnets whose Pods can use the rules of its Vpc.")] = ()


class VipStatus(Fields):
    v4ip: Annotated[str, Field("Its IPv4 address.")] = ""
    v6ip: Annotated[str, Field("Its IPv6 address.")] = ""
    mac: Annotated[str, Field("Its MAC address; empty for switch_lb_vip.")] = ""
    type: Annotated[str, Field("The value of spec.type that is in effect.")] = ""
    selector: Annotated[tuple[str, ...], Field("The value of spec.selector that is in effect.")] = ()
    conditions: list[dict[str, Any]] = []


class Vip(Object):
    """An address that is no pod's own: pods share it, one of them has it, or a Service answers at it."""

    spec: Annotated[VipSpec, Field(rules=(SAME_TYPE, SAME_NAMESPACE))] = VipSpec()
    status: msgspec.Raw = msgspec.Raw(b"{}")

    @property
    def port(self) -> str:
        """The name of the port for which its addresses are leased. Only with the type ``kube_host_vm_vip`` does OVN have such a port."""
        name = self.metadata.name
        return pod_port(self.spec.namespace, name) if self.spec.type == VIRTUAL_MACHINE else port_without_pod("vip", name)

    @property
    def addresses(self) -> tuple[str, ...]:
        """Those that its author asks for, in normal form."""
        return normalized(text for text in (self.spec.v4ip, self.spec.v6ip) if text)

    @property
    def required_labels(self) -> Mapping[str, str]:
        """What ``spec.selector`` asks of pods: entries are ``key:value``."""
        return {key.strip(): value.strip() for key, _, value in (entry.partition(":") for entry in self.spec.selector)}

    def selects(self, pod: Pod) -> bool:
        """Whether *pod* may share the address, if it asks to."""
        own = pod.metadata.labels
        return pod.metadata.namespace == self.spec.namespace and all(own.get(key) == value for key, value in self.required_labels.items())


def normalized(texts: Iterable[str]) -> tuple[str, ...]:
    """Addresses as leases have them: ``fd00:0::5`` is ``fd00::5``. Each once. What is no address stays
    as it is; ``problems`` complains about it.
    """
    return tuple(dict.fromkeys(str(net.address(text)) if net.is_address(text) else text for text in texts))


def split_list(annotation: str) -> tuple[str, ...]:
    """The words of a list with commas between, each once."""
    return tuple(dict.fromkeys(word for part in annotation.split(",") if (word := part.strip())))


def port_vips(pod: Pod) -> Iterable[str]:
    """The addresses that *pod* shares by its annotations ``port_vips``, in normal form."""
    return [address for text in annotations_by_provider(pod, PORT_VIPS).values() for address in addresses_in(text)]


def addresses_in(annotation: str) -> list[str]:
    """Those in a list with commas between, in normal form."""
    return [str(net.address(word)) for word in split_list(annotation) if net.is_address(word)]


VIPS = Kind(
    "kubeovn.io",
    "v1",
    "vips",
    "Vip",
    Vip,
    namespaced=False,
    indexes={"load balancer": lambda vip: [vip.spec.subnet] if vip.spec.type == LOAD_BALANCER else []},
    invalid_reason=INVALID,
    ready_reason="ReconcileSucceeded",
    crd=Crd(
        short_names=("vip",),
        columns={
            "Namespace": ".spec.namespace",
            "V4IP": ".status.v4ip",
            "V6IP": ".status.v6ip",
            "Mac": ".status.mac",
            "Subnet": ".spec.subnet",
            "Type": ".status.type",
        },
        status=VipStatus,
    ),
)
# ways to find pods
POD_INDEXES = {
    "vip": lambda pod: [value] if (value := pod.metadata.annotations.get(VIP)) else [],
    "aaps": lambda pod: split_list(value) if (value := pod.metadata.annotations.get(AAPS)) else [],
    "port vips": port_vips,
}
