"""Names that more than one part must agree on, spelled once: annotations, labels, rows, groups."""

from __future__ import annotations

import re
from collections.abc import Collection
from hashlib import sha256
from typing import TYPE_CHECKING

from ovnloom.core.kube.naming import SUBDOMAIN as _SUBDOMAIN

if TYPE_CHECKING:
    from ovnloom.core.kube.resource import Metadata, OwnerReference

VENDOR = "kube-ovn"
GATEWAY_ID, VPC_ID = "ovnloom-gateway", "ovnloom-vpc"  # in external_ids of a port into a physical network
CONTROLLER = "kube-ovn-controller"
ANNOTATION = "ovn.kubernetes.io/"
PROVIDER = "<provider>.kubernetes.io/"  # begins annotations for a further network of a pod: net1.default.ovn.kubernetes.io/ip_address
DEFAULT_PROVIDER = "ovn"  # of the network that each pod is in; core/attachments.py has those of the others
NO_ATTACHMENT = "-"  # the provider of addresses that are for no pod's interface, and come without a MAC address
OUTSIDE = "-"  # stands for the Vpc of Subnets that are not in OVN: their addresses may be those of any Vpc
NETWORKS = "k8s.v1.cni.cncf.io/networks"  # on Pods: further networks
DEFAULT_NETWORK = "v1.multus-cni.io/default-network"  # on Pods: the one that they are in instead of the default one

ALLOCATED = ANNOTATION + "allocated"
ROUTED = ANNOTATION + "routed"
IP_ADDRESS = ANNOTATION + "ip_address"
MAC_ADDRESS = ANNOTATION + "mac_address"
CIDR = ANNOTATION + "cidr"
GATEWAY = ANNOTATION + "gateway"
LOGICAL_SWITCH = ANNOTATION + "logical_switch"
LOGICAL_ROUTER = ANNOTATION + "logical_router"
ROUTES = ANNOTATION + "routes"
DEFAULT_ROUTE = ANNOTATION + "default_route"  # "true" or "false": whether the pod's default route leads through this interface
VLAN_ID = ANNOTATION + "vlan_id"  # the VLAN that a pod's interface is in; 0: frames without a tag
PROVIDER_NETWORK = ANNOTATION + "provider_network"  # the physical network that a pod's interface is in: written by the controller
DEFAULT_GATEWAY = ANNOTATION + "default_gateway"  # of the default route, where that is not the Subnet's: written by the controller
POD_NIC_TYPE = ANNOTATION + "pod_nic_type"
EXCLUDE_IPS = ANNOTATION + "exclude_ips"
IP_POOL = ANNOTATION + "ip_pool"
IP_FAMILY = ANNOTATION + "ip_family"
VXLAN_PORTS = 2047  # of a switch. ovn-architecture(7), "Tunnel Encapsulations": 12 bits, and half of the numbers are for groups
CHASSIS = ANNOTATION + "chassis"
TUNNEL_ADDRESSES = "ovnloom.io/tunnel-addresses"  # on Nodes: where other nodes' tunnels end, with commas between; written by the agent
POD_MTU = "ovnloom.io/pod-mtu"  # on Nodes: the MTU of its pods' interfaces, where their Subnet has none; written by the agent
NODE_GATEWAY = "ovnloom.io/gateway"  # on Nodes: the next hop that it runs in an external Subnet, as JSON
NODE_GATEWAY_LABEL = ANNOTATION + "node-ext-gw"  # "true" while it runs that, "false" afterwards; written by the agent
NODE_GATEWAY_ERROR = "ovnloom.io/gateway-error"  # on Nodes: why it cannot; written by the agent
USERSPACE_DATAPATH = "ovnloom.io/userspace-datapath"  # on Nodes: "true" if its switch forwards in userspace; written by the agent
WIREGUARD_KEYS = "ovnloom.io/wireguard-keys"  # on Nodes: its public keys, signed with its certificate; written by the agent
ROTATE_KEY = "ovnloom.io/rotate-key"  # on Nodes: each new value makes the node replace its key
TUNNEL_MODE = "ovnloom.io/encryption"  # a label of Nodes: whether its tunnels are encrypted; written by the agent
# In external_ids of a node's switch: the bytes that something wraps around tunnels of IPv4 and of IPv6 ("80,100"), which Pods get less;
# and a table of nftables without which start-ovs.sh does not start ovn-controller
TUNNEL_OVERHEAD, AWAITED_TABLE = "ovnloom-tunnel-overhead", "ovnloom-awaited-table"
TUNNEL_NETWORK = "ovnloom.io/tunnel-network"  # on pods whose Subnet has one of its own, so that agents are asked about no others
CONFIGURED_BY = "ovnloom.io/configured-by"  # on Pods: the plugin that writes their PodConfig; they do not start without it
PORT_NAME = ANNOTATION + "port_name"
OWN_ADDRESSES_ONLY = ANNOTATION + "port_security"  # "true": the pod sends with no others
LAYER2_FORWARD = ANNOTATION + "layer2_forward"  # "true": the pod gets frames for MAC addresses that no port has
SUBNET_LABEL = ANNOTATION + "subnet"
NODE_LABEL = ANNOTATION + "node-name"
IC_GATEWAY_LABEL = ANNOTATION + "ic-gw"  # on Nodes: "true": it has tunnels to other clusters
REMOTE_TUNNELS = "ovnloom.io/remote-tunnels"  # on the join Subnet: where the tunnels of other clusters end, with commas between
TRANSIT_ADDRESSES = "ovnloom.io/transit-addresses"  # on the join Subnet: those of the router towards other clusters, with prefix lengths
# In ``external_ids`` of a port on another program's switch, before the name of a remote port there: its MAC and addresses. For traces.
REMOTE_PORT = "remote-port:"
RESERVED_LABEL = ANNOTATION + "ip_reserved"
APPROVED, HELD_DELETIONS = "ovnloom.io/approved-deletions", "ovnloom.io/awaited-deletions"  # on the Lease: digests of sets of rows
AWAITED = HELD_DELETIONS  # the older name
SIGNER = "ovnloom.io/node"  # of the certificates by which nodes speak to the southbound database
MAY_ROUTE = "ovnloom.io/may-route"  # on IP objects: "true": the pod may say that it is a router or a DHCP server
MANAGED_BY = "app.kubernetes.io/managed-by"  # label of objects that are generated from a ConfigMap: its name
OWNER_UID = "ovnloom.io/owner-uid"  # on IP objects: the uid of the pod or node that holds the address; on others: for whom they were made
MACHINE_PODS = "ovnloom.io/pods"  # on IP objects of virtual machines: the uids of the pods that may use the port, with commas between
KEPT_FOR = "ovnloom.io/kept-for"  # on IP objects: the uid of the StatefulSet whose next pod of this name gets the address

