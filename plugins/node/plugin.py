"""Nodes as ports of the join switch, through which pods reach nodes and leave the cluster."""

from __future__ import annotations

from collections.abc import Iterable, Mapping, Sequence

from ovnloom.plugins.node import addresses, cluster_ips, local_dns, rows
from ovnloom.plugins.node.chassis import ChassisCleanup
from ovnloom.plugins.node.fields import FIELDS
from ovnloom.plugins.node.settings import NodeConfig
from ovnloom.sdk import (
    IPS,
    NODES,
    SUBNETS,
    AddressRequest,
    Cluster,
    Contribution,
    Key,
    Kind,
    ManagedObject,
    Node,
    Object,
    Plugin,
    RowKey,
    Subnet,
    View,
    Worker,
    dns,
    hookimpl,
    ip_object,
    net,
    readable,
    reserve_priority,
)
from ovnloom.sdk.names import CHASSIS, TUNNEL_INTERFACE, in_ovn
from ovnloom.sdk.ovn import southbound_of_environment
from ovnloom.sdk.replies import marked_requests
from ovnloom.sdk.service_ranges import SERVICE_CIDRS, outside_note, service_ranges

TO_NODES_PRIORITY = reserve_priority("Logical_Router_Policy", 30000, "traffic to nodes")
RETURN_PRIORITY = reserve_priority("Logical_Router_Policy", 30100, "answers to the node that a connection came by")
SERVICES_PRIORITY = reserve_priority("Logical_Router_Policy", 30120, "to Services without a load balancer, by the pod's node")
EGRESS_PRIORITY = reserve_priority("Logical_Router_Policy", 29000, "the egress path of the cluster")
# In a chain that the others jump to. OVN 25.03 matches a policy with several next hops in every chain, so these must outrank it.
SAME_NODE_PRIORITY = reserve_priority("Logical_Router_Policy", 32761, "only after a jump from another policy: to the pod's own node")
FURTHER_ADDRESSES_PRIORITY = reserve_priority("Logical_Router_Policy", 32760, "the same for addresses that pods send with beside their own")


class NodePlugin(Plugin):
    name, requires, config_class = "node", ("subnet",), NodeConfig
    if_unsupported = FIELDS
    supported_fields = (f"Node.{TUNNEL_INTERFACE}",)
    cluster_object = True

    @hookimpl
    def resource_kinds(self) -> Iterable[Kind[Object]]:
        return [SUBNETS, NODES, IPS, SERVICE_CIDRS]

    @hookimpl
    def validate(self, obj: Object) -> Iterable[str]:
        # addresses become part of matches in router policies
        for one in obj.status.addresses if isinstance(obj, Node) else ():
            if one.type == "InternalIP" and not readable(one.address):
                yield f"status.addresses: {one.address[:60]!r} is not an address; start the kubelet with --node-ip=ADDRESS"

    @hookimpl
    def address_request(self, obj: Object, view: View) -> Sequence[AddressRequest] | None:
        return list(addresses.requests(obj, self.cluster.node_switch, view)) if isinstance(obj, Node) else None

    @hookimpl
    def desired_state(self, obj: Object, view: View) -> Iterable[Contribution]:
        if isinstance(obj, Cluster):
            yield self._join_subnet()
            yield from rows.address_sets()
            for block in self.config.outside_blocks:
                yield outside_note(net.network(block), self.cluster)
        if isinstance(obj, Subnet):
            cluster_ips.warn_of_overlap(obj, view, self.cluster)
        if isinstance(obj, Subnet) and obj.metadata.name == self.cluster.node_switch and obj.spec.cidr_block:
            yield from rows.return_policies(obj, self.cluster.router, RETURN_PRIORITY, EGRESS_PRIORITY, self.config.node_ports)
            yield from local_dns.router_policies(self.config.local_dns, self.cluster.router)
            yield from (dns.resolver_note(address, self.cluster) for address in self.config.local_dns)
        elif isinstance(obj, Subnet) and (obj.spec.enable_lb is False or self.config.local_dns):
            subnet = view.applied_subnet(obj.metadata.name)
            if subnet and in_ovn(subnet.spec.provider) and subnet.spec.vpc in ("", self.cluster.router):
                yield from local_dns.query_acls(self.config.local_dns, obj.metadata.name)
                if subnet.on_router and obj.spec.enable_lb is False:
                    yield from rows.service_policies(subnet, self.cluster.router, SERVICES_PRIORITY, service_ranges(view, self.cluster))
        if not isinstance(obj, Node):
            return
        name = obj.metadata.name
        group = view.node_group(name)
        yield from rows.address_sets_of_pods(group)
        if self.config.port_groups or view.map_entries(RowKey("Port_Group", group), "external_ids"):
            yield rows.group_of_pods(name, group)
        yield from cluster_ips.notes(obj, view, self.cluster)
        lease = view.lease(view.node_port(obj))
        subnet = view.applied_subnet(self.cluster.node_switch)
        if lease and subnet:
            former = view.lease(addresses.former_port(lease.port))
            yield rows.port(lease, former)
            yield from rows.policies(
                obj,
                group,
                lease,
                self.cluster.router,
                TO_NODES_PRIORITY,
                SAME_NODE_PRIORITY,
                FURTHER_ADDRESSES_PRIORITY,
                bound=self._has_agent(obj),
            )
            yield from marked_requests(subnet, lease.port, group, view, address_sets=True)
            yield rows.node_annotations(obj, lease, subnet.as_seen_from(lease.addresses))
            owner: Mapping[str, object] = {"apiVersion": "v1", "kind": "Node", "name": name, "uid": obj.metadata.uid}
            yield from (ip_object(held, pod=name, namespace="", node=name, owners=(owner,)) for held in (lease, former) if held)

    @hookimpl
    def workers(self) -> Iterable[Worker]:
        database = southbound_of_environment()
        return [ChassisCleanup(*database).run] if database else []

    def _has_agent(self, node: Node) -> bool:
        """Where it is in doubt, an agent shows itself by publishing its chassis."""
        in_doubt = self.config.some_excluded or node.metadata.labels.get("kubernetes.io/os", "linux") != "linux"
        return not in_doubt or CHASSIS in node.metadata.annotations

    def _join_subnet(self) -> ManagedObject:
        spec = {"vpc": self.cluster.router, "provider": "ovn", "cidrBlock": self.config.cidr, "gateway": self.config.gateway}
        manifest = {
            "apiVersion": SUBNETS.api_version,
            "kind": SUBNETS.kind,
            "metadata": {"name": self.cluster.node_switch},
            "spec": {k: v for k, v in spec.items() if v} | {"disableInterConnection": True},
        }
        return ManagedObject(Key(SUBNETS.resource, "", self.cluster.node_switch), manifest, create_only=True)
