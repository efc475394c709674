"""The three kinds of this plugin, and the names of the objects that it makes for them."""

from __future__ import annotations

import re
from hashlib import sha256
from typing import Annotated, NamedTuple

from ovnloom.sdk import Crd, Field, Fields, Kind, LabelSelector, Object, Status, formats, net, shown

NETWORK = "ovnloom.io/network"  # an annotation of Pods, and a label of Namespaces: the name of a TenantNetwork
ADDRESSES = "ovnloom.io/public-addresses"  # records them on the tenant's object, so that a restore of the Namespace brings them back
TENANT = "ovnloom.io/tenant-namespace"  # a label of the objects that are made
_NAME = "^[a-z0-9]([-a-z0-9.]*[a-z0-9])?$"


def _read_peer(text: str) -> None:
    if not re.fullmatch("[-a-z0-9]{1,63}/[-a-z0-9.]{1,253}", text):
        raise ValueError(f"{shown(text)} does not name a Namespace and a TenantNetwork")


PEER = formats.Format("NAMESPACE/NAME", "bank/main", _read_peer)
BLOCKS = formats.Format("a CIDR block, or one of each family", "10.200.0.0/24 or 10.200.0.0/24,fd00:200::/64", net.networks)


class ClassSpec(Fields):
    blocks: Annotated[
        tuple[str, ...],
        Field("Networks choose their blocks within these.", required="list at least one", format=formats.CIDR, max_entries=32),
    ] = ()
    external_subnet: Annotated[
        str, Field("The routed pool or external Subnet for egress and PublicAddresses. Without one, the networks have neither.")
    ] = ""
    namespace_selector: Annotated[LabelSelector | None, Field("The Namespaces that may use the class; all if it is missing.")] = None


class TenantNetworkClass(Object):
    """What the administrator allows tenants to create."""

    spec: ClassSpec = ClassSpec()
    status: Status = Status()


class NetworkSpec(Fields):
    cidr_block: Annotated[str, Field("The addresses of its Pods.", required="write it like 10.200.0.0/24", format=BLOCKS)] = ""
    class_name: Annotated[str, Field("Its TenantNetworkClass; by default the only one that admits the Namespace.", max_length=253)] = ""
    peers: Annotated[
        tuple[str, ...], Field("Networks to connect to, as NAMESPACE/NAME. Each must list this one too.", format=PEER, max_entries=16)
    ] = ()


class NetworkStatus(Status):
    vpc: Annotated[str, Field("The Vpc that was made for it.")] = ""
    egress_addresses: Annotated[str, Field("What external hosts see as the source of its Pods.")] = ""
    peers: Annotated[tuple[str, ...], Field("Those of spec.peers that it is connected to.")] = ()


class TenantNetwork(Object):
    """An isolated network for the Pods of its Namespace."""

    spec: NetworkSpec = NetworkSpec()
    status: NetworkStatus = NetworkStatus()

    @property
    def reference(self) -> str:
        """How peers name it."""
        return f"{self.metadata.namespace}/{self.metadata.name}"


class AddressSpec(Fields):
    pod: Annotated[str, Field("The name of the Pod that gets the address.", pattern=_NAME, max_length=253)] = ""
    virtual_machine: Annotated[str, Field("The name of a VirtualMachine, in place of pod.", pattern=_NAME, max_length=253)] = ""
    network: Annotated[str, Field("The TenantNetwork of the target; by default that of the Namespace.", max_length=253)] = ""


class AddressStatus(Status):
    addresses: Annotated[str, Field("The public addresses, one of each family, separated by a comma.")] = ""


class PublicAddress(Object):
    """An external address that leads to one Pod or virtual machine of a TenantNetwork."""

    spec: AddressSpec = AddressSpec()
    status: AddressStatus = AddressStatus()


CLASSES = Kind(
    "ovnloom.io",
    "v1",
    "tenantnetworkclasses",
    "TenantNetworkClass",
    TenantNetworkClass,
    namespaced=False,
    ready_reason="Valid",
    crd=Crd(singular="tenantnetworkclass", columns={"Blocks": ".spec.blocks", "External": ".spec.externalSubnet"}, verbs=()),
)
NETWORKS = Kind(
    "ovnloom.io",
    "v1",
    "tenantnetworks",
    "TenantNetwork",
    TenantNetwork,
    ready_reason="Applied",
    crd=Crd(columns={"CIDR": ".spec.cidrBlock", "Egress": ".status.egressAddresses"}),
)
PUBLIC_ADDRESSES = Kind(
    "ovnloom.io",
    "v1",
    "publicaddresses",
    "PublicAddress",
    PublicAddress,
    ready_reason="Applied",
    crd=Crd(singular="publicaddress", columns={"Addresses": ".status.addresses"}),
)


def _of_kube_ovn(plural: str, kind: str) -> Kind[Object]:
    return Kind("kubeovn.io", "v1", plural, kind, Object, namespaced=False)


OVN_EIPS = _of_kube_ovn("ovn-eips", "OvnEip")
OVN_FIPS = _of_kube_ovn("ovn-fips", "OvnFip")
OVN_SNAT_RULES = _of_kube_ovn("ovn-snat-rules", "OvnSnatRule")


class Names(NamedTuple):
    """Those of the objects for a TenantNetwork. *egress* is that of its OvnEip and its OvnSnatRule."""

    vpc: str
    subnet: str
    egress: str


def names_of(namespace: str, network: str) -> Names:
    vpc = _unique("net", namespace, network)
    return Names(vpc, f"{vpc}-pods", f"{vpc}-egress")


def name_of_address(address: PublicAddress) -> str:
    """Returns the name of its OvnEip and its OvnFip."""
    return _unique("address", address.metadata.namespace, address.metadata.name)


def _unique(kind: str, namespace: str, name: str) -> str:
    """Returns at most 55 characters. The digest is too long for a tenant to aim at another one's."""
    digest = sha256(f"{kind}/{namespace}/{name}".encode()).hexdigest()[:16]
    return f"t-{namespace[:20]}-{name[:15].replace('.', '-')}-{digest}"
