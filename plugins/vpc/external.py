"""``spec.enableExternal``: the router of a Vpc gets a port and an address in each of its external Subnets.

OVN binds the port to the first gateway node that is alive. The nodes monitor each other by BFD over their tunnels, so failover does not
need the controller. BFD does not see a dead external link: the node reports that, and gets the lowest priority.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from hashlib import sha256
from typing import NamedTuple

from msgspec.structs import replace

from ovnloom.plugins.vpc.crowds import GATEWAY_LABEL, gateways_per_port, has_ports, why_no_room
from ovnloom.plugins.vpc.default_gateway import GatewayConfig, config_of, listed_nodes
from ovnloom.plugins.vpc.model import OVN_EIPS, VPCS, OvnEip, Vpc
from ovnloom.plugins.vpc.rows import host_routes
from ovnloom.sdk import (
    CONDITIONED_NODES,
    IPS,
    SUBNETS,
    AddressLease,
    AddressRequest,
    ClusterConfig,
    ConditionedNode,
    Contribution,
    MapEntries,
    Row,
    RowKey,
    Subnet,
    Value,
    View,
    address_record,
    ip_object,
    net,
    recorded_ip_object,
    reserve_priority,
    shown,
    with_restored_addresses,
)
from ovnloom.sdk.bgp import NO_GATEWAY
from ovnloom.sdk.forwarded import narrow_subnets
from ovnloom.sdk.names import CHASSIS, NO_ATTACHMENT, ROUTER_OF, in_ovn, localnet_port, report_key
from ovnloom.sdk.ovn import derived_mac
from ovnloom.sdk.routes import ONLY_EXTRA, untracked_at_localnet, wanted_external_subnets
from ovnloom.sdk.uplinks import VLANS, mtu_options, switch_restarts, why_node_is_cut_off

TOO_BIG = {4: "icmp4.type == 3 && icmp4.code == 4", 6: "icmp6.type == 2"}
TOO_BIG_ROUTED = reserve_priority("Logical_Router_Policy", 29419, "an external port's ICMP errors about the MTU, where routes lead to it")
TOO_BIG_TO_GATEWAY = reserve_priority("Logical_Router_Policy", 29418, "an external port's ICMP errors about the MTU, to other hosts")


class Gateway(NamedTuple):
    """A node that can host an external port."""

    node: str
    chassis: str
    ready: bool
    cut_off: bool = False  # from the external network
    unreachable: bool = False


class ExternalPort(NamedTuple):
    """An external port of a router in *subnet*. *port_names* are its name and that of its peer on the switch."""

    vpc: str
    subnet: Subnet
    provider_network: str
    port_names: tuple[str, str]
    gateway_config: GatewayConfig | None  # of the default Vpc
    listed_nodes: tuple[str, ...] = ()  # ``external-gw-nodes``

    @property
    def name(self) -> str:
        """The router's port. The address is leased for this name, too."""
        return self.port_names[0]


def subnet_names(vpc: Vpc, cluster: ClusterConfig, view: View) -> Sequence[str]:
    """The external Subnets that *vpc* asks for. The cluster's default one is implied."""
    if not vpc.spec.enable_external and config_of(vpc, cluster, view) is None:
        return ()
    extra = vpc.spec.extra_external_subnets
    return [name for name in wanted_external_subnets(vpc, cluster) if not extra or name in extra or view.get(SUBNETS, name)]


def ports_of(vpc: Vpc, cluster: ClusterConfig, view: View) -> list[ExternalPort]:
    """The ports in those of its external Subnets that are usable."""
    if _why_no_room(vpc, cluster, view):
        return []
    name, usable = vpc.metadata.name, []
    for subnet_name in subnet_names(vpc, cluster, view):
        if not _why_unusable(vpc, subnet_name, view) and (subnet := view.applied_subnet(subnet_name)):
            vlan = view.get(VLANS, subnet.spec.vlan)
            network, config = vlan.network if vlan else "", config_of(vpc, cluster, view)
            usable.append(ExternalPort(name, subnet, network, view.vpc_ports(name, subnet_name), config, listed_nodes(cluster, view)))
    return usable


