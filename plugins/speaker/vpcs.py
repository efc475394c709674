"""The controller's side of BGP for Vpcs: checks routed pools and Vpcs, and announces the Subnets of those that are admitted."""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from dataclasses import replace
from itertools import product

from ovnloom.plugins.speaker.model import ANNOUNCEMENT_MODES
from ovnloom.plugins.speaker.settings import SpeakerConfig
from ovnloom.sdk import (
    CONDITIONED_NODES,
    SUBNETS,
    VPCS,
    ClusterConfig,
    ConditionedNode,
    Contribution,
    Key,
    Level,
    ManagedObject,
    NotYet,
    Problem,
    Subnet,
    View,
    Vpc,
    bgp,
    key_of,
    net,
    older_first,
    shown,
)
from ovnloom.sdk.bgp import BGP_ROUTES, BGP_SPEAKERS, LEARN_ROUTES, POOL_PROVIDER, ROUTED_THROUGH
from ovnloom.sdk.names import APPLIED_CIDR, BGP, OWNER_UID, in_ovn
from ovnloom.sdk.routes import ROUTED_VPCS, static_routes, untracked_towards, wanted_external_subnets
from ovnloom.sdk.service_ranges import service_ranges

NOT_ANNOUNCED = "NotAnnounced"  # the reason of Events
_BLOCK, _IN_BLOCK, _SPEAKS = "announced block", "in announced block", "speaks BGP"  # indexes


def asks_for_routes(subnet: Subnet) -> bool:
    """Returns whether *subnet* is of OVN, and has the annotation by which it is announced."""
    return in_ovn(subnet.spec.provider) and bool(ANNOUNCEMENT_MODES.get(subnet.metadata.annotations.get(BGP, "")))


def _enclosing(subnet: Subnet) -> list[list[str]]:
    is_candidate = bgp.is_routed_pool(subnet) or asks_for_routes(subnet)
    return [net.enclosing_blocks(block) for block in subnet.blocks] if is_candidate else []


ANNOUNCED_SUBNETS = replace(
    SUBNETS,
    indexes={
        **SUBNETS.indexes,
        _BLOCK: lambda subnet: [blocks[-1] for blocks in _enclosing(subnet)],
        _IN_BLOCK: lambda subnet: [block for blocks in _enclosing(subnet) for block in blocks],
    },
)
SPEAKING_NODES = replace(
    CONDITIONED_NODES, indexes={**CONDITIONED_NODES.indexes, _SPEAKS: lambda node: [node.metadata.labels.get(BGP, "")]}
)


