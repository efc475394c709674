"""A rule that is in effect -> its rows on the router of its Vpc."""

from __future__ import annotations

from collections.abc import Container, Iterator

from ovnloom.plugins.nat.decision import Translation
from ovnloom.plugins.nat.rules import OvnDnatRule
from ovnloom.sdk import Contribution, Row, RowKey, SetElement, Value
from ovnloom.sdk.names import HAIRPIN_IPS
from ovnloom.sdk.routes import untracked_at_localnet

# Without it, connections keep going to a former target, whose replies the router no longer translates.
FLUSH = {"ct_flush": "true"}


def fip_rows(translation: Translation, port: str, mac: str) -> Iterator[Row]:
    """With a *mac*, the node of *port* translates and announces the address. Otherwise the gateway node of the Vpc does."""
    for external_ip, internal_ip in translation.pairs:
        columns: dict[str, Value] = {"type": "dnat_and_snat", "external_ip": external_ip, "logical_ip": internal_ip}
        columns |= {"logical_port": port} if port else {}
        columns |= {"external_mac": mac} if mac else {}
        yield _nat(translation.vpc, {**columns, "options": {"stateless": "true" if mac else "false"}})
    if mac:
        yield from untracked_at_localnet(translation.external.subnet, mac)


def snat_rows(translation: Translation, with_fip: Container[str]) -> Iterator[Row]:
    """*with_fip*: addresses that have an OvnFip in the same external Subnet. OVN would not know which of the two rows to apply."""
    for external_ip, internal_ip in translation.pairs:
        if internal_ip not in with_fip:
            yield _nat(translation.vpc, {"type": "snat", "external_ip": external_ip, "logical_ip": internal_ip})


def dnat_rows(rule: OvnDnatRule, translation: Translation, *, also_on_switches: bool) -> Iterator[Contribution]:
    """*also_on_switches*: the switches of the Vpc get the load balancer too, because the router translates only external traffic."""
    key = RowKey("Load_Balancer", rule.metadata.name)
    vips = {
        f"{_bracketed(external_ip)}:{int(rule.spec.external_port)}": f"{_bracketed(internal_ip)}:{int(rule.spec.internal_port)}"
        for external_ip, internal_ip in translation.pairs
    }
    options = {"hairpin_snat_ip": " ".join(HAIRPIN_IPS.values()), **FLUSH}
    yield Row(key.table, {"name": key.key, "protocol": rule.protocol, "vips": vips, "options": options})
    yield SetElement(RowKey("Logical_Router", translation.vpc), "load_balancer", key)
    if also_on_switches:
        yield SetElement(RowKey("Load_Balancer_Group", f"cluster-{translation.vpc}"), "load_balancer", key)


def _nat(router: str, columns: dict[str, Value]) -> Row:
    return Row("NAT", columns, RowKey("Logical_Router", router).column("nat"))


def _bracketed(address: str) -> str:
    return f"[{address}]" if ":" in address else address
