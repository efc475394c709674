"""Provider networks and VLANs: pods on physical networks."""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import replace
from typing import Any

from msgspec.structs import replace as replace_struct

from ovnloom.plugins.underlay import explain, mtu, rows
from ovnloom.plugins.underlay.model import (
    PROVIDER_NETWORKS,
    SERVICES,
    SUBNET_INDEXES,
    VLANS,
    ProviderNetwork,
    Vlan,
    interconnection_addresses,
    report_of,
    router_mac,
)
from ovnloom.plugins.underlay.settings import UnderlayConfig
from ovnloom.plugins.underlay.validate import ineffective_fields, network_problems, vlan_problems
from ovnloom.sdk import (
    CONDITIONED_NODES,
    IPS,
    NODES,
    PODS,
    SUBNETS,
    AddressLease,
    AddressRequest,
    Annotations,
    Cluster,
    Contribution,
    Finalizer,
    Invalid,
    Key,
    Kind,
    ManagedObject,
    MapEntries,
    Node,
    NotYet,
    Object,
    Plugin,
    Pod,
    Problem,
    RowKey,
    Subnet,
    View,
    Warn,
    address_record,
    condition,
    hookimpl,
    ip_object,
    key_of,
    net,
    older_first,
    recorded_ip_object,
    shown,
    with_restored_addresses,
)
from ovnloom.sdk.names import (
    ALLOCATED,
    DEFAULT_PROVIDER,
    LOGICAL_SWITCH,
    NO_ATTACHMENT,
    PROVIDER_NETWORK,
    SEES_CLIENTS,
    VLAN_ID,
    annotation_for,
    in_ovn,
    interconnection_port,
)
from ovnloom.sdk.replies import return_paths
from ovnloom.sdk.uplinks import mtu_options, why_node_is_cut_off

MAX_NAMES_SHOWN = 3  # objects in a message