# Between users who distrust each other, see core/tenants.py. Those on Namespaces only the cluster's owner can change.
APPLIED_SPEC = "ovnloom.io/applied-rule"  # on rules for external addresses: the last good ``spec``, which stays while a change is wrong
REACHED_THROUGH_NODE = "ovnloom.io/reached-through-node"  # on Subnets of other Vpcs: the addresses that their pods reach by their node
ROUTED_BY_NODES = "ovnloom.io/routed-by-nodes"  # on Subnets: "false" if the last good spec gives nodes no route to its pods
APPLIED_CIDR = "ovnloom.io/applied-cidr"  # on Subnets: the last good ``spec.cidrBlock``, which agents go by
TENANTS = "ovnloom.io/tenants"  # on the default Subnet: what counts where the configuration does not say it; on our Namespace: what counts
ALLOW_ANY_SENDER = "ovnloom.io/allow-port-security-off"  # "true": pods may send as others
ALLOW_ROUTES = "ovnloom.io/allow-bgp"  # "true": pods may ask that routers are told where they are
ALLOWED_NAMESPACES = "ovnloom.io/namespaces"  # on Subnets and SecurityGroups: whose pods may ask for them, with commas between
ROUTERS = "ovnloom.io/routers"  # on Subnets: addresses of routers by which pods of all Namespaces may leave, with commas between
EXTERNAL_IPS = "ovnloom.io/allow-external-ips"  # blocks out of which Services may have externalIPs; on our Namespace: those of all others
NIC = "ovnloom.io/nic"  # on Subnets outside OVN: the device of the nodes that is in this network

NIC = "ovnloom.io/nic"  # on Subnets outside OVN: the device of the nodes that is in this network
ACTIVE_POD = "ovnloom.io/active-pod"  # on an object with several Pods: the name of the one that serves
WRITTEN_KEYS = "ovnloom.io/written-keys"  # on the controller's workloads: a merge patch has to name the keys that go
# On Pods that see these annotations as files.
MOUNTED_CONFIG, MOUNTED_PASSWORD = "ovnloom.io/mounted-config", "ovnloom.io/mounted-password"

