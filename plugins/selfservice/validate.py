"""Checks the three kinds, and finds the class of a network and the network of a PublicAddress."""

from __future__ import annotations

from collections.abc import Iterator
from typing import NamedTuple

from ovnloom.plugins.selfservice.model import (
    CLASSES,
    NETWORK,
    NETWORKS,
    PUBLIC_ADDRESSES,
    PublicAddress,
    TenantNetwork,
    TenantNetworkClass,
)
from ovnloom.sdk import NAMESPACES, SUBNETS, ClusterConfig, Invalid, NotYet, Subnet, View, bgp, field_errors, net, shown, tenants
from ovnloom.sdk.selectors import matches
from ovnloom.sdk.service_ranges import service_ranges

MOST_LISTED = 5  # classes or blocks in a message
SMALLEST_HOST_BITS = 3  # the network, the gateway and the broadcast take three addresses
ASK_ADMINISTRATOR = "ask the cluster's administrator"


class External(NamedTuple):
    """Public addresses come from *pool*, and routers have their ports in *subnet*. The two are the same unless the pool is routed."""

    pool: Subnet
    subnet: Subnet


def class_errors(allowed: TenantNetworkClass, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields a message for each error of a class."""
    if errors := list(field_errors(CLASSES, allowed)):
        yield from errors
        return
    if tenants.answer(cluster, view) != tenants.STRICT:
        yield NotYet("in this cluster any Pod may join any Subnet, so tenants would not be isolated; set the chart's value tenants: strict")
    for index, block in enumerate(map(net.network, allowed.spec.blocks)):
        taken = [f"Subnet {subnet.metadata.name} of the default Vpc" for subnet in view.overlapping_subnets(cluster.router, [block])]
        taken += [f"the Service range {other}" for other in service_ranges(view, cluster) if other.overlaps(block)]
        if taken:
            yield f"spec.blocks[{index}]: {block} overlaps {taken[0]}, where Pods would have no DNS or probes; choose another block"
    if name := allowed.spec.external_subnet:
        subnet = view.get_referenced(SUBNETS, name, allowed)
        if subnet is None:
            yield NotYet(f"spec.externalSubnet: there is no Subnet {shown(name)}; create it, or leave the field out")
        elif not bgp.is_routed_pool(subnet) and (not subnet.spec.vlan or subnet.routed_by_vpc):
            yield f"spec.externalSubnet: Subnet {name} is internal; name a routed pool, or a Subnet with a Vlan and an external gateway"


def class_of(network: TenantNetwork, view: View, cluster: ClusterConfig) -> TenantNetworkClass:
    """Returns the class of *network*. Raises ``Invalid`` unless that is valid and admits its Namespace."""
    namespace, name = network.metadata.namespace, network.spec.class_name
    holder = view.get_referenced(NAMESPACES, namespace, network)
    labels = holder.metadata.labels if holder else {}
    candidates = filter(None, [view.get(CLASSES, name)]) if name else view.list(CLASSES)
    admitting = [one for one in candidates if one.spec.namespace_selector is None or matches(one.spec.namespace_selector, labels)]
    if not admitting:
        which = f"TenantNetworkClass {shown(name)}" if name else "TenantNetworkClass"
        raise Invalid(NotYet(f"spec.className: no {which} admits Namespace {namespace}; {ASK_ADMINISTRATOR}"), reason=tenants.NOT_ALLOWED)
    if len(admitting) > 1:
        raise Invalid(f"spec.className: is missing; choose one of {', '.join(one.metadata.name for one in admitting[:MOST_LISTED])}")
    [allowed] = admitting
    if any(class_errors(allowed, view, cluster)):
        raise Invalid(NotYet(f"spec.className: TenantNetworkClass {allowed.metadata.name} is not ready; {ASK_ADMINISTRATOR}"))
    return allowed


def external_of(allowed: TenantNetworkClass, view: View) -> External | None:
    """Returns ``None`` for a class without egress. Raises ``Invalid`` while its Subnets are not ready."""
    if not (name := allowed.spec.external_subnet):
        return None
    pool, subnet = view.applied_subnet(name), view.applied_subnet(bgp.external_subnet_of(name, view))
    if pool is None or subnet is None:
        raise Invalid(NotYet(f"spec.className: the external Subnet of {allowed.metadata.name} is not ready; {ASK_ADMINISTRATOR}"))
    return External(pool, subnet)


def network_errors(network: TenantNetwork, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields a message for each error of *network*."""
    if errors := list(field_errors(NETWORKS, network)):
        yield from errors
        return
    if network.reference in network.spec.peers:
        yield f"spec.peers: {network.reference} is this network itself; remove it"
    try:
        allowed = class_of(network, view, cluster)
    except Invalid as error:
        yield error.message
        return
    permitted = [net.network(text) for text in allowed.spec.blocks]
    for block in net.networks(network.spec.cidr_block):
        if not any(one.covers(block) for one in permitted):
            listed = " or ".join(map(str, permitted[:MOST_LISTED]))
            yield f"spec.cidrBlock: {block} is not allowed by class {allowed.metadata.name}; choose a block within {listed}"
        elif block.prefix > (longest := net.BITS[block.version] - SMALLEST_HOST_BITS):
            yield f"spec.cidrBlock: {block} is too small; choose a /{longest} or larger"


def network_of(address: PublicAddress, view: View) -> TenantNetwork:
    """Returns the network of the target of *address*. Raises ``Invalid`` if there is none."""
    namespace = view.get_referenced(NAMESPACES, address.metadata.namespace, address)
    name = address.spec.network or (namespace.metadata.labels.get(NETWORK, "") if namespace else "")
    if not name:
        raise Invalid(NotYet("spec.network: is missing; name the TenantNetwork of the target"))
    network = view.get_referenced(NETWORKS, name, address, address.metadata.namespace)
    if network is None:
        raise Invalid(NotYet(f"spec.network: there is no TenantNetwork {shown(name)} in this Namespace; create it, or name another"))
    return network


def external_for(network: TenantNetwork, view: View, cluster: ClusterConfig) -> External:
    """Returns where a PublicAddress in *network* comes from. Raises ``Invalid``."""
    try:
        external = external_of(class_of(network, view, cluster), view)
    except Invalid:
        raise Invalid(NotYet(f"spec.network: TenantNetwork {network.metadata.name} is not ready; check its conditions")) from None
    if external is None:
        raise Invalid(
            NotYet(f"spec.network: the class of TenantNetwork {network.metadata.name} has no public addresses; {ASK_ADMINISTRATOR}")
        )
    return external


def address_errors(address: PublicAddress, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields a message for each error of *address*."""
    yield from field_errors(PUBLIC_ADDRESSES, address)
    if bool(address.spec.pod) == bool(address.spec.virtual_machine):
        yield "spec: needs one target; name either a Pod in pod, or a VirtualMachine in virtualMachine"
    try:
        external_for(network_of(address, view), view, cluster)
    except Invalid as error:
        yield error.message
