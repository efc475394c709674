"""Keys of annotations and labels, and names of ports, groups and address sets, that several plugins share."""

from __future__ import annotations

import re
from hashlib import sha256

from ovnloom.core.base.renamed import keep_older_names
from ovnloom.core.kube.names import (
    ADDRESS_RECORD,
    ALLOCATED,
    ANNOTATION,
    APPLIED_CIDR,
    APPLIED_SPEC,
    APPROVED,
    CHASSIS,
    CIDR,
    CONFIGURED_BY,
    CONTROLLER,
    DEFAULT_NETWORK,
    DEFAULT_PROVIDER,
    DEFAULTS,
    EXCLUDE_IPS,
    FORMER_BLOCKS,
    GATEWAY,
    GATEWAY_ID,
    HELD_DELETIONS,
    IP_ADDRESS,
    IP_FAMILY,
    IP_POOL,
    LAYER2_FORWARD,
    LOGICAL_ROUTER,
    LOGICAL_SWITCH,
    LONGEST_LABEL,
    LONGEST_NAME,
    MAC_ADDRESS,
    NETWORKS,
    NO_ATTACHMENT,
    OUTSIDE,
    OWN_ADDRESSES_ONLY,
    OWNER_UID,
    POD_NIC_TYPE,
    PORT_NAME,
    PROVIDER,
    RESERVED_LABEL,
    RETIRING_BLOCKS,
    ROUTED,
    ROUTES,
    SIGNER,
    TENANTS,
    VENDOR,
    VPC_ID,
    annotation_for,
    distinct,
    distinct_node_port,
    group,
    in_ovn,
    interconnection_port,
    localnet_port,
    machine_of,
    node_group,
    node_port,
    pod_or_vm_uid,
    pod_port,
    port_of,
    recorded_node_port,
    router_port,
    switch_port,
    truncate_with_hash,
)
from ovnloom.core.kube.naming import LABEL as DNS_LABEL