def pool_errors(pool: Subnet, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """Yields the errors of a Subnet that is a routed pool, or has the annotation of one."""
    field, name = f"annotation {ROUTED_THROUGH}", pool.metadata.annotations.get(ROUTED_THROUGH, "").strip()
    if not bgp.is_routed_pool(pool):
        yield f"{field}: is for routed pools and Vpcs; set spec.provider: {POOL_PROVIDER} for a pool, or annotate the Subnet's Vpc"
        return
    if not name:
        yield f"{field}: is missing; name the external Subnet in which the Vpcs of this pool have their ports"
        return
    external = view.get_referenced(SUBNETS, name, pool)
    if external is None:
        yield NotYet(f"{field}: there is no Subnet {shown(name)}; create it, or name an existing external Subnet")
    elif not external.spec.vlan or external.routed_by_vpc:
        yield f"{field}: Subnet {name} is not an external Subnet; name one with a Vlan and an external gateway"
    elif missing := _families(pool) - _families(external):
        yield f"spec.cidrBlock: Subnet {name} has no IPv{min(missing)} addresses for the next hops; add a block there, or remove this one"
    if rival := _overlap(pool, view, cluster):
        yield f"spec.cidrBlock: {pool.spec.cidr_block} overlaps {rival}; choose another block"


def errors_in_default_vpc(subnet: Subnet, view: View) -> Iterator[str]:
    """Refuses a new block of the default Vpc that BGP already routes into another one."""
    for other in _overlapping_candidates(subnet, view):
        is_elsewhere = other.spec.vpc != subnet.spec.vpc or bgp.is_routed_pool(other)
        if is_elsewhere and _is_in_use(other, view) and not _has_applied_blocks(subnet):
            yield f"spec.cidrBlock: overlaps Subnet {other.metadata.name}, which BGP announces; choose another block"


def vpc_warnings(vpc: Vpc, config: SpeakerConfig, cluster: ClusterConfig) -> Iterator[str]:
    """Yields a message for each of its annotations about BGP that has no effect."""
    annotations = vpc.metadata.annotations
    external, learns = annotations.get(ROUTED_THROUGH, "").strip(), LEARN_ROUTES in annotations
    if vpc.metadata.name == cluster.router and (external or learns):
        yield f"annotations {ROUTED_THROUGH}, {LEARN_ROUTES}: have no effect in the default Vpc, whose Pods are routed by their nodes"
        return
    if external and not (vpc.spec.enable_external and external in wanted_external_subnets(vpc, cluster)):
        fix = "set spec.enableExternal: true, and list it in spec.extraExternalSubnets unless it is the default one"
        yield f"annotation {ROUTED_THROUGH}: the Vpc has no port in Subnet {shown(external)}; {fix}"
    if learns and not external:
        yield f"annotation {LEARN_ROUTES}: has no effect without the annotation {ROUTED_THROUGH}; name an external Subnet there"
    accepted = [net.network(str(block)) for block in config.learn_routes]
    for text in annotations[LEARN_ROUTES].split(",") if learns else ():
        try:
            block = net.block_of(text.strip())
        except ValueError:
            yield f"annotation {LEARN_ROUTES}: {shown(text)} is not a CIDR block; write it like 10.50.0.0/16, with commas between several"
            continue
        if not any(map(block.overlaps, accepted)):
            yield f"annotation {LEARN_ROUTES}: the speakers accept no routes in {block}; add it to plugins.speaker.learnRoutes"


def why_not_announced(subnet: Subnet, view: View, cluster: ClusterConfig) -> str:
    """Says why *subnet*, which is in a custom Vpc and asks for routes, gets none; empty if it does."""
    vpc, external = subnet.spec.vpc, _admitted_through(subnet, view)
    if not external:
        return (
            f"Vpc {shown(vpc)} is not admitted to BGP, so nothing is announced; name its external Subnet in its annotation {ROUTED_THROUGH}"
        )
    if not subnet.routed_by_vpc:
        return f"its gateway is not the router of Vpc {vpc}, so nothing is announced"
    if rival := _overlap(subnet, view, cluster):
        return f"{subnet.spec.cidr_block} overlaps {rival}, so it is not announced; choose another block"
    if not _returning_blocks(subnet, external, view):
        return f"Vpc {vpc} has no route through Subnet {external} for the replies, so nothing is announced; add or learn one"
    return ""


def pool_rows(pool: Subnet, view: View) -> Iterator[Contribution]:
    """Yields what the switch of its external Subnet needs for a routed pool."""
    if external := view.applied_subnet(pool.metadata.annotations.get(ROUTED_THROUGH, "").strip()):
        yield from _rows_for_replies(external, pool.blocks, view)


def subnet_routes(subnet: Subnet, view: View) -> Iterator[Contribution]:
    """Yields the BgpRoute and the rows of a Subnet for which ``why_not_announced`` has no reason."""
    external, applied = _admitted_through(subnet, view), view.applied_subnet(subnet.metadata.name)
    blocks = _returning_blocks(applied, external, view) if applied else []
    yield from bgp.announce(key_of(SUBNETS, subnet), map(str, blocks), subnet.spec.vpc, external, view)
    if switch := view.applied_subnet(external):
        yield from _rows_for_replies(switch, blocks, view)


def why_no_speaker(subnet: Subnet, config: SpeakerConfig, view: View) -> str:
    """Says why no router hears of some addresses of *subnet*, although they have BgpRoutes; empty if nothing is known to be missing."""
    if not any(view.scan(SPEAKING_NODES, _SPEAKS, "true")):
        return f"no speaker announces its addresses; label some nodes {BGP}=true"
    if missing := _families(subnet) - config.families:
        fix = "add a neighbour of that family to plugins.speaker, or set extendedNexthop"
        return f"no router hears of its IPv{min(missing)} addresses; {fix}"
    return ""


def speaker_of(node: ConditionedNode) -> Iterator[ManagedObject]:
    """Yields the object in which the speaker on *node* reports. It goes with a node that is unreachable, and so do its routes."""
    if node.metadata.labels.get(BGP) == "true" and not node.unreachable:
        metadata = {"name": node.metadata.name, "annotations": {OWNER_UID: node.metadata.uid}}
        manifest = {"apiVersion": BGP_SPEAKERS.api_version, "kind": BGP_SPEAKERS.kind, "metadata": metadata}
        yield ManagedObject(Key(BGP_SPEAKERS.resource, "", node.metadata.name), manifest)


def _rows_for_replies(external: Subnet, blocks: Sequence[net.Network], view: View) -> Iterator[Contribution]:
    if blocks and (external.spec.acls or external.spec.private):
        message = f"Pods in Subnet {external.metadata.name}, which has acls or is private, may not get their replies to these addresses"
        view.warn(Problem(f"{message}; move those Pods to another VLAN", Level.WAITING))
    return untracked_towards(external, blocks)


def _admitted_through(subnet: Subnet, view: View) -> str:
    vpc = view.get(VPCS, subnet.spec.vpc)
    return vpc.metadata.annotations.get(ROUTED_THROUGH, "").strip() if vpc else ""


def _returning_blocks(subnet: Subnet, external_name: str, view: View) -> list[net.Network]:
    """Returns the blocks of *subnet* in whose family its Vpc has a route or policy with a next hop in the external Subnet."""
    external, vpc = view.applied_subnet(external_name), view.get(ROUTED_VPCS, subnet.spec.vpc)
    if external is None or vpc is None:
        return []
    texts = [route.next_hop_ip for route in static_routes(subnet.spec.vpc, view) if route.route_table == subnet.spec.route_table]
    for policy in vpc.spec.policy_routes:
        texts += policy.next_hop_ip.split(",")
    hops = filter(None, (net.literal(text.strip()) for text in texts))
    families = set[int]()
    for hop in hops:
        if any(block.contains(hop) for block in external.blocks):
            families.add(hop.version)
    return [block for block in subnet.blocks if block.version in families]


def _overlap(subnet: Subnet, view: View, cluster: ClusterConfig) -> str:
    """Names what the physical network would confuse with *subnet*, and comes first; empty if there is nothing."""
    for other in view.overlapping_subnets(cluster.router, subnet.blocks):
        if not _is_in_use(subnet, view) or _has_applied_blocks(other):
            return f"Subnet {other.metadata.name} of the default Vpc"
    for block in service_ranges(view, cluster):
        if any(map(block.overlaps, subnet.blocks)):
            return f"the Service range {block}"
    for other in _overlapping_candidates(subnet, view):
        if _is_in_use(other, view) > _is_in_use(subnet, view) or _is_earlier(other, subnet, view):
            return f"Subnet {other.metadata.name}, which BGP announces"
    return ""


def _overlapping_candidates(subnet: Subnet, view: View) -> list[Subnet]:
    nearby: dict[str, Subnet] = {}
    for *larger, smallest in map(net.enclosing_blocks, subnet.blocks):
        nearby |= {other.metadata.name: other for other in view.scan(ANNOUNCED_SUBNETS, _IN_BLOCK, smallest)}
        for block in larger:
            nearby |= {other.metadata.name: other for other in view.scan(ANNOUNCED_SUBNETS, _BLOCK, block)}
    nearby.pop(subnet.metadata.name, None)
    admitted = (other for _, other in sorted(nearby.items()) if bgp.is_routed_pool(other) or _admitted_through(other, view))
    return [other for other in admitted if _share_addresses(other, subnet)]


def _share_addresses(one: Subnet, other: Subnet) -> bool:
    return any(block.overlaps(rival) for block, rival in product(one.blocks, other.blocks))


def _is_in_use(subnet: Subnet, view: View) -> bool:
    """Returns whether the present blocks of *subnet* are announced already, or as a pool hand out addresses."""
    if bgp.is_routed_pool(subnet):
        return _has_applied_blocks(subnet)
    route = view.get(BGP_ROUTES, bgp.route_name(key_of(SUBNETS, subnet)))
    return route is not None and not route.routes.keys().isdisjoint(subnet.blocks)


def _has_applied_blocks(subnet: Subnet) -> bool:
    """Returns whether the blocks in its ``spec`` were accepted before. The annotation that says so outlasts a restart."""
    return subnet.metadata.annotations.get(APPLIED_CIDR) == ",".join(map(str, subnet.current_blocks))


def _is_earlier(other: Subnet, subnet: Subnet, view: View) -> bool:
    return _is_in_use(other, view) == _is_in_use(subnet, view) and older_first(other) < older_first(subnet)


def _families(subnet: Subnet) -> set[int]:
    return {block.version for block in subnet.blocks}
