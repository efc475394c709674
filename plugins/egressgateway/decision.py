"""The effective configuration of a gateway: its ``spec`` together with the Subnets that it names, or the last valid one.

A gateway with an error is still rendered, as it was before. Core would keep its rows unchanged, and send traffic to replicas that are gone.
"""

from __future__ import annotations

from bisect import bisect_left, bisect_right
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import suppress
from operator import attrgetter
from typing import NamedTuple

from msgspec.structs import replace

from ovnloom.plugins.egressgateway import tenancy, validate
from ovnloom.plugins.egressgateway.deployment import belongs_to, deployment_of, is_made_by_kube_ovn
from ovnloom.plugins.egressgateway.frr import Frr, frr
from ovnloom.plugins.egressgateway.model import BGP_CONFS, EVPN_CONFS, GATEWAYS, IP_POOLS, GatewaySpec, Policy, VpcEgressGateway
from ovnloom.sdk import (
    NAMESPACES,
    SUBNETS,
    VPCS,
    ClusterConfig,
    Invalid,
    Level,
    NotYet,
    Problem,
    Subnet,
    View,
    net,
    older_first,
    shown,
    tenants,
    why_no_pod_config,
)
from ovnloom.sdk.attachments import why_no_interface
from ovnloom.sdk.names import ALLOW_ROUTES, in_ovn, named_pool
from ovnloom.sdk.uplinks import ExternalLink, external_link, member_labels


class Setup(NamedTuple):
    """A *gateway* that can run. *translated* and *routed* are the sources with and without SNAT; no address is in both.

    *own_pods_only*: its selectors match only in its own Namespace. *left_out* has a message for each source that it does not carry.
    """

    gateway: VpcEgressGateway
    vpc: str
    internal: Subnet
    external: Subnet
    link: ExternalLink
    node_labels: Mapping[str, str]
    translated: Sequence[net.Network] = ()
    routed: Sequence[net.Network] = ()
    own_pods_only: bool = False
    left_out: Sequence[str] = ()
    frr: Frr = Frr()

    @property
    def spec(self) -> GatewaySpec:
        return self.gateway.spec

    @property
    def resolved_spec(self) -> GatewaySpec:
        """With the name of the internal Subnet, so that it stays valid whatever becomes of the Vpc's default."""
        return replace(self.spec, internal_subnet=self.internal.metadata.name)

    @property
    def note(self) -> str:
        """What its author should know, though nothing is wrong."""
        own_namespace = {"matchLabels": {"kubernetes.io/metadata.name": self.gateway.metadata.namespace}}
        if self.own_pods_only and any(selector.namespace_selector != own_namespace for selector in self.spec.selectors):
            return f"spec.selectors match only Pods of Namespace {self.gateway.metadata.namespace}, because of tenants: strict"
        return ""

    @property
    def families(self) -> list[int]:
        """The IP versions that it carries."""
        return sorted({block.version for block in self.internal.blocks} & {block.version for block in self.external.blocks})


class Decision(NamedTuple):
    """*setup* is that of the last valid ``spec`` if there are *errors*, and ``None`` if that is not valid either."""

    setup: Setup | None
    errors: Sequence[str]

    @property
    def messages(self) -> Sequence[str]:
        """All that its author has to correct."""
        return self.errors or (self.setup.left_out if self.setup else ())


def decide(gateway: VpcEgressGateway, view: View, cluster: ClusterConfig, *, ignore_others: bool = False) -> Decision:
    """*ignore_others*: as if the Vpc had no other gateway."""
    current = _decide(gateway, view, cluster, ignore_others=ignore_others, is_last_valid=False)
    if not current.errors or (last_valid := gateway.last_valid) is None:
        return current
    fallback = _decide(last_valid, view, cluster, ignore_others=ignore_others, is_last_valid=True)
    waiting = [error for error in fallback.errors if Problem.of(error).level is Level.WAITING and error not in current.errors]
    return Decision(fallback.setup, [*current.errors, *waiting])


