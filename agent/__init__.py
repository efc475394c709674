"""The daemon of each node."""

from ovnloom.core.base import module_aliases

# The names of the modules up to 0.3.0.
module_aliases.add(
    "agent",
    {
        "agent.runtime": "server cni attach result conflist cni_findings gateways port_backup",
        "agent.node": "host kernel notifications host_check node_annotations condition",
        "agent.flows": "fragments stale_connections ra_guard",
        "agent.desired": "node_state pod_state plugin_kinds packages",
        "agent.firewall": "nft forwarding inherited_rules firewall_probe",
        "agent.pods": "request attachment ip_object pod_ports veth macvlan source_routes announce neighbours",
        "agent.switch": "diff",
        "agent.base": "metrics",
        "sdk": "frames",
        "sdk.switch": "ovs uplink.vswitchd flow_keeper",
        "sdk.internal": "undo uplink.patience uplink.carrier",
        "plugins.nat": "one_armed_routers",
        "plugins.underlay.uplink": (
            "uplink.bypass uplink.configuration uplink.database uplink.dbus uplink.device uplink.dhcp uplink.give_back "
            "uplink.host_services uplink.lease uplink.network_manager uplink.networkd uplink.note uplink.reachable uplink.refusal "
            "uplink.rows uplink.rules uplink.takeover uplink.uplinks uplink.vlan uplink.watch"
        ),
    },
)
module_aliases.rename("agent.traffic", "agent.switch.port_ids")
module_aliases.rename("agent.nat_announcements", "plugins.nat.announcements")
module_aliases.PACKAGES.add("ovnloom.agent.uplink")
