"""Subnets: what their author left out, and what they need."""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from functools import lru_cache

from msgspec.structs import replace

from ovnloom.sdk import NODES, VPCS, Subnet, View, net
from ovnloom.sdk.names import DEFAULT_PROVIDER, OUTSIDE, in_ovn
from ovnloom.sdk.net import complete_gateway, family
from ovnloom.sdk.net import networks as blocks

KEPT_FOR = "ovnloom.io/kept-for"  # on IP objects: the uid of the StatefulSet whose next pod of this name gets the address
MAX_NAMED = 5  # holders of addresses in a message


def defaults(subnet: Subnet, default_vpc: str) -> Mapping[str, object]:
    """Fields of ``spec`` that the author left out, as Kube-OVN fills them in. The CIDR is brought to its network address. A Subnet with
    ``vlan`` may have none: then somebody on the wire gives the addresses.
    """
    spec = subnet.spec
    cidr = ",".join(map(str, blocks(spec.cidr_block))) if spec.cidr_block or not spec.vlan else ""
    gateway = complete_gateway(spec.gateway, cidr) if cidr else ""
    wanted: dict[str, object] = {
        "cidrBlock": cidr,
        "gateway": gateway,
        "provider": spec.provider or DEFAULT_PROVIDER,
        "protocol": family(cidr) if cidr else "Mac",
        "excludeIps": [*spec.exclude_ips, *(g for g in gateway.split(",") if g and g not in spec.exclude_ips)],
    }
    if in_ovn(spec.provider):
        wanted["vpc"] = spec.vpc or default_vpc
        if wanted["vpc"] == default_vpc:
            wanted["gatewayType"] = spec.gateway_type or "distributed"
    held = fields_with_defaults(subnet)
    return {field: value for field, value in wanted.items() if held[field] != value}


def fields_with_defaults(subnet: Subnet) -> dict[str, object]:
    spec = subnet.spec
    return {
        "cidrBlock": spec.cidr_block,
        "gateway": spec.gateway,
        "provider": spec.provider,
        "vpc": spec.vpc,
        "protocol": spec.protocol,
        "excludeIps": spec.exclude_ips,
        "gatewayType": spec.gateway_type,
    }


def with_fields(subnet: Subnet, values: Mapping[str, object]) -> Subnet:
    attributes = dict(zip(subnet.spec.__struct_encode_fields__, subnet.spec.__struct_fields__, strict=True))
    return replace(subnet, spec=replace(subnet.spec, **{attributes[name]: value for name, value in values.items()}))


def completed(subnet: Subnet, default_vpc: str) -> Subnet:
    """*subnet* with its ``defaults``, which are used before they are written to the object.

    So pods keep their addresses when an author adds a second address family without its gateway.
    """
    spec = subnet.spec
    complete = (spec.vpc and (spec.gateway_type or spec.vpc != default_vpc)) or not in_ovn(spec.provider)
    if complete and _in_order(spec.cidr_block, spec.gateway, spec.protocol):  # as nearly always
        return subnet
    return with_fields(subnet, defaults(subnet, default_vpc))


@lru_cache(4096)
def _in_order(cidr: str, gateway: str, protocol: str) -> bool:
    """Whether ``defaults`` would leave these fields as they are. What cannot be read is not touched."""
    try:
        written = ",".join(map(str, blocks(cidr)))
        return (cidr, gateway, protocol) == (written, complete_gateway(gateway, written), family(written))
    except ValueError:
        return True


def vpc_of(subnet: Subnet) -> str:
    """The Vpc in which no other Subnet has the addresses of *subnet*."""
    return subnet.spec.vpc if in_ovn(subnet.spec.provider) else OUTSIDE


def has_vpc(subnet: Subnet, view: View, default_vpc: str) -> bool:
    """Whether the Vpc of *subnet* exists, if it needs one. The default one always does."""
    return subnet.spec.vpc in ("", default_vpc) or not in_ovn(subnet.spec.provider) or view.get(VPCS, subnet.spec.vpc) is not None


def nodes_in(subnet: Subnet, view: View) -> Mapping[str, str]:
    """The addresses of nodes in the blocks of *subnet*, each with the name of its node."""
    of_all = ((address, node.metadata.name) for node in view.list(NODES) for address in node.internal_ips)
    return {address: node for address, node in of_all if any(block.contains(net.address(address)) for block in subnet.blocks)}


def reserved_addresses(subnet: Subnet, view: View) -> Mapping[str, str]:
    """Addresses of *subnet* that no pod may have as its own, and what they are: those that its pods share and, on a physical network, where
    nodes and pods may share a block, those of nodes.
    """
    shared = dict.fromkeys(subnet.spec.vips, f"shared by pods (spec.vips of subnet {subnet.metadata.name})")
    nodes = nodes_in(subnet, view) if subnet.spec.vlan else {}
    return shared | {address: f"the address of node {node}" for address, node in nodes.items()}


def deletion_blockers(subnet: str, view: View) -> Iterator[str]:
    """Says which addresses keep a Subnet from being deleted."""
    if (usage := view.usage(subnet)) and (used := max(usage.v4_using, usage.v6_using)):
        named = ", ".join(f"{lease.text} ({lease.owner})" for lease in view.holders(subnet, MAX_NAMED))
        more = f" and {used - MAX_NAMED} more" if used > MAX_NAMED else ""
        yield f"the Subnet is being deleted, and goes when its addresses are given back: {named}{more}; delete what has them"
