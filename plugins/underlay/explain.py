"""What ``ovnloom explain`` says: the VLAN, ProviderNetwork, bridge and NIC that connect a pod to the physical network."""

from __future__ import annotations

from collections.abc import Iterator

from ovnloom.plugins.underlay.model import PROVIDER_NETWORKS, SERVICES, VLANS, ProviderNetwork, Vlan, report_of
from ovnloom.sdk import NODES, SUBNETS, AddressLease, ClusterConfig, Node, Pod, Subnet, View
from ovnloom.sdk.names import DEFAULT_PROVIDER, in_ovn, localnet_port

MAX_NODES = 20  # listed in one answer


def of_pod(pod: Pod, cluster: ClusterConfig, view: View) -> Iterator[str]:
    for lease in view.leases(pod):
        subnet = view.applied_subnet(lease.subnet)
        if lease.in_ovn and subnet and (vlan := _vlan_of(subnet, view)):
            network, node = view.get(PROVIDER_NETWORKS, vlan.network), view.get(NODES, pod.spec.node_name)
            yield f"{lease.port} is in {_describe_vlan(vlan)}, by port {localnet_port(lease.subnet)} of its switch"
            yield _describe_node(node, vlan.network, network)
            yield from filter(None, [why_no_services(lease, cluster, view)])


def why_no_services(lease: AddressLease, cluster: ClusterConfig, view: View) -> str:
    """Why the pod with *lease*, of a Subnet on a VLAN, does not reach the cluster's DNS in the default Subnet; empty if it may.

    A default Subnet without ``natOutgoing`` is taken to be known to the physical network's routers.
    """
    subnet = view.applied_subnet(lease.subnet)
    if lease.provider != DEFAULT_PROVIDER or subnet is None or subnet.on_router or not subnet.spec.cidr_block:
        return ""
    default = view.applied_subnet(cluster.default_subnet)
    if default is None or not default.routed_by_vpc or not default.spec.nat_outgoing or not view.get(SERVICES, "kube-dns", "kube-system"):
        return ""
    return (
        f"Subnet {lease.subnet} has no spec.u2oInterconnection, so the pod reaches neither the cluster's DNS nor other Services with "
        f"endpoints in Subnet {cluster.default_subnet}, unless its gateway has a route there, and egress gateways do not "
        "apply to it. Packets for ClusterIPs that nothing balances go to that gateway; set that field to true"
    )


def of_subnet(subnet: Subnet, view: View) -> Iterator[str]:
    if (vlan := _vlan_of(subnet, view)) is None:
        return
    yield f"in {_describe_vlan(vlan)}, by port {localnet_port(subnet.metadata.name)} of its switch"
    if subnet.routed_by_vpc:
        yield f"its gateway is the router of Vpc {subnet.spec.vpc}"
    elif subnet.spec.cidr_block:
        router_ips = view.default_gateways(subnet) if subnet.on_router else None
        router_note = f"; the router of Vpc {subnet.spec.vpc} also has a port there, with {router_ips}" if router_ips else ""
        yield f"its gateway {subnet.spec.gateway} is outside the cluster{router_note}"
    yield from _describe_nodes(vlan.network, view)


def of_vlan(vlan: Vlan, view: View) -> Iterator[str]:
    subnets = [subnet.metadata.name for subnet in view.select(SUBNETS, "vlan", vlan.metadata.name)]
    yield f"{_describe_vlan(vlan)}, with " + (f"Subnets {', '.join(subnets)}" if subnets else "no Subnet")
    yield from _describe_nodes(vlan.network, view)


def of_network(network: ProviderNetwork, view: View) -> Iterator[str]:
    vlans = sorted((vlan.tag, vlan.metadata.name) for vlan in view.select(VLANS, "network", network.metadata.name))
    listed = ", ".join(f"{name} ({_describe_tag(tag)})" for tag, name in vlans)
    yield f"its VLANs: {listed}" if listed else "it has no VLAN: create a Vlan that names it in spec.provider"
    yield from _describe_nodes(network.metadata.name, view)


def _describe_nodes(name: str, view: View) -> Iterator[str]:
    """A line for each node of the ProviderNetwork *name*, those that are not ready first."""
    if (network := view.get(PROVIDER_NETWORKS, name)) is None:
        yield f"there is no ProviderNetwork {name}; create it"
        return
    nodes = sorted(view.list(NODES), key=lambda node: (report_of(node, name).is_connected, node.metadata.name))
    included = [node for node in nodes if network.includes(node)]
    yield from (_describe_node(node, name, network) for node in included[:MAX_NODES])
    if len(included) > MAX_NODES:
        yield f"and {len(included) - MAX_NODES} more nodes; kubectl get pn {name} -o yaml shows them"
    if not included:
        yield "no node is in it; look at spec.nodeSelector and spec.excludeNodes of the ProviderNetwork"


def _describe_node(node: Node | None, name: str, network: ProviderNetwork | None) -> str:
    """Bridge and NIC of *node* in the network *name*, or what is wrong there."""
    if node is None or network is None:
        return f"there is no {'node' if node is None else f'ProviderNetwork {name}'} for it"
    report, node_name = report_of(node, name), node.metadata.name
    if not network.includes(node):
        return f"node {node_name} is not in ProviderNetwork {name}: add it there, or choose another node"
    nic = report.interface or network.nic_of(node)
    if not report.ready:
        return (
            f"node {node_name} is not in ProviderNetwork {name} yet (NIC {nic}): {report.error or 'its kube-ovn-cni has not reported why'}"
        )
    if report.carrier_problem:
        return f"node {node_name} is cut off from ProviderNetwork {name}: {report.carrier_problem}"
    bridge, nic = (nic, network.bridge) if network.spec.exchange_link_name else (network.bridge, nic)
    return f"node {node_name}: bridge {bridge}, NIC {nic}" + (f", MTU {report.mtu}" if report.mtu else "")


def _vlan_of(subnet: Subnet, view: View) -> Vlan | None:
    return view.get(VLANS, subnet.spec.vlan) if subnet.spec.vlan and in_ovn(subnet.spec.provider) else None


def _describe_vlan(vlan: Vlan) -> str:
    return f"{_describe_tag(vlan.tag)} (Vlan {vlan.metadata.name}) of ProviderNetwork {vlan.network}"


def _describe_tag(tag: int) -> str:
    return f"VLAN {tag}" if tag else "the untagged VLAN"
