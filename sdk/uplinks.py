"""For a plugin that places gateways: whether a node or a Pod reaches a physical network. List ``VLANS`` in ``resource_kinds``."""

from __future__ import annotations

from collections.abc import Iterable
from contextlib import suppress
from dataclasses import replace
from typing import Any, NamedTuple

import msgspec

from ovnloom.core.base import net
from ovnloom.core.kube.kinds import NETWORK_ATTACHMENT_DEFINITIONS, NODES, PODS, Node, Pod, Subnet
from ovnloom.core.kube.names import CHASSIS, in_ovn
from ovnloom.core.kube.pod_config import POD_CONFIGS
from ovnloom.core.kube.resource import Fields, Kind, Object
from ovnloom.core.reading.view import View
from ovnloom.sdk.names import NIC, POD_MTU, report_key

__all__ = [
    "DEFAULT_ROUTE",
    "SWITCH_PODS",
    "VLANS",
    "ExternalLink",
    "external_link",
    "has_lost_default_route",
    "member_labels",
    "mtu_options",
    "provider_network",
    "switch_restarts",
    "why_node_is_cut_off",
    "why_own_node_is_unreachable",
    "why_pod_is_cut_off",
]

DEFAULT_ROUTE = "default-route"  # the annotation ``no_carrier`` of a node has this value if its default route uses that NIC, else "true"
_ETHERNET_MTU = 1500
_NOT_ROUTED = "arp || eth.mcast"  # OVN 25.03 would answer large multicasts with errors, against RFC 1812
_PLAIN_MACVLAN = {"cniVersion", "name", "type", "master", "mode", "ipam"}  # the keys of a CNI configuration that the agent can follow


class VlanSpec(Fields):
    provider: str = ""
    provider_interface_name: str = ""


class Vlan(Object):
    """A Vlan with the name of its ProviderNetwork."""

    spec: VlanSpec = VlanSpec()

    @property
    def network(self) -> str:
        return self.spec.provider or self.spec.provider_interface_name


VLANS: Kind[Vlan] = Kind("kubeovn.io", "v1", "vlans", "Vlan", Vlan, namespaced=False, optional=True)


def _node_of_switch(pod: Pod) -> Iterable[str]:
    return (pod.spec.node_name,) if pod.spec.host_network and pod.metadata.labels.get("app") == "ovs" and not pod.finished else ()


# Pods, with the index that ``switch_restarts`` reads. The plugin ``vpc`` lists this kind.
SWITCH_PODS = replace(PODS, indexes={"switch on node": _node_of_switch})


def switch_restarts(node: str, view: View) -> bool:
    """Whether a new Pod of ``ovs-ovn`` is about to replace the switch of *node*. It waits for gateways to move to another node."""
    return len(list(view.select(SWITCH_PODS, "switch on node", node))) > 1


def provider_network(subnet: Subnet, view: View) -> str:
    """The name of the ProviderNetwork that *subnet* is in; empty if it is on no VLAN of OVN."""
    vlan = view.get(VLANS, subnet.spec.vlan) if subnet.spec.vlan and in_ovn(subnet.spec.provider) else None
    return vlan.network if vlan else ""


def member_labels(subnet: Subnet, view: View) -> dict[str, str]:
    """The labels of the nodes on which a Pod can be in *subnet*. A node keeps them while its NIC has no carrier."""
    network = provider_network(subnet, view)
    return {report_key(network, "ready"): "true"} if network else {}


def mtu_options(port: str, network: str, nodes: Iterable[Node], *, link: int = 0, narrowest: int = 0) -> dict[str, str]:
    """Options for a router's *port* in the ProviderNetwork *network*, by which it answers packets that would not fit with an ICMP error.

    Its two sides have the MTUs of the Pods and of the NICs of *nodes*. *link* is the Subnet's own. *narrowest* is the smallest ``mtu``
    of a Subnet behind the port, if the errors of that Subnet's own port would not reach the sender.
    """
    metas = [node.metadata for node in nodes]
    pods = min(_sizes(meta.annotations.get(POD_MTU, "") for meta in metas), default=0)
    outside = _sizes([str(link), *(meta.labels.get(report_key(network, "mtu"), "") for meta in metas)])
    inside = min(filter(None, (pods, narrowest)), default=0)
    if outside and min(outside) < pods:
        return {"gateway_mtu": str(min(inside, *outside)), "gateway_mtu_bypass": _NOT_ROUTED}
    if 0 < inside < max(outside, default=_ETHERNET_MTU):  # the ends of TCP agree on a size, and what leaves fits
        return {"gateway_mtu": str(inside), "gateway_mtu_bypass": f'{_NOT_ROUTED} || tcp || outport == "{port}"'}
    return {}