DEFAULT_ROUTE = ANNOTATION + "default_route"  # "true" or "false": whether the pod's default route leads through this interface
VLAN_ID = ANNOTATION + "vlan_id"  # the VLAN that a pod's interface is in; 0: frames without a tag
PROVIDER_NETWORK = ANNOTATION + "provider_network"  # the physical network that a pod's interface is in: written by the controller
DEFAULT_GATEWAY = ANNOTATION + "default_gateway"  # of the default route, where that is not the Subnet's: written by the controller
VXLAN_PORTS = 2047  # of a switch. ovn-architecture(7), "Tunnel Encapsulations": 12 bits, and half of the numbers are for groups
TUNNEL_ADDRESSES = "ovnloom.io/tunnel-addresses"  # on Nodes: where other nodes' tunnels end, with commas between; written by the agent
JOIN_ADDRESSES = "ovnloom.io/join-addresses"  # on Nodes: those that ``ovn0`` has; written by the agent
POD_MTU = "ovnloom.io/pod-mtu"  # on Nodes: the MTU of its pods' interfaces, where their Subnet has none; written by the agent
REMEMBERS_CLIENTS = "ovnloom.io/remembers-clients"  # on Nodes: "true" if its agent serves affinity_timeout; written by the agent
USERSPACE_DATAPATH = "ovnloom.io/userspace-datapath"  # on Nodes: "true" if its switch forwards in userspace; written by the agent
# In external_ids of a node's switch: the bytes that something wraps around tunnels of IPv4 and of IPv6 ("80,100"), which Pods get less;
# and a table of nftables without which start-ovs.sh does not start ovn-controller
TUNNEL_OVERHEAD, AWAITED_TABLE = "ovnloom-tunnel-overhead", "ovnloom-awaited-table"
SUBNET_LABEL = ANNOTATION + "subnet"
NODE_LABEL = ANNOTATION + "node-name"
SEES_CLIENTS = "ovnloom.io/sees-clients"  # on Subnets on a VLAN, by the controller: "true": nodes do not hide the clients of its Pods
TUNNEL_INTERFACE = ANNOTATION + "tunnel_interface"  # on Nodes: the device at which its tunnels end
UNMANAGED_ROUTER_LABEL = ANNOTATION + "vpc_external"  # on Vpcs: another program manages the router
IC_GATEWAY_LABEL = ANNOTATION + "ic-gw"  # on Nodes: "true": it has tunnels to other clusters
REMOTE_TUNNELS = "ovnloom.io/remote-tunnels"  # on the join Subnet: where the tunnels of other clusters end, with commas between
TRANSIT_ADDRESSES = "ovnloom.io/transit-addresses"  # on the join Subnet: those of the router towards other clusters, with prefix lengths
# In ``external_ids`` of a port on another program's switch, before the name of a remote port there: its MAC and addresses. For traces.
REMOTE_PORT = "remote-port:"
MAY_ROUTE = "ovnloom.io/may-route"  # on IP objects: "true": the pod may say that it is a router or a DHCP server
MANAGED_BY = "app.kubernetes.io/managed-by"  # label of objects that are generated from a ConfigMap: its name
MACHINE_PODS = "ovnloom.io/pods"  # on IP objects of virtual machines: the uids of the pods that may use the port, with commas between
REACHED_THROUGH_NODE = "ovnloom.io/reached-through-node"  # on Subnets of other Vpcs: the addresses that their pods reach by their node
ALLOW_ANY_SENDER = "ovnloom.io/allow-port-security-off"  # "true": pods may send as others
ALLOW_ROUTES = "ovnloom.io/allow-bgp"  # "true": pods may ask that routers are told where they are
ALLOWED_NAMESPACES = "ovnloom.io/namespaces"  # on Subnets and SecurityGroups: whose pods may ask for them, with commas between
AUDIT = "ovnloom.io/audit"  # on policies: "true": it is not enforced, and flows shows what it would drop
EGRESS_DOMAINS = "ovnloom.io/egress-domains"  # on NetworkPolicies: the DNS names that their Pods may reach
SHOWS_AUDITS = f"NetworkPolicy.{AUDIT}"  # in ``supported_fields`` of the plugin that does
NIC = "ovnloom.io/nic"  # on Subnets outside OVN: the device of the nodes that is in this network
# On Services of the type LoadBalancer. The last one is written by the controller: the addresses in ``status`` that are ours.
LOAD_BALANCER_CLASS = "ovnloom.io/ovn"  # ``spec.loadBalancerClass``
EXTERNAL_SUBNET = "ovnloom.io/external-subnet"
LOAD_BALANCER_IPS = "ovnloom.io/load-balancer-ips"
ROUTER_OF = "ovnloom.io/router-of"  # on the OvnEip that the controller makes for the external address of a Vpc: that Vpc
BGP = ANNOTATION + "bgp"  # asks for an announcement of the addresses of its object
SUBMARINER_GATEWAY = "submariner.io/gateway"  # a label of Nodes
ASSIGNED_IPS = "ovnloom.io/assigned-ips"
COREFILE, COREFILE_DIGEST = "ovnloom.io/corefile", "ovnloom.io/corefile-digest"  # on the Pods of a DNS server that the controller runs
FRR_CONFIG, VNI = "ovnloom.io/frr-config", "ovnloom.io/vni"  # on Pods that the controller runs and that speak BGP
MIGRATION_UID = "kubevirt.io/migrationJobUID"  # a label of the Pod into which a virtual machine migrates
PORT_NETWORK = "ovnloom-network"  # in ``external_ids`` of a Pod's secondary interface in Open vSwitch: its provider
# whom a pod sees that reached itself through a Service: balancers write it, and whoever shuts pods off lets it in
HAIRPIN_IPS = {"ip4": "169.254.42.1", "ip6": "fdc7:6f76:6e6c::1"}
# ``pkt.mark`` of a distributed router port's ARP and neighbour discovery on a VLAN, for ``agent/flows/neighbour_replies.py``
NEIGHBOUR_REQUEST_MARK, NEIGHBOUR_REPLY_MARK = 0x04, 0x08


