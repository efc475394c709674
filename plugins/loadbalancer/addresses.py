"""Which addresses a Service requests. If it cannot have them, it keeps those that its IP object records."""

from __future__ import annotations

from collections.abc import Sequence
from typing import NamedTuple

from ovnloom.plugins.loadbalancer.model import ATTACHMENT_PROVIDER, SERVICES, Service
from ovnloom.sdk import (
    IPS,
    SUBNETS,
    AddressRequest,
    ClusterConfig,
    Invalid,
    Ip,
    Key,
    NotYet,
    Subnet,
    View,
    bgp,
    net,
    readable,
    shown,
    tenants,
    with_restored_addresses,
)
from ovnloom.sdk.names import (
    EXTERNAL_SUBNET,
    LOAD_BALANCER_CLASS,
    LOAD_BALANCER_IPS,
    LOGICAL_SWITCH,
    NO_ATTACHMENT,
    OWNER_UID,
    annotation_for,
    in_ovn,
)

EXTERNAL_SUBNET_HINT = "a Subnet with a Vlan and an external gateway"
MAX_SWAP_CHAIN = 16  # Services that each ask for the address of the next


class ChosenRequest(NamedTuple):
    """The request for core, and the error that keeps the Service from getting what its author wrote."""

    request: AddressRequest | None
    error: Invalid | None = None


class SubnetNotReady(Invalid):
    """The Subnet *name* is new or invalid."""

    def __init__(self, name: str, field: str) -> None:
        super().__init__(f"{field}: Subnet {name} is not ready yet; check its conditions", reason="SubnetNotReady")
        self.subnet = Key(SUBNETS.resource, "", name)


def choose_request(service: Service, view: View, cluster: ClusterConfig) -> ChosenRequest:
    """Requests what the author wrote. If that fails, it requests the addresses that the Service already has."""
    ip = ip_object_of(service, view)
    try:
        return ChosenRequest(_request_from_spec(service, ip, view, cluster))
    except Invalid as refusal:
        if ip is None:
            return ChosenRequest(None, refusal)
        try:
            subnet = _usable_subnet(ip.spec.subnet, "", service, view, cluster)
            return ChosenRequest(_request(service, subnet, (), "", ip, view), refusal)
        except Invalid:
            return ChosenRequest(None, refusal)


def ip_object_of(service: Service, view: View) -> Ip | None:
    """The IP object with the addresses of *service*."""
    ip = view.get(IPS, service.lease_name)
    return ip if ip and ip.metadata.annotations.get(OWNER_UID) == service.metadata.uid else None


def _request_from_spec(service: Service, ip: Ip | None, view: View, cluster: ClusterConfig) -> AddressRequest:
    """The request for what the author wrote. Raises ``Invalid``."""
    name, field = _subnet_name(service, view, cluster)
    subnet = _usable_subnet(name, field, service, view, cluster)
    if ip is None or ip.spec.subnet != name:
        if subnet.metadata.deletion_timestamp:
            raise Invalid(f"{field}: Subnet {name} is being deleted; name another")
        if view.applied_subnet(name) is None:
            raise SubnetNotReady(name, field)
        if ip is None and not service.spec.load_balancer_class:
            _require_no_foreign_address(service, subnet)
    requested, field = _requested_addresses(service)
    if ip is None:
        request = AddressRequest(service.lease_name, (name,), tuple(requested), field=field, families=service.families)
        restored = with_restored_addresses(request, service, view)
        requested, field = restored.addresses, restored.field
    for address in requested:
        if _family(address) not in service.families:
            raise Invalid(
                f"{field}: {address} is IPv{_family(address)}, which is not in spec.ipFamilies; name an address of the other family"
            )
        if reason := _why_unavailable(address, subnet, service, ip, view):
            message = f"{field}: {address} {reason}; choose another address of Subnet {name}, or leave it out for a free one"
            raise Invalid(message, reason="AddressConflict")
    return _request(service, subnet, requested, field, ip, view)


def _subnet_name(service: Service, view: View, cluster: ClusterConfig) -> tuple[str, str]:
    """The name of the external Subnet, and the field that chooses it, for messages."""
    annotations = service.metadata.annotations
    provider = annotations.get(ATTACHMENT_PROVIDER, "").strip()
    provider_keys = [annotation_for(provider, LOGICAL_SWITCH)] if provider else service.subnet_annotations
    for key in (EXTERNAL_SUBNET, *provider_keys):
        if name := annotations.get(key, "").strip():
            return name, f"annotation {key}"
    if not provider:
        return cluster.external_subnet, f"annotation {EXTERNAL_SUBNET} is not set"
    field = f"annotation {ATTACHMENT_PROVIDER}"
    subnets = [subnet for spelling in (f"{provider}.ovn", provider) for subnet in view.select(SUBNETS, "provider", spelling)]
    if not subnets:
        raise Invalid(
            NotYet(
                f"{field}: no Subnet has the provider {shown(provider)}; name {EXTERNAL_SUBNET_HINT} in the annotation {EXTERNAL_SUBNET}"
            )
        )
    requested, _ = _requested_addresses(service)
    matching = (subnet for subnet in subnets if all(_contains(subnet, address) for address in requested))
    return next(matching, subnets[0]).metadata.name, field