def _sizes(texts: Iterable[str]) -> list[int]:
    return [int(text) for text in texts if text.isdecimal() and len(text) < 6 and int(text)]


def why_node_is_cut_off(node: Node, network: str) -> str:
    """Why *node* does not reach the ProviderNetwork *network* now, as a clause that names both; empty if it does."""
    meta = node.metadata
    if meta.labels.get(report_key(network, "ready")) != "true":
        return f"node {meta.name} is not in ProviderNetwork {network}"
    if report_key(network, "no_carrier") in meta.annotations:
        nic = meta.labels.get(report_key(network, "interface"), "the NIC")
        return f"{nic} of node {meta.name} has no carrier, so the node does not reach ProviderNetwork {network}"
    return ""


def has_lost_default_route(node: Node) -> bool:
    """Whether a default route of *node* uses the NIC of a ProviderNetwork that has no carrier."""
    ending = report_key("", "no_carrier")
    return any(value == DEFAULT_ROUTE and key.endswith(ending) for key, value in node.metadata.annotations.items())


def why_pod_is_cut_off(pod: Pod, subnet: Subnet, view: View) -> str:
    """Why the ``ExtraInterface`` of *pod* does not reach the hosts of *subnet* now, as a clause; empty if it does.

    On a VLAN of OVN the node's NIC decides. A macvlan has the carrier of its NIC, and the node reports that in the PodConfig.
    """
    if (node := view.get(NODES, pod.spec.node_name)) is None:
        return ""
    if CHASSIS not in node.metadata.annotations:
        return f"ovnloom does not run on node {node.metadata.name} (the chart's value nodes); select other nodes for the gateway"
    if network := provider_network(subnet, view):
        return why_node_is_cut_off(node, network)
    for config in view.select(POD_CONFIGS, "no carrier", pod.metadata.uid) if view.watches(POD_CONFIGS) else ():
        for interface in config.spec.interfaces:
            if interface.subnet == subnet.metadata.name and interface.name in config.status.no_carrier:
                return f"{interface.nic or 'the NIC'} of node {node.metadata.name} has no carrier"
    return ""


def why_own_node_is_unreachable(pod: Pod, subnet: Subnet, view: View, address: net.Address | None = None) -> str:
    """A message if *pod* has a macvlan in *subnet*, and its node has *address*, or any of its own, there too; else empty.

    Linux passes no frames between a macvlan and its parent device.
    """
    node = None if in_ovn(subnet.spec.provider) or external_link(subnet, view).definition else view.get(NODES, pod.spec.node_name)
    for own in map(net.address, filter(net.is_address, node.internal_ips if node else ())):
        if address in (None, own) and any(block.contains(own) for block in subnet.blocks):
            return (
                f"no traffic passes between Pod {pod.metadata.name} and {own}, because a macvlan does not reach its own node; "
                "use a Subnet with a Vlan, or another network than that of the nodes"
            )
    return ""


class ExternalLink(NamedTuple):
    """How a gateway's Pod gets its interface in a Subnet. Multus makes it from the NetworkAttachmentDefinition *definition*. Without one
    the agent makes it, as an ``ExtraInterface`` with this *nic*.
    """

    nic: str = ""
    definition: str = ""


def external_link(subnet: Subnet, view: View) -> ExternalLink:
    """The Subnet's annotation ``ovnloom.io/nic`` comes before its NetworkAttachmentDefinition. A plain macvlan needs no Multus."""
    if in_ovn(subnet.spec.provider):
        return ExternalLink()
    name, _, namespace = subnet.spec.provider.rpartition(".")
    nic = subnet.metadata.annotations.get(NIC, "").strip()
    if nic or (definition := view.get(NETWORK_ATTACHMENT_DEFINITIONS, name, namespace)) is None:
        return ExternalLink(nic)
    with suppress(msgspec.DecodeError):
        config = msgspec.json.decode(definition.spec.config, type=dict[str, Any])
        if config.keys() <= _PLAIN_MACVLAN and (config.get("type"), config.get("mode", "bridge")) == ("macvlan", "bridge"):
            return ExternalLink(str(config.get("master", "")))
    return ExternalLink(definition=f"{namespace}/{name}")