def named_pool(ip_pool: str) -> str:
    """The IPPool that the annotation ``ip_pool`` names; empty if it lists addresses: ``10.0.0.5,10.0.0.6``."""
    word = ip_pool.strip()
    return "" if re.search(r"[,;:]", word) or re.fullmatch(r"[\d./]*[./][\d./]*", word) else word


def port_without_pod(kind: str, name: str) -> str:
    """For which port addresses of an object are leased that is no pod. It has no dot, unlike the names of pods' ports."""
    digest = f"-{sha256(name.encode()).hexdigest()[:8]}" if "." in name else ""
    return truncate_with_hash(f"{kind}-{name.replace('.', '-')}{digest}", LONGEST_NAME)


def external_lease_name(namespace: str, name: str) -> str:
    """For which port the addresses are leased that the Service *name* has outside of the cluster. Its IP object is called so, too."""
    return port_without_pod("lb", f"{name}.{namespace}")


def report_key(network: str, about: str) -> str:
    """What a node's agent writes on its Node about a ProviderNetwork, with Kube-OVN's names: the labels ``ready``, ``interface``, ``mtu``,
    ``exclude`` and ``vlan_interfaces``, and the annotations ``err_mesg`` (why the node is not in the network), ``warning`` and
    ``no_carrier``.

    People may write the annotations ``exclude`` and ``interface``, an older way to say what is in ``spec`` of the network.
    """
    return f"{network}.provider-network.kubernetes.io/{about}"


def distributed_blocks(family: str) -> str:
    """The address set of the blocks of Subnets whose pods leave the cluster by their own node. *family*: 4 or 6."""
    return group("distributed", f"ip{family}")


def vlan_pods(subnet: str, family: int) -> str:
    """The address set of what pods have in *subnet*, which is on a VLAN and on its Vpc's router. All other addresses there are hosts'."""
    name = group(subnet, "u2o_pods", f"ip{family}")
    return f"_{name}" if name[0].isdigit() else name


def node_addresses(family: str | int) -> str:
    """The address set of the InternalIPs of all nodes. *family*: 4 or 6."""
    return group("nodes", f"ip{family}")


def is_own_address_set(name: str) -> bool:
    """Whether an address set of this *name* may be one of ovnloom's own. Others of these have ``_`` in their names, which no object has."""
    return re.fullmatch(r"(nodes|distributed)\.ip[46]|ovn\.sg\..*", name) is not None


