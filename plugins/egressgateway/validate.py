"""What is wrong with an object regardless of others."""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from ovnloom.plugins.egressgateway import model
from ovnloom.plugins.egressgateway.model import BGP_CONFS, EVPN_CONFS, GATEWAYS, BgpConf, EvpnConf, GatewaySpec, VpcEgressGateway
from ovnloom.sdk import Invalid, field_errors, net, register_limit, selectors, shown
from ovnloom.sdk.workloads import pod_field_errors

SOURCE_LIMIT = register_limit("VpcEgressGateway", "spec.policies", "ipBlocks and subnets", 1000)
MIN_RATE, MAX_RATE = 8_000, 10**12  # bit/s
MIN_BFD_INTERVAL = 50  # ms. ovn-controller handles each packet itself, on a node that others use too
MAX_BGP_TIMER = 65535  # s


def too_many_sources(spec: GatewaySpec) -> list[str]:
    return list(SOURCE_LIMIT.exceeded_by(sum(len(policy.ip_blocks) + len(policy.subnets) for policy in spec.policies)))


def gateway_errors(gateway: VpcEgressGateway) -> Iterator[str]:
    if too_many := too_many_sources(gateway.spec):
        yield from too_many
    else:
        yield from field_errors(GATEWAYS, gateway, _spec_errors(gateway.spec))


def _spec_errors(spec: GatewaySpec) -> Iterator[str]:
    if not spec.policies and not spec.selectors:
        yield model.NO_SOURCES
    yield from pod_field_errors(tolerations=spec.tolerations)
    for index, policy in enumerate(spec.policies):
        if not policy.ip_blocks and not policy.subnets:
            yield f"spec.policies[{index}]: has no sources; give it ipBlocks or subnets"
    for index, selector in enumerate(spec.selectors):
        for field, labels in (("namespaceSelector", selector.namespace_selector), ("podSelector", selector.pod_selector)):
            try:
                selectors.check(labels or {})
            except Invalid as invalid:
                yield f"spec.selectors[{index}].{field}: {invalid}"
    for side, addresses, pool in (
        ("internal", spec.internal_ips, spec.internal_ip_pool),
        ("external", spec.external_ips, spec.external_ip_pool),
    ):
        if addresses and pool:
            yield model.ADDRESSES_AND_POOL.format(side=side)
        if 0 < len(set(addresses)) < spec.replicas:
            yield model.TOO_FEW_ADDRESSES.format(side=side)
    for field, rate in (("ingress", spec.bandwidth.ingress), ("egress", spec.bandwidth.egress)):
        try:
            is_valid = (bits := model.bits_per_second(rate)) == 0 or MIN_RATE <= bits <= MAX_RATE
        except ValueError:
            is_valid = False
        if not is_valid:
            yield f"spec.bandwidth.{field}: {shown(str(rate))} is not a rate from 0.008M to 1000G; write it like 100 (Mbit/s) or 1Gi"
    if spec.evpn_conf and not spec.bgp_conf:
        yield "spec.evpnConf: needs BGP; set spec.bgpConf, too"


def unsupported(spec: GatewaySpec) -> Iterator[str]:
    """What works only with a Deployment that Kube-OVN made."""
    for field in _enabled(spec.observability, "spec.observability"):
        yield f"{field}: is not supported: replicas have no metrics or logs of their own; leave it out"
    for field, interval in (("minRX", spec.bfd.min_rx), ("minTX", spec.bfd.min_tx)):
        if spec.bfd.enabled and interval < MIN_BFD_INTERVAL:
            yield f"spec.bfd.{field}: {interval} ms is too short; choose {MIN_BFD_INTERVAL} or more"
    if spec.bgp_conf and spec.image:
        yield "spec.image: replicas that speak BGP need ovnloom's image; leave it out"
    if spec.evpn_conf and (spec.selectors or any(policy.snat for policy in spec.policies)):
        yield "spec.evpnConf: replicas have no address in the EVPN for SNAT; use only spec.policies with snat: false"


def _enabled(section: Mapping[str, object], path: str, depth: int = 4) -> Iterator[str]:
    """The paths of the enabled sections, at most *depth* levels down."""
    for key, value in section.items():
        if key == "enabled" and value is True:
            yield path
        elif isinstance(value, Mapping) and depth:
            yield from _enabled(value, f"{path}.{key}", depth - 1)


def bgp_errors(conf: BgpConf) -> Iterator[str]:
    spec = conf.spec
    if errors := list(field_errors(BGP_CONFS, conf)):
        yield from errors
        return
    if not re.fullmatch(r"[!-~]{0,80}", spec.password) or "?" in spec.password:
        yield "spec.password: use at most 80 ASCII characters, without spaces or '?'"
    for field, duration, least, most in (
        ("holdTime", spec.hold_time, 3, MAX_BGP_TIMER),
        ("keepaliveTime", spec.keepalive_time, 1, max(spec.hold_seconds - 1, 1)),
        ("connectTime", spec.connect_time, 1, MAX_BGP_TIMER),
    ):
        if duration and model.seconds(duration) and not least <= model.seconds(duration) <= most:
            yield f"spec.{field}: {duration} is out of range; choose {least}s to {most}s"
    for neighbour in spec.neighbours:
        if special := net.special(net.block_of(neighbour)):
            yield f"spec.neighbours: {neighbour} is {special}; name the address of a router"


def evpn_errors(conf: EvpnConf) -> Iterator[str]:
    return field_errors(EVPN_CONFS, conf)
