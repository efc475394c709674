"""Keeps the former block of a renumbered Subnet beside the new one, until its last address is given back."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from itertools import chain

from ovnloom.sdk import IPS, PODS, SUBNETS, Ip, Subnet, View, net
from ovnloom.sdk.names import CONFIGURED_BY, IP_FAMILY, RETIRING_BLOCKS, in_ovn, interconnection_port

MAX_NAMED = 3  # holders in a message
MAX_LISTED = 10  # holders in the status
MOVABLE = ("", "StatefulSet", "VirtualMachine", "Vip")  # ``spec.podType`` of IP objects
EVERYTHING = {4: "0.0.0.0/0", 6: "::/0"}
RENUMBERED = "ovnloom.io/renumbered-uid"  # an annotation of a Subnet with retiring blocks. A restored Subnet has another uid


def retiring_blocks(subnet: Subnet, view: View) -> str:
    """Returns the blocks to keep beside ``spec.cidrBlock``, as ``SubnetAddresses.retiring`` has them."""
    left = _blocks_left(subnet, view)
    if not left or _why_not_served(subnet, view):
        return ""
    kept = []
    for block, gateway in sorted(left.items()):
        if _awaits_restore(subnet, block) or any(_holders(subnet, block, left, view)):
            kept.append(f"{gateway}/{block.prefix}")
    return ",".join(kept)


def record(subnet: Subnet, retiring: str) -> dict[str, str | None]:
    """Returns the annotations by which the *retiring* blocks survive a restart and a restore."""
    if not retiring:
        return {RETIRING_BLOCKS: None, RENUMBERED: None}
    return {RETIRING_BLOCKS: retiring, RENUMBERED: subnet.metadata.annotations.get(RENUMBERED, subnet.metadata.uid)}


def errors(subnet: Subnet, view: View) -> Iterator[str]:
    """Yields why ``spec.cidrBlock`` would cut off some who have an address."""
    name = subnet.metadata.name
    applied = view.applied_subnet(name)
    if applied is None:
        return
    versions = {block.version for block in subnet.current_blocks}
    left = _blocks_left(subnet, view)
    if left and (reason := _why_not_served(subnet, view)):
        yield from _addresses_left_out(subnet, reason, view)
    else:
        yield from _unusable_addresses(subnet, left, view)
    if subnet.current_blocks and any(block.version not in versions for block in applied.current_blocks):
        yield from _family_left_out(subnet, ",".join(EVERYTHING[version] for version in sorted(versions)), view)


def overlaps(subnet: Subnet, vpc: str, view: View) -> Iterator[str]:
    """Yields a message if ``spec.cidrBlock`` overlaps a block that another Subnet of *vpc* has not left yet."""
    for other in view.overlapping_subnets(vpc, subnet.current_blocks) if in_ovn(subnet.spec.provider) else ():
        name = other.metadata.name
        if name == subnet.metadata.name or _overlap(other.current_blocks, subnet.current_blocks):
            continue
        applied = view.applied_subnet(name)
        if applied and (block := _overlap(applied.blocks, subnet.current_blocks)) and view.addresses_in_use(name):
            yield (
                f"spec.cidrBlock: {subnet.spec.cidr_block} overlaps {block}, in which Subnet {name} still has addresses; "
                f"choose another block, or wait until they are given back (kubectl ko explain subnet/{name})"
            )


def warnings(subnet: Subnet, view: View, join: str) -> Iterator[str]:
    """Tells the author of an edit that it begins a renumbering. *join* is the name of the nodes' Subnet."""
    stored = view.get(SUBNETS, subnet.metadata.name)
    if stored is None or stored.current_blocks == subnet.current_blocks:
        return
    for block in net.gateways_by_block(retiring_blocks(subnet, view)):
        yield (
            f"spec.cidrBlock: {block} stays in use until all who have an address there are replaced; the condition Ready names them. "
            "Add the new block to the policies and routes that name this one"
        )
        if subnet.metadata.name == join:
            yield f"spec.cidrBlock: open connections that a node masquerades to its address in {block} end, such as those to NodePorts"


def notes(applied: Subnet, view: View) -> Iterator[str]:
    """Yields who is left in each retiring block, for the status and for ``explain``."""
    for block in applied.retiring_blocks:
        if _awaits_restore(applied, block):
            yield (
                f"was restored during a renumbering, and keeps {block} for the objects that had an address there; "
                f"when they are restored, run: kubectl annotate subnet {applied.metadata.name} {RENUMBERED}-"
            )
            continue
        holders = sorted(_holders(applied, block, applied.retiring_blocks, view))
        named = ", ".join(holders[:MAX_LISTED]) + (", …" if len(holders) > MAX_LISTED else "")
        yield f"is being renumbered, and keeps {block} until its addresses in use ({len(holders)}) are given back: {named}"


def _awaits_restore(subnet: Subnet, block: net.Network) -> bool:
    """Says whether holders of *block* may still come from a backup. Only the administrator knows when a restore has ended."""
    uid = subnet.metadata.uid
    return block in subnet.retiring_blocks and subnet.metadata.annotations.get(RENUMBERED, uid) != uid


def _blocks_left(subnet: Subnet, view: View) -> dict[net.Network, str]:
    """Returns the applied blocks that ``spec.cidrBlock`` does not cover, each with the gateway that it goes on to have."""
    applied = view.applied_subnet(subnet.metadata.name)
    known = {**subnet.retiring_blocks, **(applied.gateways if applied else {})}
    left = {}
    for block, gateway in known.items():
        if subnet.leaves(block):
            left[block] = _gateway_of(block, gateway, subnet)
    return left


