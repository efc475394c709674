"""Vips: addresses that pods share, that one pod has, or that Services answer at."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace

from ovnloom.plugins.vip import model, rows
from ovnloom.plugins.vip.model import AAPS, LOAD_BALANCER, PORT_VIPS, SHARED, VIP, VIPS, VIRTUAL_MACHINE, Vip
from ovnloom.plugins.vip.validate import VIPS_OF_PODS, problems
from ovnloom.sdk import (
    IGNORE,
    IPS,
    NAMESPACES,
    PODS,
    SUBNETS,
    AddressLease,
    AddressRequest,
    Contribution,
    Finalizer,
    Invalid,
    Kind,
    MapEntries,
    NotYet,
    Object,
    Plugin,
    Pod,
    RowKey,
    SetElement,
    Subnet,
    View,
    address_record,
    condition,
    hookimpl,
    ip_object,
    is_forwarding,
    key_of,
    shown,
    tenants,
    with_recorded_addresses,
)
from ovnloom.sdk.attachments import pod_in_network


class VipPlugin(Plugin):
    name, requires = "vip", ("subnet",)
    supported_fields = (f"Pod.{VIP}", f"Pod.{AAPS}", "Subnet.spec.vips")
    only_annotated = {PODS: (VIP, AAPS)}
    if_unsupported = {VIPS: {"spec.attachSubnets": IGNORE}}

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        pods = replace(PODS, indexes={**PODS.indexes, **model.POD_INDEXES})
        return [SUBNETS, VIPS, NAMESPACES, pods, IPS]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        if isinstance(obj, Vip):
            yield from problems(obj, view.get_referenced(SUBNETS, obj.spec.subnet, obj) if obj.spec.subnet else None)
            yield from self.unsupported.refused(obj)

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        if not isinstance(obj, Vip):
            return None
        spec, field = obj.spec, "spec.v4ip, spec.v6ip, spec.macAddress"
        request = AddressRequest(obj.port, (spec.subnet,), obj.addresses, spec.mac_address, field, lends=spec.type == SHARED)
        return [with_recorded_addresses(request, obj, view)]

    @hookimpl
    def address_candidates(self, obj: Object, view: View) -> Sequence[AddressLease] | None:
        if not isinstance(obj, Pod) or not (name := obj.metadata.annotations.get(VIP)):
            return None
        vip = self._find(name, VIP, obj, view)
        if vip.spec.type != SHARED:
            raise Invalid(f"annotation {VIP}: Vip {name} is a {vip.spec.type}, which no pod can have; name one without spec.type")
        if why := tenants.why_not_use(vip.spec.subnet, obj.metadata.namespace, view, self.cluster):
            raise Invalid(NotYet(f"annotation {VIP}: Subnet {vip.spec.subnet} of Vip {name} {why}"), reason="SubnetNotAllowed")
        if lease := _lease(vip, view):
            return [lease]
        raise Invalid(NotYet(f"annotation {VIP}: Vip {name} has no address yet; look at its conditions"), reason="NoAvailableAddress")

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case Vip():
                yield from self._vip(obj, view)
            case Pod() if AAPS in obj.metadata.annotations:
                yield from self._pod(obj, view)
            case Subnet() if subnet := view.applied_subnet(obj.metadata.name):
                yield from self._subnet(subnet, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        if not isinstance(obj, Vip):
            return None
        lease = _lease(obj, view)
        if lease is None:
            message = f"spec.subnet: Subnet {shown(obj.spec.subnet)} has no address to give; look at its conditions"
            return {"conditions": [condition("Ready", False, model.INVALID, message)]}
        mac = "" if obj.spec.type == LOAD_BALANCER else lease.mac  # there the router answers
        return {"v4ip": lease.v4, "v6ip": lease.v6, "mac": mac, "type": obj.spec.type, "selector": list(obj.spec.selector)}

    @hookimpl
    def admission_warnings(self, obj: Object, view: View) -> Iterable[str]:
        """What these raise is the warning."""
        if isinstance(obj, Pod):
            if name := obj.metadata.annotations.get(VIP):
                self._find(name, VIP, obj, view)
            for name in model.split_list(obj.metadata.annotations.get(AAPS, ""))[: VIPS_OF_PODS.most]:
                self._shareable(name, obj, view)
        if isinstance(obj, Vip) and obj.spec.type == SHARED and not obj.spec.namespace and tenants.strict(self.cluster, view):
            subnet = view.get(SUBNETS, obj.spec.subnet[:253])
            if subnet and not any(tenants.has_alone(subnet, name) for name in subnet.spec.namespaces):
                yield "spec.namespace: is missing, so no pod may have the address; name the Namespace of the pods that it is for"

    def _vip(self, vip: Vip, view: View) -> Iterator[Contribution]:
        if vip.metadata.deletion_timestamp:
            return
        yield Finalizer(key_of(VIPS, vip))
        lease, spec, name = _lease(vip, view), vip.spec, vip.metadata.name
        if lease is None:
            return
        yield ip_object(lease, pod=name, namespace=spec.namespace, node="", pod_type="Vip")
        yield address_record(lease)
        if spec.type == VIRTUAL_MACHINE:
            yield rows.virtual_machine_port(lease)
            yield from rows.among_pods(view.applied_subnet(lease.subnet), lease.addresses)
        if spec.type == SHARED and spec.namespace and not any(_has(pod, lease, view) for pod in view.select(PODS, "vip", name)):
            pods = [pod for pod in view.select(PODS, "aaps", name) if vip.selects(pod)]
            parents = [pod_lease.port for pod in pods for pod_lease in view.leases(pod) if pod_lease.subnet == lease.subnet]
            yield from rows.virtual_ports(self._virtual_port(name, view), lease, parents)
            yield from rows.among_pods(view.applied_subnet(lease.subnet), lease.addresses if parents else ())

    def _virtual_port(self, vip: str, view: View) -> str:
        """The name of a shared Vip's port: its own, unless a pod's, a node's or a Subnet's port can be called so."""
        taken = "." in vip or vip.startswith("node-") or any(True for _ in view.select(SUBNETS, "switch port", vip))
        return f"vip/{vip}" if taken else vip

    def _pod(self, pod: Pod, view: View) -> Iterator[Contribution]:
        """A port that may send with its own addresses only may also send with those that the pod shares in that Subnet."""
        pod_leases = [pod_lease for pod_lease in view.leases(pod) if pod_lease.in_ovn]
        if not pod_leases:
            return
        names, strict = model.split_list(pod.metadata.annotations[AAPS]), tenants.strict(self.cluster, view)
        for message in VIPS_OF_PODS.exceeded_by(len(names)):
            view.warn(f"{message}; until then the first ones count", "TooLarge")
        for name in names[: VIPS_OF_PODS.most]:
            try:
                lease = _lease(self._shareable(name, pod, view), view)
            except Invalid as invalid:
                view.warn(str(invalid), invalid.reason)
                continue
            if lease is None:
                continue
            sharing = [pod_lease for pod_lease in pod_leases if pod_lease.subnet == lease.subnet]
            if not sharing:
                own = " and ".join(dict.fromkeys(pod_lease.subnet for pod_lease in pod_leases))
                view.warn(f"annotation {AAPS}: Vip {name} is of Subnet {lease.subnet}, and the pod is in {own}; name one of that")
            for pod_lease in sharing:
                if not tenants.sends_as_anybody(pod_in_network(pod, pod_lease.provider), view, strict=strict) and not is_forwarding(
                    pod, view
                ):
                    element = " ".join((pod_lease.mac, *lease.addresses))
                    yield SetElement(RowKey("Logical_Switch_Port", pod_lease.port), "port_security", element)

    def _subnet(self, subnet: Subnet, view: View) -> Iterator[Contribution]:
        name, spec = subnet.metadata.name, subnet.spec
        for address in model.normalized(spec.vips):
            pods = view.select(PODS, "port vips", address)
            parents = [own.port for pod in pods for own in view.leases(pod) if own.subnet == name and _shares(pod, own, address)]
            yield rows.virtual_port(f"{name}-vip-{address}", name, address, parents)
            yield from rows.among_pods(subnet, [address] if parents and subnet.has_address(address) else ())
        leases = [_lease(vip, view) for vip in view.select(VIPS, "load balancer", name)]
        if addresses := " ".join(address for lease in leases if lease and lease.subnet == name for address in lease.addresses):
            yield MapEntries(RowKey("Logical_Switch_Port", view.subnet_ports(subnet)[1]), "options", {"arp_proxy": addresses})

    def _shareable(self, name: str, pod: Pod, view: View) -> Vip:
        """The Vip that *pod* wants to share. Raises ``Invalid`` if it may not."""
        vip = self._find(name, AAPS, pod, view)
        if vip.spec.type != SHARED:
            raise Invalid(f"annotation {AAPS}: Vip {name} is a {vip.spec.type}, which pods cannot share; name one without spec.type")
        if vip.spec.namespace != pod.metadata.namespace:
            raise Invalid(
                f"annotation {AAPS}: Vip {name} is for the pods of another Namespace; name one of {pod.metadata.namespace}",
                reason=tenants.NOT_ALLOWED,
            )
        if not vip.selects(pod):
            wanted = ", ".join(f"{key}={value}" for key, value in vip.required_labels.items())
            raise Invalid(f"annotation {AAPS}: Vip {name} is for pods with the labels {wanted[:200]}; add them", reason=tenants.NOT_ALLOWED)
        return vip

    def _find(self, name: str, annotation: str, pod: Pod, view: View) -> Vip:
        """Raises ``Invalid`` if there is no such Vip, or if users distrust each other and it is not for the pod's Namespace."""
        vip, namespace = view.get_referenced(VIPS, name, pod), pod.metadata.namespace
        if vip is None:
            raise Invalid(NotYet(f"annotation {annotation}: there is no Vip {shown(name)}; create it or name another"))
        if tenants.strict(self.cluster, view) and vip.spec.namespace != namespace and not self._is_of_own_subnet(vip, namespace, view):
            raise Invalid(
                NotYet(f"annotation {annotation}: Vip {name} is for other Namespaces; its owner can set its spec.namespace to {namespace}"),
                reason="SubnetNotAllowed",
            )
        return vip

    @staticmethod
    def _is_of_own_subnet(vip: Vip, namespace: str, view: View) -> bool:
        """Whether *vip* names no Namespace, and is of a Subnet that *namespace* has for itself."""
        subnet = view.get(SUBNETS, vip.spec.subnet) if not vip.spec.namespace else None
        return subnet is not None and tenants.has_alone(subnet, namespace)


def _lease(vip: Vip, view: View) -> AddressLease | None:
    """The addresses of *vip*, or ``None``. A port of the same name may be that of a pod."""
    lease = view.lease(vip.port)
    return lease if lease and lease.uid == vip.metadata.uid else None


def _shares(pod: Pod, pod_lease: AddressLease, address: str) -> bool:
    """Whether *pod* says so for its attachment with *pod_lease*."""
    return address in model.addresses_in(pod_in_network(pod, pod_lease.provider).metadata.annotations.get(PORT_VIPS, ""))


def _has(pod: Pod, lease: AddressLease, view: View) -> bool:
    """Whether *pod* has an address of *lease* as its own. One that only asks for it may be refused."""
    own = view.address_of(pod)
    return own is not None and own.subnet == lease.subnet and not set(own.addresses).isdisjoint(lease.addresses)
