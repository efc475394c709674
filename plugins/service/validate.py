"""What is wrong with a SwitchLBRule by itself: a message for each error, with the field and the fix. Pure."""

from __future__ import annotations

import re
from collections.abc import Iterator

from ovnloom.plugins.service.model import MAX_VIPS, SWITCH_LB_RULES, Service, SwitchLbRule
from ovnloom.sdk import field_errors, shown
from ovnloom.sdk.net import is_address

_NAMESPACE = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")


def too_large(service: Service) -> Iterator[str]:
    """Counted before anything is made of it."""
    spec = service.spec
    addresses = len(spec.cluster_ips) + len(spec.external_ips) + len(service.status.load_balancer.ingress)
    return MAX_VIPS.exceeded_by(len(spec.ports) * max(1, addresses))


def problems(rule: SwitchLbRule) -> Iterator[str]:
    return field_errors(SWITCH_LB_RULES, rule, _beside_others(rule))


def _beside_others(rule: SwitchLbRule) -> Iterator[str]:
    """Errors that show only when several fields, or all entries of a list, are looked at."""
    spec, parts = rule.spec, rule.spec.vip.split(",")
    if not all(map(is_address, parts)) or len(parts) > 2 or len({a.version for a in rule.addresses}) < len(parts):
        yield f"spec.vip: {shown(spec.vip)} is not an address, nor an IPv4 and an IPv6 one with a comma between; write it like 10.0.0.5"
    if not _NAMESPACE.fullmatch(rule.service[0]):
        yield f"spec.namespace: {shown(spec.namespace)} is not the name of a Namespace"
    if not spec.endpoints and not spec.selector:
        yield "spec.selector: neither this nor spec.endpoints says who answers; fill in one of them"
    seen = set()
    for index, port in enumerate(spec.ports):
        if isinstance(port.target_port, str):
            yield f"spec.ports[{index}].targetPort: {shown(port.target_port)} is not a number; choose 1 to 65535"
        if (port.port, port.protocol) in seen:
            yield f"spec.ports[{index}].port: {port.port}/{port.protocol[:40]} is there twice; keep one"
        seen.add((port.port, port.protocol))
