"""The daemon of each node."""

from ovnloom.core.base import module_aliases

# The names of the modules up to 0.3.0.
module_aliases.add(
    "agent",
    {
        "agent.runtime": "server cni attach result conflist cni_findings gateways port_backup",
        "agent.node": "host kernel notifications one_armed_routers host_check node_annotations condition",
        "agent.flows": "fragments nat_announcements stale_connections ra_guard",
        "agent.desired": "node_state pod_state plugin_kinds packages",
        "agent.firewall": "nft forwarding inherited_rules firewall_probe",
        "agent.pods": "request attachment ip_object pod_ports veth macvlan source_routes announce neighbours frames",
        "agent.switch": "ovs uplink.vswitchd flow_keeper diff traffic",
        "agent.base": "metrics undo uplink.patience",
    },
)