# On Services of the type LoadBalancer. The last one is written by the controller: the addresses in ``status`` that are ours.
LOAD_BALANCER_CLASS = "ovnloom.io/ovn"  # ``spec.loadBalancerClass``
EXTERNAL_SUBNET = "ovnloom.io/external-subnet"
LOAD_BALANCER_IPS = "ovnloom.io/load-balancer-ips"
ASSIGNED_IPS = "ovnloom.io/assigned-ips"
COREFILE, COREFILE_DIGEST = "ovnloom.io/corefile", "ovnloom.io/corefile-digest"  # on the Pods of a DNS server that the controller runs
FRR_CONFIG, VNI = "ovnloom.io/frr-config", "ovnloom.io/vni"  # on Pods that the controller runs and that speak BGP
TEMPLATE_ANNOTATIONS = "ovnloom.io/template-annotations"  # on a workload that the controller runs: the keys that it has given the Pods

# whom a pod sees that reached itself through a Service: balancers write it, and whoever shuts pods off lets it in
HAIRPIN_IPS = {"ip4": "169.254.42.1", "ip6": "fdc7:6f76:6e6c::1"}
ITSELF = HAIRPIN_IPS  # the older name


# What Kubernetes allows (apimachinery, util/validation): names of most objects, and values and names of labels.
LONGEST_NAME, LONGEST_LABEL = 253, 63


def truncate_with_hash(name: str, most: int) -> str:
    """*name*, or of a longer one the beginning and a digest: at most *most* characters, and valid wherever *name* was."""
    if len(name) <= most:
        return name
    return f"{name[: most - 9].rstrip('-.')}-{sha256(name.encode()).hexdigest()[:8]}"


def fitting(name: str, most: int) -> str:
    """The older name of ``truncate_with_hash``."""
    return truncate_with_hash(name, most)


def named_pool(ip_pool: str) -> str:
    """The IPPool that the annotation ``ip_pool`` names; empty if it lists addresses: ``10.0.0.5,10.0.0.6``."""
    word = ip_pool.strip()
    return "" if re.search(r"[,;:]", word) or re.fullmatch(r"[\d./]*[./][\d./]*", word) else word


def pod_port(namespace: str, pod: str, provider: str = DEFAULT_PROVIDER) -> str:
    """The pod's port in OVN, and its IP object: ``POD.NAMESPACE``, and in further networks ``POD.NAMESPACE.PROVIDER``."""
    return truncate_with_hash(f"{pod}.{namespace}" if provider == DEFAULT_PROVIDER else f"{pod}.{namespace}.{provider}", LONGEST_NAME)


def port_without_pod(kind: str, name: str) -> str:
    """For which port addresses of an object are leased that is no pod. It has no dot, unlike the names of pods' ports."""
    digest = f"-{sha256(name.encode()).hexdigest()[:8]}" if "." in name else ""
    return truncate_with_hash(f"{kind}-{name.replace('.', '-')}{digest}", LONGEST_NAME)


def external_lease_name(namespace: str, name: str) -> str:
    """For which port the addresses are leased that the Service *name* has outside of the cluster. Its IP object is called so, too."""
    return port_without_pod("lb", f"{name}.{namespace}")


def in_ovn(provider: str) -> bool:
    """Whether pods have a port of OVN in the network of *provider*. They have none where another CNI plugin makes the interface.

    Other networks of OVN are called ``NAME.NAMESPACE.ovn``, those of others ``NAME.NAMESPACE``; a Namespace may be called ``ovn``.
    """
    return provider in ("", DEFAULT_PROVIDER) or re.search(r"\.[^.]+\.ovn(\.|$)", provider) is not None


def report_key(network: str, about: str) -> str:
    """What a node's agent writes on its Node about a ProviderNetwork, with Kube-OVN's names: the labels ``ready``, ``interface``, ``mtu``,
    ``exclude`` and ``vlan_interfaces``, and the annotations ``err_mesg`` (why the node is not in the network), ``warning`` and
    ``no_carrier``.

    People may write the annotations ``exclude`` and ``interface``, an older way to say what is in ``spec`` of the network.
    """
    return f"{network}.provider-network.kubernetes.io/{about}"