def _usable_subnet(name: str, field: str, service: Service, view: View, cluster: ClusterConfig) -> Subnet:
    """The Subnet *name*. Raises ``Invalid`` if *service* cannot have an address there."""
    subnet = view.applied_subnet(name) or view.get(SUBNETS, name)
    if subnet is None:
        raise Invalid(NotYet(f"{field}: there is no Subnet {shown(name)}; create it, or name {EXTERNAL_SUBNET_HINT}"))
    spec = subnet.spec
    if bgp.is_routed_pool(subnet):
        if view.applied_subnet(name) and (reason := bgp.why_pool_is_unusable(subnet, view)):
            raise Invalid(NotYet(f"{field}: {reason}"))
    elif not in_ovn(spec.provider):
        raise Invalid(
            f"{field}: Subnet {name} is for interfaces of another CNI plugin, such as macvlan (spec.provider: {spec.provider}), and OVN is "
            "not in that network; create a ProviderNetwork and a Vlan for it, recreate the Subnet with spec.vlan and without "
            f"spec.provider, then name it in the annotation {EXTERNAL_SUBNET}"
        )
    elif subnet.routed_by_vpc:
        raise Invalid(f"{field}: Subnet {name} is internal to Vpc {spec.vpc or cluster.router}; name {EXTERNAL_SUBNET_HINT}")
    if refusal := tenants.why_not_use(name, service.metadata.namespace, view, cluster):
        raise Invalid(NotYet(f"{field}: Subnet {name} {refusal}"), reason=tenants.NOT_ALLOWED)
    if not any(block.version in service.families for block in subnet.blocks):
        families = " or ".join(f"IPv{family}" for family in service.families)
        raise Invalid(f"{field}: Subnet {name} has no {families} addresses; name another, or change spec.ipFamilies")
    return subnet


def _require_no_foreign_address(service: Service, subnet: Subnet) -> None:
    """Without a class, two implementations may both claim a Service. The first one keeps it."""
    for ingress in service.status.load_balancer.ingress:
        if ingress.ip not in service.assigned_ips and not _contains(subnet, ingress.ip):
            raise Invalid(
                f"status.loadBalancer: another implementation has given it {shown(ingress.ip or ingress.hostname)}; "
                f"for an address of Subnet {subnet.metadata.name} recreate it with spec.loadBalancerClass: {LOAD_BALANCER_CLASS}"
            )


def _requested_addresses(service: Service) -> tuple[Sequence[str], str]:
    """The addresses that the author chose, in normal form, and the field that has them."""
    annotated, in_spec = service.metadata.annotations.get(LOAD_BALANCER_IPS, "").strip(), service.spec.load_balancer_ip.strip()
    text, field = (annotated, f"annotation {LOAD_BALANCER_IPS}") if annotated else (in_spec, "spec.loadBalancerIP")
    parts = [part.strip() for part in text.split(",", 2)] if text else []
    if not all(map(net.is_address, parts)) or len({_family(part) for part in parts}) < len(parts):
        raise Invalid(f"{field}: {shown(text)} is not an address, or one of each family separated by a comma; write it like 192.0.2.7")
    addresses = [str(net.address(part)) for part in parts]
    if in_spec and readable(in_spec) not in addresses:
        raise Invalid(f"spec.loadBalancerIP: {shown(in_spec)} is not what the annotation {LOAD_BALANCER_IPS} says; leave one of them out")
    return addresses, field


def _why_unavailable(address: str, subnet: Subnet, service: Service, ip: Ip | None, view: View) -> str:
    """Why *service* cannot have *address*, as the end of a message; empty: it can."""
    name = subnet.metadata.name
    if not _contains(subnet, address):
        return f"is not in {subnet.spec.cidr_block}"
    if ip and ip.spec.subnet == name and address in ip.addresses:
        return ""
    lease = view.holder(name, address)
    if lease and lease.port == service.lease_name:
        return ""
    if lease and not _is_swap(address, name, service, view):
        kept = None if lease.owner.namespace else view.get(IPS, lease.port)  # it says for which Namespace
        holders_namespace = kept.spec.namespace if kept else lease.owner.namespace
        return f"is in use by {lease.owner}" if holders_namespace == service.metadata.namespace else "is in use"
    reserved = view.reserved_as(name, address, service.metadata.namespace)
    return f"is {reserved}" if reserved else ""


def _is_swap(address: str, subnet: str, service: Service, view: View) -> bool:
    """Says whether the Service that holds *address* asks for that of *service*, itself or through others. Core then swaps them."""
    family = _family(address)
    for _ in range(MAX_SWAP_CHAIN):
        lease = view.holder(subnet, address)
        if lease is None or lease.owner.resource != SERVICES.resource:
            return False
        if lease.port == service.lease_name:
            return True
        holder = view.get(SERVICES, lease.owner.name, lease.owner.namespace)
        try:
            requested, _ = _requested_addresses(holder) if holder else ((), "")
        except Invalid:
            return False
        wanted = next((text for text in requested if _family(text) == family), address)
        if wanted == address:
            return False
        address = wanted
    return False


def _request(service: Service, subnet: Subnet, requested: Sequence[str], field: str, ip: Ip | None, view: View) -> AddressRequest:
    """In a family for which the author chose no address, *service* keeps the one in its IP object, or else in its ``status``."""
    name = subnet.metadata.name
    families = tuple(block.version for block in subnet.blocks if block.version in service.families)
    recorded = ip.addresses if ip and ip.spec.subnet == name else ()
    previous = recorded if ip else filter(None, (readable(ingress.ip) for ingress in service.status.load_balancer.ingress))
    kept = [address for address in previous if _family(address) in families and not _why_unavailable(address, subnet, service, ip, view)]
    addresses = tuple({_family(address): address for address in (*kept, *requested)}.values())
    unchanged = bool(recorded) and set(addresses) == set(recorded)
    return AddressRequest(
        service.lease_name, (name,), addresses, field=field, recorded=unchanged, families=families, provider=NO_ATTACHMENT, optional=True
    )


def _contains(subnet: Subnet, address: str) -> bool:
    return net.is_address(address) and any(block.contains(net.address(address)) for block in subnet.blocks)


def _family(address: str) -> int:
    return 6 if ":" in address else 4
