"""VpcDns: a DNS server inside a Vpc. Also the fields of other kinds that this plugin reads."""

from __future__ import annotations

from typing import Annotated

import msgspec

from ovnloom.sdk import Crd, Field, Fields, Kind, Object, Status, readable
from ovnloom.sdk.names import truncate_with_hash

DEFAULT_COREFILE = "vpc-dns-corefile"
DEFAULT_REPLICAS = 2
LONGEST_NAME = 63  # of the Deployment: its Pods have it as the value of a label


class VpcDnsSpec(Fields):
    vpc: Annotated[str, Field("The Vpc whose Pods ask this server.", required="name the Vpc of spec.subnet", stored_anyway=True)] = ""
    subnet: Annotated[str, Field("Where the server's Pods are.", required="name a Subnet of the Vpc", stored_anyway=True)] = ""
    replicas: Annotated[int, Field("How many Pods answer; 2 when empty.", minimum=1, maximum=20, stored_anyway=True)] = 0
    corefile: Annotated[
        str,
        Field(
            "The ConfigMap with the key Corefile, in the Namespace of ovnloom. The default one may be missing.", default=DEFAULT_COREFILE
        ),
    ] = ""


class VpcDnsStatus(Status):
    active: Annotated[bool, Field("This one is the server of its Vpc. The condition Ready says whether it answers.")] = False
    vip: Annotated[str, Field('The address at which Pods of the Vpc ask it; "v4,v6" for both families.')] = ""


class VpcDns(Object):
    """A DNS server for the Pods of a Vpc."""

    spec: VpcDnsSpec = VpcDnsSpec()
    status: VpcDnsStatus = VpcDnsStatus()

    @property
    def deployment_name(self) -> str:
        """The name of its Deployment and of its SwitchLBRule."""
        return truncate_with_hash(f"vpc-dns-{self.metadata.name}", LONGEST_NAME)

    @property
    def corefile(self) -> str:
        return self.spec.corefile or DEFAULT_COREFILE


VPC_DNSES: Kind[VpcDns] = Kind(
    "kubeovn.io",
    "v1",
    "vpc-dnses",
    "VpcDns",
    VpcDns,
    namespaced=False,
    indexes={"vpc": lambda dns: [dns.spec.vpc]},
    invalid_reason="ValidateVpcDnsFailed",
    ready_reason="ReconcileSucceeded",
    crd=Crd(
        short_names=("vpc-dns",),
        singular="vpc-dns",
        columns={
            "Active": ".status.active",
            "Vpc": ".spec.vpc",
            "Subnet": ".spec.subnet",
            "Corefile": ".spec.corefile",
            "Vip": ".status.vip",
        },
        verbs=(),
    ),
)


class ServiceSpec(Fields):
    cluster_ips: tuple[str, ...] = msgspec.field(default=(), name="clusterIPs")


class Service(Object):
    spec: ServiceSpec = ServiceSpec()

    @property
    def addresses(self) -> list[str]:
        """Its ClusterIPs, in normal form."""
        return [address for address in map(readable, self.spec.cluster_ips) if address]


class SwitchLbRuleSpec(Fields):
    vip: str = ""


class SwitchLbRule(Object):
    spec: SwitchLbRuleSpec = SwitchLbRuleSpec()


SERVICES: Kind[Service] = Kind("", "v1", "services", "Service", Service, indexes={"cluster ip": lambda service: service.addresses})
SWITCH_LB_RULES: Kind[SwitchLbRule] = Kind(
    "kubeovn.io", "v1", "switch-lb-rules", "SwitchLBRule", SwitchLbRule, namespaced=False, optional=True
)