def annotation_for(provider: str, key: str) -> str:
    """The annotation that says of a pod's attachment to the network of *provider* what *key*, ``ovn.kubernetes.io/…``, says of that to the
    default one.
    """
    return key if provider == DEFAULT_PROVIDER else f"{provider}.kubernetes.io/{key.removeprefix(ANNOTATION)}"


def machine_of(meta: Metadata) -> OwnerReference | None:
    """The virtual machine that runs in the pod with this metadata, as KubeVirt says it: its name, and the uid of this run."""
    for owner in meta.owner_references:
        if owner.controller and owner.kind == "VirtualMachineInstance":
            # the API server does not look at names of owners, and this one gets into matches of OVN
            return None if _SUBDOMAIN.broken(owner.name) else owner
    return None


def port_of(meta: Metadata, provider: str = DEFAULT_PROVIDER) -> str:
    """The port of the pod with this metadata in the network of *provider*. A virtual machine keeps its ports from pod to pod."""
    machine = machine_of(meta)
    return pod_port(meta.namespace, machine.name if machine else meta.name, provider)


def pod_or_vm_uid(meta: Metadata) -> str:
    """The uid that the lease of the pod with this metadata has: the pod's, or its virtual machine's. While that migrates, its two pods
    share a lease.
    """
    machine = machine_of(meta)
    return machine.uid if machine else meta.uid


def holder_uid(meta: Metadata) -> str:
    """The older name of ``pod_or_vm_uid``."""
    return pod_or_vm_uid(meta)


def node_port(node: str) -> str:
    """The usual name of the node's port on the join switch, and of its IP object. ``view.node_port`` knows whether it has that one."""
    return truncate_with_hash(f"node-{node}", LONGEST_NAME)


def distinct_node_port(node: str) -> str:
    """The name of the node's port where a pod has the usual one: ``node-a`` in Namespace ``b`` for node ``a.b``.

    No pod has it, for theirs have dots, and no other node, for theirs begin with ``node-``.
    """
    return truncate_with_hash(f"nodes-{node.replace('.', '-')}", LONGEST_LABEL - 9) + f"-{sha256(node.encode()).hexdigest()[:8]}"


def recorded_node_port(meta: Metadata) -> str:
    """The port of the node with this metadata, as the controller has written it there: the node keeps it."""
    distinct = distinct_node_port(meta.name)
    return distinct if meta.annotations.get(PORT_NAME) == distinct else node_port(meta.name)


def router_port(router: str, switch: str) -> str:
    """The router's port towards *switch* (``Logical_Router_Port``)."""
    return f"{router}-{switch}"


def switch_port(switch: str, router: str) -> str:
    """The switch's port towards *router* (``Logical_Switch_Port`` of type router)."""
    return f"{switch}-{router}"


def localnet_port(switch: str) -> str:
    """The port by which *switch* is in a physical network. Its ``external_ids`` say what addresses the Subnet has."""
    return f"localnet.{switch}"


def outer_port(switch: str) -> str:
    """The older name of ``localnet_port``."""
    return localnet_port(switch)


def interconnection_port(router: str, switch: str) -> str:
    """For whom an address of *switch*, whose gateway is outside, is leased: the port of *router* there. Its IP object is called so, too."""
    return truncate_with_hash(f"u2o-interconnection.{router}.{switch}", LONGEST_NAME)


def distinct(name: str, router: str, switch: str) -> str:
    """*name* of a port between *router* and *switch*, if another pair has a port of this name already. ``view.subnet_ports`` knows."""
    return f"{name}-{sha256(f'{router}/{switch}'.encode()).hexdigest()[:8]}"


def group(*parts: str) -> str:
    """A port group's or address set's name: OVN allows no ``-`` in it."""
    return ".".join(parts).replace("-", ".")


def node_group(node: str, others: Collection[str] = ()) -> str:
    """Ports of the pods on *node*. Of *others* that would have the same group, and it, the first has it, and the rest have their own.

    ``view.node_group`` knows the others.
    """
    plain = group("node", node)
    if not others:
        return plain
    first = min((other for other in (node, *others) if group("node", other) == plain), key=lambda name: (name.count("."), name))
    return plain if first == node else f"{plain}_{sha256(node.encode()).hexdigest()[:8]}"  # no node has _ in its name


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
