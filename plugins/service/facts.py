"""What people want to know of a Service: which address goes to which pod on which node, and what reaches nobody."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence

from ovnloom.plugins.service.balancing import (
    Backend,
    Target,
    backends,
    clients_with_hints,
    has_namespace,
    listed,
    rule_targets,
    socket,
    vpc_of,
)
from ovnloom.plugins.service.model import Service, SwitchLbRule
from ovnloom.plugins.service.secondary import OF_OTHER_PLUGIN, served_targets
from ovnloom.plugins.service.topology import clients
from ovnloom.plugins.service.vpcs import vpc_of_service
from ovnloom.sdk import IPS, SUBNETS, ClusterConfig, NotYet, View
from ovnloom.sdk.names import LOGICAL_ROUTER, SEES_CLIENTS


def facts(service: Service, view: View, cluster: ClusterConfig) -> Iterator[str]:
    """A message for each port and address of *service*."""
    if not service.is_balanced:
        yield "is not balanced: it has no address of its own, is only a name, or a label says that another proxy serves it"
        return
    found = served_targets(service, view, cluster)
    if found is None:
        yield OF_OTHER_PLUGIN
        return
    vpc = vpc_of_service(service, found, view, cluster)
    here = [target for target in found if target.vpc in ("", vpc)]
    apart = clients_with_hints(here, view)
    yield f"is reached from the pods of Vpc {vpc}"
    for port in service.spec.ports:
        for vip in service.cluster_addresses:
            where = f"{socket(vip, port.port)}/{port.protocol.lower()}"
            if service.is_node_local:
                for area, chosen in backends(here, port, vip.version, clients(view), local=True):
                    named = ", ".join(_named(one, here, view) for one in chosen)
                    yield f"{where} from {area.name} goes to {named or 'nobody, because of spec.internalTrafficPolicy: Local'}"
                continue
            shares = backends(here, port, vip.version, apart)
            for area, chosen in sorted(shares, key=lambda share: (not share[0].name, share[0].name)):
                asked = f"{where} from {area.name or 'elsewhere'}" if area.name or len(shares) > 1 else where
                yield (
                    f"{asked} goes to {', '.join(_named(one, here, view) for one in chosen)}"
                    if chosen
                    else f"{where} {_nobody(service, found, here, vip.version)}"
                )
    if strange := sorted({f"{target.address} (Vpc {target.vpc})" for target in found if target not in here}):
        yield f"left out, because they are in another Vpc: {', '.join(strange)}; the annotation {LOGICAL_ROUTER} says which Vpc is meant"


def client_address_warnings(service: Service, found: Iterable[Target], view: View) -> Iterator[str]:
    """Yields a message for each Subnet whose endpoints do not see the clients that nodes forward, although *service* asks so."""
    is_forwarded = service.ingress_addresses or service.has_local_node_ports
    if service.spec.external_traffic_policy != "Local" or not is_forwarded:
        return
    for name in sorted({target.lease.subnet for target in found if target.lease}):
        subnet = view.get(SUBNETS, name)
        problem = f"spec.externalTrafficPolicy: Pods in Subnet {name} see a node's address instead of the client's, because their replies"
        fix = "to keep the client's address, put them into a Subnet"
        if subnet and subnet.metadata.annotations.get(SEES_CLIENTS) == "true":
            continue
        if subnet and subnet.spec.vlan and not subnet.routed_by_vpc:
            settings = "set func.ENABLE_OVN_LB_PREFER_LOCAL of the chart"
            if not subnet.spec.enable_external_lb_address:
                settings += ", and spec.enableExternalLBAddress of the Subnet"
            yield f"{problem} on the VLAN would not pass the node; to keep the client's address, {settings}"
        elif subnet and subnet.spec.gateway_type == "centralized":
            yield f"{problem} may leave through the gateway node; {fix} with spec.gatewayType: distributed"


def unmet(rule: SwitchLbRule, view: View, default_vpc: str) -> Iterator[str]:
    """Why *rule* has nobody who answers, or which of the addresses that it lists do not answer its clients: a message for each."""
    if not rule.spec.endpoints and not has_namespace(rule, view):
        yield f"spec.namespace: there is no Namespace {rule.service[0]!r}; create it, or name the Namespace of the backend Pods"
    places, found = listed(rule, view), rule_targets(rule, view) if rule.spec.endpoints else []
    vpc = vpc_of(rule.metadata.annotations, found, view, default_vpc)
    for address, place in places.items():
        which = f"spec.endpoints: {address}"
        if place.subnets and not place.held:
            yield NotYet(f"{which} is an address of Subnet {' and '.join(place.subnets)} that nobody has; list addresses of pods that run")
        elif place.vpc not in ("", vpc):
            yield (
                f"{which} is in Vpc {place.vpc}, but this rule is for Vpc {vpc}; make a rule for each Vpc, "
                f"or say by the annotation {LOGICAL_ROUTER} which one is meant"
            )
        elif len(place.vpcs) > 1 and LOGICAL_ROUTER not in rule.metadata.annotations and not any(t.vpc for t in found):
            yield f"{which} is there in the Vpcs {' and '.join(place.vpcs)}; say by the annotation {LOGICAL_ROUTER} which one is meant"


def _named(backend: Backend, here: Sequence[Target], view: View) -> str:
    where = socket(*backend)
    lease = next((target.lease for target in here if target.address == backend.address), None)
    if lease is None:
        return where
    ip = view.get(IPS, lease.port)
    node = f" on {ip.spec.node_name}" if ip and ip.spec.node_name else ""
    return f"{where} (pod {lease.owner.namespace}/{lease.owner.name}{node})"


def _nobody(service: Service, found: Sequence[Target], here: Sequence[Target], version: int) -> str:
    """Why nobody answers at an address of this family. *here*: those of *found* that are in the Service's Vpc."""
    words = ", ".join(f"{key}={value}" for key, value in service.spec.selector.items())
    if not found:
        why = f"no pod is selected ({words or 'it has no selector, so somebody else makes its EndpointSlices'})"
    elif not here:
        why = f"all of its {len(found)} endpoints are in another Vpc"
    elif not (of_family := [target for target in here if target.address.version == version]):
        why = f"none of its endpoints has an IPv{version} address"
    else:
        why = f"none of its {len(of_family)} endpoints is ready; see the readiness of its pods ({words})"
    return f"reaches nobody and is rejected: {why}"