def _gateway_of(block: net.Network, former: str, subnet: Subnet) -> str:
    if not net.contains(str(block), former):  # the database was lost while the edit was made
        return net.default_gateway(str(block))
    if not net.contains(subnet.spec.cidr_block, former):
        return former
    current = net.complete_gateway(subnet.spec.gateway, subnet.spec.cidr_block)  # the Subnet shrinks, and has one gateway in that part
    return net.split(current)[block.version == 6]


def _holders(subnet: Subnet, block: net.Network, left: Iterable[net.Network], view: View) -> Iterator[str]:
    """Yields the addresses for which *block* is needed, each with its holder. Of nested blocks that are *left*, the smallest counts."""
    others = [*subnet.current_blocks, *(other for other in left if other != block and block.covers(other))]

    def needs_block(text: str) -> bool:
        address = net.address(text)
        return block.contains(address) and not any(other.contains(address) for other in others)

    shared = (f"{text} (spec.vips)" for text in subnet.spec.vips if net.is_address(text) and needs_block(text))
    held = (f"{text} ({owner})" for owner, text in view.holders_among(subnet.metadata.name, needs_block))
    return chain(shared, held)


def _why_not_served(subnet: Subnet, view: View) -> str:
    """Returns why *subnet* cannot have two blocks of a family, as the end of a message; empty if it can."""
    if not in_ovn(subnet.spec.provider):
        return "another CNI plugin makes its interfaces"
    if subnet.on_router and not subnet.routed_by_vpc:
        return "spec.u2oInterconnection gives the router an address in only one"
    applied = view.applied_subnet(subnet.metadata.name)
    if subnet.spec.vlan and applied and applied.current_blocks != subnet.current_blocks:
        for ip in view.scan(IPS, "subnet", subnet.metadata.name):
            if _is_external_address(ip, view) and not net.contains(subnet.spec.cidr_block, ",".join(ip.addresses)):
                return f"a router, gateway or load balancer has an external address there (IP object {ip.metadata.name})"
    return ""


def _is_external_address(ip: Ip, view: View) -> bool:
    spec = ip.spec
    if spec.pod_type == "Vip" or ip.reserved:
        return False
    pod = view.get(PODS, spec.pod_name, spec.namespace)
    return spec.pod_type not in MOVABLE or not spec.namespace or (pod is not None and CONFIGURED_BY in pod.metadata.annotations)


def _addresses_left_out(subnet: Subnet, reason: str, view: View) -> Iterator[str]:
    """Yields a message if addresses outside ``spec.cidrBlock`` are in use. That of ``u2oInterconnection`` follows the block."""
    name, cidr = subnet.metadata.name, subnet.spec.cidr_block
    router = view.get(IPS, interconnection_port(subnet.spec.vpc, name))
    of_router = router.addresses if router else ()
    held = view.holders_among(name, lambda address: address not in of_router and not net.contains(cidr, address))
    if left_out := sorted(f"{address} ({owner})" for owner, address in held):
        yield (
            f"spec.cidrBlock: {cidr} leaves out {len(left_out)} addresses in use: {', '.join(left_out[:MAX_NAMED])}. The Subnet cannot "
            f"keep both blocks, because {reason}; create a second Subnet and move them there, or delete them all first"
        )


def _family_left_out(subnet: Subnet, kept: str, view: View) -> Iterator[str]:
    """Yields messages about the pods and nodes with an address of a family that *subnet* drops. *kept* covers the other family."""
    name = subnet.metadata.name
    for kind, left_out, way_out in (
        ("pod", view.pods_outside(name, kept), f", or first replace them by pods with the annotation {IP_FAMILY}"),
        ("node", view.nodes_outside(name, kept), ""),
    ):
        if left_out:
            some = ", ".join(f"{address} ({kind} {holder})" for holder, address in sorted(left_out.items())[:MAX_NAMED])
            yield (
                f"spec.cidrBlock: {subnet.spec.cidr_block} leaves out {len(left_out)} addresses that {kind}s have: {some}; "
                f"keep a block of that family{way_out}"
            )


def _unusable_addresses(subnet: Subnet, left: Mapping[net.Network, str], view: View) -> Iterator[str]:
    """Yields a message if a block shrinks, and somebody has what becomes one of its ends or its gateway."""
    gateways = net.split(net.complete_gateway(subnet.spec.gateway, subnet.spec.cidr_block)) if left else ("", "")
    roles: dict[str, str] = {}
    for block in subnet.current_blocks:
        if _overlap(left, [block]):
            ends = {block.first, block.last} - {*block.usable}
            roles |= {net.text(block.version, number): f"an end of {block}" for number in ends}
            roles[gateways[block.version == 6]] = "the gateway"
    for owner, address in view.holders_among(subnet.metadata.name, roles.__contains__) if roles else ():
        yield f"spec.cidrBlock: {address} would be {roles[address]}, but {owner} has it; delete that first, or choose another block"


def _overlap(blocks: Iterable[net.Network], others: Iterable[net.Network]) -> net.Network | None:
    """Returns the first of *blocks* that overlaps one of *others*."""
    return next((block for block in blocks if any(map(block.overlaps, others))), None)
