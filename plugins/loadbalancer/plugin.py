"""Gives Services of the type LoadBalancer an address in an external Subnet, which the router of their Vpc serves."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence

import msgspec

from ovnloom.plugins.loadbalancer import former, rows
from ovnloom.plugins.loadbalancer.addresses import SubnetNotReady, choose_request, ip_object_of
from ovnloom.plugins.loadbalancer.frontend import EXTERNAL_ROLE, FORMER_ROLE, Frontend, frontend_of, lease_of
from ovnloom.plugins.loadbalancer.model import ATTACHMENT_PROVIDER, METALLB_POOLS, SERVICES, Ingress, Service
from ovnloom.plugins.loadbalancer.settings import LoadBalancerConfig
from ovnloom.sdk import (
    IPS,
    SUBNETS,
    VPCS,
    AddressLease,
    AddressRequest,
    Annotations,
    Contribution,
    Invalid,
    Kind,
    ManagedObject,
    NotYet,
    Object,
    Plugin,
    View,
    address_record,
    bgp,
    hookimpl,
    ip_object,
    key_of,
)
from ovnloom.sdk.forwarded import (
    NODES_BY_DATAPATH,
    PEERED_VPCS,
    SUBNETS_BY_BALANCING,
    lost_in_userspace,
    notes,
    rivals,
    unserved_hosts,
    unserved_peers,
    unserved_pods,
)
from ovnloom.sdk.names import ASSIGNED_IPS, EXTERNAL_SUBNET, LOAD_BALANCER_CLASS, LOAD_BALANCER_IPS
from ovnloom.sdk.replies import return_paths


class LoadBalancerPlugin(Plugin):
    name, config_class, requires = "loadbalancer", LoadBalancerConfig, ("vpc", "subnet", "service")
    supported_fields = tuple(
        f"Service.{name}" for name in (ATTACHMENT_PROVIDER, EXTERNAL_SUBNET, LOAD_BALANCER_IPS, "spec.loadBalancerClass")
    )

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [VPCS, PEERED_VPCS, SUBNETS_BY_BALANCING, NODES_BY_DATAPATH, IPS, SERVICES, METALLB_POOLS]

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        request = choose_request(obj, view, self.cluster).request if isinstance(obj, Service) and self._serves(obj, view) else None
        return [request] if request else None

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if not isinstance(obj, Service):
            return
        lease = lease_of(obj, view) if self._serves(obj, view) else None
        for error in self._errors(obj, lease, view):
            if isinstance(error, SubnetNotReady) and not any(view.errors_of(error.subnet)):
                continue  # the Subnet is new, and about to become ready
            if isinstance(error.message, NotYet):
                view.require_fresh(SUBNETS, obj)
            view.warn(str(error), error.reason)
        if lease:
            yield from self._contributions(obj, lease, view)
        elif ASSIGNED_IPS in obj.metadata.annotations and not self._assigned_ingress(obj):  # ``status`` needs it until then
            yield Annotations(key_of(SERVICES, obj), {ASSIGNED_IPS: None})
        elif obj.assigned_ips:
            yield Annotations(key_of(SERVICES, obj), {ASSIGNED_IPS: ",".join(obj.assigned_ips)})

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, Service):
            return None
        ingress = self._ingress(obj, view)
        return {"loadBalancer": {"ingress": msgspec.to_builtins(ingress)}} if ingress != obj.status.load_balancer.ingress else None

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        return map(str, self._errors(obj, None, view)) if isinstance(obj, Service) else ()

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        if not isinstance(obj, Service):
            return
        lease = lease_of(obj, view) if self._serves(obj, view) else None
        yield from map(str, self._errors(obj, lease, view))
        if lease:
            try:
                yield from self._describe(obj, frontend_of(obj, lease, view), view)
            except Invalid as error:
                yield str(error)
        elif obj.spec.type == "LoadBalancer" and not self._serves(obj, view) and not obj.request_annotation:
            evidence = obj.other_implementation or f"no spec.loadBalancerClass: {LOAD_BALANCER_CLASS}"
            yield f"its external address is left to another implementation, because it has {evidence}"

    def _serves(self, service: Service, view: View) -> bool:
        if service.spec.type != "LoadBalancer" or service.other_implementation:
            return False
        if service.spec.load_balancer_class or self.config.default_class:
            return True
        return bool(service.request_annotation) and (bool(self._assigned_ingress(service)) or not self._metallb_would_take(service, view))

    def _metallb_would_take(self, service: Service, view: View) -> bool:
        """MetalLB removes addresses of others from Services without a class. To write them again would be an endless fight."""
        return not (service.spec.load_balancer_class or self.config.default_class) and view.exists(METALLB_POOLS)

    def _errors(self, service: Service, lease: AddressLease | None, view: View) -> Iterator[Invalid]:
        """Why *service* does not get the addresses that it requests. *lease* has its current ones."""
        if self._serves(service, view):
            if error := choose_request(service, view, self.cluster).error:
                yield Invalid(f"{error}. Until then it keeps {lease.text}", reason=error.reason) if lease else error
        elif key := service.request_annotation:
            if service.spec.type != "LoadBalancer":
                yield Invalid(f"annotation {key}: has no effect without spec.type: LoadBalancer; set that, or remove the annotation")
            elif service.other_implementation:
                yield Invalid(f"annotation {key}: has no effect, because {service.other_implementation} is for another implementation")
            else:
                fix = f"create the Service again with spec.loadBalancerClass: {LOAD_BALANCER_CLASS}"
                yield Invalid(f"annotation {key}: has no effect, because MetalLB takes Services without a class; {fix}")

    def _contributions(self, service: Service, lease: AddressLease, view: View) -> Iterator[Contribution]:
        yield address_record(lease)
        yield Annotations(key_of(SERVICES, service), {ASSIGNED_IPS: lease.text})
        yield from rows.source_range_acls(service, lease, view)
        try:
            frontend = frontend_of(service, lease, view)
        except Invalid as error:
            view.warn(str(error), error.reason)
            yield _ip_object(service, lease, former.recorded(service, view), view)
            return
        endpoints = former.current_and_former(service, frontend, view, self.cluster)
        yield _ip_object(service, lease, endpoints, view)
        yield from notes(former.noted(frontend, service, endpoints), view, self.cluster)
        frontend = former.added_to(frontend, service, endpoints)
        yield from former.balancer_rows(frontend)
        yield from rows.attach_balancers(frontend)
        yield from rows.reply_policies(service, frontend, view, self.cluster)
        yield from rows.against_leaks(frontend, view, self.cluster)
        if frontend.is_routed and frontend.backends:
            yield from bgp.announce(key_of(SERVICES, service), lease.addresses, frontend.vpc, frontend.subnet.metadata.name, view)
        yield from return_paths(frontend.backend_subnets(view), view, self.cluster)
        for message in self._limitations(service, frontend, view):
            view.warn(message, "ServedInPart")

    def _limitations(self, service: Service, frontend: Frontend, view: View) -> Iterator[str]:
        """Warnings about parts of the ``spec`` that do not work as the author may expect."""
        subnet = frontend.subnet
        for family in set(service.families) - {block.version for block in subnet.blocks}:
            yield f"spec.ipFamilies: Subnet {subnet.metadata.name} has no IPv{family} addresses, so the load balancer has none either"
        yield from (f"spec.ports: {rival}" for rival in rivals(frontend.forwarded(service), view, self.cluster))
        yield from unserved_pods(frontend.vpc, view, self.cluster)
        yield from unserved_peers(frontend.vpc, view)
        yield from unserved_hosts(frontend.vpc, view, self.cluster)
        yield from lost_in_userspace(frontend.vpc, view, balanced=True, udp=any(one.protocol == "udp" for one in frontend.backends))

    def _ingress(self, service: Service, view: View) -> list[Ingress]:
        """The value of ``status.loadBalancer.ingress``: the addresses that a router serves. Those of other implementations stay."""
        current = service.status.load_balancer.ingress
        lease = lease_of(service, view) if self._serves(service, view) else None
        if lease is None:
            stale = self._assigned_ingress(service)
            return [ingress for ingress in current if ingress not in stale] if stale and not self._is_invalid(service, view) else current
        ip = ip_object_of(service, view)  # it is written after the rows, and keeps the addresses over a restart
        if ip is None or ip.addresses != lease.addresses or self._is_invalid(service, view):
            return current
        try:
            frontend = frontend_of(service, lease, view)
        except Invalid:  # until it is served again. With an empty list it would be left to MetalLB for good
            return current if self._metallb_would_take(service, view) else []
        # With VIP, kube-proxy sends a node's traffic straight to the endpoints. A node cannot reach those of another Vpc that way.
        mode = "VIP" if frontend.vpc == self.cluster.router else "Proxy"
        by_family = {4: lease.v4, 6: lease.v6}
        return [Ingress(by_family[family], mode) for family in service.families if by_family[family]]

    def _is_invalid(self, service: Service, view: View) -> bool:
        """Whether *service* is invalid as a whole, so that its last valid state stays."""
        return any(view.errors_of(key_of(SERVICES, service)))

    def _assigned_ingress(self, service: Service) -> list[Ingress]:
        """The addresses in ``status`` that ovnloom has given, even if it has released them since."""
        return [ingress for ingress in service.status.load_balancer.ingress if ingress.ip in service.assigned_ips]

    def _describe(self, service: Service, frontend: Frontend, view: View) -> Iterator[str]:
        frontend = former.added_to(frontend, service, former.current_and_former(service, frontend, view, self.cluster))
        ip = view.get(IPS, frontend.router_port)
        router = f"the router of Vpc {frontend.vpc}" + (f" on node {ip.spec.node_name}" if ip else "")
        yield f"external hosts reach it at {frontend.lease.text} in Subnet {frontend.lease.subnet}, through {router}"
        if frontend.is_routed:
            yield bgp.describe_route(key_of(SERVICES, service), view) or "BGP announces it once it has endpoints and its Vpc a gateway node"
        for key, vips in frontend.balancers.items():
            _, role, protocol = key.key.split(":")
            for vip, backend_list in sorted(vips.items()):
                backends = ", ".join(sorted(set(backend_list.split(","))))
                if role == EXTERNAL_ROLE:
                    yield (f"{vip}/{protocol} goes to {backends}" if backends else f"{vip}/{protocol} reaches nobody and is rejected")
                elif role == FORMER_ROLE:
                    yield f"no longer endpoints, but their external connections go on: {backends}"
                elif backends:
                    yield f"not ready, but still finishing their external connections: {backends}"
        if ranges := service.source_ranges:
            yield f"from outside Vpc {frontend.vpc}, only these sources are admitted: {', '.join(ranges)}"
        yield from self._limitations(service, frontend, view)


def _ip_object(service: Service, lease: AddressLease, endpoints: former.Endpoints, view: View) -> ManagedObject:
    meta = service.metadata
    record = former.record(endpoints, view)
    return ip_object(lease, pod=meta.name, namespace=meta.namespace, node="", pod_type="Service", annotations=record)