class UnderlayPlugin(Plugin):
    name, requires, config_class = "underlay", ("subnet",), UnderlayConfig
    cluster_object = True
    config: UnderlayConfig
    supported_fields = (
        *(f"Subnet.spec.{field}" for field in ("vlan", "logicalGateway", "u2oInterconnection")),
        *(f"Pod.{key}" for key in (VLAN_ID, PROVIDER_NETWORK)),
    )

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        subnets = replace(SUBNETS, indexes={**SUBNETS.indexes, **SUBNET_INDEXES})
        return [subnets, PROVIDER_NETWORKS, VLANS, PODS, IPS, CONDITIONED_NODES, SERVICES]

    @hookimpl
    def validate(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case ProviderNetwork():
                yield from network_problems(obj)
            case Vlan():
                yield from vlan_problems(obj)
                yield from self._vlan_reference_problems(obj, view)
            case Subnet():
                if obj.spec.vlan and not obj.metadata.deletion_timestamp:
                    yield from self._subnet_problems(obj, view)
                yield from map(Warn, ineffective_fields(obj))
            case Pod() if obj.metadata.annotations.get(ALLOCATED) != "true":
                for key in (VLAN_ID, PROVIDER_NETWORK):
                    if key in obj.metadata.annotations:
                        yield Warn(
                            f"annotation {key}: has no effect, because a pod is in the VLAN of its Subnet; name that in {LOGICAL_SWITCH}"
                        )

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        """The address of the Vpc's router in a Subnet with ``u2oInterconnection``."""
        if not isinstance(obj, Subnet) or not self._needs_router_address(obj, view):
            return None
        name, requested = obj.metadata.name, tuple(part for part in obj.spec.u2o_interconnection_ip.split(",") if part)
        port = interconnection_port(obj.spec.vpc or self.cluster.router, name)
        ip = recorded_ip_object(view, port, obj, name)
        if ip and set(requested) <= set(ip.addresses):
            families = tuple(block.version for block in obj.blocks)  # the Subnet may have got a second one since
            return [AddressRequest(port, (name,), ip.addresses, recorded=True, families=families, provider=NO_ATTACHMENT, optional=True)]
        if not requested:  # running pods use its previous address as their gateway
            previous = interconnection_addresses(obj)
            requested = previous if not any(view.holder(name, address, track=False) for address in previous) else ()
        request = AddressRequest(port, (name,), requested, field="spec.u2oInterconnectionIP", provider=NO_ATTACHMENT, optional=True)
        return [with_restored_addresses(request, obj, view)]

    @hookimpl
    def address_candidates(self, obj: Object, subnets: Sequence[str], view: View, request: AddressRequest) -> Sequence[str] | None:
        """Keeps only Subnets whose physical network the pod's node is in. Not called for a pod that already has its address."""
        if not isinstance(obj, Pod) or not view.has_any(SUBNETS, "on a vlan", "true"):
            return None
        unreachable = {name: reason for name in subnets if (reason := self._why_unreachable(name.partition("/")[0], obj, view))}
        if len(unreachable) == len(subnets) > 0:
            raise Invalid(NotYet(next(iter(unreachable.values()))), reason="ProviderNetworkNotReady")
        return [name for name in subnets if name not in unreachable] if unreachable else None

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        match obj:
            case Cluster() if self.config.interface:
                yield from self._default_network()
            case ProviderNetwork():
                for node in view.list(NODES):
                    report = report_of(node, obj.metadata.name)
                    for reason, message in (("UplinkDegraded", report.warning), ("NoCarrier", report.carrier_problem)):
                        if message:
                            view.warn(f"node {node.metadata.name}: {message}", reason)
                if any(True for _ in view.select(VLANS, "network", obj.metadata.name)):
                    yield Finalizer(key_of(PROVIDER_NETWORKS, obj))
            case Vlan():
                if any(True for _ in view.select(SUBNETS, "vlan", obj.metadata.name)):
                    yield Finalizer(key_of(VLANS, obj))
            case Subnet() if obj.spec.vlan:
                yield from self._subnet_state(obj, view)
            case Pod() if view.has_any(SUBNETS, "on a vlan", "true"):  # cheap: the plugin subnet already tracks the pod's Subnet
                yield from self._pod_state(obj, view)

    @hookimpl
    def status(self, obj: Object, view: View) -> Mapping[str, object] | None:
        match obj:
            case ProviderNetwork():
                return self._network_status(obj, view)
            case Vlan():
                blockers = "; ".join(_deletion_blockers(obj, view))
                return {
                    "subnets": [subnet.metadata.name for subnet in view.select(SUBNETS, "vlan", obj.metadata.name)],
                    "conflict": conflicting_vlan(obj, view) is not None,
                    "conditions": [Problem(blockers)],
                }
            case Subnet():
                port = interconnection_port(obj.spec.vpc or self.cluster.router, obj.metadata.name)
                lease, ip = (view.lease(port), view.get(IPS, port)) if obj.spec.vlan else (None, None)
                if lease is None and any(view.errors_of(key_of(SUBNETS, obj))):
                    return None  # it gets the same address again when the Subnet is valid again
                return {
                    "u2oInterconnectionIP": lease.text if lease else "",
                    "u2oInterconnectionMAC": router_mac(port, ip.spec.mac_address if ip else "") if lease else "",
                    "u2oInterconnectionVPC": obj.spec.vpc if lease else "",
                }
        return None

    @hookimpl
    def explain(self, obj: Object, view: View) -> Iterable[str]:
        match obj:
            case Pod():
                return explain.of_pod(obj, self.cluster, view)
            case Subnet():
                return explain.of_subnet(obj, view)
            case Vlan():
                return explain.of_vlan(obj, view)
            case ProviderNetwork():
                return explain.of_network(obj, view)
        return ()

    @hookimpl
    def validate_deletion(self, obj: Object, view: View) -> Iterable[str]:
        return _deletion_blockers(obj, view, assume_deleted=True)

    def _subnet_problems(self, subnet: Subnet, view: View) -> Iterator[str]:
        name = subnet.spec.vlan
        if not in_ovn(subnet.spec.provider):
            yield Warn("spec.vlan: has no effect, because another CNI plugin creates the interfaces (spec.provider); leave it out")
            return
        if (vlan := view.get_referenced(VLANS, name, subnet)) is None:
            yield NotYet(f"spec.vlan: there is no Vlan {shown(name)}; create it or name another")
        elif errors := [*vlan_problems(vlan), *self._vlan_reference_problems(vlan, view)]:
            yield NotYet(f"spec.vlan: Vlan {name} is not valid: {errors[0]}")

    def _default_network(self) -> Iterator[ManagedObject]:
        """The VLAN of the configuration file, and its ProviderNetwork."""
        config = self.config
        specs: dict[tuple[Kind[Any], str], dict[str, object]] = {
            (PROVIDER_NETWORKS, config.provider_network): {
                "defaultInterface": config.interface,
                "exchangeLinkName": config.exchange_link_name,
            },
            (VLANS, config.vlan): {"id": config.id, "provider": config.provider_network},
        }
        for (kind, name), spec in specs.items():
            manifest = {"apiVersion": kind.api_version, "kind": kind.kind, "metadata": {"name": name}, "spec": spec}
            yield ManagedObject(Key(kind.resource, "", name), manifest, create_only=True)

    def _subnet_state(self, subnet: Subnet, view: View) -> Iterator[Contribution]:
        name = subnet.metadata.name
        vlan = view.get(VLANS, subnet.spec.vlan)
        applied = view.applied_subnet(name)
        if vlan is None or applied is None or not in_ovn(subnet.spec.provider):
            return
        if subnet.metadata.deletion_timestamp and not view.addresses_in_use(name):
            return
        yield rows.localnet(applied, vlan)
        if self._sees_clients(applied):
            yield Annotations(key_of(SUBNETS, subnet), {SEES_CLIENTS: "true"})
        if applied.on_router:
            _, to_router = view.subnet_ports(applied)
            yield from rows.neighbour_marks(name, to_router)
        mtu.note_smaller_mtu(applied, vlan.network, view)
        if applied.spec.private:
            _warn_of_shared_cidr(applied, subnet.spec.vlan, view)
        lease = view.lease(interconnection_port(applied.spec.vpc, name))
        if lease and lease.uid == subnet.metadata.uid:
            yield from self._interconnection_state(applied, vlan, lease, view)
        elif applied.routed_by_vpc:
            yield from rows.routed_to_pods(applied)
            if not applied.spec.mtu:  # else: plugin subnet
                yield from _mtu_check(applied, vlan, view)

    def _sees_clients(self, subnet: Subnet) -> bool:
        """Returns whether nodes fetch the replies of the Pods in *subnet* from their bridge (``client_address.py``)."""
        is_forwarded_to = subnet.spec.vpc in ("", self.cluster.router) and not subnet.routed_by_vpc
        return bool(self.config.keep_client_address and subnet.spec.enable_external_lb_address and is_forwarded_to)

    def _interconnection_state(self, subnet: Subnet, vlan: Vlan, lease: AddressLease, view: View) -> Iterator[Contribution]:
        """Yields what connects the applied *subnet* to its Vpc's router, which has *lease* in it (``u2oInterconnection``)."""
        port = lease.port
        ip = view.get(IPS, port)
        recorded_mac = ip.spec.mac_address if ip else ""
        lease = replace_struct(lease, mac=router_mac(port, recorded_mac))
        owner = {"apiVersion": SUBNETS.api_version, "kind": SUBNETS.kind, "name": subnet.metadata.name, "uid": lease.uid}
        yield ip_object(lease, pod=port, namespace="default", node="", owners=(owner,))
        yield address_record(lease)
        in_default_vpc = subnet.spec.vpc == self.cluster.router
        interconnection = rows.Interconnection(subnet, view.subnet_ports(subnet), lease, in_default_vpc)
        yield from interconnection.router_port()
        yield from _mtu_check(subnet, vlan, view)
        yield from rows.routed_to_pods(subnet, lease.mac)
        yield from interconnection.local_arp()
        # The router of another Vpc is only on the nodes of its pods, so the chosen node might not have it.
        answering = _node_that_answers_arp(vlan.network, view) if in_default_vpc else None
        if answering:
            yield from interconnection.one_arp_reply(view.node_port(answering))
        overlays = [other for other in view.select(SUBNETS, "vpc", subnet.spec.vpc) if other.routed_by_vpc]
        overlay_blocks: list[net.Network] = []
        for overlay in overlays:
            overlay_blocks += overlay.blocks
        yield from return_paths(overlays, view, self.cluster)  # its pods ask a hostPort by the VLAN, and the router would answer directly
        node_addresses: list[str] = []
        for node in view.list(NODES):
            node_addresses += node.internal_ips
        yield from interconnection.policies(node_addresses, overlay_blocks)

    def _pod_state(self, pod: Pod, view: View) -> Iterator[Contribution]:
        """Annotates the pod with its VLAN and ProviderNetwork, and adds it to the address set of its Subnet's pods."""
        annotations = dict[str, str]()
        for lease in view.leases(pod):
            if not lease.in_ovn or not (subnet := view.applied_subnet(lease.subnet)) or not subnet.spec.vlan:
                continue
            if lease.provider == DEFAULT_PROVIDER and not subnet.spec.cidr_block:
                view.warn(
                    f"Subnet {lease.subnet} gives no addresses (it has no spec.cidrBlock), and Kubernetes starts no pod whose eth0 has "
                    f"none; name another Subnet in annotation {LOGICAL_SWITCH}, and use this one for a secondary interface",
                    "NoAddress",
                )
            if pod.metadata.annotations.get(ALLOCATED) != "true" and (reason := explain.why_no_services(lease, self.cluster, view)):
                view.warn(reason, "NoClusterServices")
            if reason := self._why_unreachable(lease.subnet, pod, view):  # it was reachable when the pod got its address
                view.warn(f"the pod is cut off from the physical network: {reason}", "ProviderNetworkNotReady")
            if vlan := view.get(VLANS, subnet.spec.vlan):
                node = view.get(NODES, pod.spec.node_name)
                if node and (problem := report_of(node, vlan.network).carrier_problem):
                    view.warn(f"the pod is cut off from the physical network: on node {pod.spec.node_name}, {problem}", "NoCarrier")
                mtu.warn_machine(pod, subnet, vlan.network, view)
                annotations |= {
                    annotation_for(lease.provider, VLAN_ID): str(vlan.tag),
                    annotation_for(lease.provider, PROVIDER_NETWORK): vlan.network,
                }
            if subnet.on_router:
                yield from rows.pod_addresses(lease)
        if annotations:
            yield Annotations(key_of(PODS, pod), annotations)

    def _needs_router_address(self, subnet: Subnet, view: View) -> bool:
        """Whether the Vpc's router needs an address in *subnet*. A Subnet that is being deleted keeps it until all others are released."""
        if subnet.routed_by_vpc or not subnet.on_router or view.applied_subnet(subnet.metadata.name) is None:
            return False
        if not subnet.metadata.deletion_timestamp:
            return True
        router_port = interconnection_port(subnet.spec.vpc or self.cluster.router, subnet.metadata.name)
        return any(ip.metadata.name != router_port for ip in view.select(IPS, "subnet", subnet.metadata.name))

    def _why_unreachable(self, name: str, pod: Pod, view: View) -> str:
        """Why pods on the node of *pod* cannot use the Subnet *name*; empty if they can."""
        subnet = view.get(SUBNETS, name)
        vlan = view.get(VLANS, subnet.spec.vlan) if subnet and subnet.spec.vlan and in_ovn(subnet.spec.provider) else None
        if vlan is None:
            return ""
        node, network = view.get(NODES, pod.spec.node_name), view.get(PROVIDER_NETWORKS, vlan.network)
        if node and report_of(node, vlan.network).ready and (network is None or network.includes(node)):
            return ""
        where = f"Subnet {name} is in ProviderNetwork {vlan.network} (spec.vlan), and node {pod.spec.node_name}"
        if network and node and not network.includes(node):
            return f"{where} is not: choose another node, or add this one to the ProviderNetwork"
        return (
            f"{where} is not yet: {report_of(node, vlan.network).error if node else ''}".rstrip(": ")
            + "; check the conditions of the ProviderNetwork"
        )

    @staticmethod
    def _vlan_reference_problems(vlan: Vlan, view: View) -> Iterator[str]:
        """The errors of *vlan* that involve other objects."""
        if vlan.network and view.get_referenced(PROVIDER_NETWORKS, vlan.network, vlan) is None:
            yield NotYet(f"spec.provider: there is no ProviderNetwork {shown(vlan.network)}; create it or name another")
        if older := conflicting_vlan(vlan, view):
            yield (
                f"spec.id: {vlan.tag} of ProviderNetwork {vlan.network} is Vlan {older.metadata.name} already; "
                "name that one in spec.vlan of Subnets, or choose another id"
            )

    def _network_status(self, network: ProviderNetwork, view: View) -> Mapping[str, object]:
        name, errors = network.metadata.name, [*view.errors_of(key_of(PROVIDER_NETWORKS, network)), *_deletion_blockers(network, view)]
        nodes = [node for node in view.list(NODES) if network.includes(node)]
        ready = [node.metadata.name for node in nodes if report_of(node, name).is_connected]
        not_ready = [node.metadata.name for node in nodes if not report_of(node, name).is_connected]
        return {
            "ready": bool(ready) and not not_ready,
            "readyNodes": ready,
            "notReadyNodes": not_ready,
            "vlans": [vlan.metadata.name for vlan in view.select(VLANS, "network", name) if conflicting_vlan(vlan, view) is None],
            "conditions": [
                condition("Validated", not errors, f"ValidateProviderNetwork{'Failed' if errors else 'Success'}", "; ".join(errors)),
                *(_node_condition(node, name) for node in nodes),
            ],
        }


def conflicting_vlan(vlan: Vlan, view: View) -> Vlan | None:
    """The older Vlan with the same ID in the same network, which wins over *vlan*. Untagged Vlans never conflict."""
    same_id = view.select(VLANS, "network and id", f"{vlan.network} {vlan.tag}") if vlan.tag else ()
    oldest = min(same_id, key=older_first, default=vlan)
    return None if oldest.metadata.name == vlan.metadata.name else oldest


def _warn_of_shared_cidr(private: Subnet, vlan_name: str, view: View) -> None:
    for other in view.select(SUBNETS, "vlan", vlan_name):
        if other.metadata.name == private.metadata.name:
            continue
        if any(any(map(block.overlaps, other.blocks)) for block in private.blocks):
            view.warn(
                f"spec.private: admits the whole CIDR, so also the Pods of Subnet {other.metadata.name}, which shares it on this Vlan; "
                "give each its own CIDR, or use NetworkPolicies",
                "NotIsolated",
            )


def _node_that_answers_arp(network: str, view: View) -> Node | None:
    """Returns the first ready node in the ProviderNetwork *network*, if possible one that is not cut off from it."""
    connected = (node for node in view.list(CONDITIONED_NODES) if node.ready and report_of(node, network).ready)
    return min(connected, key=lambda node: (bool(why_node_is_cut_off(node, network)), node.metadata.name), default=None)


def _node_condition(node: Node, network: str) -> Mapping[str, object]:
    """Whether *node* is in *network* and through which NIC, or why not."""
    report, name = report_of(node, network), node.metadata.name
    if report.carrier_problem:
        return condition("Ready", False, "NoCarrier", report.carrier_problem) | {"node": name}
    if report.ready:
        message = f"through {report.interface or 'its NIC'}, MTU {report.mtu or 'unknown'}" + (
            f"; but {report.warning}" if report.warning else ""
        )
    else:
        message = report.error or f"node {name} has not reported its bridge yet; if this lasts, check that kube-ovn-cni runs there"
    return condition("Ready", report.ready, f"InitOVSBridge{'Succeeded' if report.ready else 'Failed'}", message) | {"node": name}


def _deletion_blockers(obj: Object, view: View, *, assume_deleted: bool = False) -> Iterator[str]:
    """A message that names the objects that keep *obj* from being deleted. *assume_deleted*: treat it as if it were being deleted."""
    match obj:
        case ProviderNetwork():
            dependent_kind, dependents = "Vlan", [vlan.metadata.name for vlan in view.select(VLANS, "network", obj.metadata.name)]
        case Vlan():
            dependent_kind, dependents = "Subnet", [subnet.metadata.name for subnet in view.select(SUBNETS, "vlan", obj.metadata.name)]
        case _:
            return
    if dependents and (assume_deleted or obj.metadata.deletion_timestamp):
        more = f" and {len(dependents) - MAX_NAMES_SHOWN} more" if len(dependents) > MAX_NAMES_SHOWN else ""
        listed = ", ".join(dependents[:MAX_NAMES_SHOWN])
        yield f"{type(obj).__name__} {obj.metadata.name} is used by {dependent_kind} {listed}{more}; delete that first"


def _mtu_check(subnet: Subnet, vlan: Vlan, view: View) -> Iterator[MapEntries]:
    """The router's port in *subnet* joins the VLAN and the tunnels, which seldom have the same MTU."""
    port = view.subnet_ports(subnet)[0]
    if options := mtu_options(port, vlan.network, view.list(NODES), link=subnet.spec.mtu):
        yield MapEntries(RowKey("Logical_Router_Port", port), "options", options)
