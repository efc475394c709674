"""Rules with several backends: a RouterLBRule, and a rule whose target is the Vip of SwitchLBRules.

Each becomes SwitchLBRules for the external address, which the plugin ``service`` serves. Their load balancers are attached to the router,
too. A router does not balance what it has just translated, so it cannot send the traffic on to the Vip.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from typing import NamedTuple

from msgspec.structs import replace

from ovnloom.plugins.nat import rows
from ovnloom.plugins.nat.decision import Translation
from ovnloom.plugins.nat.rules import OvnDnatRule, OvnFip, RouterLBRule, kind_of, labels_of
from ovnloom.plugins.nat.switch_lb_rules import SWITCH_LB_RULES, SwitchLbRuleSpec
from ovnloom.sdk import SUBNETS, ClusterConfig, Contribution, Key, ManagedObject, MapEntries, RowKey, SetElement, View
from ovnloom.sdk.names import ANNOTATION, LOGICAL_ROUTER, LONGEST_NAME, truncate_with_hash

HEALTH_CHECK = ANNOTATION + "service_health_check"  # "false": backends get no health checks


class Balancer(NamedTuple):
    """A SwitchLBRule to be created. *annotations* are those of the object that *spec* was copied from."""

    name: str
    spec: SwitchLbRuleSpec
    annotations: Mapping[str, str]

    @property
    def rows(self) -> dict[str, RowKey]:
        """By protocol, the ``Load_Balancer`` that the plugin service makes of it."""
        protocols = (port.protocol.lower() for port in self.spec.ports)
        return {protocol: RowKey("Load_Balancer", f"switch-lb-rule:{self.name}:{protocol}") for protocol in protocols}


def balancers_of(translation: Translation) -> Sequence[Balancer]:
    """Empty for a rule with one target."""
    rule = translation.rule
    vip = ",".join(external_ip for external_ip, _ in translation.pairs)
    if isinstance(rule, RouterLBRule):
        own = rule.spec
        spec = SwitchLbRuleSpec(vip, own.namespace, own.selector, own.endpoints, own.session_affinity, own.ports)
        return [Balancer(rule.switch_rule_name, spec, rule.metadata.annotations)]
    balancers = []
    for source in translation.target.switch_rules:
        ports = source.spec.ports
        if isinstance(rule, OvnDnatRule):
            ports = tuple(replace(port, port=int(rule.spec.external_port)) for port in ports if rule.forwards_to(port))
        prefix = "ofip" if isinstance(rule, OvnFip) else "odnat"
        name = truncate_with_hash(f"{prefix}-{rule.metadata.name}.{source.metadata.name}", LONGEST_NAME)
        balancers.append(Balancer(name, replace(source.spec, vip=vip, ports=ports), source.metadata.annotations))
    return balancers


def contributions(balancer: Balancer, translation: Translation, view: View) -> Iterator[Contribution]:
    yield ManagedObject(Key(SWITCH_LB_RULES.resource, "", balancer.name), _switch_rule(balancer, translation))
    if view.get(SWITCH_LB_RULES, balancer.name):  # earlier, the router's row and the SwitchLBRule would wait for each other
        for protocol, key in balancer.rows.items():
            yield SetElement(RowKey("Logical_Router", translation.vpc), "load_balancer", key)
            if protocol != "udp":  # which has it anyway
                yield MapEntries(key, "options", rows.FLUSH)


def current_sockets(translation: Translation, view: View) -> Iterator[tuple[str, str, str, int]]:
    """Where its load balancers lead now: the external socket and the protocol, with the address and port of a backend."""
    for balancer in balancers_of(translation):
        for protocol, key in balancer.rows.items():
            for front, listed in view.map_entries(key, "vips").items():
                for address, _, port in (socket.rpartition(":") for socket in listed.split(",") if socket):
                    yield front, protocol, address.strip("[]"), int(port)


def current_backends(translation: Translation, view: View) -> Sequence[str]:
    """The addresses that its load balancers lead to now."""
    return sorted({address for _, _, address, _ in current_sockets(translation, view)})


def backends(balancer: Balancer, vpc: str, view: View, cluster: ClusterConfig) -> dict[int, str]:
    """For each family, the addresses of the backends for an OVN match."""
    spec = balancer.spec
    if spec.endpoints:
        by_family = {family: [address for address in spec.endpoints if (":" in address) == (family == 6)] for family in (4, 6)}
        return {family: f"{{{', '.join(addresses)}}}" for family, addresses in by_family.items() if addresses}
    subnets = view.select(SUBNETS, "vpc", vpc) if vpc != cluster.router else ()
    overlapping = max((view.overlapping_vpc(subnet.metadata.name) for subnet in subnets), default=None)  # empty: a Subnet is not applied
    name = view.address_set(namespace=spec.namespace or "default", pods={"matchLabels": labels_of(spec.selector)}, vpc=overlapping)
    return {4: f"${name}_v4", 6: f"${name}_v6"}


def _switch_rule(balancer: Balancer, translation: Translation) -> Mapping[str, object]:
    kind, meta, spec = kind_of(translation.rule), translation.rule.metadata, balancer.spec
    owner = {"apiVersion": kind.api_version, "kind": kind.kind, "name": meta.name, "uid": meta.uid}
    copied = {HEALTH_CHECK: balancer.annotations[HEALTH_CHECK]} if HEALTH_CHECK in balancer.annotations else {}
    ports = [{"name": p.name, "protocol": p.protocol.upper(), "port": p.port, "targetPort": p.target_port or p.port} for p in spec.ports]
    return {
        "apiVersion": SWITCH_LB_RULES.api_version,
        "kind": SWITCH_LB_RULES.kind,
        "metadata": {"name": balancer.name, "annotations": {LOGICAL_ROUTER: translation.vpc, **copied}, "ownerReferences": [owner]},
        "spec": {
            "vip": spec.vip,
            "namespace": spec.namespace,
            "selector": list(spec.selector),
            "endpoints": list(spec.endpoints),
            "sessionAffinity": spec.session_affinity,
            "ports": ports,
        },
    }