def problems(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """Why *vpc* does not reach an external Subnet."""
    if vpc.spec.extra_external_subnets and not vpc.spec.enable_external:
        yield "spec.extraExternalSubnets: has no effect without spec.enableExternal; set that to true or leave it out"
    if vpc.metadata.annotations.get(ONLY_EXTRA, "true") not in ("true", "false"):
        yield f'annotation {ONLY_EXTRA}: has no effect; write "true" or "false"'
    for name in subnet_names(vpc, cluster, view):
        field = f"spec.{'extraExternalSubnets' if name in vpc.spec.extra_external_subnets else 'enableExternal'}"
        if reason := _why_unusable(vpc, name, view):
            yield f"{field}: {reason}"
    if reason := _why_no_room(vpc, cluster, view):
        yield f"spec.enableExternal: {reason}"
    for external_port in ports_of(vpc, cluster, view):
        if reason := _why_no_gateway(external_port, view):
            yield f"spec.enableExternal: no traffic can leave through Subnet {external_port.subnet.metadata.name}: {reason}"


def failed_gateways(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """Yields a message for each external Subnet that has no ready gateway node. Only for ``status``: the Vpc's author cannot fix it."""
    for external_port in ports_of(vpc, cluster, view):
        network, subnet = external_port.provider_network, external_port.subnet.metadata.name
        candidates = _candidates(view, external_port.listed_nodes)
        connected = [node for node in candidates if _is_in_network(node, network) and not why_node_is_cut_off(node, network)]
        if not connected or any(node.ready for node in connected):  # ``problems`` reports the former
            continue
        names = ", ".join(sorted(node.metadata.name for node in connected))
        if all(node.unreachable for node in connected):
            message = f"the gateway nodes for Subnet {subnet} are unreachable ({names}), and routed addresses through it are withdrawn"
            yield f"{message}; check the nodes and their kubelets"
        else:
            message = f"no gateway node for Subnet {subnet} is ready ({names}), and external traffic passes only while their switches run"
            yield f"{message}; check the nodes and their container runtimes"


def missing_addresses(vpc: Vpc, cluster: ClusterConfig, view: View) -> Iterator[str]:
    """A message for each external Subnet in which the router got no address. Only for ``status``: a new Vpc has none yet."""
    for external_port in ports_of(vpc, cluster, view):
        lease, name = view.lease(external_port.name), external_port.subnet.metadata.name
        if lease is None or lease.uid != vpc.metadata.uid:
            yield f"spec.enableExternal: there is no address for the router in Subnet {name}; the Events of this Vpc say why"


def address_request(external_port: ExternalPort, vpc: Vpc, view: View) -> AddressRequest:
    """Requests the router's current address, the one that the ConfigMap or an OvnEip named after the port chooses, or a free one."""
    port, subnet = external_port.name, external_port.subnet
    name, eip = subnet.metadata.name, view.get(OVN_EIPS, port)
    candidates, field = [], f"spec of OvnEip {port}"
    if external_port.gateway_config and external_port.gateway_config.addresses:
        candidates, field = list(external_port.gateway_config.addresses), "nic-ip"
    elif eip and not _owned_by_vpc(eip):
        candidates = [eip.spec.v4_ip, eip.spec.v6_ip]
    requested = tuple(str(net.address(text)) for text in candidates if net.is_address(text) and net.contains(subnet.spec.cidr_block, text))
    ip = recorded_ip_object(view, port, vpc, name)
    if ip and set(requested) <= set(ip.addresses):
        families = tuple(block.version for block in subnet.blocks)  # the Subnet may have got a second one since
        return AddressRequest(port, (name,), ip.addresses, recorded=True, families=families, provider=NO_ATTACHMENT, optional=True)
    request = AddressRequest(port, (name,), requested, field=field, provider=NO_ATTACHMENT, optional=True)
    return with_restored_addresses(request, vpc, view)


def gateways(external_port: ExternalPort, view: View) -> Sequence[Gateway]:
    """The nodes that can host the port, the active one first.

    Vpcs are spread over the nodes. After a failover the port stays on the new node, because moving back would break connections. While only
    one node of the cluster is ready, only that one is listed: with several, OVN waits for a BFD session with another node.
    """
    candidates, network = _candidates(view, external_port.listed_nodes), external_port.provider_network
    configured = external_port.gateway_config.nodes if external_port.gateway_config else ()  # their order counts for the default Vpc only
    nodes = [node for node in candidates if _is_in_network(node, network)]
    nodes = nodes or [node for node in candidates if node.metadata.name in configured]  # listed nodes may be about to join the network
    usable = [
        Gateway(node.metadata.name, chassis, node.ready, bool(why_node_is_cut_off(node, network)), node.unreachable)
        for node in nodes
        if (chassis := node.metadata.annotations.get(CHASSIS))
    ]
    active_chassis, ip = view.hosting_chassis(external_port.name), view.get(IPS, external_port.name)
    recorded_node = ip.spec.node_name if ip else ""  # survives a rebuild of the database

    def rank(gateway: Gateway) -> tuple[object, ...]:
        digest = sha256(f"{external_port.vpc}{gateway.chassis}".encode()).digest()
        position = configured.index(gateway.node) if gateway.node in configured else len(configured)
        leaving = any(other.ready for other in usable if other is not gateway) and switch_restarts(gateway.node, view)
        preference = not gateway.ready, gateway.node != recorded_node, position, digest
        return gateway.cut_off, leaving, gateway.chassis != active_chassis, preference

    if any(not gateway.ready for gateway in usable) and sum(node.ready for node in view.list(CONDITIONED_NODES)) == 1:
        usable = [gateway for gateway in usable if gateway.ready] or usable
    return sorted(usable, key=rank)[: gateways_per_port(view)]


def count_gateway_nodes(cluster: ClusterConfig, view: View) -> int:
    return len(_candidates(view, listed_nodes(cluster, view)))


def gateway_candidates(view: View, config: GatewayConfig | None = None) -> Sequence[ConditionedNode]:
    """The nodes that are designated as gateways, by their label or in the ConfigMap."""
    return _candidates(view, config.nodes if config else ())


def _candidates(view: View, listed: Sequence[str]) -> Sequence[ConditionedNode]:
    configured = [node for name in listed if (node := view.get(CONDITIONED_NODES, name))]
    others = [node for node in view.select(CONDITIONED_NODES, "external gateway", "true") if node not in configured]
    return [*configured, *others]


def contributions(external_port: ExternalPort, vpc: Vpc, view: View) -> Iterator[Contribution]:
    """The pair of ports, their gateway chassis, and the IP object."""
    name, subnet = external_port.name, external_port.subnet.metadata.name
    lease = view.lease(name)
    if lease is None or lease.uid != vpc.metadata.uid or lease.subnet != subnet:
        return
    gateway_nodes, lease = gateways(external_port, view), replace(lease, mac=_mac(external_port, view))
    owner: Mapping[str, object] = {"apiVersion": VPCS.api_version, "kind": VPCS.kind, "name": external_port.vpc, "uid": vpc.metadata.uid}
    yield ip_object(lease, pod=name, namespace="", node=gateway_nodes[0].node if gateway_nodes else "", owners=(owner,))
    yield address_record(lease)
    if gateway_nodes:  # else every node would answer for the address
        options = _mtu_options(external_port, gateway_nodes, view)
        yield from _rows(external_port, lease, gateway_nodes, options)
        yield from _too_big_policies(external_port, lease) if options else ()
        yield from _after_failover(external_port, view)
        _warn_of_second_gateway(external_port, gateway_nodes, view)
        if all(gateway.cut_off or gateway.unreachable for gateway in gateway_nodes):  # BGP then withdraws its addresses
            yield MapEntries(RowKey("Logical_Router_Port", name), "external_ids", {NO_GATEWAY: "true"})


def _warn_of_second_gateway(external_port: ExternalPort, gateway_nodes: Sequence[Gateway], view: View) -> None:
    """Emits an Event when the only gateway of a port in use is joined by another. OVN uses neither until their BFD session is up."""
    name = external_port.name
    former = [gateway for gateway in gateway_nodes if view.row_uuid(RowKey("Gateway_Chassis", f"{name}-{gateway.chassis}"))]
    if len(former) == 1 < len(gateway_nodes) and view.hosting_chassis(name):
        view.warn(
            f"traffic through Subnet {external_port.subnet.metadata.name} stops for about a second, until node {former[0].node} and the "
            "new gateway node monitor each other; with three gateway nodes, one can leave and return without that",
            "GatewayAdded",
        )


def _after_failover(external_port: ExternalPort, view: View) -> Iterator[MapEntries]:
    """Changes the localnet port whenever the external port has moved, so that ovn-controller recomputes its flows.

    Version 25.03 may not, and the new gateway node then goes on replacing the router's MAC address with its own. The physical switch
    would never learn where the router is.
    """
    if chassis := view.hosting_chassis(external_port.name):
        localnet = RowKey("Logical_Switch_Port", localnet_port(external_port.subnet.metadata.name))
        yield MapEntries(localnet, "options", {f"ovnloom-gateway-{external_port.vpc}": chassis})


def families_of_errors(external_ports: Sequence[ExternalPort], view: View) -> set[int]:
    """The address families in which one of the ports sends ICMP errors about the MTU."""
    sending = (port for port in external_ports if (nodes := gateways(port, view)) and _mtu_options(port, nodes, view))
    return {block.version for port in sending for block in port.subnet.blocks}


def _mtu_options(external_port: ExternalPort, gateway_nodes: Sequence[Gateway], view: View) -> Mapping[str, str]:
    """This port tells senders of packets that are too large for the Vpc's Pods.

    The port of a Subnet with an ``mtu`` would do that after NAT, and quote an inner address that the sender does not know.
    """
    names = (subnet.metadata.name for subnet in narrow_subnets(external_port.vpc, view))
    smallest = min((subnet.spec.mtu for subnet in map(view.applied_subnet, names) if subnet and subnet.spec.mtu), default=0)
    nodes = filter(None, (view.get(CONDITIONED_NODES, gateway.node) for gateway in gateway_nodes))
    return mtu_options(external_port.name, external_port.provider_network, nodes, link=external_port.subnet.spec.mtu, narrowest=smallest)


def _too_big_policies(external_port: ExternalPort, lease: AddressLease) -> Iterator[Row]:
    """The port's ICMP errors leave where the packet came in. The Vpc's routes may lead to a node or a gateway, which would drop them."""
    parent = RowKey("Logical_Router", external_port.vpc).column("policies")
    next_hops = {net.address(text).version: text for text in external_port.subnet.spec.gateway.split(",") if net.is_address(text)}
    for address in map(net.address, lease.addresses):
        if next_hop := next_hops.get(address.version):
            match = f"ip{address.version}.src == {address} && {TOO_BIG[address.version]}"
            routed = f'{match} && outport == "{external_port.name}"'
            yield Row("Logical_Router_Policy", {"priority": TOO_BIG_ROUTED, "match": routed, "action": "allow"}, parent)
            reroute: dict[str, Value] = {"action": "reroute", "nexthops": frozenset([next_hop])}
            yield Row("Logical_Router_Policy", {"priority": TOO_BIG_TO_GATEWAY, "match": match, **reroute}, parent)


def _rows(external_port: ExternalPort, lease: AddressLease, gateway_nodes: Sequence[Gateway], options: Mapping[str, str]) -> Iterator[Row]:
    (name, switch_port), subnet = external_port.port_names, external_port.subnet
    networks = [
        f"{address}/{block.prefix}" for address in lease.addresses for block in subnet.blocks if block.contains(net.address(address))
    ]
    columns: dict[str, Value] = {"name": name, "networks": frozenset(networks), "mac": lease.mac, "external_ids": {"lr": external_port.vpc}}
    columns |= {"options": options} if options else {}
    yield Row("Logical_Router_Port", columns, RowKey("Logical_Router", external_port.vpc).column("ports"))
    for index, gateway in enumerate(gateway_nodes):
        gateway_chassis: dict[str, Value] = {
            "name": f"{name}-{gateway.chassis}",
            "chassis_name": gateway.chassis,
            "priority": 100 - index,
            "external_ids": {"lrp": name},
        }
        yield Row("Gateway_Chassis", gateway_chassis, RowKey("Logical_Router_Port", name).column("gateway_chassis"))
    peer: dict[str, Value] = {
        "name": switch_port,
        "type": "router",
        "addresses": frozenset(["router"]),
        # nat-addresses: OVN announces the router's NAT addresses by gratuitous ARP (ovn-nb(5))
        "options": {"router-port": name, "nat-addresses": "router"},
        "external_ids": {"ls": subnet.metadata.name},
    }
    yield Row("Logical_Switch_Port", peer, RowKey("Logical_Switch", subnet.metadata.name).column("ports"))
    yield from untracked_at_localnet(subnet, lease.mac)
    yield from host_routes(external_port.vpc, subnet.spec.gateway.split(","))  # other plugins reroute to this gateway


def _mac(external_port: ExternalPort, view: View) -> str:
    """The MAC address that the port has, or that of its OvnEip, or one that follows from its name."""
    ip, eip = view.get(IPS, external_port.name), view.get(OVN_EIPS, external_port.name)
    if external_port.gateway_config and external_port.gateway_config.mac:
        return external_port.gateway_config.mac
    recorded = ip.spec.mac_address if ip else ""
    return recorded or net.mac(eip.spec.mac_address if eip else "") or derived_mac(external_port.name)


def _why_unusable(vpc: Vpc, name: str, view: View) -> str:
    """Why *vpc* cannot use the Subnet *name* as an external one; empty if it can."""
    subnet = view.get(SUBNETS, name)
    if subnet is None:
        return f"there is no Subnet {shown(name)}; create one with a Vlan, or name another in spec.extraExternalSubnets"
    spec, vpc_name = subnet.spec, vpc.metadata.name
    if not spec.vlan or not spec.cidr_block or not in_ovn(spec.provider):
        return f"Subnet {name} is not an external Subnet; name one with spec.vlan and a spec.cidrBlock"
    if subnet.routed_by_vpc:
        return f"the gateway of Subnet {name} is the router of Vpc {spec.vpc} (spec.logicalGateway); name one with an external gateway"
    if subnet.on_router and spec.vpc == vpc_name:
        return f"the router has an address in Subnet {name} already (spec.u2oInterconnection); switch that off, or name another Subnet"
    for other in view.overlapping_subnets(vpc_name, subnet.blocks):
        if other.on_router and any(block.overlaps(external_block) for block in other.blocks for external_block in subnet.blocks):
            return f"{spec.cidr_block} of Subnet {name} overlaps Subnet {other.metadata.name} of this Vpc; one of them needs another block"
    return ""


def _why_no_room(vpc: Vpc, cluster: ClusterConfig, view: View) -> str:
    """A Vpc never loses the ports that it has, and does not read the others then. Releases up to 0.3.0 recorded only IP objects."""
    name = vpc.metadata.name
    if not vpc.spec.enable_external or name == cluster.router or has_ports(vpc):
        return ""
    for subnet in subnet_names(vpc, cluster, view):
        if recorded_ip_object(view, view.vpc_ports(name, subnet)[0], vpc, subnet):
            return ""
    return why_no_room(vpc, count_gateway_nodes(cluster, view), view)


def _why_no_gateway(external_port: ExternalPort, view: View) -> str:
    """Why no gateway node reaches the external network; empty if one does."""
    candidates, network = _candidates(view, external_port.listed_nodes), external_port.provider_network
    if not candidates:
        return f"no Node has the label {GATEWAY_LABEL}=true; set it on the gateway nodes"
    if reasons := [why_node_is_cut_off(node, network) for node in candidates if _is_in_network(node, network)]:
        return f"{reasons[0]}, and no other gateway node does; check the cables, or add a gateway node" if all(reasons) else ""
    designation = "that external-gw-nodes names" if external_port.listed_nodes else f"with the label {GATEWAY_LABEL}=true"
    return f"no Node {designation} is in ProviderNetwork {network}; check its conditions"


def _is_in_network(node: ConditionedNode, network: str) -> bool:
    """Whether *node* has the bridge into *network*."""
    return node.metadata.labels.get(report_key(network, "ready")) == "true"


def _owned_by_vpc(eip: OvnEip) -> bool:
    """Whether the controller created *eip* to publish a router's address. A restore drops its owner, but not its annotation."""
    return ROUTER_OF in eip.metadata.annotations or any(owner.kind == VPCS.kind for owner in eip.metadata.owner_references)