__all__ = [
    "ADDRESS_RECORD",
    "ALLOCATED",
    "ALLOWED_NAMESPACES",
    "ALLOW_ANY_SENDER",
    "ALLOW_ROUTES",
    "ANNOTATION",
    "APPLIED_CIDR",
    "APPLIED_SPEC",
    "APPROVED",
    "ASSIGNED_IPS",
    "AUDIT",
    "AWAITED_TABLE",
    "BGP",
    "CHASSIS",
    "CIDR",
    "CONFIGURED_BY",
    "CONTROLLER",
    "COREFILE",
    "COREFILE_DIGEST",
    "DEFAULTS",
    "DEFAULT_GATEWAY",
    "DEFAULT_NETWORK",
    "DEFAULT_PROVIDER",
    "DEFAULT_ROUTE",
    "DNS_LABEL",
    "EGRESS_DOMAINS",
    "EXCLUDE_IPS",
    "EXTERNAL_SUBNET",
    "FORMER_BLOCKS",
    "FRR_CONFIG",
    "GATEWAY",
    "GATEWAY_ID",
    "HAIRPIN_IPS",
    "HELD_DELETIONS",
    "IC_GATEWAY_LABEL",
    "IP_ADDRESS",
    "IP_FAMILY",
    "IP_POOL",
    "JOIN_ADDRESSES",
    "LAYER2_FORWARD",
    "LOAD_BALANCER_CLASS",
    "LOAD_BALANCER_IPS",
    "LOGICAL_ROUTER",
    "LOGICAL_SWITCH",
    "LONGEST_LABEL",
    "LONGEST_NAME",
    "MACHINE_PODS",
    "MAC_ADDRESS",
    "MANAGED_BY",
    "MAY_ROUTE",
    "MIGRATION_UID",
    "NEIGHBOUR_REPLY_MARK",
    "NEIGHBOUR_REQUEST_MARK",
    "NETWORKS",
    "NIC",
    "NODE_LABEL",
    "NO_ATTACHMENT",
    "OUTSIDE",
    "OWNER_UID",
    "OWN_ADDRESSES_ONLY",
    "POD_MTU",
    "POD_NIC_TYPE",
    "PORT_NAME",
    "PORT_NETWORK",
    "PROVIDER",
    "PROVIDER_NETWORK",
    "REACHED_THROUGH_NODE",
    "REMEMBERS_CLIENTS",
    "REMOTE_PORT",
    "REMOTE_TUNNELS",
    "RESERVED_LABEL",
    "RETIRING_BLOCKS",
    "ROUTED",
    "ROUTER_OF",
    "ROUTES",
    "SEES_CLIENTS",
    "SHOWS_AUDITS",
    "SIGNER",
    "SUBMARINER_GATEWAY",
    "SUBNET_LABEL",
    "TENANTS",
    "TRANSIT_ADDRESSES",
    "TUNNEL_ADDRESSES",
    "TUNNEL_INTERFACE",
    "TUNNEL_OVERHEAD",
    "UNMANAGED_ROUTER_LABEL",
    "USERSPACE_DATAPATH",
    "VENDOR",
    "VLAN_ID",
    "VNI",
    "VPC_ID",
    "VXLAN_PORTS",
    "annotation_for",
    "distinct",
    "distinct_node_port",
    "distributed_blocks",
    "external_lease_name",
    "group",
    "in_ovn",
    "interconnection_port",
    "is_own_address_set",
    "localnet_port",
    "machine_of",
    "named_pool",
    "node_addresses",
    "node_group",
    "node_port",
    "pod_or_vm_uid",
    "pod_port",
    "port_of",
    "port_without_pod",
    "recorded_node_port",
    "report_key",
    "router_port",
    "switch_port",
    "truncate_with_hash",
    "vlan_pods",
]

WRITTEN_KEYS, TEMPLATE_ANNOTATIONS = "ovnloom.io/written-keys", "ovnloom.io/template-annotations"  # only older packages write these
keep_older_names(
    __name__,
    AWAITED="HELD_DELETIONS",
    ITSELF="HAIRPIN_IPS",
    fitting="truncate_with_hash",
    holder_uid="pod_or_vm_uid",
    outer_port="localnet_port",
    WIREGUARD_KEYS="ovnloom.plugins.encryption.model.WIREGUARD_KEYS",
    NODE_GATEWAY="ovnloom.plugins.nat.model.NODE_GATEWAY",
    NODE_GATEWAY_LABEL="ovnloom.plugins.nat.model.NODE_GATEWAY_LABEL",
    NODE_GATEWAY_ERROR="ovnloom.plugins.nat.model.NODE_GATEWAY_ERROR",
    ROTATE_KEY="ovnloom.plugins.encryption.model.ROTATE_KEY",
    TUNNEL_MODE="ovnloom.plugins.encryption.model.TUNNEL_MODE",
    TUNNEL_NETWORK="ovnloom.plugins.subnet.networks.TUNNEL_NETWORK",
    KEPT_FOR="ovnloom.plugins.subnet.model.KEPT_FOR",
    ROUTED_BY_NODES="ovnloom.plugins.subnet.node_network.ROUTED_BY_NODES",
    ROUTERS="ovnloom.plugins.gateway.north_gateway.ROUTERS",
    EXTERNAL_IPS="ovnloom.plugins.service.permitted.EXTERNAL_IPS",
    ACTIVE_POD="ovnloom.plugins.natgateway.model.ACTIVE_POD",
    MOUNTED_CONFIG="ovnloom.plugins.natgateway.workload.MOUNTED_CONFIG",
    MOUNTED_PASSWORD="ovnloom.plugins.natgateway.workload.MOUNTED_PASSWORD",
)
