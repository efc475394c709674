"""An OvnEip of the type ``lsp`` with the name of a Node makes that node a next hop for ECMP.

The controller describes the gateway in an annotation of the Node, so agents need not watch OvnEips. The agent answers with a label.
"""

from __future__ import annotations

from collections.abc import Iterator
from dataclasses import replace

import msgspec

from ovnloom.plugins.nat.eips import lease_of
from ovnloom.plugins.nat.model import NODE_GATEWAY, NODE_GATEWAY_ERROR, NODE_GATEWAY_LABEL, OVN_EIPS, SWITCH_PORT, OvnEip
from ovnloom.sdk import (
    NODES,
    VPCS,
    AddressLease,
    Annotations,
    Arrival,
    ClusterConfig,
    Contribution,
    Hop,
    Node,
    RowKey,
    Subnet,
    View,
    key_of,
    net,
)
from ovnloom.sdk.names import CHASSIS, report_key
from ovnloom.sdk.node import OneArmedRouter
from ovnloom.sdk.routes import untracked_at_localnet
from ovnloom.sdk.uplinks import provider_network, why_node_is_cut_off

ETHERNET_MTU = 1500


def contributions(node: Node, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    eip = view.get(OVN_EIPS, node.metadata.name)
    lease = lease_of(eip, view, cluster) if eip and eip.type == SWITCH_PORT and not eip.metadata.deletion_timestamp else None
    subnet = view.applied_subnet(lease.subnet) if lease else None
    if lease is None or subnet is None or _why_impossible(node, subnet, view):
        yield Annotations(key_of(NODES, node), {NODE_GATEWAY: None})
        return
    addresses = (f"{text}/{block.prefix}" for text in lease.addresses for block in subnet.blocks if block.contains(net.address(text)))
    gateways = (text for text in subnet.spec.gateway.split(",") if text and (lease.v6 if ":" in text else lease.v4))
    mtu = node.metadata.labels.get(report_key(provider_network(subnet, view), "mtu"), "")
    router = OneArmedRouter(lease.port, lease.mac, tuple(addresses), tuple(gateways), int(mtu) if mtu.isdecimal() else ETHERNET_MTU)
    yield Annotations(key_of(NODES, node), {NODE_GATEWAY: msgspec.json.encode(router).decode()})
    yield from untracked_at_localnet(subnet, lease.mac, port=lease.port)  # replies do not pass the gateway


def why_not_ready(eip: OvnEip, lease: AddressLease, view: View) -> str:
    """Why the node with the name of *eip* is no working gateway; empty if it is one, or is not meant to be."""
    name = eip.metadata.name
    node, subnet = view.get(NODES, name) if eip.type == SWITCH_PORT else None, view.applied_subnet(lease.subnet)
    if node is None or subnet is None:
        return ""
    if reason := _why_impossible(node, subnet, view):
        return reason
    if reason := why_node_is_cut_off(node, provider_network(subnet, view)):
        return f"{reason}; check the cable"
    if node.metadata.labels.get(NODE_GATEWAY_LABEL) != "true":
        error = node.metadata.annotations.get(NODE_GATEWAY_ERROR)
        return f"node {name} {f'cannot run the gateway: {error}' if error else 'has not started the gateway yet'}; check its kube-ovn-cni"
    for vpc in view.list(VPCS):
        port = view.vpc_ports(vpc.metadata.name, lease.subnet)[0]
        if any(view.bfd_status(RowKey("BFD", f"{port}|{address}")) == "down" for address in lease.addresses):
            return f"node {name} does not answer BFD from Vpc {vpc.metadata.name}, so it gets no traffic; check the node and its VLAN"
    return ""


def hop(packet: Arrival, view: View) -> Iterator[Hop]:
    """For ``trace``: a gateway sends back into its switch what it gets."""
    eip = view.get(OVN_EIPS, packet.port_name)
    if eip and eip.type == SWITCH_PORT and (node := view.get(NODES, packet.port_name)):
        name = node.metadata.name
        if node.metadata.labels.get(NODE_GATEWAY_LABEL) == "true":
            yield Hop(f"node {name}, the gateway of OvnEip {name}, forwards it", sent=replace(packet, ttl=packet.ttl - 1))
        else:
            yield Hop(f"node {name} does not run the gateway of OvnEip {name}; its condition Ready says why", dropped=True)


def _why_impossible(node: Node, subnet: Subnet, view: View) -> str:
    name, subnet_name, network = node.metadata.name, subnet.metadata.name, provider_network(subnet, view)
    if not network:
        return f"spec.externalSubnet: Subnet {subnet_name} is on no Vlan, so node {name} cannot be a gateway in it; name one that is"
    if subnet.spec.acls or subnet.spec.private:
        return (
            f"spec.externalSubnet: the acls or private of Subnet {subnet_name} would drop connections whose replies bypass node {name}; "
            "remove them, or filter in the Vpc's own Subnets"
        )
    if CHASSIS not in node.metadata.annotations:
        return f"metadata.name: ovnloom does not run on node {name} (the chart's value nodes); name the OvnEip after another node"
    if node.metadata.labels.get(report_key(network, "ready")) != "true":
        return f"metadata.name: node {name} is not in ProviderNetwork {network}; add it there, or name the OvnEip after another node"
    return ""
