"""A rule that is in effect -> its rows on the router and the switches of its Vpc."""

from __future__ import annotations

from collections.abc import Container, Iterator

from ovnloom.plugins.nat.decision import Translation
from ovnloom.plugins.nat.rules import OvnDnatRule
from ovnloom.sdk import SUBNETS, ClusterConfig, Contribution, Row, RowKey, SetElement, Subnet, Value, View
from ovnloom.sdk.forwarded import balancer_group
from ovnloom.sdk.names import HAIRPIN_IPS, in_ovn
from ovnloom.sdk.routes import untracked_at_localnet

# Without it, connections keep going to a former target, whose replies the router no longer translates.
FLUSH = {"ct_flush": "true"}
_OPTIONS = {"hairpin_snat_ip": " ".join(HAIRPIN_IPS.values()), **FLUSH}


def fip_rows(translation: Translation, port: str, mac: str, view: View) -> Iterator[Row]:
    """With a *mac*, the node of *port* translates and announces the address. Otherwise the gateway node of the Vpc does."""
    for external_ip, internal_ip in translation.pairs:
        columns: dict[str, Value] = {"type": "dnat_and_snat", "external_ip": external_ip, "logical_ip": internal_ip}
        columns |= {"logical_port": port} if port else {}
        columns |= {"external_mac": mac} if mac else {}
        yield _nat(translation, {**columns, "options": {"stateless": "true" if mac else "false"}}, view)
    if mac:
        yield from untracked_at_localnet(translation.external.subnet, mac)


def snat_rows(translation: Translation, with_fip: Container[str], view: View) -> Iterator[Row]:
    """*with_fip*: addresses that have an OvnFip in the same external Subnet. OVN would not know which of the two rows to apply."""
    for external_ip, internal_ip in translation.pairs:
        if internal_ip not in with_fip:
            yield _nat(translation, {"type": "snat", "external_ip": external_ip, "logical_ip": internal_ip}, view)


def dnat_rows(rule: OvnDnatRule, translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """The switches of the Vpc get the load balancer too, because the router translates only external traffic."""
    vips = {
        f"{_bracketed(external_ip)}:{int(rule.spec.external_port)}": f"{_bracketed(internal_ip)}:{int(rule.spec.internal_port)}"
        for external_ip, internal_ip in translation.pairs
    }
    balancer = Row("Load_Balancer", {"name": rule.metadata.name, "protocol": rule.protocol, "vips": vips, "options": _OPTIONS})
    yield balancer
    yield SetElement(RowKey("Logical_Router", translation.vpc), "load_balancer", balancer.key)
    yield from _on_switches(balancer.key, translation.vpc, view, cluster)


def fip_for_pods(translation: Translation, view: View, cluster: ClusterConfig) -> Iterator[Contribution]:
    """In the default Vpc, a Pod's own switch translates the address of an OvnFip.

    At egress the client would get the address of its node. That gets no reply, and passes the policies of the node's Pods.
    """
    if translation.vpc == cluster.router:
        name = f"ovn-fip:{translation.rule.metadata.name}"
        balancer = Row("Load_Balancer", {"name": name, "vips": dict(translation.pairs), "options": _OPTIONS})
        yield balancer
        yield from _on_switches(balancer.key, translation.vpc, view, cluster)


def _on_switches(balancer: RowKey, vpc: str, view: View, cluster: ClusterConfig) -> Iterator[SetElement]:
    if any(_has_load_balancers(subnet, cluster) for subnet in view.scan(SUBNETS, "vpc", vpc)):  # else there is no group
        yield SetElement(balancer_group(vpc, view, routed=True), "load_balancer", balancer)


def _has_load_balancers(subnet: Subnet, cluster: ClusterConfig) -> bool:
    """Whether Services are load-balanced on its switch."""
    return subnet.metadata.name != cluster.node_switch and in_ovn(subnet.spec.provider) and subnet.spec.enable_lb is not False


def _nat(translation: Translation, columns: dict[str, Value], view: View) -> Row:
    """OVN finds the port of a rule by its external address. One from a routed pool is in the network of none."""
    if translation.external.pool:
        port, _ = view.vpc_ports(translation.vpc, translation.external.subnet_name)
        columns = {**columns, "gateway_port": RowKey("Logical_Router_Port", port)}
    return Row("NAT", columns, RowKey("Logical_Router", translation.vpc).column("nat"))


def _bracketed(address: str) -> str:
    return f"[{address}]" if ":" in address else address