def _decide(gateway: VpcEgressGateway, view: View, cluster: ClusterConfig, *, ignore_others: bool, is_last_valid: bool) -> Decision:
    existing, made_by_kube_ovn = deployment_of(gateway, view), is_made_by_kube_ovn(gateway, view)
    errors = [*validate.gateway_errors(gateway), *(() if made_by_kube_ovn else validate.unsupported(gateway.spec))]
    if existing and not belongs_to(existing, gateway):
        errors.append(
            NotYet(
                f"Deployment {gateway.deployment_name} does not belong to this gateway; delete it, or choose another name or spec.prefix"
            )
        )
    if errors:
        return Decision(None, errors)
    try:
        setup = _setup(gateway, view, cluster)
        setup = setup if ignore_others else _without_sources_of_older(setup, view, cluster)
        if not gateway.spec.bgp_conf or made_by_kube_ovn:
            return Decision(setup, ())
        _check_may_announce(gateway.metadata.namespace, view, cluster)
        if is_last_valid and existing and (running := existing.spec.template.metadata.annotations).frr_config:
            return Decision(setup._replace(frr=Frr(running.frr_config, running.vni)), ())  # the error may be in its BgpConf
        return Decision(setup._replace(frr=_frr(setup, view)), ())
    except Invalid as invalid:
        return Decision(None, [invalid.message])


def _check_may_announce(name: str, view: View, cluster: ClusterConfig) -> None:
    namespace = view.get(NAMESPACES, name)
    may_announce = name == cluster.namespace or (namespace and namespace.metadata.annotations.get(ALLOW_ROUTES) == "true")
    if tenants.strict(cluster, view) and not may_announce:
        raise Invalid(
            NotYet(f"spec.bgpConf: its Namespace may not announce routes; the cluster's owner can annotate it with {ALLOW_ROUTES}: 'true'")
        )


def _frr(setup: Setup, view: View) -> Frr:
    gateway, spec = setup.gateway, setup.spec
    if not setup.routed:
        raise Invalid(NotYet("spec.bgpConf: there is nothing to announce; name sources in spec.policies with snat: false"))
    if (bgp := view.get_referenced(BGP_CONFS, spec.bgp_conf, gateway)) is None:
        raise Invalid(NotYet(f"spec.bgpConf: there is no BgpConf {shown(spec.bgp_conf)}; create it or name another"))
    if error := next(validate.bgp_errors(bgp), ""):
        raise Invalid(NotYet(f"spec.bgpConf: BgpConf {spec.bgp_conf}: {error}"))
    if unreachable := next((text for text in bgp.spec.neighbours if net.address(text).version not in setup.families), ""):
        raise Invalid(NotYet(f"spec.bgpConf: the replicas have no address of the IP version of neighbour {unreachable}; name another"))
    if not spec.evpn_conf:
        return frr(bgp.spec, None, setup.routed)
    if (evpn := view.get_referenced(EVPN_CONFS, spec.evpn_conf, gateway)) is None:
        raise Invalid(NotYet(f"spec.evpnConf: there is no EvpnConf {shown(spec.evpn_conf)}; create it or name another"))
    if error := next(validate.evpn_errors(evpn), ""):
        raise Invalid(NotYet(f"spec.evpnConf: EvpnConf {spec.evpn_conf}: {error}"))
    if 4 not in setup.families:
        raise Invalid("spec.evpnConf: its tunnels need IPv4; name Subnets that have it")
    return frr(bgp.spec, evpn.spec, setup.routed)


def _setup(gateway: VpcEgressGateway, view: View, cluster: ClusterConfig) -> Setup:
    spec = gateway.spec
    vpc = spec.vpc or cluster.router
    if why := why_no_pod_config(gateway.metadata.namespace, view, cluster):
        raise Invalid(NotYet(why))
    internal_name = spec.internal_subnet or _default_subnet(gateway, vpc, view, cluster)
    internal = _subnet("spec.internalSubnet", internal_name, gateway, view, cluster)
    external = _subnet("spec.externalSubnet", spec.external_subnet, gateway, view, cluster)
    _check_internal_subnet(internal, vpc, view, cluster)
    _check_external_subnet(external, internal, vpc)
    _check_addresses("spec.internalIPs", spec.internal_ips, internal)
    _check_addresses("spec.externalIPs", spec.external_ips, external)
    if spec.internal_ip_pool:
        _check_pool("spec.internalIPPool", spec.internal_ip_pool, internal.metadata.name, gateway, view, cluster)
    if spec.external_ip_pool:
        _check_pool("spec.externalIPPool", spec.external_ip_pool, external.metadata.name, gateway, view, cluster)
    setup = Setup(gateway, vpc, internal, external, external_link(external, view), member_labels(external, view))
    if not setup.families:
        names = f"{external.metadata.name} and {internal.metadata.name}"
        raise Invalid(f"spec.externalSubnet: Subnets {names} have no IP version in common; name another")
    return _with_sources(setup, view, cluster)


