"""Kube-OVN's annotations of Nodes that need a plugin, as in ``plugins/subnet/fields.py``."""

from __future__ import annotations

from ovnloom.sdk import IGNORE, NODES, FieldRule, FieldRules
from ovnloom.sdk.names import ANNOTATION, TUNNEL_INTERFACE

FIELDS: FieldRules = {
    NODES: {
        TUNNEL_INTERFACE: IGNORE,
        "label " + ANNOTATION + "external-gw": FieldRule(refused=False, instead="gateways to external networks need the plugin vpc"),
        "label " + ANNOTATION + "ovs_dp_type": FieldRule(
            refused=False, matters=lambda value: value == "userspace", instead="networking.DATAPATH_TYPE of the chart is for all nodes"
        ),
        ANNOTATION + "ingress_rate": IGNORE,
        ANNOTATION + "egress_rate": IGNORE,
        ANNOTATION + "ingress_burst": IGNORE,
        ANNOTATION + "egress_burst": IGNORE,
    },
}
