"""The ``status`` of a tenant's objects. It repeats what is wrong with those that were made for them, which tenants cannot read."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Any

from ovnloom.plugins.selfservice.model import (
    NETWORK,
    OVN_EIPS,
    OVN_FIPS,
    OVN_SNAT_RULES,
    PublicAddress,
    TenantNetwork,
    name_of_address,
    names_of,
)
from ovnloom.plugins.selfservice.objects import lease_of, target_port
from ovnloom.plugins.selfservice.peers import peers_of
from ovnloom.plugins.selfservice.validate import network_of
from ovnloom.sdk import SUBNETS, VPCS, Invalid, Kind, Level, Problem, View, Warn, net

PENDING = "Pending"  # a reason of the condition


def of_network(network: TenantNetwork, view: View, *, has_egress: bool) -> Mapping[str, object]:
    names, peers = names_of(network.metadata.namespace, network.metadata.name), peers_of(network, view)
    parts: list[tuple[Kind[Any], str]] = [(VPCS, names.vpc), (SUBNETS, names.subnet)]
    parts += [(OVN_EIPS, names.egress), (OVN_SNAT_RULES, names.egress)] if has_egress else []
    if network.metadata.deletion_timestamp:
        problems = [Problem("is being deleted, and stays until its Pods and virtual machines are gone", reason="InUse")]
    else:
        problems = [*_first_failure(parts, view), *map(Warn, peers.refusals)]
    return {
        "vpc": names.vpc if view.get(VPCS, names.vpc) else "",
        "egressAddresses": _working_addresses(names.egress, network, view),
        "peers": [peer.network.reference for peer in peers.connected],
        "conditions": problems,
    }


def of_address(address: PublicAddress, view: View) -> Mapping[str, object]:
    name = name_of_address(address)
    try:
        network = network_of(address, view)
    except Invalid:  # core reports it
        return {}
    problems = list(_missing_target(address, network.metadata.name, view))
    problems = problems or list(_first_failure([(OVN_EIPS, name), (OVN_FIPS, name)], view))
    return {"addresses": _working_addresses(name, network, view), "conditions": problems}


def _working_addresses(eip: str, network: TenantNetwork, view: View) -> str:
    """Returns the addresses of *eip* in the families of *network*. An OvnEip has one of each family of its pool."""
    lease, subnet = lease_of(eip, view), view.applied_subnet(names_of(network.metadata.namespace, network.metadata.name).subnet)
    if lease is None or subnet is None:
        return ""
    families = {block.version for block in subnet.blocks}
    return ",".join(address for address in lease.addresses if net.address(address).version in families)


def _missing_target(address: PublicAddress, network: str, view: View) -> Iterator[Problem]:
    spec, lease = address.spec, view.lease(target_port(address))
    target = f"spec.pod: Pod {spec.pod}" if spec.pod else f"spec.virtualMachine: VirtualMachine {spec.virtual_machine}"
    if lease is None:
        yield Problem(f"{target} does not exist or has not started; the address works when it runs", Level.WAITING, reason="NoTarget")
    elif lease.subnet != names_of(address.metadata.namespace, network).subnet:
        fix = f"create its Pod again with the annotation {NETWORK}: {network}"
        yield Problem(f"{target} is not in TenantNetwork {network}; {fix}", Level.WAITING, reason="NoTarget")


def _first_failure(parts: Iterable[tuple[Kind[Any], str]], view: View) -> Iterator[Problem]:
    """Yields why the first of *parts* that is not ready is not, since later ones depend on it. Otherwise yields their warnings."""
    warnings = []
    for kind, name in parts:
        condition = view.ready_condition(kind, name)
        if condition is None:
            yield Problem(f"its {kind.kind} is being set up", Level.WAITING, reason=PENDING)
            return
        is_ready, message = condition
        if not is_ready:
            yield Problem(f"its {kind.kind} {name} is not ready: {message}", Level.WAITING, reason=f"{kind.kind}NotReady")
            return
        warnings += [Warn(f"its {kind.kind}: {message}")] if message else []
    yield from warnings