def _check_internal_subnet(internal: Subnet, vpc: str, view: View, cluster: ClusterConfig) -> None:
    name = internal.metadata.name
    if name == cluster.node_switch or not internal.routed_by_vpc or not in_ovn(internal.spec.provider):
        raise Invalid(
            f"spec.internalSubnet: Subnet {name} cannot be the primary network of Pods behind the router of Vpc {vpc}; name another"
        )
    if internal.spec.vpc != vpc:
        raise Invalid(f"spec.internalSubnet: Subnet {name} is in Vpc {internal.spec.vpc}, not in {shown(vpc)}; name one of that Vpc")
    if why := why_no_interface(internal, view, cluster):
        raise Invalid(NotYet(f"spec.internalSubnet: {why}"))


def _check_external_subnet(external: Subnet, internal: Subnet, vpc: str) -> None:
    name = external.metadata.name
    if _any_overlap(internal.blocks, external.blocks):
        raise Invalid(f"spec.externalSubnet: Subnet {name} overlaps the internal Subnet {internal.metadata.name}; name another")
    if in_ovn(external.spec.provider) and external.spec.vpc == vpc and external.routed_by_vpc:
        raise Invalid(f"spec.externalSubnet: Subnet {name} leads back to the router of Vpc {vpc}; name one with a gateway outside")


def _check_addresses(field: str, entries: Sequence[str], subnet: Subnet) -> None:
    """Raises ``Invalid`` unless replicas can have the addresses in *entries*, each ``"v4,v6"``, in *subnet*."""
    name = subnet.metadata.name
    for entry in entries:
        if not all(map(subnet.has_address, entry.split(","))):
            raise Invalid(f"{field}: {entry} is not in Subnet {name} ({subnet.spec.cidr_block}); choose an address of it")
    gateways = set(map(net.address, subnet.spec.gateway.split(",")))
    for entry in entries:
        for address in entry.split(","):
            if net.address(address) in gateways:
                raise Invalid(f"{field}: {address} is the gateway of Subnet {name}; choose another address")


def _default_subnet(gateway: VpcEgressGateway, name: str, view: View, cluster: ClusterConfig) -> str:
    if name == cluster.router:
        return cluster.default_subnet
    if (vpc := view.get_referenced(VPCS, name, gateway)) is None:
        raise Invalid(NotYet(f"spec.vpc: there is no Vpc {shown(name)}; create it or name another"))
    marked = (subnet.metadata.name for subnet in view.select(SUBNETS, "vpc", name) if subnet.spec.default)
    if default := vpc.spec.default_subnet or next(marked, ""):
        return default
    raise Invalid(NotYet(f"spec.internalSubnet: is missing, and Vpc {name} has no defaultSubnet; name a Subnet of the Vpc"))


def _subnet(field: str, name: str, gateway: VpcEgressGateway, view: View, cluster: ClusterConfig) -> Subnet:
    if view.get_referenced(SUBNETS, name, gateway) is None:
        raise Invalid(NotYet(f"{field}: there is no Subnet {shown(name)}; create it or name another"))
    if (subnet := view.applied_subnet(name)) is None or not subnet.spec.gateway:
        raise Invalid(Problem(f"{field}: Subnet {name} has no addresses and gateway yet; see its Events", Level.WAITING))
    if why := tenants.why_not_use(name, gateway.metadata.namespace, view, cluster):
        raise Invalid(NotYet(f"{field}: Subnet {name} {why}"))
    return subnet


def _check_pool(field: str, name: str, subnet: str, gateway: VpcEgressGateway, view: View, cluster: ClusterConfig) -> None:
    if named_pool(name) != name:
        raise Invalid(f"{field}: {shown(name)} is not the name of an IPPool; write addresses into {field.removesuffix('Pool')}s")
    if not view.watches(IP_POOLS):
        raise Invalid(f"{field}: needs the plugin ippool; enable it, or write addresses into {field.removesuffix('Pool')}s")
    if (pool := view.get_referenced(IP_POOLS, name, gateway)) is None:
        raise Invalid(NotYet(f"{field}: there is no IPPool {shown(name)}; create it or name another"))
    if pool.spec.subnet != subnet:
        raise Invalid(f"{field}: IPPool {name} is of Subnet {pool.spec.subnet}, not of {subnet}; name one of that Subnet")
    namespace = gateway.metadata.namespace
    if pool.spec.namespaces and namespace not in pool.spec.namespaces and tenants.strict(cluster, view):
        raise Invalid(NotYet(f"{field}: IPPool {name} is for other Namespaces; its owner can add {namespace} to its spec.namespaces"))


