"""IptablesEIPs: their validation, their addresses, and their gateway."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.natgateway import qos
from ovnloom.plugins.natgateway.gateways import applied_spec
from ovnloom.plugins.natgateway.model import EIPS, GATEWAYS, IptablesEIP, VpcNatGateway
from ovnloom.plugins.natgateway.rules import RULES, kind_and_name
from ovnloom.sdk import (
    SUBNETS,
    AddressLease,
    AddressRequest,
    NotYet,
    View,
    Warn,
    field_errors,
    net,
    non_blocking,
    shown,
    with_recorded_addresses,
)
from ovnloom.sdk.names import NO_ATTACHMENT


def subnet_of(eip: IptablesEIP, view: View) -> str:
    """The name of its external Subnet; empty if it names neither one nor an existing gateway."""
    gateway = None if eip.spec.external_subnet else view.get(GATEWAYS, eip.spec.nat_gw_dp)
    return _external_subnet(gateway) if gateway else eip.spec.external_subnet


def namespace_of(eip: IptablesEIP, view: View) -> str:
    """The Namespace of the Pods of the gateway that *eip* names; empty unless that gateway has ``spec.namespace``."""
    gateway = view.get(GATEWAYS, eip.spec.nat_gw_dp)
    spec = applied_spec(gateway) if gateway and gateway.spec.namespace else None
    return spec.namespace if spec else ""


def _external_subnet(gateway: VpcNatGateway) -> str:
    return (applied_spec(gateway) or gateway.spec).external_subnet


def problems(eip: IptablesEIP, view: View) -> Iterator[str]:
    """An EIP that is on no gateway still gets its address."""
    if errors := list(_errors(eip, view)):
        yield from errors
        return
    if misplaced := why_not_on_gateway(eip, subnet_of(eip, view), view):
        view.require_fresh(GATEWAYS, eip)
        yield non_blocking(misplaced)
    yield from (Warn(text, reason="NoEffect") for text in _warnings(eip, view))
    yield from qos.binding_problems(eip, view)


def _errors(eip: IptablesEIP, view: View) -> Iterator[str]:
    if errors := list(field_errors(EIPS, eip)):
        yield from errors
    elif not (name := subnet_of(eip, view)):
        view.require_fresh(GATEWAYS, eip)
        yield why_not_on_gateway(eip, "", view)
    elif (subnet := view.get_referenced(SUBNETS, name, eip)) is None:
        yield NotYet(f"spec.externalSubnet: there is no Subnet {shown(name)}; create it or name another")
    else:
        subnet = view.applied_subnet(name) or subnet
        for field, text in (("v4ip", eip.spec.v4ip), ("v6ip", eip.spec.v6ip)):
            if text and not any(block.contains(net.address(text)) for block in subnet.blocks):
                yield f"spec.{field}: {text} is not in {subnet.spec.cidr_block} of Subnet {name}; choose an address inside it"


def _warnings(eip: IptablesEIP, view: View) -> Iterator[str]:
    gateway = view.get(GATEWAYS, eip.spec.nat_gw_dp)
    spec = applied_spec(gateway) if gateway else None
    if spec and eip.spec.namespace not in ("", spec.namespace):
        yield f"spec.namespace: has no effect; the Pods of gateway {eip.spec.nat_gw_dp} are in Namespace {spec.namespace}"
    if eip.spec.mac_address and not eip.status.ip:  # Kube-OVN wrote one into each
        yield "spec.macAddress: has no effect; an EIP has the MAC address of the gateway's active Pod"


def why_not_on_gateway(eip: IptablesEIP, subnet: str, view: View) -> str:
    """Why the gateway that *eip* names cannot have an address of *subnet*; empty if it can."""
    name, gateway = eip.spec.nat_gw_dp, view.get(GATEWAYS, eip.spec.nat_gw_dp)
    if gateway is None:
        return NotYet(f"spec.natGwDp: there is no VpcNatGateway {shown(name)}; create it or name another")
    if (external := _external_subnet(gateway)) != subnet:
        return NotYet(f"spec.externalSubnet: gateway {name} is in Subnet {external}, not in {subnet}; name that one, or another gateway")
    return ""


def gateway_for(eip: IptablesEIP, subnet: str, view: View, *, refused: bool = False) -> str:
    """The gateway that *eip* names, or else its current one; empty if neither is connected to *subnet*.

    If its ``spec`` was *refused*, the current one comes first.
    """
    names = (eip.gateway, eip.spec.nat_gw_dp) if refused else (eip.spec.nat_gw_dp, eip.gateway)
    for name in filter(None, names):
        if (gateway := view.get(GATEWAYS, name)) and _external_subnet(gateway) == subnet:
            return name
    return ""


def request(eip: IptablesEIP, view: View) -> AddressRequest:
    """An address that Kube-OVN gave has no IP object. It is in ``status``, and counts as recorded."""
    taken_over = bool(eip.requested) and eip.status.ip == eip.requested[0] and not eip.status.conditions
    subnet = subnet_of(eip, view)
    applied = view.applied_subnet(subnet)
    families = tuple(block.version for block in applied.blocks) if applied and taken_over else ()
    wanted = AddressRequest(
        eip.port, (subnet,), eip.requested, field="spec.v4ip, spec.v6ip", recorded=taken_over, families=families, provider=NO_ATTACHMENT
    )
    return with_recorded_addresses(wanted, eip, view)


def lease_of(eip: IptablesEIP, view: View) -> AddressLease | None:
    lease = view.lease(eip.port)
    return lease if lease and lease.uid == eip.metadata.uid else None


def rules_using(eip: IptablesEIP, view: View) -> dict[str, str]:
    """For each kind of rule that is in effect with *eip*: its word in ``status.nat``, and one of these rules."""
    rules = {word: next(view.scan(kind, "eip", eip.metadata.name), None) for word, kind in RULES.items()}
    return {word: kind_and_name(rule) for word, rule in rules.items() if rule}


def in_use_message(eip: IptablesEIP, view: View) -> str:
    """What keeps *eip* from being deleted; empty if nothing does."""
    rules = ", ".join(rules_using(eip, view).values())
    return f"IptablesEIP {eip.metadata.name} is used by {rules}; it stays until all its rules are deleted" if rules else ""
