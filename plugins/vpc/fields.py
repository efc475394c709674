"""What Kube-OVN's users may write on Vpcs, and what becomes of it while no enabled plugin serves it, as in ``plugins/subnet``."""

from __future__ import annotations

from ovnloom.plugins.vpc.model import VPCS
from ovnloom.sdk import CONFIG_MAPS, IGNORE, SUPPORTED, FieldRule, FieldRules
from ovnloom.sdk.names import ANNOTATION

FIELDS: FieldRules = {
    VPCS: {
        "spec.bfdPort": FieldRule(
            refused=False,
            matters=lambda port: bool(port and port.enabled),
            instead="it needs Kube-OVN's patch to OVN (options:bfd-only); egress gateways and routes with bfdId run BFD without it",
        ),
        ANNOTATION + "vpc_lb": IGNORE,
        ANNOTATION + "last_policies": SUPPORTED,  # a note of older versions of Kube-OVN to itself
    },
    CONFIG_MAPS: {
        "name ovn-vpc-nat-config": FieldRule(refused=False, instead="NAT gateways of Vpcs need the plugin natgateway"),
        "name ovn-vpc-nat-gw-config": FieldRule(refused=False, instead="NAT gateways of Vpcs need the plugin natgateway"),
        "name vpc-dns-config": FieldRule(refused=False, instead="DNS servers of Vpcs need the plugin vpcdns"),
        "name ovn-ic-config": FieldRule(
            refused=False, instead="joining clusters needs the plugin interconnect: set func.ENABLE_IC in the chart"
        ),
    },
}