def _with_sources(setup: Setup, view: View, cluster: ClusterConfig) -> Setup:
    """Returns *setup* with the sources of its policies.

    Where users distrust each other, a gateway carries only what its Namespace may speak for: see ``tenancy.py``.
    """
    namespace = setup.gateway.metadata.namespace
    subnets = _subnets_on_router(setup, view)
    limited = tenancy.is_limited(namespace, view, cluster)
    forbidden = _forbidden_subnets(subnets, namespace, view, cluster) if limited else {}
    only_subnets = limited and not tenancy.has_vpc_alone(setup.vpc, namespace, view, cluster)
    subnet_blocks = _blocks_of(subnets, subnets.keys())
    left_out: list[str] = []
    sources_by_snat: dict[bool, list[net.Network]] = {True: [], False: []}
    for index, policy in enumerate(setup.spec.policies):
        field = f"spec.policies[{index}]"
        sources = [net.block_of(text) for text in policy.ip_blocks]
        left_out += _family_problems(field, sources, setup)
        left_out += _missing_subnet_problems(field, policy, subnets, setup.vpc, view)
        sources += _blocks_of(subnets, policy.subnets)
        left_out += _forbidden_subnet_problems(field, sources, subnets, forbidden, cluster)
        sources = [source for source in sources if source.version in setup.families]
        outside = _without(sources, subnet_blocks) if only_subnets else []
        if outside:
            sources = _without(sources, outside)
            left_out.append(_outside_subnets(f"{field}.ipBlocks", outside, setup, view, cluster))
        sources_by_snat[policy.snat] += sources
    excluded = _blocks_of(subnets, [*forbidden, cluster.node_switch])
    routed = _without(sources_by_snat[False], excluded)
    translated = _without(sources_by_snat[True], [*excluded, *routed])
    return setup._replace(translated=translated, routed=routed, own_pods_only=limited, left_out=left_out)


def _subnets_on_router(setup: Setup, view: View) -> dict[str, Subnet]:
    """Returns the applied Subnets on the router of the gateway's Vpc, by name."""
    names = {subnet.metadata.name for subnet in view.select(SUBNETS, "vpc", setup.vpc)}
    # A Subnet whose change of ``spec.vpc`` was refused is still in this Vpc, but not in its index.
    names.add(setup.internal.metadata.name)
    for policy in setup.spec.policies:
        names.update(policy.subnets)
    subnets = {}
    for name in sorted(names):
        subnet = view.applied_subnet(name)
        if subnet and subnet.spec.vpc == setup.vpc and subnet.on_router and in_ovn(subnet.spec.provider):
            subnets[name] = subnet
    return subnets


def _forbidden_subnets(subnets: Mapping[str, Subnet], namespace: str, view: View, cluster: ClusterConfig) -> dict[str, str]:
    """Returns the reason for each of *subnets* that a gateway in *namespace* may not carry, by name."""
    reasons = {}
    for name, subnet in subnets.items():
        if why := tenancy.why_not_carry_subnet(subnet, namespace, view, cluster):
            reasons[name] = why
    return reasons


def _blocks_of(subnets: Mapping[str, Subnet], names: Iterable[str]) -> list[net.Network]:
    """Returns the blocks of those *subnets* that have one of the *names*."""
    blocks: list[net.Network] = []
    for name in names:
        if name in subnets:
            blocks += subnets[name].blocks
    return blocks


def _family_problems(field: str, ip_blocks: Iterable[net.Network], setup: Setup) -> Iterator[str]:
    for block in ip_blocks:
        if block.version not in setup.families:
            yield f"{field}.ipBlocks: {block} is left out: the internal and external Subnet do not both have IPv{block.version}"


def _missing_subnet_problems(field: str, policy: Policy, subnets: Mapping[str, Subnet], vpc: str, view: View) -> Iterator[str]:
    for name in policy.subnets:
        if name in subnets:
            continue
        subnet = view.get(SUBNETS, name)
        if subnet and view.applied_subnet(name) is None and subnet.on_router:
            yield Problem(f"{field}.subnets: Subnet {name} has no addresses yet; see its Events", Level.WAITING)
        else:
            yield NotYet(f"{field}.subnets: the router of Vpc {vpc} has no Subnet {shown(name)}; name one that it has")


def _forbidden_subnet_problems(
    field: str, sources: Sequence[net.Network], subnets: Mapping[str, Subnet], forbidden: Mapping[str, str], cluster: ClusterConfig
) -> Iterator[str]:
    for name, why in forbidden.items():
        if name != cluster.node_switch and _any_overlap(sources, subnets[name].blocks):
            yield NotYet(f"{field}: Subnet {name} is left out: {why}")


