"""The annotations ``ovn.kubernetes.io/eip`` and ``…/snat``, which give Pods of the default Vpc an external address.

Each becomes an OvnEip and an OvnFip or OvnSnatRule, so ``kubectl get`` shows it and the usual checks apply.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from typing import Any

from ovnloom.plugins.nat.decision import decide
from ovnloom.plugins.nat.eips import lease_of
from ovnloom.plugins.nat.model import NAT, OVN_EIPS
from ovnloom.plugins.nat.placement import GATEWAY_CONFIG
from ovnloom.plugins.nat.rules import OVN_FIPS, OVN_SNAT_RULES, OvnFip, Rule
from ovnloom.sdk import (
    SUBNETS,
    VPCS,
    AddressLease,
    ClusterConfig,
    Invalid,
    Key,
    Kind,
    ManagedObject,
    NotYet,
    Object,
    Pod,
    Subnet,
    View,
    key_of,
    net,
    shown,
    tenants,
)
from ovnloom.sdk.names import ALLOWED_NAMESPACES, ANNOTATION, LONGEST_NAME, MANAGED_BY, OWNER_UID, ROUTER_OF, truncate_with_hash

EIP, SNAT = ANNOTATION + "eip", ANNOTATION + "snat"
RULE_KIND_BY_ANNOTATION: Mapping[str, Kind[Rule]] = {EIP: OVN_FIPS, SNAT: OVN_SNAT_RULES}


def invalid_annotations(pod: Pod) -> Iterator[str]:
    """A message for each of the two annotations whose value is not an address."""
    for annotation in RULE_KIND_BY_ANNOTATION:
        text = pod.metadata.annotations.get(annotation, "").strip()
        if text and not net.is_address(text):
            yield f"annotation {annotation}: {_not_an_address(text)}"


def _not_an_address(text: str) -> str:
    return f"{shown(text)} is not an address; write it like 192.0.2.7"


def contributions(pod: Pod, view: View, cluster: ClusterConfig) -> Iterator[ManagedObject]:
    """The OvnEips and rules for the annotations of *pod*. Errors become Events of the Pod."""
    lease = view.address_of(pod)
    for annotation, kind in RULE_KIND_BY_ANNOTATION.items():
        text = pod.metadata.annotations.get(annotation, "").strip()
        if not text or lease is None:
            continue
        try:
            if not net.is_address(text):
                raise Invalid(_not_an_address(text))
            address = str(net.address(text))
            eip_name, eip = _eip_for_address(address, pod.metadata.namespace, lease, view, cluster)
            # An address has one OvnFip, however many Pods ask for it: the others wait without a rule.
            name = _name_for(address) if kind is OVN_FIPS else truncate_with_hash(f"pod-{lease.port}", LONGEST_NAME)
            if (rule := view.get(kind, name)) and not is_generated(rule):
                raise Invalid(f"{kind.kind} {name} exists and was not created for a Pod; delete it")
        except Invalid as invalid:
            view.warn(f"annotation {annotation}: {invalid}", invalid.reason)
            continue
        if eip:
            yield eip
        if isinstance(rule, OvnFip) and rule.spec.ip_name != lease.port:
            fix = f"choose another address, or share one with the annotation {SNAT}"
            view.warn(f"annotation {annotation}: {address} is in use by {rule.spec.ip_name}; {fix}", "Conflict")
            continue
        yield _managed(kind, name, {OWNER_UID: pod.metadata.uid}, {"ovnEip": eip_name, "ipName": lease.port})
        if rule and rule.eip == eip_name and not awaits_eip(rule, view, cluster) and (error := decide(rule, view, cluster).error):
            view.warn(f"annotation {annotation}: {error}", error.reason)


def awaits_eip(rule: Rule, view: View, cluster: ClusterConfig) -> bool:
    """Whether *rule* was generated together with an OvnEip that is not there yet, or has no address yet. That is worth no Event."""
    if OWNER_UID not in rule.metadata.annotations:
        return False
    eip = view.get(OVN_EIPS, rule.eip)
    return eip is None or (lease_of(eip, view, cluster) is None and not any(view.errors_of(key_of(OVN_EIPS, eip))))


def retained_eip(rule: Rule, view: View, cluster: ClusterConfig) -> Iterator[ManagedObject]:
    """The generated OvnEip of a generated *rule* stays as long as the rule does, even if its Pod cannot be rendered after a restart."""
    eip = view.get(OVN_EIPS, rule.eip) if is_generated(rule) else None
    if eip and is_generated(eip) and eip.addresses:
        namespaces = eip.metadata.annotations.get(ALLOWED_NAMESPACES, "")
        yield _generated_eip(eip.metadata.name, eip.addresses[0], eip.spec.external_subnet, namespaces, view, cluster)


def _eip_for_address(
    address: str, namespace: str, lease: AddressLease, view: View, cluster: ClusterConfig
) -> tuple[str, ManagedObject | None]:
    """The name of the OvnEip with *address*, and the OvnEip itself unless a user created it. Raises ``Invalid``."""
    subnet = _external_subnet_with(address, lease, view, cluster)
    subnet_name, strict = subnet.metadata.name, tenants.strict(cluster, view)
    if refusal := tenants.why_not_use(subnet_name, namespace, view, cluster):
        raise Invalid(f"{address} is in Subnet {subnet_name}, which {refusal}", reason=tenants.NOT_ALLOWED)
    existing_lease = view.holder(subnet_name, address)
    if existing_lease and existing_lease.owner.resource != OVN_EIPS.resource:
        holder = f" by {existing_lease.owner}" if existing_lease.owner.namespace == namespace else ""
        raise Invalid(f"{address} is in use{holder}; choose another address of Subnet {subnet_name}", reason="AddressConflict")
    name = existing_lease.owner.name if existing_lease else _name_for(address)
    existing = view.get(OVN_EIPS, name)
    namespaces = existing.metadata.annotations.get(ALLOWED_NAMESPACES, "") if existing else namespace
    if strict and namespace not in map(str.strip, namespaces.split(",")):
        fix = f"its owner can add {namespace} to its annotation {ALLOWED_NAMESPACES}"
        raise Invalid(f"{address} belongs to an OvnEip that is for other Namespaces; {fix}", reason=tenants.NOT_ALLOWED)
    if existing and not is_generated(existing):
        return name, None
    if existing is None and (reserved_as := view.reserved_as(subnet_name, address, namespace)):
        raise Invalid(f"{address} is {reserved_as}; choose another address", reason="AddressConflict")
    if existing is None and strict and _is_excluded(address, subnet):
        raise Invalid(
            f"{address} is in spec.excludeIps of Subnet {subnet_name} and may belong to a host there; choose another address, "
            f"or ask an administrator for an OvnEip with this address and the annotation {ALLOWED_NAMESPACES}: {namespace}",
            reason=tenants.NOT_ALLOWED,
        )
    return name, _generated_eip(name, address, subnet_name, namespaces, view, cluster)


def _is_excluded(address: str, subnet: Subnet) -> bool:
    """An entry that cannot be read counts, too: while the Subnet is invalid, nobody knows which addresses it meant."""
    if subnet.metadata.labels.get(MANAGED_BY) == GATEWAY_CONFIG:  # it excludes all addresses only so that none is given out unasked
        return False
    parsed = net.address(address)
    try:
        return any(net.span(entry).contains(parsed) for entry in subnet.spec.exclude_ips)
    except ValueError:
        return True


def _external_subnet_with(address: str, lease: AddressLease, view: View, cluster: ClusterConfig) -> Subnet:
    """The external Subnet of the default Vpc that contains *address*. Raises ``Invalid``."""
    router, pod_subnet = cluster.router, view.applied_subnet(lease.subnet)
    if pod_subnet is None or (pod_subnet.spec.vpc or router) != router:
        raise Invalid(f"works only for Pods of Vpc {router}; create an OvnEip, and an OvnFip or OvnSnatRule that names it")
    vpc = view.get(VPCS, router)
    for name in dict.fromkeys((cluster.external_subnet, *(vpc.spec.extra_external_subnets if vpc else ()))):
        subnet = view.get(SUBNETS, name)
        if subnet and net.contains(subnet.spec.cidr_block, address) and view.lease(view.vpc_ports(router, name)[0]):
            return subnet
    raise Invalid(
        NotYet(f"Vpc {router} has no external Subnet that contains {address}; set its spec.enableExternal, or name another address")
    )


def _name_for(address: str) -> str:
    return f"pods-{address.replace(':', '-').strip('-')}"


def is_generated(obj: Object) -> bool:
    """Whether it was created for the annotation of a Pod. Other plugins create such objects too, under other names."""
    annotations = obj.metadata.annotations
    return obj.metadata.name.startswith(("pod-", "pods-")) and OWNER_UID in annotations and ROUTER_OF not in annotations


def _generated_eip(name: str, address: str, subnet: str, namespaces: str, view: View, cluster: ClusterConfig) -> ManagedObject:
    """It is the same for all Pods that share the address, so it does not change when one of them is deleted."""
    vpc = view.get(VPCS, cluster.router)
    annotations = {OWNER_UID: vpc.metadata.uid if vpc else cluster.router, ALLOWED_NAMESPACES: namespaces}
    return _managed(OVN_EIPS, name, annotations, {"externalSubnet": subnet, "type": NAT, "v6Ip" if ":" in address else "v4Ip": address})


def _managed(kind: Kind[Any], name: str, annotations: Mapping[str, str], spec: Mapping[str, str]) -> ManagedObject:
    manifest = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": name, "annotations": annotations}, "spec": spec}
    return ManagedObject(Key(kind.resource, "", name), manifest)
