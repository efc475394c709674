"""The keys of annotations and labels, and the names of ports and groups, that core uses. ``sdk/names.py`` has those of plugins."""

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
CONTROLLER_FINALIZERS = frozenset({f"kubeovn.io/{CONTROLLER}", CONTROLLER})  # older versions of Kube-OVN wrote it without a domain
ANNOTATION = "ovn.kubernetes.io/"
PROVIDER = "<provider>.kubernetes.io/"  # begins annotations for a secondary network of a pod: net1.default.ovn.kubernetes.io/ip_address
DEFAULT_PROVIDER = "ovn"  # of the network that each pod is in; core/kube/attachments.py has those of the others
NO_ATTACHMENT = "-"  # the provider of addresses that are for no pod's interface, and come without a MAC address
OUTSIDE = "-"  # stands for the Vpc of Subnets that are not in OVN: their addresses may be those of any Vpc
NETWORKS = "k8s.v1.cni.cncf.io/networks"  # on Pods: secondary networks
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
POD_NIC_TYPE = ANNOTATION + "pod_nic_type"
EXCLUDE_IPS = ANNOTATION + "exclude_ips"
IP_POOL = ANNOTATION + "ip_pool"
IP_FAMILY = ANNOTATION + "ip_family"
CHASSIS = ANNOTATION + "chassis"
ADDRESS_RECORD = "ovnloom.io/address-"  # begins the annotations in which objects other than Pods record their addresses
APPLIED_SPEC = "ovnloom.io/applied-rule"  # the last valid ``spec`` of a rule or gateway
CONFIGURED_BY = "ovnloom.io/configured-by"  # on Pods: the plugin that writes their PodConfig; they do not start without it
PORT_NAME = ANNOTATION + "port_name"
OWN_ADDRESSES_ONLY = ANNOTATION + "port_security"  # "true": the pod sends with no others
LAYER2_FORWARD = ANNOTATION + "layer2_forward"  # "true": the pod gets frames for MAC addresses that no port has
RESERVED_LABEL = ANNOTATION + "ip_reserved"
APPROVED, HELD_DELETIONS = "ovnloom.io/approved-deletions", "ovnloom.io/awaited-deletions"  # on the Lease: digests of sets of rows
SIGNER = "ovnloom.io/node"  # of the certificates by which nodes speak to the southbound database
OWNER_UID = "ovnloom.io/owner-uid"  # on IP objects: the uid of the pod or node that holds the address; on others: for whom they were made

APPLIED_CIDR = "ovnloom.io/applied-cidr"  # on Subnets: the last good ``spec.cidrBlock``, which agents go by
DEFAULTS = "ovnloom.io/defaults"  # on Subnets: fields that the controller has filled in, with their values
FORMER_BLOCKS = "ovnloom.io/former-blocks"  # on Subnets that have grown: the IPv4 blocks that older Pods may still go by
RETIRING_BLOCKS = "ovnloom.io/retiring-blocks"  # on renumbered Subnets, and their switches: former blocks in use, as ``gateway/prefix``
# Between users who distrust each other, see sdk/tenants.py. Those on Namespaces only the cluster's owner can change.
TENANTS = "ovnloom.io/tenants"  # on the default Subnet: what counts where the configuration does not say it; on our Namespace: what counts


# What Kubernetes allows (apimachinery, util/validation): names of most objects, and values and names of labels.
LONGEST_NAME, LONGEST_LABEL = 253, 63


def truncate_with_hash(name: str, most: int) -> str:
    """*name*, or of a longer one the beginning and a digest: at most *most* characters, and valid wherever *name* was."""
    if len(name) <= most:
        return name
    return f"{name[: most - 9].rstrip('-.')}-{sha256(name.encode()).hexdigest()[:8]}"


def pod_port(namespace: str, pod: str, provider: str = DEFAULT_PROVIDER) -> str:
    """The pod's port in OVN, and its IP object: ``POD.NAMESPACE``, and in secondary networks ``POD.NAMESPACE.PROVIDER``."""
    return truncate_with_hash(f"{pod}.{namespace}" if provider == DEFAULT_PROVIDER else f"{pod}.{namespace}.{provider}", LONGEST_NAME)


def in_ovn(provider: str) -> bool:
    """Whether pods have a port of OVN in the network of *provider*. They have none where another CNI plugin makes the interface.

    Other networks of OVN are called ``NAME.NAMESPACE.ovn``, those of others ``NAME.NAMESPACE``; a Namespace may be called ``ovn``.
    """
    return provider in ("", DEFAULT_PROVIDER) or re.search(r"\.[^.]+\.ovn(\.|$)", provider) is not None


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
