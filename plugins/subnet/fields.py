"""Kube-OVN's fields and annotations of Subnets, Pods and Namespaces, and what happens to an object with one that no enabled plugin
supports.

``REFUSE``: without the field the object would be open, in another network, or have another address than its author wants. ``IGNORE``: it
works, but lacks a feature. Fields of Kube-OVN that are not listed are supported here, or need nothing without their plugin
(``disableInterConnection``).
Annotations that are listed neither here nor in ``core/kube/names.py`` are unknown.
"""

from __future__ import annotations

from ovnloom.plugins.subnet.owners import ACTIVATION_STRATEGY
from ovnloom.plugins.subnet.port_security import PORT_VIPS
from ovnloom.sdk import IGNORE, NAMESPACES, PODS, REFUSE, SUBNETS, SUPPORTED, FieldRule, FieldRules
from ovnloom.sdk.names import ANNOTATION, IP_POOL, LAYER2_FORWARD, OWN_ADDRESSES_ONLY, POD_NIC_TYPE, PROVIDER, named_pool

# annotations that some version of Kube-OVN writes on pods: nothing is missing without them
WITHOUT_EFFECT = (
    *("virtualmachine", "vf", "vf_representor", "generate-hash", "service-cidr-hash"),
    *("vpc_nat_gw", "vpc_nat_gw_init", "vpc_nat_gw_activated", "vpc_nat_gw_container_restarted", "vpc_cidrs", "vpc_eips"),
    *("vpc_floating_ips", "vpc_dnat_md5", "vpc_snat_md5", "lb_svc_img", "priority", "allow_live_migration"),
)

# What authors write for secondary networks of a pod: ``NETWORK.NAMESPACE.ovn.kubernetes.io/ip_address``.
OF_FURTHER_NETWORKS = (
    *("mirror", "dhcp-v4-options", "dhcp-v6-options"),
    *("ingress_rate", "egress_rate", "ingress_burst", "egress_burst", "latency", "jitter", "limit", "loss"),
)
# Annotations that an attachment cannot have of its own: those for all of them, and those for ``eth0``.
OF_NO_FURTHER_NETWORK = {
    **{
        word: FieldRule(refused=False, instead=f"write {ANNOTATION}{word}, which is for all networks of the pod")
        for word in ("aaps", "bgp")
    },
    **{word: FieldRule(refused=False, instead="only eth0 can have it") for word in ("vip", "eip", "snat", "north_gateway")},
}
_BY_SUBNET = FieldRule(refused=False, instead="a pod is in the network of its Subnet")

FIELDS: FieldRules = {
    SUBNETS: {
        "spec.gatewayType": FieldRule(refused=True, matters=lambda value: value == "centralized"),
        "spec.vlan": REFUSE,
        "spec.private": REFUSE,
        "spec.allowSubnets": REFUSE,
        "spec.acls": REFUSE,
        "spec.allowEWTraffic": REFUSE,
        "spec.vips": REFUSE,
        "spec.externalEgressGateway": REFUSE,
        "spec.natOutgoingPolicyRules": REFUSE,
        "spec.logicalGateway": REFUSE,
        "spec.u2oInterconnection": REFUSE,
        "spec.gatewayNode": IGNORE,  # with gatewayType centralized only
        "spec.gatewayNodeSelectors": IGNORE,
        "spec.enableDHCP": IGNORE,
        "spec.dhcpV4Options": IGNORE,
        "spec.dhcpV6Options": IGNORE,
        "spec.enableIPv6RA": IGNORE,
        "spec.ipv6RAConfigs": IGNORE,
        "spec.enableEcmp": IGNORE,
        ANNOTATION + "last_vpc_name": SUPPORTED,  # a note of older versions of Kube-OVN to itself
        "spec.enableExternalLBAddress": IGNORE,
        "spec.policyRoutingPriority": IGNORE,  # with externalEgressGateway only, as the next one
        "spec.policyRoutingTableID": IGNORE,
        ANNOTATION + "bgp": IGNORE,
    },
    PODS: {
        IP_POOL: FieldRule(refused=True, matters=lambda value: bool(named_pool(value))),  # lists of addresses are supported here
        **dict.fromkeys((OWN_ADDRESSES_ONLY, PORT_VIPS, LAYER2_FORWARD, ACTIVATION_STRATEGY), SUPPORTED),
        **dict.fromkeys((ANNOTATION + word for word in WITHOUT_EFFECT), SUPPORTED),
        **dict.fromkeys((PROVIDER + word for word in OF_FURTHER_NETWORKS), IGNORE),
        **{PROVIDER + word: rule for word, rule in OF_NO_FURTHER_NETWORK.items()},
        ANNOTATION + "vlan_id": _BY_SUBNET,
        ANNOTATION + "provider_network": _BY_SUBNET,
        ANNOTATION + "default_route": SUPPORTED,  # by the agent
        ANNOTATION + "vip": REFUSE,  # the address of a Vip is to be the pod's
        ANNOTATION + "security_groups": REFUSE,
        ANNOTATION + "aaps": IGNORE,
        ANNOTATION + "dhcp-v4-options": IGNORE,
        ANNOTATION + "dhcp-v6-options": IGNORE,
        ANNOTATION + "ingress_rate": IGNORE,
        ANNOTATION + "egress_rate": IGNORE,
        ANNOTATION + "ingress_burst": IGNORE,
        ANNOTATION + "egress_burst": IGNORE,
        ANNOTATION + "latency": IGNORE,
        ANNOTATION + "jitter": IGNORE,
        ANNOTATION + "limit": IGNORE,
        ANNOTATION + "loss": IGNORE,
        ANNOTATION + "mirror": IGNORE,
        ANNOTATION + "eip": IGNORE,
        ANNOTATION + "snat": IGNORE,
        ANNOTATION + "north_gateway": IGNORE,
        ANNOTATION + "bgp": IGNORE,
        POD_NIC_TYPE: FieldRule(refused=False, matters=lambda value: value not in ("", "veth-pair")),  # pods always get a veth pair
    },
    NAMESPACES: {
        IP_POOL: IGNORE,  # Kube-OVN writes it when an IPPool is bound to the Namespace
    },
}