def _outside_subnets(field: str, blocks: Sequence[net.Network], setup: Setup, view: View, cluster: ClusterConfig) -> str:
    """The message for *blocks* that are in no Subnet of a shared Vpc, or in one that is not ready yet."""
    for subnet in view.list(SUBNETS):  # a new one is in no Vpc's index until its ``spec.vpc`` is filled in
        name, vpc = subnet.metadata.name, subnet.spec.vpc or cluster.router
        if vpc == setup.vpc and view.applied_subnet(name) is None and not _without(blocks, subnet.blocks):
            return Problem(f"{field}: Subnet {name} has no addresses yet; see its Events", Level.WAITING)
    namespace = setup.gateway.metadata.namespace
    why = f"the Vpc is not for Namespace {namespace} alone; name only Subnets whose spec.namespaces is [{namespace}]"
    return NotYet(f"{field}: addresses outside the Subnets of Vpc {setup.vpc} are left out: {why}")


def _without_sources_of_older(setup: Setup, view: View, cluster: ClusterConfig) -> Setup:
    """*setup* without the sources of older gateways. OVN would choose between their policies at random."""
    names = (setup.vpc, "") if setup.vpc == cluster.router else (setup.vpc,)
    others = {other.full_name: other for name in names for other in view.select(GATEWAYS, "vpc", name)}
    for other in sorted(others.values(), key=older_first):
        if older_first(other) >= older_first(setup.gateway) or other.metadata.deletion_timestamp:
            continue
        ours = (*setup.translated, *setup.routed)
        if not ours or not _first_shared(ours, _named_blocks(other, view)):  # cheaper than ``decide``
            continue
        older = decide(other, view, cluster, ignore_others=True).setup
        if older and older.vpc == setup.vpc and (shared := _first_shared(ours, theirs := (*older.translated, *older.routed))):
            message = f"spec.policies: {shared} is left out: VpcEgressGateway {other.full_name} carries it; remove it from one of them"
            setup = setup._replace(
                translated=_without(setup.translated, theirs),
                routed=_without(setup.routed, theirs),
                left_out=[*setup.left_out, NotYet(message)],
            )
    return setup


def _named_blocks(gateway: VpcEgressGateway, view: View) -> Iterator[net.Network]:
    """The blocks in the policies of its ``spec`` and of its last valid one."""
    for version in filter(None, (gateway, gateway.last_valid)):
        for policy in () if validate.too_many_sources(version.spec) else version.spec.policies:
            yield from (named for name in policy.subnets if (subnet := view.get(SUBNETS, name)) for named in subnet.applied_blocks)
            with suppress(ValueError):
                yield from map(net.block_of, policy.ip_blocks)


def _any_overlap(ours: Sequence[net.Network], theirs: Iterable[net.Network]) -> bool:
    return any(any(map(block.overlaps, ours)) for block in theirs)


def _first_shared(ours: Iterable[net.Network], theirs: Iterable[net.Network]) -> net.Network | None:
    others = _outermost(theirs)
    return next((max(one, other, key=lambda part: part.prefix) for one in ours for other in _overlapping(one, others)), None)


def _without(blocks: Iterable[net.Network], holes: Iterable[net.Network]) -> list[net.Network]:
    """The addresses of *blocks* that are in none of *holes*, as blocks that do not overlap."""
    ordered = _outermost(holes)
    return [piece for whole in _outermost(blocks) for piece in _pieces(whole, _overlapping(whole, ordered))]


def _outermost(blocks: Iterable[net.Network]) -> list[net.Network]:
    """The blocks that no other one contains, sorted."""
    outermost: list[net.Network] = []
    for whole in sorted(blocks, key=attrgetter("version", "first", "prefix")):
        if not outermost or not outermost[-1].covers(whole):
            outermost.append(whole)
    return outermost


def _overlapping(whole: net.Network, outermost: Sequence[net.Network]) -> Sequence[net.Network]:
    start = bisect_left(outermost, (whole.version, whole.first), key=attrgetter("version", "last"))
    return outermost[start : bisect_right(outermost, (whole.version, whole.last), key=attrgetter("version", "first"))]


def _pieces(whole: net.Network, holes: Sequence[net.Network]) -> Iterator[net.Network]:
    if not holes:
        yield whole
    elif not any(hole.covers(whole) for hole in holes):
        middle = (whole.first + whole.last) // 2
        for first, last in ((whole.first, middle), (middle + 1, whole.last)):
            half = net.Network(whole.version, first, last, whole.prefix + 1)
            yield from _pieces(half, [hole for hole in holes if hole.overlaps(half)])
