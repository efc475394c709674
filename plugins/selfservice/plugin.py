"""Lets tenants create networks and public addresses in their own Namespaces. It makes objects of other plugins, and no rows."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

from ovnloom.plugins.selfservice import objects, pods, statuses, validate
from ovnloom.plugins.selfservice.model import (
    CLASSES,
    NETWORKS,
    OVN_EIPS,
    OVN_FIPS,
    OVN_SNAT_RULES,
    PUBLIC_ADDRESSES,
    PublicAddress,
    TenantNetwork,
    TenantNetworkClass,
    name_of_address,
    names_of,
)
from ovnloom.sdk import (
    NAMESPACES,
    PODS,
    SERVICES,
    SUBNETS,
    VPCS,
    Contribution,
    Kind,
    Object,
    Plugin,
    Pod,
    SpecDefault,
    View,
    hookimpl,
    key_of,
)
from ovnloom.sdk.service_ranges import SERVICE_CIDRS


class SelfServicePlugin(Plugin):
    name, requires = "selfservice", ("vpc", "subnet", "service", "dhcp", "underlay", "nat", "vpcnode")
    critical = True  # if it fails, a tenant's Pod must not start in the default network

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        made = (VPCS, SUBNETS, OVN_EIPS, OVN_FIPS, OVN_SNAT_RULES)
        return [CLASSES, NETWORKS, PUBLIC_ADDRESSES, *made, NAMESPACES, PODS, SERVICES, SERVICE_CIDRS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case TenantNetworkClass():
                return validate.class_errors(obj, view, self.cluster)
            case TenantNetwork():
                return validate.network_errors(obj, view, self.cluster)
            case PublicAddress():
                return validate.address_errors(obj, view, self.cluster)
        return ()

    @hookimpl(tryfirst=True)
    def address_candidates(self, obj: Object, view: View) -> Sequence[str] | None:
        subnet = pods.subnet_of(obj, view) if isinstance(obj, Pod) else ""
        return [subnet] if subnet else None

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case TenantNetwork() if obj.metadata.deletion_timestamp:
                return objects.of_deleted_network(obj, view)
            case TenantNetwork():
                return self._network(obj, view)
            case Pod():
                pods.warn_if_elsewhere(obj, view)
            case PublicAddress() if not obj.metadata.deletion_timestamp:
                network = validate.network_of(obj, view)
                return objects.of_address(obj, network, validate.external_for(network, view, self.cluster), view)
        return ()

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        match obj:
            case TenantNetwork():
                egress = view.get(OVN_EIPS, names_of(obj.metadata.namespace, obj.metadata.name).egress)
                return statuses.of_network(obj, view, has_egress=egress is not None)
            case PublicAddress():
                return statuses.of_address(obj, view)
        return None

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case TenantNetwork():
                names = names_of(obj.metadata.namespace, obj.metadata.name)
                yield f"consists of Vpc {names.vpc} and Subnet {names.subnet}"
                if view.get(OVN_EIPS, names.egress):
                    yield f"its Pods leave by the OvnEip and OvnSnatRule {names.egress}"
            case PublicAddress():
                yield f"consists of the OvnEip and OvnFip {name_of_address(obj)}"

    def _network(self, network: TenantNetwork, view: View) -> Iterator[Contribution]:
        allowed = validate.class_of(network, view, self.cluster)
        if not network.spec.class_name:  # otherwise a second class would make it ambiguous
            yield SpecDefault(key_of(NETWORKS, network), "className", allowed.metadata.name)
        yield from objects.of_network(network, validate.external_of(allowed, view), view)
